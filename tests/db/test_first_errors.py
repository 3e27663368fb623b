"""A newcomer's first mistakes say what to do, and a worker may start before the first migration."""

import asyncio
import sys

import asyncpg
import pytest
from psycopg.conninfo import make_conninfo
from sqlalchemy import NullPool, create_engine

import seapost
from seapost import runtime
from seapost.adapters import asyncpg as on_asyncpg
from seapost.adapters import sqlalchemy as on_sqlalchemy
from seapost.errors import EventNotRoutable, InvalidSetting, NoActiveDeliverySet, SchemaMissing
from tests.db.test_first_run import login
from tests.kit import commands
from tests.kit.eventually import eventually_async

__all__ = ["login"]


class Joined(seapost.Event, type="user.joined@1", producer="shop"):
    """Has no route."""


class Left(seapost.Event, type="user.left@1", producer="shop"):
    """Has a route."""


async def test_an_append_before_the_first_migration_names_the_command(empty_database, monkeypatch):
    """On every driver, and in the words of the framework."""
    with pytest.raises(SchemaMissing, match="run `seapost migrate`"):
        seapost.append(empty_database.connect(), Joined())
    engine = create_engine(empty_database.url(), poolclass=NullPool)
    with engine.connect() as connection, pytest.raises(SchemaMissing, match="alembic upgrade head"):
        on_sqlalchemy.append(connection, Joined())
    monkeypatch.setitem(sys.modules, "seapost.django.apps", None)
    async with asyncpg.create_pool(empty_database.url("postgresql"), min_size=1) as pool, pool.acquire() as connection:
        with pytest.raises(SchemaMissing, match=r"run `manage\.py migrate`\.$"):
            async with connection.transaction():
                await on_asyncpg.append_async(connection, Joined())


async def test_a_missing_route_or_inbox_is_named(database):
    """With the call and the command that add it."""
    shop, advice = seapost.Application("shop"), r"call application\.route.*run `seapost migrate --app APP`"
    with pytest.raises(NoActiveDeliverySet, match=advice), database.connect() as connection:
        seapost.append(connection, Joined())
    shop.route(Left, "mail")
    database.route(shop)
    with pytest.raises(EventNotRoutable, match=f"user.joined@1 .* no route .*{advice}"), database.connect() as other:
        seapost.append(other, Joined())
    with pytest.raises(InvalidSetting, match=r"Worker\(application, inbox\)"):
        await runtime.Worker(shop, dsn=database.dsn).__aenter__()


@pytest.mark.scenario
async def test_a_worker_waits_for_the_first_migration_and_its_login_can_look(empty_database, login, capsys, tmp_path):
    """The grant comes after the schema."""
    dsn, said = make_conninfo(empty_database.dsn, user=login), []
    worker = runtime.Worker(seapost.Inbox("mail"), dsn=dsn, wait_seconds=100)
    starting = asyncio.create_task(worker.__aenter__())
    await eventually_async(lambda: said.append(capsys.readouterr().err) or "no Seapost schema" in "".join(said))
    await asyncio.to_thread(runtime.migrate, empty_database.dsn, grant=[login])
    await starting
    await worker.__aexit__()
    for command in ("status", "doctor"):
        done = commands.seapost(command, "--dsn", dsn, folder=tmp_path)
        assert done.code == 0, done.stdout + done.stderr
