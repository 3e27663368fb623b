"""Makes `orbit migrate up` ask for the visibility of applications that share a queue, if it was never set (AUT-17)."""

from collections.abc import Generator, Mapping
from contextlib import contextmanager, suppress
from typing import Any, Final

from psycopg import Connection, errors, sql

from orbit.model.states import Visibility
from orbit.store.migrations import MigrationRefused
from orbit.store.schema import orbit_tree
from seapost.internal import connect, part_dsn, read_tree

Answers = dict[tuple[str, str], Visibility]
"""By the names of a namespace and an application."""

_OWNER: Final = "select tableowner from pg_catalog.pg_tables where schemaname = 'orbit' and tablename = 'tasks'"
_UNSTATED: Final = """
select distinct u.namespace, u.application
from (select false, false) as missing (own_results, all_results), lateral ({}) as u order by 1, 2"""


def ask(dsn: str, visibilities: Mapping[str, Visibility]) -> Answers:
    """Find each application's answer under `NAMESPACE/NAME` or `NAME`. Changes nothing, and works on any schema.

    Raises:
        MigrationRefused: an application has no answer.
    """
    function = next(one for one in read_tree(orbit_tree()).objects if one.key.name == "credential_unstated")
    query = sql.SQL(_UNSTATED).format(sql.SQL(function.text.split("$$")[1]))  # pyright: ignore[reportArgumentType]
    found: list[tuple[str, str]] = []
    # A new database has nothing to ask about, and the installer refuses a user without the privileges.
    with suppress(errors.UndefinedTable, errors.InsufficientPrivilege), _as_owner(dsn) as connection:
        found = connection.execute(query).fetchall()
    answers: Answers = {}
    for namespace, application in found:
        for name in (application, f"{namespace}/{application}"):
            if name in visibilities:
                answers[namespace, application] = visibilities[name]
    if missing := ["/".join(one) for one in found if one not in answers]:
        raise MigrationRefused(
            f"These applications see other applications' tasks or results: {', '.join(missing)}. Nothing was "
            "changed. Repeat the command with --all-results APPLICATION for each of your own, which keeps that "
            "visibility, and --own-results APPLICATION for each customer."
        )
    return answers


def store(dsn: str, answers: Answers) -> None:
    """Apply the answers to a migrated database. After an interruption, `ask` finds the rest."""
    if not answers:
        return
    with _as_owner(dsn) as connection:
        for names, visibility in answers.items():
            connection.execute("select orbit.admin_state_reach_v1(%s, %s, %s)", (*names, visibility))


@contextmanager
def _as_owner(dsn: str) -> Generator[Connection[Any]]:
    with connect(part_dsn(dsn, "migrate", program="orbit"), autocommit=True) as connection:
        for (owner,) in connection.execute(_OWNER).fetchall():
            connection.execute(sql.SQL("set role {}").format(sql.Identifier(owner)))
        yield connection
