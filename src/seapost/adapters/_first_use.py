"""Lets a handler choose its tenant on first use of a Session, although the inbox has begun the transaction earlier."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Generator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import Any, Final, cast

from sqlalchemy import Connection
from sqlalchemy import event as events
from sqlalchemy.orm import Session, SessionTransaction

from seapost.database.statement_monitor import StatementMonitor, text_of

_SET_ROLE: Final = re.compile(r"(?i)\bset\s+local\s+role\b")


@dataclass(eq=False)
class _Bind:
    """Stands in for an engine, so that the Session begins on a connection that we have prepared."""

    connect: Callable[[], Connection]


def begin(session: Session, *, is_muted: bool = False) -> tuple[Connection, set[str]]:
    """The Session's connection, and the parameters that listeners have set for the transaction, without a tenant.

    They may choose the isolation level or the inbox's role. If one fails for want of a tenant, begin without any.
    """
    bind, preset = session.get_bind(), set[str]()
    connection = bind if isinstance(bind, Connection) else bind.connect()
    hooks: dict[str, Any] = {"begin": connection.dispatch, "after_begin": session.dispatch}
    has_listeners = not is_muted and any(getattr(dispatch, name) for name, dispatch in hooks.items())

    def observe(_connection: object, _cursor: object, statement: str, *_arguments: object) -> None:
        (monitor := StatementMonitor()).observe(text := text_of(statement))
        preset.update(
            () if monitor.has_lasting_parameter else monitor.parameters, ["role"] * bool(_SET_ROLE.search(text))
        )

    try:
        with ExitStack() as stack:
            if has_listeners:
                events.listen(connection, "before_cursor_execute", observe)
                stack.callback(events.remove, connection, "before_cursor_execute", observe)
            for name, dispatch in hooks.items() if is_muted else ():
                stack.callback(setattr, dispatch, name, getattr(dispatch, name))
                setattr(dispatch, name, _ignore)
            session.connection({"bind": bind if bind is connection else cast("Any", _Bind(lambda: connection))})
    except BaseException as error:
        may_repeat = has_listeners and isinstance(error, Exception) and not connection.invalidated
        session.rollback()
        if bind is not connection:
            connection.close()
        if not may_repeat:
            raise
        return begin(session, is_muted=True)
    if bind is connection:
        _restore_options_at_end(session, connection)
    return connection, preset


def _ignore(*_arguments: object) -> None:
    pass


def _restore_options_at_end(session: Session, connection: Any) -> None:  # noqa: ANN401 - no public call removes one
    """The connection of a rolled-back test outlives the Session."""
    options = connection.get_execution_options()

    @events.listens_for(session, "after_transaction_end")
    def _(_session: Session, transaction: SessionTransaction) -> None:
        if transaction.parent is None:
            connection._execution_options = options  # noqa: SLF001


@contextmanager
def repeated(session: Session, connection: Connection, preset: Collection[str]) -> Generator[Callable[[], None]]:
    """Yields a function after which the next use of the Session does what the first use of a new one does.

    Every statement, flush and savepoint gets its connection from `_connection_for_bind`. No public hook precedes it.
    """
    transaction: Any = session.get_transaction()
    connect = transaction._connection_for_bind  # noqa: SLF001
    fixed = cast("Any", connection.dialect).connection_characteristics.keys()

    def expect() -> None:
        transaction._connection_for_bind = use  # noqa: SLF001

    def stop() -> None:
        transaction.__dict__.pop("_connection_for_bind", None)

    def use(bind: object, given: Mapping[str, Any] | None) -> Connection:
        if bind is not connection.engine and bind is not connection:
            return connect(bind, given)
        connect(bind, {name: value for name, value in (given or {}).items() if name in fixed})  # too late: it warns
        options = {**getattr(session, "execution_options", {}), **(given or {})}  # a Session has them since 2.1
        connection.execution_options(**{name: options[name] for name in options.keys() - fixed})
        stop()
        try:
            if preset:  # such as a bypass of row security, which the listener would not grant to a tenant
                resets = ", ".join(f"pg_catalog.set_config('{name}', null, true)" for name in sorted(preset))
                connection.exec_driver_sql(f"select {resets}")
            connection.dispatch.begin(connection)
            session.dispatch.after_begin(session, transaction, connection)
        except BaseException:
            expect()  # a handler that catches the error must not go on without a tenant
            raise
        return connection

    expect()
    try:
        yield expect
    finally:
        stop()
