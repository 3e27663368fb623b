"""The SQL statements of the installation. Role and database names are quoted as identifiers."""

from typing import Any

from psycopg import Connection, sql


def active_candidate(connection: Connection[Any]) -> bytes | None:
    """The canonical bytes of the active definition; None when there is none."""
    row = connection.execute("select candidate from seapost.delivery_set_versions where status = 'active'").fetchone()
    return None if row is None else bytes(row[0])


def database_exists(connection: Connection[Any], name: str) -> bool:
    """Whether the server has a database of this name."""
    found = connection.execute("select 1 from pg_catalog.pg_database where datname = %s", (name,)).fetchone()
    return found is not None


def has_other_sessions(connection: Connection[Any]) -> bool:
    """Whether another client is connected to this database. Every role can see that."""
    query = """
        select from pg_catalog.pg_stat_activity
        where datname = current_database() and pid <> pg_backend_pid() and usesysid is not null"""
    return connection.execute(query).fetchone() is not None


def is_installed(connection: Connection[Any]) -> bool:
    """Whether Seapost's schema is installed, including its projection versions."""
    found = connection.execute("select pg_catalog.to_regprocedure('seapost.projection_current(text)') is not null")
    return bool(found.fetchone() == (True,))


def create_database(connection: Connection[Any], name: str, *, like: str | None = None) -> None:
    """Create an empty database, or a copy of one that has no connections. Needs autocommit mode."""
    if like is None:
        statement = sql.SQL("create database {} template template0 encoding 'UTF8'").format(sql.Identifier(name))
    else:
        statement = sql.SQL("create database {} template {}").format(sql.Identifier(name), sql.Identifier(like))
    connection.execute(statement)


def login_role_exists(connection: Connection[Any], role: str) -> bool:
    """Whether a role of this name exists."""
    return connection.execute("select 1 from pg_catalog.pg_roles where rolname = %s", (role,)).fetchone() is not None


def databases_of(connection: Connection[Any], role: str) -> set[str]:
    """The databases on which a role was granted a privilege by name."""
    query = """
        select d.datname from pg_catalog.pg_database as d, pg_catalog.aclexplode(d.datacl) as a
        join pg_catalog.pg_roles as r on r.oid = a.grantee where r.rolname = %s"""
    return {row[0] for row in connection.execute(query, (role,))}


def create_login_role(connection: Connection[Any], role: str, verifier: str) -> None:
    """Create a login role without privileges. `verifier` is the SCRAM verifier, never the password."""
    statement = sql.SQL("create role {} login nosuperuser nocreatedb nocreaterole password {}")
    connection.execute(statement.format(sql.Identifier(role), sql.Literal(verifier)))


def set_password(connection: Connection[Any], role: str, verifier: str) -> None:
    """Set a login role's password from its SCRAM verifier."""
    statement = sql.SQL("alter role {} password {}")
    connection.execute(statement.format(sql.Identifier(role), sql.Literal(verifier)))


def grant_role(connection: Connection[Any], role: str, member: str) -> None:
    """Make `member` a member of `role`. Idempotent."""
    connection.execute(sql.SQL("grant {} to {}").format(sql.Identifier(role), sql.Identifier(member)))


def grant_registry(connection: Connection[Any], member: str) -> None:
    """Let a login role read the active definition, which a producer verifies at startup (SET-37)."""
    name = sql.Identifier(member)
    connection.execute(sql.SQL("grant usage on schema seapost to {}").format(name))
    connection.execute(sql.SQL("grant select on seapost.delivery_set_versions to {}").format(name))


def grant_receipt_reads(connection: Connection[Any], role: str) -> None:
    """Let a service's reader look up one receipt, and the route that it must match (RCP-04, RCP-05)."""
    name = sql.Identifier(role)
    connection.execute(sql.SQL("grant usage on schema seapost to {}").format(name))
    connection.execute(sql.SQL("grant execute on function seapost.inbox_read_v1 to {}").format(name))
    connection.execute(sql.SQL("grant select on seapost.delivery_set_members to {}").format(name))


def require_archives(connection: Connection[Any]) -> None:
    """Make Seapost refuse to delete this database's events without archiving them."""
    connection.execute("select seapost.retention_require_archives_v1('OceanWay')")


def name_program(connection: Connection[Any]) -> None:
    """Make a paused, restored database advise `oceanway restored`, which covers all five databases."""
    connection.execute("select seapost.database_set_program_v1('oceanway')")


def confine(connection: Connection[Any], database: str, members: list[str]) -> None:
    """Let only these login roles, and the database's owner, connect to the database."""
    name = sql.Identifier(database)
    connection.execute(sql.SQL("revoke all on database {} from public").format(name))
    for member in members:
        connection.execute(sql.SQL("grant connect on database {} to {}").format(name, sql.Identifier(member)))
