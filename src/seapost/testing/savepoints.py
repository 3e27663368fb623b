"""Keeps what one session of a task commits on a test's connection, although another is rolled back later.

Their savepoints nest, so closing a session that has only read would undo the commits of those that began after it.
After each commit, such a savepoint is therefore set again. PostgreSQL rolls back to the latest one of a name.
"""

from collections.abc import Callable

from sqlalchemy import Connection
from sqlalchemy import event as events
from sqlalchemy.orm import Session, SessionTransaction

from seapost.inbox.transactions.stray_writes import is_write


class Savepoints:
    """Surrounds one call, and makes its sessions."""

    def __init__(self, connection: Connection, sessions: Callable[[], Session]) -> None:
        self._connection, self._sessions, self._latest = connection, sessions, ""
        self._open: dict[Session, str | None] = {}
        """The statement that has set each session's savepoint, outermost first; None once it has written."""

    def __enter__(self) -> None:
        events.listen(self._connection, "after_cursor_execute", self._on_statement)

    def __exit__(self, *_: object) -> None:
        events.remove(self._connection, "after_cursor_execute", self._on_statement)

    def session(self) -> Session:
        """A new one."""
        session = self._sessions()
        events.listen(session, "after_begin", self._on_begin)
        events.listen(session, "after_commit", self._on_commit)
        events.listen(session, "after_transaction_end", self._on_end)
        return session

    def _on_statement(self, _connection: Connection, _cursor: object, statement: str, *_: object) -> None:
        if statement.startswith("SAVEPOINT "):
            self._latest = statement
        elif self._open and (is_write(statement) or "seapost.outbox_" in statement):
            self._open[next(reversed(self._open))] = None

    def _on_begin(self, session: Session, _transaction: SessionTransaction, connection: Connection) -> None:
        if connection is self._connection:
            self._open.setdefault(session, self._latest)

    def _on_commit(self, session: Session) -> None:
        if session in self._open and not session.in_nested_transaction():
            del self._open[session]
            for statement in filter(None, self._open.values()):
                self._connection.exec_driver_sql(statement)

    def _on_end(self, session: Session, transaction: SessionTransaction) -> None:
        if transaction.parent is None:
            self._open.pop(session, None)
