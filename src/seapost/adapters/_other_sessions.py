"""Warns when a function succeeds with writes in a Session that neither it nor the inbox commits."""

from __future__ import annotations

import re
from collections.abc import Generator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final
from weakref import WeakSet

from sqlalchemy import Connection
from sqlalchemy import event as events
from sqlalchemy.orm import Session, SessionTransaction

from seapost.adapters.uncommitted import caller
from seapost.model.jobs import JOB_ONLY
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger

ADVICE: Final = (
    "In a handler, write through the session that it gets, or give SessionTransactions your scoped session and open "
    "no context of your own. In an effect, commit. To discard writes on purpose, call rollback()."
)
_WRITE: Final = re.compile(r"(?i)\b(?:insert\s+into|merge\s+into|delete\s+from|update\s+(?:\S+\s+){1,3}set)\b")

_used: Final[ContextVar[dict[Session, str] | None]] = ContextVar(f"{JOB_ONLY}sessions", default=None)
"""The sessions that the running function has used, each with the first line that did."""
_observed: Final[WeakSet[Session]] = WeakSet()
_written: Final[WeakSet[Session]] = WeakSet()


@contextmanager
def reporting_lost_writes() -> Generator[None]:
    """Observe the sessions that begin a transaction in the block. A block that raises is retried, and loses nothing."""
    token = _used.set({})
    try:
        yield
        for place in uncommitted_places():
            get_logger("seapost.inbox").warning(LogEvent.WRITES_NOT_COMMITTED, session_used_at=place, advice=ADVICE)
    finally:
        _used.reset(token)


def uncommitted_places() -> list[str]:
    """Within `reporting_lost_writes`: the line that first used each session that has uncommitted writes."""
    return [
        place
        for session, place in list((_used.get() or {}).items())
        if session in _written or session.new or session.deleted or any(map(session.is_modified, session.dirty))
    ]


def _note(session: Session, *, is_write: bool) -> None:
    if (used := _used.get()) is not None:
        if session not in used:
            used[session] = caller()
            _written.discard(session)
        if is_write:
            _written.add(session)


@events.listens_for(Session, "after_transaction_create")
def _on_create(session: Session, transaction: SessionTransaction) -> None:
    """The other listeners are added to single sessions, so that the application's requests do not pay for them."""
    if _used.get() is None or transaction.parent is not None:
        return
    _note(session, is_write=False)
    if session not in _observed:
        _observed.add(session)
        for name, listener in _LISTENERS.items():
            events.listen(session, name, listener)


def _on_begin(session: Session, transaction: SessionTransaction, connection: Connection) -> None:
    def observe(_connection: object, _cursor: object, statement: str, *_arguments: object) -> None:
        if transaction.is_active:
            _note(session, is_write=_WRITE.search(statement) is not None)

    is_joined = session.bind is connection and session.join_transaction_mode != "create_savepoint"
    if not (is_joined or transaction.nested or getattr(connection.connection, "autocommit", None) is True):
        events.listen(connection, "before_cursor_execute", observe)


def _on_attach(session: Session, _instance: object) -> None:
    _note(session, is_write=False)


def _on_discard(session: Session, _instance: object) -> None:
    _note(session, is_write=True)


def _on_detach(session: Session, instance: object) -> None:
    _note(session, is_write=instance is not None and session.is_modified(instance))


def _on_end(session: Session, rolled_back: SessionTransaction | None = None) -> None:
    if not (rolled_back.nested if rolled_back else session.in_nested_transaction()):
        _written.discard(session)


_LISTENERS: Final = {
    "after_begin": _on_begin,
    "after_attach": _on_attach,
    "pending_to_transient": _on_discard,
    "persistent_to_detached": _on_detach,
    "after_commit": _on_end,
    "after_soft_rollback": _on_end,
}
