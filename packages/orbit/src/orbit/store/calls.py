"""One round trip to one SQL function, with SQLSTATEs of class `OB` turned into `OrbitError`.

Queries are `LiteralString`: no caller can build one from data. Results come in binary form as plain tuples. Connections
are in autocommit mode, so one call is one transaction (LCK-14).
"""

import json
from collections.abc import Sequence
from typing import Any, LiteralString, cast

import psycopg
from psycopg.rows import tuple_row

from orbit.model.codes import CODE_OF_SQLSTATE
from orbit.model.errors import OrbitError

Row = tuple[Any, ...]


async def call(
    connection: psycopg.AsyncConnection[Any], query: LiteralString, arguments: Sequence[object] = ()
) -> list[Row]:
    """Run one statement and return its rows.

    Raises:
        OrbitError: the function raised an Orbit error; carries its detail and extension members.
        psycopg.Error: any other database error; `store.database` decides which to retry.
    """
    cursor = connection.cursor(row_factory=tuple_row)
    try:
        await cursor.execute(query, arguments, binary=True)
        return await cursor.fetchall()
    except psycopg.Error as error:
        refused = orbit_error(error)
        if refused is None:
            raise
        raise refused from error


def orbit_error(error: psycopg.Error) -> OrbitError | None:
    """Convert an error with one of Orbit's SQLSTATEs to an OrbitError; return None for any other."""
    code = CODE_OF_SQLSTATE.get(error.sqlstate or "")
    if code is None:
        return None
    detail = error.diag.message_detail
    members = cast("dict[str, object]", json.loads(detail)) if detail else {}
    return OrbitError(code, error.diag.message_primary, **members)
