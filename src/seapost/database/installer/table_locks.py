"""Takes the table locks of a migration's transaction before it changes anything.

Taken one by one as the statements need them, they deadlock with running processes, which use the tables in other
orders, and PostgreSQL may then abort the application's transaction instead of the migration.
"""

import re
import time
from collections.abc import Iterable
from typing import Final, LiteralString

import psycopg
from psycopg import Connection, sql

HOLDING_WAIT_SECONDS: Final = 0.05
"""The longest wait while other locks are held. It is far below `deadlock_timeout`."""

_NAME: Final = r"\s+(?:if exists\s+)?(?:only\s+)?(?:{schema}\.)?(\w+)\b(?!\.)"
_TARGETS: Final[tuple[tuple[str, LiteralString], ...]] = (  # the stronger lock comes last
    (
        rf"\b(?:create (?:unique )?index\b[^;]*?\bon|create (?:constraint )?trigger\b[^;]*?\bon|references){_NAME}",
        "lock table {} in share row exclusive mode",
    ),
    (rf"\b(?:alter|drop|lock) table{_NAME}(?!\s+validate)", "lock table {}"),
)
_ADVISORY: Final = r"(?m)^select pg_advisory_xact_lock\(.*\);$"
_LOCK_VIEW: Final = "alter view {} owner to current_user"  # changes nothing; LOCK would lock the view's tables too
_TABLES: Final = """
select c.relname from pg_catalog.pg_class as c join pg_catalog.pg_namespace as n on n.oid = c.relnamespace
where n.nspname = %s and c.relkind in ('r', 'p')"""


def lock_tables(
    connection: Connection, schema: str, migrations: Iterable[str], views: Iterable[str], timeout_seconds: float
) -> None:
    """Lock the views, and the existing tables that the migrations' texts change, until the transaction ends.

    The migrations' own advisory locks come first. If a lock is taken, it releases the others and waits for that one.

    Raises:
        psycopg.errors.LockNotAvailable: it did not get them all in time.
    """
    text = re.sub(r"--.*", "", "\n".join(migrations))
    existing = {str(name) for (name,) in connection.execute(_TABLES, (schema,))}
    by_name = {name: sql.SQL(_LOCK_VIEW) for name in views} | {
        name: sql.SQL(statement)
        for pattern, statement in _TARGETS
        for name in re.findall(pattern.format(schema=schema), text, re.IGNORECASE)
        if name in existing
    }
    order: list[bytes | sql.Composed] = [one.encode() for one in re.findall(_ADVISORY, text)]
    order += [statement.format(sql.Identifier(schema, name)) for name, statement in by_name.items()]
    attempts, deadline = 0, time.monotonic() + timeout_seconds
    while True:
        position = 0
        try:
            with connection.transaction():
                for position, statement in enumerate(order):
                    set_lock_timeout(connection, HOLDING_WAIT_SECONDS if position else timeout_seconds)
                    connection.execute(statement)
            break
        except psycopg.errors.LockNotAvailable:
            attempts += 1
            if position == 0 or (attempts > 1 and time.monotonic() > deadline):
                raise
            order.insert(0, order.pop(position))
    set_lock_timeout(connection, timeout_seconds)


def set_lock_timeout(connection: Connection, seconds: float, *, is_local: bool = True) -> None:
    """Limit each wait for a lock, in this transaction or else in the session."""
    connection.execute("select set_config('lock_timeout', %s, %s)", (f"{max(1, round(seconds * 1000))}ms", is_local))
