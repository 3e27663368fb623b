"""Grants existing logins the roles that a worker needs."""

from collections.abc import Sequence
from typing import Final

import psycopg
from psycopg import sql

from seapost.database.installer.install import connect_directly
from seapost.database.installer.plan import Plan
from seapost.model.errors import InvalidSetting

WORKER_ROLES: Final = ("seapost_producer", "seapost_dispatcher", "seapost_consumer")
AUDITOR: Final = "seapost_auditor"
"""For `status` and `doctor`. It only reads, and a dispatcher sees the payloads anyway."""


def check_logins(dsn: str, logins: Sequence[str]) -> None:
    """Raise `InvalidSetting` unless each name is a role to which a grant would make a difference."""
    query = "select rolinherit from pg_catalog.pg_roles where rolname::text = %s"
    with connect_directly(dsn) as connection:
        for login in logins:
            found = None if "\0" in login else connection.execute(query, (login,)).fetchone()
            if found is None:
                raise InvalidSetting(f"grant: there is no login {login!r}; create it with CREATE ROLE ... LOGIN.")
            if not found[0]:
                raise InvalidSetting(f"grant: {login!r} must inherit its roles; run ALTER ROLE ... INHERIT.")


def grant_worker(dsn: str, logins: Sequence[str], plan: Plan) -> None:
    """Grant the missing roles, to all of the logins or to none.

    Raises:
        InvalidSetting: the user may not grant them, or the schema is in single-role mode and has another owner.
    """
    needed = (plan.owner,) if plan.is_single_role else (*WORKER_ROLES, AUDITOR)
    query = "select r from unnest(%s::text[]) as r where not pg_catalog.pg_has_role(%s::name, r::name, 'usage')"
    with connect_directly(dsn) as connection, connection.transaction():
        for login in logins:
            missing = [sql.Identifier(role) for (role,) in connection.execute(query, (list(needed), login))]
            if not missing:
                continue
            if plan.is_single_role:
                raise InvalidSetting(
                    f"grant: the schema is in single-role mode, so it has no roles for {login!r}; connect as "
                    f"{plan.owner}, or convert it with --roles separate."
                )
            statement = sql.SQL("grant {} to {}").format(sql.SQL(", ").join(missing), sql.Identifier(login))
            try:
                with connection.transaction():
                    connection.execute(statement)
            except psycopg.errors.InsufficientPrivilege:
                if missing == [sql.Identifier(AUDITOR)]:  # an administrator has granted all that a worker needs
                    continue
                raise InvalidSetting(
                    f"grant: this user may not grant the roles; have an administrator run: {statement.as_string()}"
                ) from None
