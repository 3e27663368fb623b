"""Applies many object files in one round trip: every new test database needs hundreds."""

from collections.abc import Callable, Sequence
from typing import Final

import psycopg
from psycopg import Connection

from seapost.database.installer.objects import SqlObject
from seapost.database.installer.state import execute_text

_VALIDATE: Final = """
select case l.lanname
           when 'plpgsql' then plpgsql_validator(p.oid)
           when 'sql' then pg_catalog.fmgr_sql_validator(p.oid)
       end
from pg_catalog.pg_proc as p
join pg_catalog.pg_namespace as n on n.oid = p.pronamespace
join pg_catalog.pg_language as l on l.oid = p.prolang
where n.nspname = %s and p.proname = any (%s) and l.lanname in ('plpgsql', 'sql')"""
_INTERRUPTIONS: Final = (psycopg.errors.LockNotAvailable, psycopg.errors.DeadlockDetected, psycopg.errors.QueryCanceled)
"""No file is at fault, and a second attempt would wait again."""


def create(connection: Connection, objects: Sequence[SqlObject]) -> None:
    """Run the files in order, in the caller's transaction. An error carries its file and line as a note."""

    def run(some: Sequence[SqlObject]) -> None:
        execute_text(connection, "\n;".join(one.text for one in some), _label(some))

    _together(connection, run, objects)


def validate(connection: Connection, schema: str, functions: Sequence[SqlObject]) -> None:
    """Check the functions' bodies, in the caller's transaction. An error carries its file as a note."""

    def check(some: Sequence[SqlObject]) -> None:
        try:
            connection.execute(_VALIDATE, (schema, [one.key.name for one in some]))
        except psycopg.Error as error:
            error.add_note(f"in {_label(some)}")
            raise

    _together(connection, check, functions)


def _together(
    connection: Connection, apply: Callable[[Sequence[SqlObject]], None], objects: Sequence[SqlObject]
) -> None:
    """If the batch fails, roll it back and go one by one, because the server does not say which file is at fault."""
    if len(objects) > 1:
        try:
            with connection.transaction():
                apply(objects)
                return
        except psycopg.Error as error:
            if connection.closed or isinstance(error, _INTERRUPTIONS):
                raise
    for one in objects:
        apply([one])


def _label(objects: Sequence[SqlObject]) -> str:
    return objects[0].label + (" or a later file" if len(objects) > 1 else "")
