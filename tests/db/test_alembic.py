"""An Alembic revision installs Seapost, and autogenerate leaves its schema alone."""

import io
import logging
from contextlib import suppress

import pytest
import sqlalchemy as sa
from alembic import command
from alembic.autogenerate import compare_metadata
from alembic.config import Config
from alembic.migration import MigrationContext
from alembic.operations import Operations
from alembic.util import CommandError
from psycopg.conninfo import conninfo_to_dict
from sqlalchemy.ext.asyncio import create_async_engine

import seapost
from examples.shop import migrations, orders
from examples.shop.contracts import OrderPlaced
from seapost.alembic import include_name, upgrade_seapost
from seapost.testing import assert_appended
from tests.kit.hosting import owned_databases


@pytest.mark.scenario
@pytest.mark.filterwarnings("ignore::sqlalchemy.exc.SAWarning")  # from reflecting our tables
def test_a_revision_installs_and_autogenerate_sees_only_the_application(database_server, caplog):
    """With `include_schemas`, and whether or not the project passes `include_name`."""
    with owned_databases(database_server) as (own,):
        with caplog.at_level("INFO", "alembic"):
            migrations.upgrade(own.dsn)
        assert "Seapost: migrated the schema to" in caplog.text
        assert "Seapost: added the route order.placed@1 -> billing" in caplog.text
        with own.connect() as connection:
            seapost.append(connection, OrderPlaced(order_id="a", customer="Ada", cents=1), key="a", revision=1)
            connection.execute("create table obsolete ()")
        assert_appended(own, OrderPlaced, to={"billing"})
        engine = sa.create_engine(
            "postgresql+psycopg://", connect_args=conninfo_to_dict(own.dsn), poolclass=sa.NullPool
        )
        for options in ({}, {"include_name": include_name}):
            with engine.connect() as connection:
                context = MigrationContext.configure(connection, opts={"include_schemas": True, **options})
                changes = compare_metadata(context, orders.Base.metadata)
            assert [(kind, table.name) for kind, table in changes] == [("remove_table", "obsolete")]


@pytest.mark.parametrize("isolation", ["READ COMMITTED", "AUTOCOMMIT"])
def test_autogenerate_keeps_the_tables_of_versions_that_are_not_retired(database, isolation):
    """With their indexes. A login that may not read the versions' states keeps the retired ones too."""
    with database.connect(autocommit=True) as connection:
        for number in "123":
            script = f"create table sales_{number} (id int); create index on sales_{number} (id)"
            version = seapost.Projection("sales", number, tables=(f"public.sales_{number}",), migration=script)
            version.register(connection, actor="tester")
        connection.execute("update seapost.projection_version set state = 'retired' where projection_version = '3'")
        connection.execute("create table obsolete ()")
    engine = sa.create_engine(database.url(), poolclass=sa.NullPool, isolation_level=isolation)
    for role, dropped in (("none", ["obsolete", "sales_3", "sales_3_id_idx"]), ("seapost_producer", ["obsolete"])):
        with engine.connect() as connection:
            connection.exec_driver_sql(f"set role {role}")
            changes = compare_metadata(MigrationContext.configure(connection), sa.MetaData())
        assert sorted(one.name for _, one in changes) == dropped


ENV = """
from alembic import context
from seapost.alembic import run_migrations

with context.config.attributes["engine"].connect() as connection:
    context.configure(connection=connection)
    run_migrations(context.config.attributes["shop"])
"""
REVISION = """
from alembic import op
revision, down_revision = "{}", {}
def upgrade(): op.execute("{}")
def downgrade(): pass
"""


def test_every_upgrade_applies_the_routes(empty_database, tmp_path, caplog):
    """Also without a new revision, but neither in another command nor after a failed revision."""
    (tmp_path / "versions").mkdir()
    (tmp_path / "env.py").write_text(ENV)
    (tmp_path / "versions" / "a.py").write_text(REVISION.format("a", None, "create table orders ()"))
    connection = empty_database.connect(autocommit=True)

    def routed_after(run, target, *destinations):
        shop = seapost.Application("shop")
        shop.route(OrderPlaced, *destinations)
        config = Config(
            attributes={"engine": sa.create_engine(empty_database.url(), poolclass=sa.NullPool), "shop": shop}
        )
        config.set_main_option("script_location", str(tmp_path))
        with suppress(sa.exc.DataError):
            run(config, target)
        query = "select destination from seapost.delivery_set_members where status = 'active' order by 1"
        return [name for (name,) in connection.execute(query)]

    views = seapost.Destination("views", projection=seapost.ProjectionTarget("orders", "1"))
    with caplog.at_level("INFO", "alembic"):
        routed_after(command.upgrade, "head", views)
    assert "version 1 of the projection orders is not registered" in caplog.text
    assert routed_after(command.upgrade, "head", "billing") == ["billing"]
    assert connection.execute("select count(*) from orders").fetchone() == (0,)
    assert routed_after(command.upgrade, "head", "billing", "search") == ["billing", "search"]
    assert routed_after(command.stamp, "head", "mail") == ["billing", "search"]
    (tmp_path / "versions" / "b.py").write_text(REVISION.format("b", "'a'", "select 1 / 0"))
    assert routed_after(command.upgrade, "head", "mail") == ["billing", "search"]
    assert routed_after(command.downgrade, "base", "mail") == ["billing", "search"]


def test_the_refusal_of_a_pooler_names_the_argument(database, pgbouncer_plain):
    """The migration needs a direct connection."""
    pooled = conninfo_to_dict(pgbouncer_plain.dsn(database.dsn))
    engine = sa.create_engine("postgresql+psycopg://", connect_args=pooled, poolclass=sa.NullPool)
    with engine.connect() as connection, Operations.context(MigrationContext.configure(connection)):
        with pytest.raises(CommandError, match=r"pooler.*dsn=\.\.\."):
            upgrade_seapost()
        assert not upgrade_seapost(dsn=database.dsn).changed


async def test_an_asyncpg_environment_upgrades(database):
    """Alembic's async template runs revisions inside an event loop."""
    database.connect(autocommit=True).execute("drop function seapost.outbox_append_prepared_v1")
    parts = conninfo_to_dict(database.dsn)
    query = {name: parts[name] for name in ("host", "port") if name in parts}
    url = sa.URL.create("postgresql+asyncpg", parts["user"], parts.get("password"), database=database.name, query=query)

    def upgrade(connection):
        with Operations.context(MigrationContext.configure(connection)):
            return [upgrade_seapost().changed for _ in range(2)]

    async with create_async_engine(url, poolclass=sa.NullPool).begin() as connection:
        assert await connection.run_sync(upgrade) == [True, False]


@pytest.mark.parametrize("path", ['"$user", public', "missing, seapost, public", "public, seapost"])
def test_the_schema_must_not_be_on_the_search_path(database, path):
    """The default path has it for a login named `seapost`. Behind `public` it receives no new tables."""
    engine = sa.create_engine(database.url(), poolclass=sa.NullPool)
    with engine.connect() as connection:  # rolls back, so the role never exists for other tests
        if "$user" in path:
            connection.exec_driver_sql("create role seapost in role seapost_owner")
            connection.exec_driver_sql("grant seapost to current_user")
            connection.exec_driver_sql("set role seapost")
        connection.exec_driver_sql(f"set search_path = {path}")
        context = MigrationContext.configure(connection, opts={"include_name": lambda *_: False})
        with pytest.raises(CommandError, match=r"autogenerate would drop.*SET search_path = public"):
            compare_metadata(context, sa.MetaData())
        with Operations.context(context):
            if path.startswith("public"):
                assert not upgrade_seapost().changed
            else:
                with pytest.raises(CommandError, match="first on the search_path"):
                    upgrade_seapost()


def test_offline_mode_is_refused():
    """A script without Seapost's schema would still mark the revision as applied."""
    context = MigrationContext.configure(
        dialect_name="postgresql", opts={"as_sql": True, "output_buffer": io.StringIO()}
    )
    with Operations.context(context), pytest.raises(CommandError, match="offline mode"):
        upgrade_seapost()


@pytest.mark.parametrize("is_disabled", [True, False])
def test_a_refusal_is_logged_where_flask_migrate_would_hide_it(caplog, monkeypatch, is_disabled):
    """It catches the error and exits, and `fileConfig` disables its logger unless `alembic.ini` lists that."""
    monkeypatch.setattr(logging.getLogger("flask_migrate"), "disabled", is_disabled)
    with (
        sa.create_engine("sqlite://", poolclass=sa.NullPool).connect() as connection,
        Operations.context(MigrationContext.configure(connection)),
        pytest.raises(CommandError, match="sqlite"),
    ):
        upgrade_seapost()
    assert caplog.messages == ["Seapost needs PostgreSQL, not sqlite."] * is_disabled
