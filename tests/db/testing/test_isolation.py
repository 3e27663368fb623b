"""The testing kit stays in its own databases, and shows why a handler failed."""

import asyncio
import io
from contextlib import ExitStack
from datetime import timedelta

import asyncpg
import pytest
from fastapi import FastAPI
from fastapi.testclient import TestClient
from sqlalchemy import NullPool, create_engine, text
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import sessionmaker

import seapost
from seapost.adapters.asyncpg import AsyncpgTransactions
from seapost.adapters.sqlalchemy import AsyncSessionTransactions, SessionTransactions, append_async
from seapost.model.errors import InvalidSetting
from seapost.runtime import load_settings
from seapost.telemetry import logging
from seapost.testing import Drained, TestDatabase, run_until_idle, run_until_idle_async
from seapost.testing.isolation import environment_for
from tests.kit.consumer import NAME, Ordered
from tests.kit.drivers.inboxes import INBOXES

EFFECT = "create table public.effect (event_id uuid, colour text)"
ATTEMPTS = "select sum(attempt_count) from seapost.outbox_deliveries"


def _place(database, destination=NAME):
    application = seapost.Application("shop")
    application.route(Ordered, destination)
    database.route(application)
    with database.connect() as connection:
        connection.execute(EFFECT)
        seapost.append(connection, Ordered(do="apply"), key="a", revision=1)


def _value(database, query):
    return database.connect(autocommit=True).execute(query).fetchone()[0]


@pytest.fixture
def real(database_server, database):
    """A migrated database whose name the kit did not choose."""
    made = database_server.create(database.guards)
    real = TestDatabase(f"shop_{made.name}", database_server.dsn(f"shop_{made.name}"))
    database.connect(autocommit=True).execute(f"alter database {made.name} rename to {real.name}")
    real.connect(autocommit=True).execute(EFFECT)
    yield real
    database_server.drop(real)


@pytest.mark.scenario(cases=2)
@pytest.mark.parametrize("driver", INBOXES)
async def test_an_adapter_must_use_the_test_database(database, real, driver):
    """A refusal writes nothing and uses up no attempt. Handlers need no grants on the test's table."""
    _place(database)
    async with INBOXES[driver](real.dsn, prepared=True).inbox() as inbox:
        with pytest.raises(InvalidSetting, match=r"inbox billing .* test database\. .*seapost_database\.url\(\)"):
            await run_until_idle_async(database, inbox)
    assert (
        _value(real, "select count(*) from effect") == _value(real, "select count(*) from seapost.inbox_receipt") == 0
    )
    assert _value(database, ATTEMPTS) == 0
    async with INBOXES[driver](database.dsn, prepared=True).inbox() as inbox:
        assert await run_until_idle_async(database, inbox) == Drained(acknowledged=1)
    assert _value(database, "select count(*) from effect") == 1


def test_engines_are_checked_whatever_their_url_says(database, real):
    """A URL is refused before it connects; `connect_args` show only on a connection."""
    _place(database)
    with ExitStack() as stack:

        def run(url, **options):
            engine = create_engine(url, **options)
            stack.callback(engine.dispose)
            inbox = seapost.Inbox(NAME, transactions=SessionTransactions(sessionmaker(engine)))
            inbox.consumer(Ordered)(lambda _session, _event: None)
            return run_until_idle(database, inbox)

        with pytest.raises(InvalidSetting, match=f"uses the database '{real.name}'"):
            run(real.url(), creator=lambda: pytest.fail("connected"))
        with pytest.raises(InvalidSetting, match="does not use a test database"):
            run(database.url(), connect_args={"dbname": real.name})
        assert run(database.url()).acknowledged == 1


def test_an_asyncpg_engine_is_shared_with_a_test_client(database):
    """Each side keeps the connections of its own event loop."""
    _place(database)
    engine = create_async_engine(database.url("postgresql+asyncpg"))
    sessions, api = async_sessionmaker(engine), FastAPI()
    inbox = seapost.Inbox(NAME, transactions=AsyncSessionTransactions(sessions))
    inbox.consumer(Ordered)(_ignore)

    @api.post("/")
    async def place():
        async with sessions.begin() as session:
            await append_async(session, Ordered(do="apply"))

    with TestClient(api) as client:
        for expected in (2, 1):
            client.post("/").raise_for_status()
            assert run_until_idle(database, inbox) == Drained(acknowledged=expected)
        client.portal.call(engine.dispose)


def test_an_asyncpg_pool_of_another_event_loop_is_named(database):
    """The call that the error advises works."""
    _place(database)

    async def connect():
        pool = await asyncpg.create_pool(database.url("postgresql"), min_size=1)
        return pool, seapost.Inbox(NAME, transactions=AsyncpgTransactions(pool))

    with TestClient(FastAPI()) as client:
        pool, inbox = client.portal.call(connect)
        inbox.consumer(Ordered)(_ignore)
        try:
            with pytest.raises(InvalidSetting, match=r"another event loop.*client\.portal\.call"):
                run_until_idle(database, inbox)
            with pytest.raises(InvalidSetting, match="another event loop"):
                asyncio.run(run_until_idle_async(database, inbox))
            assert client.portal.call(run_until_idle_async, database, inbox) == Drained(acknowledged=1)
        finally:
            client.portal.call(pool.close)


async def _ignore(_transaction, _event):
    pass


@pytest.mark.parametrize(
    "configured",
    [
        "",
        "[database]\ndsn = 'dbname=real'\ndirect_dsn = 'dbname=real'",
        "[database]\nembedded = 'data'",
        "[consumer]\ndsn = 'dbname=real'",
        "[consumer]\nembedded = 'data'",
    ],
)
def test_no_configured_database_survives_the_fixture(monkeypatch, tmp_path, configured):
    """Whichever setting names it."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DATABASE_URL", "postgresql:///real")
    (tmp_path / "seapost.toml").write_text(configured)
    settings = load_settings(environment=environment_for(TestDatabase("own", "dbname=own")))
    for section in (settings.database, settings.consumer):
        assert section.embedded is None
        assert {one.get_secret_value() for one in (section.dsn, section.direct_dsn or section.dsn)} == {"dbname=own"}


def _fail(*_arguments):
    try:
        {}["rate"]
    except KeyError as error:
        raise ValueError("no tax rate for " + "Atlantis") from error  # the quoted source line lacks the message


@pytest.mark.parametrize("kind", ["consumer", "async", "batch", "effect", "projection"])
def test_a_failing_handler_shows_its_traceback(database, capsys, kind):
    """With its message and its cause, at the default log level."""
    inbox, destination = seapost.Inbox(NAME), NAME
    if kind == "projection":
        projection = seapost.Projection(NAME, "1")
        projection.on(Ordered)(lambda _transaction, _event, _context: _fail())
        projection.register(database.connect(autocommit=True), actor="test")
        inbox, destination = projection.inbox, seapost.Destination(NAME, projection=projection.target)
    elif kind == "async":

        @inbox.consumer(Ordered)
        async def handle(_transaction, _event):
            _fail()

    else:
        getattr(inbox, kind)(Ordered)(lambda _first, _second: _fail())
    _place(database, destination)
    assert run_until_idle(database, inbox, attempts_max=1).waiting == 1
    shown = capsys.readouterr().err
    assert all(text in shown for text in ("in _fail\n", "KeyError: 'rate'", "ValueError: no tax rate for Atlantis"))


def test_a_configured_log_withholds_messages_again_after_the_run(database, capsys):
    """`log.error_details` is on only while the kit delivers."""
    inbox, stream = seapost.Inbox(NAME), io.StringIO()
    inbox.consumer(Ordered)(lambda _transaction, _event: _fail())
    _place(database)
    logging.configure(stream=stream)
    try:
        run_until_idle(database, inbox, attempts_max=1)
    finally:
        logging.configure()
    assert "for Atlantis" in capsys.readouterr().err
    assert "for Atlantis" in stream.getvalue()
    logging.get_logger("test").error("later", exc_info=ValueError("Atlantis"))
    logged = capsys.readouterr().err
    assert (logged.count("builtins.ValueError"), logged.count("Atlantis")) == (1, 0)


def test_roles_are_opt_in(database, capsys):
    """With them, a missing grant fails the handler."""
    inbox = seapost.Inbox(NAME)
    inbox.consumer(Ordered)(lambda transaction, _event: transaction.execute("insert into public.effect default values"))
    _place(database)
    assert run_until_idle(database, inbox, set_roles=True, attempts_max=1).waiting == 1
    assert "permission denied for table effect" in capsys.readouterr().err
    assert run_until_idle(database, inbox, advance=timedelta(days=1)).acknowledged == 1


@pytest.mark.parametrize("driver", ["psycopg", "asyncpg"])
async def test_sqlalchemy_accepts_the_url(database, driver):
    """And so does asyncpg."""
    async with create_async_engine(database.url(f"postgresql+{driver}"), poolclass=NullPool).connect() as connection:
        assert await connection.scalar(text("select current_database()")) == database.name
    plain = await asyncpg.connect(database.url("postgresql"))
    assert await plain.fetchval("select current_database()") == database.name
    await plain.close()
