"""Checks the server and the installing user, and creates the cluster-wide roles."""

from collections.abc import Sequence
from typing import Final

import psycopg
from psycopg import Connection, sql

from seapost.database.installer.state import execute_text
from seapost.database.installer.tree import Roles, SqlTree
from seapost.model.errors import UnsupportedDatabase

SERVER_VERSION_MIN: Final = 150_000
ROLE_TRIES_MAX: Final = 10

_SERVER: Final = """
select current_setting('server_version_num')::int, current_setting('server_version'),
       current_setting('server_encoding'), pg_catalog.pg_is_in_recovery()"""
_USER: Final = """
select current_user::text, r.rolsuper, r.rolsuper or r.rolcreaterole,
       pg_catalog.has_database_privilege(current_database(), 'create'), current_database()::text
from pg_catalog.pg_roles as r where r.rolname = current_user"""


def check_server(connection: Connection) -> None:
    """Raise UnsupportedDatabase unless the server is PostgreSQL 15 or newer, UTF8, and writable."""
    row = connection.execute(_SERVER).fetchone()
    if row is None:
        raise UnsupportedDatabase("The server did not report its version.")
    number, version, encoding, in_recovery = row
    if number < SERVER_VERSION_MIN:
        raise UnsupportedDatabase(f"Seapost needs PostgreSQL 15 or newer; this server is {version}.")
    if encoding != "UTF8":
        raise UnsupportedDatabase(
            f"Seapost needs a database with encoding UTF8; this one has {encoding}. "
            "Create it with: create database … encoding 'UTF8' template template0"
        )
    if in_recovery:
        raise UnsupportedDatabase("This server is a read-only replica; connect to the primary.")


def ensure_roles(connection: Connection, roles: Roles, missing: frozenset[str]) -> None:
    """Run the roles file if the user can. Otherwise continue only if every role already exists.

    Roles are cluster-wide but the installer's lock is per database, so two installers can create the same role
    concurrently. The one that fails runs the file again.
    """
    if roles.text and _user(connection).may_create_roles:
        try:
            _run_roles(connection, roles)
        except psycopg.errors.InsufficientPrivilege:
            pass  # a restricted administrator; continue if the roles exist
        else:
            return
    if missing:
        raise UnsupportedDatabase(
            f"The roles {', '.join(sorted(missing))} do not exist and this user may not create them. "
            'Have an administrator run what `seapost migrate --roles separate --dry-run` prints under "roles", '
            "then migrate again."
        )


def _run_roles(connection: Connection, roles: Roles) -> None:
    for attempt in range(1, ROLE_TRIES_MAX + 1):
        try:
            with connection.transaction():
                execute_text(connection, roles.text, "roles.sql")
        except psycopg.errors.UniqueViolation, psycopg.errors.DuplicateObject, psycopg.errors.InternalError_:
            if attempt == ROLE_TRIES_MAX:
                raise
        else:
            return


def take_ownership(connection: Connection, tree: SqlTree, role: str, repairs: Sequence[str] = ()) -> None:
    """Run `repairs`, create the schema for `role` and become that role for the rest of the transaction.

    Raises:
        UnsupportedDatabase: the user is no member of the owner role, or may not create a schema; the
            message holds the statement that an administrator runs.
    """
    user = _user(connection)
    owner, name = sql.Identifier(role), sql.Identifier(tree.schema)
    try:
        _become(connection, role, user)
        connection.execute("reset role")
    except psycopg.errors.InsufficientPrivilege as error:
        statement = sql.SQL("grant {} to {}").format(owner, sql.Identifier(user.name)).as_string(connection)
        raise UnsupportedDatabase(
            f"The user {user.name} must be a member of {role}, which owns the schema. Have an administrator "
            f"run: {statement};"
        ) from error
    try:
        for repair in repairs:
            execute_text(connection, repair, "the repair of ownership")
    except psycopg.errors.InsufficientPrivilege as error:
        raise UnsupportedDatabase(
            f"The user {user.name} cannot make {role} the owner of everything in the schema {tree.schema}: "
            f"{error.diag.message_primary}. Migrate as the role that restored the database, or as a superuser."
        ) from error
    schema_owner = _schema_owner(connection, tree)
    if schema_owner is not None and schema_owner != role:
        raise UnsupportedDatabase(
            f"The schema {tree.schema} belongs to {schema_owner}. "
            f"Have an administrator run: alter schema {tree.schema} owner to {role};"
        )
    if schema_owner is None:
        if not user.may_create_schema:
            statement = (
                sql.SQL("grant create on database {} to {}")
                .format(sql.Identifier(user.database), sql.Identifier(user.name))
                .as_string(connection)
            )
            raise UnsupportedDatabase(
                f"The user {user.name} may not create a schema in {user.database}. "
                f"Have an administrator run: {statement};"
            )
        connection.execute(sql.SQL("create schema {} authorization {}").format(name, owner))
    connection.execute(sql.SQL("set local role {}").format(owner))


def _schema_owner(connection: Connection, tree: SqlTree) -> str | None:
    row = connection.execute(
        "select pg_catalog.pg_get_userbyid(n.nspowner)::text from pg_catalog.pg_namespace as n where n.nspname = %s",
        (tree.schema,),
    ).fetchone()
    return None if row is None else str(row[0])


class _User:
    """The installing user and its privileges."""

    def __init__(self, row: tuple[str, bool, bool, bool, str]) -> None:
        self.name, self.is_superuser, self.may_create_roles, self.may_create_schema, self.database = row


def _user(connection: Connection) -> _User:
    row = connection.execute(_USER).fetchone()
    if row is None:
        raise UnsupportedDatabase("The current user was not found on the server.")
    return _User(row)


def _become(connection: Connection, role: str, user: _User) -> None:
    """Set the owner role. Since PostgreSQL 16, the role's creator may first have to grant itself membership."""
    owner = sql.Identifier(role)
    try:
        with connection.transaction():
            connection.execute(sql.SQL("set local role {}").format(owner))
    except psycopg.errors.InsufficientPrivilege:
        connection.execute(sql.SQL("grant {} to {}").format(owner, sql.Identifier(user.name)))
        connection.execute(sql.SQL("set local role {}").format(owner))
