"""Warns when a SQLAlchemy Session is closed with an append that it neither committed nor rolled back.

After a commit, a Session begins its next transaction by itself, so an append that comes too late succeeds. It cannot be
refused, because a program may append first and commit afterwards.
"""

from __future__ import annotations

import sys
from contextvars import ContextVar
from inspect import currentframe
from typing import Final
from weakref import WeakKeyDictionary

from sqlalchemy import Connection
from sqlalchemy import event as events
from sqlalchemy.orm import Session, SessionTransaction

LISTENERS: Final = (0, 1, 1)
"""This module's listeners of `before_commit`, `after_commit` and `after_transaction_end`."""
ADVICE: Final = (
    "Append before the session.commit() that stores the change, or commit again after the append. "
    "To discard the event on purpose, call session.rollback()."
)
_LIBRARIES: Final = ("seapost.adapters.", "sqlalchemy.", "flask_sqlalchemy.")

_places: Final[WeakKeyDictionary[SessionTransaction, str]] = WeakKeyDictionary()
_awaited_at: Final = ContextVar("seapost_awaited_at", default="an unknown line")


def note_await() -> None:
    """Call before `run_sync`, whose greenlet does not have the frames of the caller."""
    _ = _awaited_at.set(caller())


def note(session: Session) -> None:
    """Remember the line of the transaction's first append."""
    if (transaction := _innermost(session)) is not None and transaction not in _places:
        _places[transaction] = caller()


def take(session: Session) -> str | None:
    """Forget the appends of the open transaction or savepoint, and return the line of the first."""
    transaction = _innermost(session)
    return None if transaction is None else _places.pop(transaction, None)


def _innermost(session: Session) -> SessionTransaction | None:
    return session.get_nested_transaction() or session.get_transaction()


def caller() -> str:
    """The application's line that has called SQLAlchemy or the adapter."""
    frame = currentframe()
    while frame is not None and frame.f_globals.get("__name__", "").startswith(_LIBRARIES):
        frame = frame.f_back
    return _awaited_at.get() if frame is None else f"{frame.f_code.co_filename}:{frame.f_lineno}"


@events.listens_for(Session, "after_rollback")
def _on_rollback(session: Session) -> None:
    _ = take(session)


@events.listens_for(Session, "after_commit")
def _on_commit(session: Session) -> None:
    if not session.in_nested_transaction():
        _ = take(session)


@events.listens_for(Session, "after_transaction_end")
def _on_end(session: Session, transaction: SessionTransaction) -> None:
    if (place := _places.pop(transaction, None)) is None:
        return
    is_left_open = isinstance(session.bind, Connection) and session.bind.in_transaction()
    if transaction.parent is not None:
        _ = _places.setdefault(transaction.parent, place)
    elif sys.exception() is None and (not is_left_open or session.join_transaction_mode == "create_savepoint"):
        from seapost.telemetry.catalog import LogEvent  # noqa: PLC0415 - a producer does not otherwise load the log
        from seapost.telemetry.logging import get_logger  # noqa: PLC0415

        get_logger("seapost.outbox").warning(LogEvent.APPEND_NOT_COMMITTED, appended_at=place, advice=ADVICE)
