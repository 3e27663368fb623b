"""Opens and commits the transaction of a resumable task's step on psycopg, asyncpg or SQLAlchemy.

A step commits a part of the task's work together with a checkpoint, the record of how far it has got. `tasks/steps.py`
has the rules, and knows no library. So `Queue.resume` and `Queue.step` wrap the application's session in one of these
classes, which offer the same methods on each library:

- `transaction` surrounds a step. If the task commits inside it, it calls `refuse`, which fails the job.
- `run` runs the statement that stores the checkpoint, inside the step.
- `read` runs a query outside a step, and leaves no new transaction open.
- `is_lost` says whether the connection was lost with an error.

If the session already has a transaction, its earlier writes commit with the step. With asyncpg, such a step is refused.
"""
# SQLAlchemy is optional.
# ruff: noqa: PLC0415, ANN401, D102

from collections.abc import AsyncGenerator, Generator
from contextlib import AbstractContextManager, ExitStack, asynccontextmanager, contextmanager, suppress
from typing import Any

from psycopg import Connection, ProgrammingError
from psycopg.pq import TransactionStatus

from seapost.database.sqlstates import causes_of
from seapost.store.outbox import Statement
from seapost.tasks import sessions
from seapost.tasks.steps import COMMITS, NESTED, Refuse
from seapost.tasks.task import library_of


class _Session:
    def __init__(self, session: Any, verb: str, *, awaits: bool) -> None:
        self._session, self._library = session, library_of(session, "queue", verb, awaits=awaits)
        # Once the task has ended, psycopg's pool may lend this very object to other code, so it must not be used then.
        # asyncpg's pool and SQLAlchemy give each borrower a wrapper of its own.
        self.is_lendable = self._library == "psycopg"

    def is_lost(self, error: Exception) -> bool:
        if self._library == "sqlalchemy":
            return any(getattr(one, "connection_invalidated", False) for one in causes_of(error))
        return self._session.is_closed() if self._library == "asyncpg" else self._session.closed

    def _is_idle(self) -> bool:
        """Whether it has no transaction."""
        session = self._session
        if self._library == "psycopg":
            return session.pgconn.transaction_status == TransactionStatus.IDLE
        if self._library == "asyncpg":
            return not (session.is_closed() or session.is_in_transaction())
        return not _current(session).in_transaction()


class BlockingSession(_Session):
    """A `StepSession` on a synchronous psycopg connection, or on a session or connection of SQLAlchemy."""

    def __init__(self, session: object, verb: str) -> None:
        super().__init__(session, verb, awaits=False)

    @contextmanager
    def transaction(self, refuse: Refuse) -> Generator[None]:
        session = self._session
        try:
            with session.transaction() if self._library == "psycopg" else _guard(session, refuse):
                yield
            session.commit()
        except BaseException as error:
            with suppress(Exception):  # the connection is lost
                session.rollback()
            _require_allowed(error, refuse)
            raise

    def run(self, statement: Statement) -> Any:
        """Run it directly on psycopg if possible, because SQLAlchemy takes longer over it than the server does."""
        if self._library == "sqlalchemy":
            own = _current(self._session)
            connection = own if hasattr(own, "dialect") else own.connection()
            driver = connection.in_transaction() and connection.connection.driver_connection
            if isinstance(driver, Connection):
                return sessions.run("psycopg", driver, statement)
        return sessions.run(self._library, self._session, statement)

    def read(self, statement: Statement) -> Any:
        was_idle, found = self._is_idle(), sessions.run(self._library, self._session, statement)
        if was_idle:
            self._session.commit()
        return found


class AsyncDriverSession(_Session):
    """An `AsyncStepSession` on psycopg, SQLAlchemy or asyncpg, which commits only at the end of a transaction block."""

    def __init__(self, session: object, verb: str) -> None:
        super().__init__(session, verb, awaits=True)

    @asynccontextmanager
    async def transaction(self, refuse: Refuse) -> AsyncGenerator[None]:
        session = self._session
        if self._library == "asyncpg":
            if session.is_in_transaction() and not session.is_closed():
                refuse(NESTED)
            async with session.transaction():
                yield
                if self._is_idle():
                    refuse(COMMITS)
            return
        try:
            if self._library == "psycopg":
                async with session.transaction():
                    yield
            else:
                with ExitStack() as guarded:

                    def enter(synchronous: object) -> None:
                        guarded.enter_context(_guard(synchronous, refuse))

                    await _current(session).run_sync(enter)
                    yield
            await session.commit()
        except BaseException as error:
            with suppress(Exception):  # the connection is lost
                await session.rollback()
            _require_allowed(error, refuse)
            raise

    async def run(self, statement: Statement) -> Any:
        return await sessions.run_async(self._library, self._session, statement)

    async def read(self, statement: Statement) -> Any:
        was_idle, found = self._is_idle(), await self.run(statement)
        if was_idle and self._library != "asyncpg":
            await self._session.commit()
        return found


def _current(session: Any) -> Any:
    """The session itself, or the current session of SQLAlchemy's `scoped_session`."""
    return session() if callable(session) else session


def _guard(session: Any, refuse: Refuse) -> AbstractContextManager[None]:
    from seapost.tasks.step_guard import one_transaction

    return one_transaction(_current(session), refuse)


def _require_allowed(error: BaseException, refuse: Refuse) -> None:
    """Fail the job if psycopg has refused a `commit` or `rollback` in a step. The task could catch that and go on."""
    if isinstance(error, ProgrammingError) and "forbidden within a Transaction" in str(error):
        refuse(f"{COMMITS} {NESTED}")
