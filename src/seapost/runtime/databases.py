"""Opens connections from the settings, checks the schema, and starts an embedded server if needed.

Connections per process (F79): an operator command uses one, `dispatch` its pool and one for LISTEN, `serve` its pool.
Processes share an embedded server, and the last one to exit stops it.
"""

import os
from collections.abc import AsyncGenerator, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from pathlib import Path
from typing import Any

import psycopg
from psycopg import AsyncConnection, sql

from seapost.database import sessions
from seapost.database.embedded import EmbeddedServer
from seapost.database.installer import check_schema_async
from seapost.database.pool import (
    RoleTimeouts,
    check_dsn,
    part_dsn,
    redact_dsn,
)
from seapost.database.sessions import PREPARE_THRESHOLD, SessionOptions, connect_async
from seapost.database.urls import FALLBACK_VARIABLE, UNREADABLE_FALLBACK, Dsn, fallback_dsn, to_url
from seapost.model.errors import InvalidSetting
from seapost.runtime.deployment.privileges import require_roles
from seapost.runtime.settings import DatabaseSettings, Settings, resolve_settings

Session = AsyncConnection[Any]

_SERVERS: dict[tuple[Path, str], EmbeddedServer] = {}


def connect(dsn: Dsn | None = None, *, settings: Settings | None = None) -> psycopg.Connection[Any]:
    """Open a plain psycopg connection to the configured outbox database, or else to that of `seapost dev`."""
    database = resolve_settings(dsn, settings).database
    return psycopg.connect(dsn_of(database), prepare_threshold=None if database.behind_pooler else PREPARE_THRESHOLD)


def database_url(scheme: str = "postgresql", *, settings: Settings | None = None) -> str:
    """The URL of the database that `connect` uses, with its password. For SQLAlchemy, pass `postgresql+psycopg`."""
    return to_url(dsn_of(resolve_settings(None, settings).database), scheme)


def dsn_of(database: DatabaseSettings, section: str = "database") -> str:
    """The connection string of a database. Starts its embedded server, if it has one that is not running.

    Raises:
        InvalidSetting: the settings name no database, or a malformed one.
    """
    if database.embedded is not None:
        return _embedded_dsn(database)
    if database.dsn is None:
        variable = f"SEAPOST_{section.upper()}_DSN"
        flag = "--dsn, " if section == "database" else ""
        advice = " In Django, run `python manage.py seapost COMMAND`." if Path("manage.py").is_file() else ""
        if os.environ.get(FALLBACK_VARIABLE, "").strip() and not fallback_dsn(os.environ):
            advice = f" {UNREADABLE_FALLBACK}{advice}"
        raise InvalidSetting(f"{section}.dsn: must be set; use {flag}{variable}, seapost.toml or DATABASE_URL.{advice}")
    return check_dsn(database.dsn.get_secret_value())


def direct_dsn_of(database: DatabaseSettings, section: str = "database") -> str:
    """The connection string that bypasses a pooler: `direct_dsn`, or else `dsn`. Raises as `dsn_of` does."""
    if database.direct_dsn is not None:
        return check_dsn(database.direct_dsn.get_secret_value())
    return dsn_of(database, section)


def _embedded_dsn(database: DatabaseSettings) -> str:
    assert database.embedded is not None  # noqa: S101 - checked by the caller
    key = database.embedded.absolute(), database.name
    server = _SERVERS.get(key)
    if server is None or server.process_id is None:
        server = EmbeddedServer(database.embedded)
        server.start()
        _ensure_database(server, database.name)
        _SERVERS[key] = server
    return server.dsn(database.name)


def _ensure_database(server: EmbeddedServer, name: str) -> None:
    with sessions.connect(part_dsn(server.dsn(), "init"), autocommit=True) as connection:
        if connection.execute("select from pg_catalog.pg_database where datname = %s", (name,)).fetchone() is None:
            with suppress(psycopg.errors.DuplicateDatabase, psycopg.errors.UniqueViolation):  # another process won
                connection.execute(sql.SQL("create database {} encoding 'UTF8'").format(sql.Identifier(name)))


def database_name(dsn: str) -> str:
    """A name for the database in messages, without secrets."""
    return redact_dsn(dsn)


@asynccontextmanager
async def connected(
    dsn: str,
    *,
    part: str,
    timeouts: RoleTimeouts,
    role: str | None = None,
    behind_pooler: bool = False,
    check: bool = True,
    roles: Sequence[str] = (),
) -> AsyncGenerator[Session]:
    """Open an autocommit session on a database that has this release's schema.

    Args:
        check: False skips the schema check.
        roles: those whose privileges the session must have.

    Raises:
        psycopg.OperationalError: the server cannot be reached.
        SchemaMissing, SchemaNewer, MigrationChanged: the schema does not match this release.
    """
    options = SessionOptions(timeouts, role, behind_pooler)
    async with await connect_async(part_dsn(dsn, part), options, autocommit=True) as connection:
        try:
            if check:
                await check_schema_async(connection)
        except psycopg.errors.InsufficientPrivilege:
            await require_roles(connection, roles)
            raise
        if roles:
            await require_roles(connection, roles)
        yield connection


def looking(database: DatabaseSettings, section: str = "database") -> AbstractAsyncContextManager[Session]:
    """A session for a read-only command, with short timeouts (F83)."""
    return _session(database, section, "status", database.read_timeouts)


def acting(database: DatabaseSettings, section: str = "database") -> AbstractAsyncContextManager[Session]:
    """A session for a command that writes."""
    return _session(database, section, "operator", database.timeouts)


def examining(database: DatabaseSettings, section: str = "database") -> AbstractAsyncContextManager[Session]:
    """A session for inspecting a database, with the normal timeouts and no schema check."""
    return _session(database, section, "doctor", database.timeouts, check=False)


@asynccontextmanager
async def _session(
    database: DatabaseSettings, section: str, part: str, timeouts: RoleTimeouts, *, check: bool = True
) -> AsyncGenerator[Session]:
    dsn = dsn_of(database, section)
    async with connected(
        dsn, part=part, timeouts=timeouts, role=database.role, behind_pooler=database.behind_pooler, check=check
    ) as connection:
        yield connection
