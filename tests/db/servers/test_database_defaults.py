"""Our connections work whatever defaults the database has."""

import pytest
from psycopg.conninfo import make_conninfo

from oceanway.installation.databases import install
from oceanway.installation.schemas import owner_tree
from oceanway.runtime.composition import release
from orbit.cli.main import run as orbit
from seapost.cli.main import run as seapost
from seapost.database.pool import open_sync_pool
from seapost.database.sessions import connect
from tests.kit.server_defaults import assert_overridden, set_defaults, set_unusual_defaults, show


@pytest.mark.parametrize("behind_pooler", [False, True])
def test_a_pool_overrides_defaults_but_keeps_the_search_path(empty_database, behind_pooler):
    """Handlers run on these connections and need their own schemas."""
    admin = empty_database.connect(autocommit=True)
    set_unusual_defaults(admin)
    set_defaults(admin, search_path="shop")
    pool = open_sync_pool(empty_database.dsn, part="inbox", behind_pooler=behind_pooler)
    with pool, pool.connection() as connection, connection.transaction():
        assert_overridden(connection)
        assert show(connection, "search_path") == "shop"


def test_a_command_inherits_no_timeout_and_no_search_path(empty_database):
    """A migration may take any time, and a listener may be idle for any time."""
    admin = empty_database.connect(autocommit=True)
    timeouts = ["statement_timeout", "lock_timeout", "idle_session_timeout", "idle_in_transaction_session_timeout"]
    timeouts += ["transaction_timeout"] * (admin.info.server_version >= 170_000)
    set_defaults(admin, search_path="shop", **dict.fromkeys(timeouts, "20s"))
    with connect(empty_database.dsn) as connection:
        assert {show(connection, name) for name in timeouts} == {"0"}
        assert show(connection, "search_path") == "pg_catalog, pg_temp"


@pytest.mark.parametrize("level", ["local", "remote_write", "remote_apply"])
def test_deliberate_choices_stay(empty_database, level):
    """A durable commit level stays, and so does an isolation level in the connection string."""
    set_defaults(empty_database.connect(autocommit=True), synchronous_commit=level)
    with connect(make_conninfo(empty_database.dsn, options="-c default_transaction_isolation=serializable")) as one:
        assert (show(one, "synchronous_commit"), show(one, "transaction_isolation")) == (level, "serializable")


@pytest.mark.scenario
def test_all_three_packages_install_and_run_commands(empty_database, capsys):
    """Doctor still reports the default that the application's own connections get."""
    dsn = empty_database.dsn
    set_unusual_defaults(empty_database.connect(autocommit=True))
    for command in ("migrate", "status", "retention partitions"):
        assert seapost([*command.split(), "--dsn", dsn]) == 0
    for command in ("migrate up", "migrate status", "bootstrap --namespace shop --application web --queue q"):
        assert orbit([*command.split(), "--dsn", dsn]) == 0
    seapost(["doctor", "--json", "--dsn", dsn])
    assert "synchronous_commit is off" in capsys.readouterr().out
    install(dsn, [owner_tree("core")], release())
