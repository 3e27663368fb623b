"""Calls of the services' retention functions. Each database's facts are in the schema of the same name."""

from typing import Any, Final
from uuid import UUID

from psycopg import Connection, sql

from oceanway.contracts.errors import translating
from oceanway.installation.layout import Database
from oceanway.installation.settings import Settings
from seapost.internal import RoleTimeouts, SessionOptions, connect, part_dsn

ROLE: Final = "seapost_keeper"
_TIMEOUTS: Final = RoleTimeouts(120.0, 5.0, 60.0)
_DUE: Final = """
select d.run_id, d.event_id
from seapost.retention_status_v1() as s cross join billing.retention_due_v1(%s, s.floor_at, %s) as d
where s.source_kind = 'event' order by d.event_id"""


def session(settings: Settings, database: Database) -> Connection[Any]:
    """An autocommit connection of the login that installs the database, in the maintenance role."""
    dsn = part_dsn(settings.dsn(database), "retention", program="oceanway")
    return connect(dsn, SessionOptions(_TIMEOUTS, ROLE), autocommit=True)


def due(billing: Connection[Any], after: UUID, limit: int) -> list[tuple[str, UUID]]:
    """The next runs that were finalized before the last purge of events, each with its cursor."""
    return billing.execute(_DUE, (after, limit)).fetchall()


def has_legal_hold(connection: Connection[Any]) -> bool:
    """Whether any legal hold is active in this database."""
    return connection.execute("select 1 from seapost.legal_holds where is_active limit 1").fetchone() is not None


def attempts(execution: Connection[Any], runs: list[str]) -> dict[str, str]:
    """The attempts of these runs, each with its run."""
    return dict(execution.execute("select * from execution.retention_attempts_v1(%s)", (runs,)).fetchall())


def seal(billing: Connection[Any], runs: list[str]) -> set[str]:
    """Make the API refuse corrections of these runs. Return those that it has not finished forwarding."""
    return {run for (run,) in billing.execute("select * from api.run_seal_v1(%s)", (runs,))}


def export_window(billing: Connection[Any], keep_days: int | None) -> tuple[int, bytes] | None:
    """The oldest settled window past that age, with its calls as JSON Lines."""
    query = "select * from api.window_export_v1(make_interval(days => %s::integer))"
    return billing.execute(query, (keep_days,)).fetchone()


def purge_window(billing: Connection[Any], window: int, digest: bytes) -> None:
    """Replace a window's calls by daily totals. Raise `Stale` if the calls do not have this digest."""
    with translating():
        billing.execute("select api.window_purge_v1(%s, %s)", (window, digest))


def expire_ids(billing: Connection[Any], days: int) -> None:
    """Delete the old IDs of purged calls, a page per transaction."""
    after: str | None = ""
    while after is not None:
        [(after,)] = billing.execute("select api.window_expire_ids_v1(make_interval(days => %s), %s)", (days, after))


def in_use(connection: Connection[Any], database: Database, keys: list[str]) -> list[str]:
    """The keys that cannot be purged yet."""
    return [key for (key,) in _call(connection, database, "retention_in_use_v1", keys)]


def export(connection: Connection[Any], database: Database, keys: list[str]) -> bytes | None:
    """The rows of these keys as JSON Lines, or None if there are none."""
    return _call(connection, database, "retention_export_v1", keys)[0][0]


def purge(connection: Connection[Any], database: Database, keys: list[str], digest: bytes) -> None:
    """Delete the rows of these keys. Raise `Stale` if one is in use or the rows do not have this digest."""
    _call(connection, database, "retention_purge_v1", keys, digest)


def _call(connection: Connection[Any], database: Database, function: str, *arguments: object) -> list[Any]:
    placeholders = sql.SQL(", ").join(sql.Placeholder() * len(arguments))
    query = sql.SQL("select * from {}({})").format(sql.Identifier(database.value, function), placeholders)
    with translating():
        return connection.execute(query, arguments).fetchall()
