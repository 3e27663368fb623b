"""Detects what an inbox handler leaves behind in a SQLAlchemy Session."""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from typing import Any, cast

from sqlalchemy import event as events
from sqlalchemy.orm import Session

from seapost.database.statement_monitor import Scope
from seapost.inbox.failures import TransactionLost
from seapost.inbox.link import Link


class SessionWatch:
    """Finds the state that a handler leaves in a Session without sending a statement."""

    def __init__(self, session: Session, link: Link) -> None:
        self.link = link
        self._session = session
        self._transaction = session.get_transaction()
        self._state = self._read()
        self._has_listeners = any(self._count_listeners())
        if self._has_listeners:  # they may act on what a failed handler left in memory
            link.monitor.floor = Scope.DATA

    def note(self) -> None:
        """Call after each handler; raises if it ended the transaction."""
        session = self._session
        if session.get_transaction() is not self._transaction:
            raise TransactionLost
        if self._read() != self._state:
            self.link.monitor.widen(Scope.TRANSACTION)
        elif session.new or session.dirty or session.deleted:
            self.link.monitor.widen(Scope.DATA)
        elif not self._has_listeners:  # an `after_commit` listener cannot reload an expired object
            session.expire_all()  # the next handler reads rows, not this one's objects

    @contextmanager
    def committing(self) -> Generator[None]:
        """Surround the commit, to distinguish an error of an `after_commit` listener from a failed commit."""
        with self.link.committing() as committed:
            events.listen(self._session, "after_commit", committed, insert=True)
            try:
                yield
            finally:
                events.remove(self._session, "after_commit", committed)

    def _read(self) -> tuple[object, ...]:
        return dict(self._session.info), self._session.autoflush, self._count_listeners()

    def _count_listeners(self) -> tuple[int, ...]:
        listeners = cast("Any", self._session.dispatch)
        return len(listeners.before_commit), len(listeners.after_commit), len(listeners.after_transaction_end)
