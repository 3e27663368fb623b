"""The console's connections: time-limited, open for one request, and read-only except in an action."""

import re
from collections.abc import Generator
from contextlib import AbstractContextManager, contextmanager
from typing import Any, Final

import psycopg

from oceanway.api.store import DEFAULT_TENANT, Session
from oceanway.installation.layout import Database, Kind, process_of
from oceanway.installation.settings import Settings
from seapost.console import Problem
from seapost.internal import RoleTimeouts, SessionOptions, connect, part_dsn

_OPTIONS: Final = SessionOptions(RoleTimeouts(5.0, 3.0, 30.0), read_only=True)
_WRITING: Final = SessionOptions(RoleTimeouts(5.0, 3.0, 30.0))


@contextmanager
def reading(
    settings: Settings, database: Database, kind: Kind = Kind.AUDIT, options: SessionOptions = _OPTIONS
) -> Generator[psycopg.Connection[Any]]:
    """Connect to a database with its login of this kind."""
    dsn = part_dsn(settings.process_dsn(process_of(kind, database)), "console", program="oceanway")
    try:
        connection = connect(dsn, options, autocommit=True)
    except psycopg.OperationalError as error:
        raise Problem(503, f"The {database} database is unavailable", "`oceanway doctor` shows the error.") from error
    with connection:
        try:
            yield connection
        except (
            psycopg.errors.InsufficientPrivilege,
            psycopg.errors.InvalidSchemaName,
            psycopg.errors.UndefinedTable,
        ) as error:
            raise Problem(503, "A database is not set up for this release", "Run `oceanway init`.") from error


def writing(settings: Settings) -> AbstractContextManager[psycopg.Connection[Any]]:
    """Connect to billing's database with the login that decides calls."""
    return reading(settings, Database.BILLING, Kind.DRIVE, _WRITING)


def api_session(billing: psycopg.Connection[Any], stored: str) -> tuple[Session, str]:
    """The session of the tenant that owns a stored name, and the name as that tenant knows it."""
    tenant, name = (
        found.groups() if (found := re.fullmatch(r"ow\.api/([^|]+)\|(.*)", stored)) else (DEFAULT_TENANT, stored)
    )
    return Session(billing, tenant), name
