"""Database defaults that break a client which does not set its own parameters."""

from contextlib import contextmanager

import psycopg
from psycopg import sql

# name: (the database's default, what our connections must show)
TRANSACTION_PARAMETERS = {
    "default_transaction_isolation": ("serializable", "read committed"),
    "default_transaction_deferrable": ("on", "off"),
    "synchronous_commit": ("off", "on"),
    "DateStyle": ("German, DMY", "ISO, DMY"),
    "IntervalStyle": ("sql_standard", "postgres"),
    "bytea_output": ("escape", "hex"),
    "client_encoding": ("LATIN1", "UTF8"),
    "client_min_messages": ("error", "warning"),
    "standard_conforming_strings": ("off", "on"),
    "extra_float_digits": ("-10", "1"),
    "array_nulls": ("off", "on"),
    "transform_null_equals": ("on", "off"),
    "quote_all_identifiers": ("on", "off"),
    "exit_on_error": ("on", "off"),
}


def set_defaults(connection, **values):
    """Set defaults for later sessions of the connection's database."""
    for name, value in values.items():
        names = sql.Identifier(connection.info.dbname), sql.Identifier(name)
        connection.execute(sql.SQL("alter database {} set {} = {}").format(*names, value))


@contextmanager
def frozen(dsn, role=None):
    """Make new sessions of a database, or of one role in it, read-only. Open sessions are left alone."""
    with psycopg.connect(dsn, autocommit=True) as admin:
        scope = sql.SQL("database {1}" if role is None else "role {0} in database {1}")
        target = scope.format(sql.Identifier(role or ""), sql.Identifier(admin.info.dbname))
        admin.execute(sql.SQL("alter {} set default_transaction_read_only = on").format(target))
        try:
            yield
        finally:
            admin.execute(sql.SQL("alter {} reset default_transaction_read_only").format(target))


def set_unusual_defaults(connection):
    """Set every default of `TRANSACTION_PARAMETERS`."""
    set_defaults(connection, **{name: default for name, (default, _) in TRANSACTION_PARAMETERS.items()})


def show(connection, name):
    """The current value of a parameter."""
    return connection.execute("select pg_catalog.current_setting(%s)", (name,)).fetchone()[0]


def assert_overridden(connection):
    """Fail if an unusual default applies to the connection."""
    shown = {name: show(connection, name) for name in TRANSACTION_PARAMETERS}
    assert shown == {name: wanted for name, (_, wanted) in TRANSACTION_PARAMETERS.items()}
    assert show(connection, "transaction_isolation") == "read committed"
