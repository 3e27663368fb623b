"""Checks that a login can do a process's work, and says how to grant what it lacks."""

from collections.abc import Sequence
from typing import Any, Final

from psycopg import AsyncConnection, sql
from psycopg.errors import InsufficientPrivilege

PRODUCER: Final = "seapost_producer"
DISPATCHER: Final = "seapost_dispatcher"
CONSUMER: Final = "seapost_consumer"

_FUNCTIONS: Final = {PRODUCER: "outbox_append_v1", DISPATCHER: "delivery_claim_v5", CONSUMER: "inbox_begin_v1"}
"""A function of each role. Privileges count rather than membership, which single-role mode does without."""
_DENIED: Final = """
select current_user::text, p.proname::text
from pg_catalog.pg_proc as p join pg_catalog.pg_namespace as n on n.oid = p.pronamespace
where n.nspname = 'seapost' and p.proname::text = any (%s)
  and not (pg_catalog.has_schema_privilege(n.oid, 'usage') and pg_catalog.has_function_privilege(p.oid, 'execute'))"""


async def require_roles(connection: AsyncConnection[Any], roles: Sequence[str]) -> None:
    """Raise `InsufficientPrivilege`, with the statement to run, unless the session has these roles' privileges."""
    rows = await (await connection.execute(_DENIED, ([_FUNCTIONS[role] for role in roles],))).fetchall()
    if missing := ", ".join(role for role in roles if _FUNCTIONS[role] in {function for _, function in rows}):
        login = rows[0][0]
        raise InsufficientPrivilege(
            f"The login {login} lacks {missing} in the database {connection.info.dbname}. As an administrator, run "
            f"`seapost migrate --grant {login}`, or: grant {missing} to {sql.Identifier(login).as_string()};"
        )
