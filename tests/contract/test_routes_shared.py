"""Several applications in one database, several producers at one consumer, and changed event classes."""

import asyncio
import json
from datetime import timedelta

import psycopg
import pytest
from pydantic import Field, create_model

import seapost
from seapost import runtime
from seapost.cli.main import run
from seapost.contracts.receipt_registry import ReceiptRegistry
from seapost.contracts.receipts import ConsumerReceipt
from seapost.outbox import routes
from seapost.telemetry import logging
from seapost.testing import FakeConsumer, run_until_idle, run_until_idle_async
from tests.kit.eventually import eventually_async
from tests.kit.redelivery import Jobs

pytestmark = pytest.mark.req("SET-17", "REF-11")
ENTRY = {"source_release": "1.0", "actor": "ann"}
CURRENT = None


def event(name, **fields):
    """A new event class."""
    return create_model("Payload", __base__=seapost.Event, __cls_kwargs__={"type": name}, **fields)


def app(name, fields=None, **routed):
    """An application that routes each named event type to one destination."""
    application = seapost.Application(name)
    for kind, destination in routed.items():
        application.route(event(kind, **fields or {}), destination)
    return application


def active(database):
    """The active routes, as `type>destination`."""
    query = "select event_type || '>' || destination from seapost.delivery_set_members where status = 'active'"
    return {route for (route,) in database.connect(autocommit=True).execute(query)}


@pytest.fixture
def cli(database, monkeypatch, capsys):
    """Run a `routes` command for an application; give its exit code and output."""
    monkeypatch.setenv("SEAPOST_DATABASE_DSN", database.dsn)

    def call(command, application, *flags):
        monkeypatch.setitem(globals(), "CURRENT", application)
        return run(["routes", command, f"{__name__}:CURRENT", *flags]), capsys.readouterr().out

    return call


def test_an_application_removes_only_its_own_routes(database, cli):
    """A shared route stays until both have dropped it, and every removal is printed."""
    cli("apply", app("shop", placed="mail", seen="log"))
    cli("apply", app("users", joined="mail", seen="log"))
    assert cli("plan", app("shop", placed="mail", seen="log"), "--check")[0] == 0
    assert "- route placed, schema version 1, to mail" in cli("apply", app("shop", placed="billing"))[1]
    assert active(database) == {"placed>billing", "joined>mail", "seen>log"}
    removed = json.loads(cli("apply", app("users"), "--json")[1])["removed"]
    assert [one["eventType"] for one in removed] == ["joined", "seen"]
    assert "- event placed" in cli("apply", app("store", sold="mail"), "--exclusive")[1]
    assert active(database) == {"sold>mail"}


@pytest.mark.parametrize(("source", "second"), [("shop, seapost 0.1.0", "placed"), ("build 7", "joined")])
async def test_routes_without_a_declaration_keep_their_owner(database, source, second):
    """Routes stored as release 0.1.0 did survive another application, and their own can still remove them."""
    connection = await database.connect_async("operator", autocommit=True)
    definition = app("shop", placed="mail", paid="mail").definition("1")
    await routes.apply(connection, definition, source_release=source, actor="ann")
    for _ in range(2):
        assert not (await routes.deploy(connection, app("users", **{second: "log"}), **ENTRY)).removed
    assert (await routes.deploy(connection, app("shop", placed="mail"), **ENTRY)).unchecked == (("placed", "1"),)
    assert active(database) == {"placed>mail", f"{second}>log"}


async def test_replicas_deploy_at_once(database):
    """Each application makes one version at any isolation level, and a repeat does not wait for open appends."""
    applications = [app(name, **{name: "mail"}) for name in "abcabc"]
    connections = [await database.connect_async("operator") for _ in applications]
    for connection in connections:
        await connection.set_isolation_level(psycopg.IsolationLevel.REPEATABLE_READ)
    plans = await asyncio.gather(*(routes.deploy(*one, **ENTRY) for one in zip(connections, applications, strict=True)))
    assert sum(plan.changes for plan in plans) == 3
    assert active(database) == {"a>mail", "b>mail", "c>mail"}
    seapost.append(database.connect(), event("a")())
    await connections[0].execute("set lock_timeout = '1s'")
    assert not (await routes.deploy(connections[0], applications[0], **ENTRY)).changes


def test_two_producers_use_the_same_version(database, strict_database, cli):
    """The second producer's events wait until its delivery set is registered, and each names its application."""
    shop, users = app("shop", placed="mail"), app("users", joined="mail")
    inbox, producers = seapost.Inbox("mail", require_registration=True), []
    for application, source in ((shop, database), (users, strict_database)):
        source.route(application)
        [kind] = application.events
        inbox.consumer(kind)(lambda _transaction, _event, received: producers.append(received.producer))
        with source.connect() as connection:
            seapost.append(connection, kind())
    assert run_until_idle(database, inbox, consumer_database=strict_database, attempts_max=1).quarantined == 0
    assert producers == []
    for _ in range(2):
        assert cli("apply", shop, "--consumer", "--dsn", strict_database.dsn)[0] == 0
    database.connect(autocommit=True).execute("update seapost.delivery_ready set available_at = now()")
    for source in (database, strict_database):
        assert run_until_idle(source, inbox, consumer_database=strict_database).acknowledged == 1
    assert producers == ["shop", "users"]


def test_check_fails_until_a_breaking_change_is_accepted(cli):
    """A removed field is remembered, because stored events still have it."""
    cli("apply", app("shop", {"note": (str, "")}, placed="mail"))
    assert cli("plan", app("shop", placed="mail"), "--check")[0] == 0
    cli("apply", app("shop", placed="mail"))
    changed = app("shop", {"note": (int, 0)}, placed="mail")
    assert "breaking change: placed" in cli("apply", changed)[1]
    code, text = cli("plan", changed, "--check", "--json")
    assert (code, [one["pointer"] for one in json.loads(text)["breaking"]]) == (7, ["/payload/note"])
    cli("apply", changed, "--accept-breaking")
    assert cli("plan", changed, "--check")[0] == 0


def test_a_class_without_a_json_schema_is_routed_but_unchecked(cli):
    """Pydantic validates such a class, so it must remain usable."""
    odd = app("shop", {"n": (int, Field(json_schema_extra={"widget": object}))}, placed="mail")
    assert cli("apply", odd)[0] == 0
    assert json.loads(cli("plan", odd, "--json")[1])["unchecked"] == [["placed", "1"]]


async def test_the_producer_name_never_changes_under_a_projection(database):
    """Projected events keep the name of release 0.1.0, and a route that would rename stored aggregates is refused."""
    view = seapost.Destination("view", projection=seapost.ProjectionTarget("orders", "1"))
    projected = app("shop", placed=view)
    [kind] = projected.events
    assert json.loads(seapost.prepare(kind()).envelope)["producer"] == "app"
    connection = await database.connect_async("operator", autocommit=True)
    await routes.deploy(connection, app("shop", placed="mail"), **ENTRY)
    with pytest.raises(seapost.ContractError, match='producer="shop"'):
        await routes.deploy(connection, projected, **ENTRY)
    named = seapost.Application("shop", producer="shop")
    named.route(kind, view)
    await routes.deploy(connection, named, **ENTRY)
    assert json.loads(seapost.prepare(kind()).envelope)["producer"] == "shop"


def test_a_consumer_catches_up_with_another_applications_version(database, strict_database, cli, capsys):
    """The deployment warns, the retries name the cause, and `--version` registers even a superseded delivery set."""
    shop, inbox = app("shop", placed="mail"), seapost.Inbox("mail", require_registration=True)
    [kind] = shop.events
    inbox.consumer(kind)(lambda _transaction, _event: None)
    logging.configure()
    assert runtime.apply_routes(shop, database.dsn).warnings == []
    runtime.apply_routes(app("users", joined="log"), database.dsn)
    logging.configure()  # flushes
    assert "--consumer --version 2" in capsys.readouterr().err
    with database.connect() as connection:
        seapost.append(connection, kind())
    users, flags = app("users", left="log"), ("--consumer", "--dsn", strict_database.dsn, "--json", "--version")
    ahead, applied = cli("apply", users, *flags, "3"), cli("apply", users, "--json")
    assert json.loads(ahead[1])["deliverySetDefinitionDigest"] == json.loads(applied[1])["deliverySetDefinitionDigest"]
    assert run_until_idle(database, inbox, consumer_database=strict_database, attempts_max=1).waiting == 1
    references = database.connect(autocommit=True).execute("select error_ref from seapost.delivery_attempt_finish")
    assert references.fetchall() == [("delivery_set_unregistered",)]
    assert cli("apply", shop, *flags, "2")[0] == 0
    assert (
        run_until_idle(database, inbox, consumer_database=strict_database, advance=timedelta(days=1)).acknowledged == 1
    )


def test_a_version_is_registered_without_access_to_the_producer(database, cli, monkeypatch):
    """The application is then assumed to be the only one."""
    monkeypatch.setenv("SEAPOST_DATABASE_DSN", psycopg.conninfo.make_conninfo(database.dsn, dbname="missing"))
    shop = app("shop", placed="mail")
    code, text = cli("apply", shop, "--consumer", "--dsn", database.dsn, "--version", "4", "--json")
    assert code == 0
    assert shop.definition("4").delivery_set_definition_digest in text


async def test_a_worker_accepts_the_receipt_types_of_every_application(database):
    """Only the second application knows this receipt type. Conflicting definitions are refused."""
    first, shop = seapost.Application("first", receipts=ReceiptRegistry()), app("shop", placed="mail")
    [kind], inbox = shop.events, seapost.Inbox("mail")
    inbox.consumer(kind)(lambda _transaction, _event: None)
    database.route(shop)
    with database.connect() as connection:
        event_id = seapost.append(connection, kind())

    async def published():
        return (await runtime.Operator(database.dsn).event(event_id)).event.published_at

    async with runtime.Worker(first, shop, inbox, dsn=database.dsn).lifespan():
        await eventually_async(published, what="the acknowledgement")
    first.receipts.register(ConsumerReceipt, ack_kind="other")
    with pytest.raises(seapost.ContractError, match="ConsumerReceipt@1"):
        async with runtime.Worker(first, shop, inbox, dsn=database.dsn):
            pass


@pytest.mark.req("WHK-02")
async def test_a_backlog_reaches_a_webhook_under_a_new_name(database):
    """Converting in place warns, and the remedy in the warning still works afterwards."""
    database.route(app("shop", placed="partner"))
    with database.connect() as connection:
        seapost.append(connection, event("placed")())
    jobs = await Jobs.open(database)
    same, renamed = (app("shop", placed=seapost.Destination(name, webhook=True)) for name in ("partner", "hook"))
    [warning] = (await routes.deploy(jobs.connection, same, **ENTRY)).warnings
    assert "retire partner" in warning
    [warning] = (await routes.deploy(jobs.connection, renamed, **ENTRY)).warnings
    assert "partner to hook" in warning
    assert await jobs.run("replay", destination="hook", undelivered=True) == 1
    assert await jobs.run("retire", destination="partner") == 1
    assert (await run_until_idle_async(database, FakeConsumer("hook", webhook=True))).acknowledged == 1
