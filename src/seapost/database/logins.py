"""Lets Seapost's own connections log in with the user name and password that another library would use now."""

import asyncio
from collections.abc import Callable, Mapping
from typing import Final

import psycopg
from psycopg import conninfo

_Source = Callable[[], Mapping[str, object]]
_sources: Final[dict[tuple[object, ...], _Source]] = {}


def follow_login(dsn: str, source: _Source) -> None:
    """Ask `source` for the parameters before each connection as this user to this database. It may block."""
    _sources[_key(dsn)] = source


def current_login(dsn: str) -> str:
    """The connection string with the credentials that its source gives now, if it has one."""
    if not _sources or (source := _sources.get(_key(dsn))) is None:
        return dsn
    try:
        given = source()
    except Exception as error:  # callers retry a failure to connect. The message may hold a secret
        raise psycopg.OperationalError(
            f"the database backend's get_connection_params raised {type(error).__name__}"
        ) from error
    return conninfo.make_conninfo(dsn, **login_of(given))


def login_of(parameters: Mapping[str, object]) -> dict[str, str]:
    """The user name and password among these connection parameters."""
    return {name: str(parameters[name]) for name in ("user", "password") if parameters.get(name)}


async def current_login_async(dsn: str) -> str:
    """The asynchronous form of `current_login`."""
    return await asyncio.to_thread(current_login, dsn) if _sources and _key(dsn) in _sources else dsn


def _key(dsn: str) -> tuple[object, ...]:
    parts = conninfo.conninfo_to_dict(dsn)
    return tuple(parts.get(name) for name in ("service", "host", "port", "dbname", "user"))
