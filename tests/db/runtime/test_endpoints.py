"""Webhooks whose endpoints the application looks up, through a real worker to loopback servers."""

import asyncio
import io
import json
import socket
import threading
from contextlib import AsyncExitStack, asynccontextmanager
from types import SimpleNamespace

import psycopg
import pytest
from sqlalchemy import create_engine, text
from sqlalchemy.orm import sessionmaker
from standardwebhooks import Webhook, WebhookVerificationError

import seapost
from seapost import runtime, testing
from seapost.adapters.sqlalchemy import SessionTransactions
from seapost.dispatcher.webhooks import gates
from seapost.model.errors import InvalidSetting
from seapost.telemetry import logging
from tests.kit.eventually import eventually_async
from tests.kit.webhooks import NEW, OLD, QUICK, endpoint, status

pytestmark = pytest.mark.req("WHK-02")

FIND = "select id, url, secrets from endpoint where id = %s and enabled"
DISABLE = "update endpoint set enabled = false, told = told + 1 where id = %s"


class Notified(seapost.Event, type="customer.notified@1", producer="shop"):
    """An event for one endpoint."""

    to: str
    number: int


def find(transaction, event):
    """The enabled endpoint."""
    row = transaction.execute(FIND, [event.to]).fetchone()
    return row and seapost.WebhookEndpoint(*row)


def disable(transaction, gone):
    """Record a 410."""
    transaction.execute(DISABLE, [gone.id])


async def find_async(transaction, event, received):
    """As `find`."""
    assert received.tenant.id == event.to
    row = await (await transaction.execute(FIND, [event.to])).fetchone()
    return row and seapost.WebhookEndpoint(*row)


async def disable_async(transaction, gone):
    """As `disable`."""
    await transaction.execute(DISABLE, [gone.id])


LOOKUPS = {
    "sync": seapost.EndpointLookup(find, on_gone=disable),
    "async": seapost.EndpointLookup(find_async, on_gone=disable_async),
}


@pytest.fixture(autouse=True)
def _quick_reviews(monkeypatch):
    monkeypatch.setattr(gates, "REVIEW_SECONDS", 0.1)


def declare(lookup, **options):
    """An application with one looked-up destination."""
    application = seapost.Application("shop")
    application.route(Notified, seapost.Destination("hooks", webhook=lookup, **options))
    return application


@asynccontextmanager
async def shop(database, lookup=LOOKUPS["sync"], *, ordered=None, run=True, **destination):
    """A worker, and a server that answers an endpoint with `answers[name]`, by default 204."""
    application, admin = declare(lookup, ordered=ordered), database.connect(autocommit=True)
    await runtime.apply_routes_async(application, database.dsn)
    admin.execute("create table endpoint (id text, url text, secrets text[], enabled bool, told int default 0)")
    site = SimpleNamespace(answers={}, admin=admin, release=asyncio.Event())

    async def answer(request):
        chosen = site.answers.get(request.line.split()[1][1:], status(204))
        if chosen == "hang":
            await site.release.wait()
        return chosen if isinstance(chosen, bytes) else status(204)

    def add(name, url=None, secrets=(NEW,)):
        admin.execute("delete from endpoint where id = %s", [name])
        admin.execute("insert into endpoint values (%s, %s, %s, true)", [name, url or f"{site.url}/{name}", [*secrets]])

    def notify(name, count=1, **options):
        with admin.transaction():
            tenant = seapost.Tenant("organization", name, "main")
            return [seapost.append(admin, Notified(to=name, number=n), tenant=tenant, **options) for n in range(count)]

    async def reaches(event_ids, condition):
        query = f"select count(*) from seapost.outbox_deliveries where event_id = any(%s) and {condition}"  # noqa: S608
        await eventually_async(
            lambda: admin.execute(query, [event_ids]).fetchone() == (len(event_ids),), what=query, deadline_seconds=60
        )

    site.add, site.notify, site.reaches = add, notify, reaches
    site.delivered = lambda event_ids: reaches(event_ids, "status = 'acknowledged'")
    site.failed = lambda event_ids, label: reaches(event_ids, f"last_error_ref ~ '^{label}' and delivered_at is null")
    site.sent = lambda name: [one for one in site.requests if one.line.split()[1] == f"/{name}"]
    site.one = lambda query: admin.execute(query).fetchone()[0]
    site.settings = lambda **more: runtime.load_settings(
        {
            "database": {"dsn": database.dsn},
            "log": {"error_details": True},
            "destinations": {"hooks": {"allow_networks": ["127.0.0.1"], **QUICK, **destination, **more}},
        }
    )
    async with AsyncExitStack() as stack:
        site.url, site.requests = await stack.enter_async_context(endpoint(answer))
        if run:
            await stack.enter_async_context(runtime.Worker(application, settings=site.settings()))
        stack.callback(site.release.set)
        yield site


@pytest.mark.parametrize("kind", LOOKUPS)
async def test_each_event_goes_to_its_endpoint_with_its_current_secrets(database, kind):
    """A rotation and a new URL need no restart."""
    async with shop(database, LOOKUPS[kind]) as site:
        site.add("a", secrets=[OLD])
        site.add("b")
        await site.delivered(site.notify("a") + site.notify("b"))
        site.add("a", f"{site.url}/moved", secrets=[OLD, NEW])
        await site.delivered(site.notify("a"))
    [first], [other], [moved] = site.sent("a"), site.sent("b"), site.sent("moved")
    for request, secret, name in ((first, OLD, "a"), (other, NEW, "b"), (moved, OLD, "a"), (moved, NEW, "a")):
        assert Webhook(secret).verify(request.body, request.headers)["data"]["to"] == name
    with pytest.raises(WebhookVerificationError):
        Webhook(NEW).verify(first.body, first.headers)


@pytest.mark.parametrize(
    ("statement", "sessions"),
    [
        ("set app.tenant = 'a'", 3),
        ("select set_config('app.tenant', 'a', false)", 3),
        ("set local app.tenant = 'a'", None),
        ("select set_config('app.tenant', 'a', true)", None),
    ],
)
async def test_a_lookup_inherits_no_parameter(database, statement, sessions):
    """Only a parameter of the session costs the connection."""
    seen = []

    def setting(transaction, event):
        seen.append((transaction, transaction.execute("select current_setting('app.tenant', true)").fetchone()[0]))
        transaction.execute(statement)
        return find(transaction, event)

    async with shop(database, seapost.EndpointLookup(setting)) as site:
        site.add("a")
        for _ in range(3):
            await site.delivered(site.notify("a"))
        assert sum(connection.closed for connection, _ in seen) == (sessions or 0)
    assert [tenant or None for _, tenant in seen] == [None] * 3


async def test_a_failing_lookup_acknowledges_nothing_and_shows_no_secret(database):
    """Not with `log.error_details` and level `debug` either. Each event is sent once its lookup works."""
    is_broken, never, log = True, threading.Event(), io.StringIO()

    def fail(error):
        raise error

    faults = {
        "raises": ("lookup-KeyError", lambda: fail(KeyError("hunter2"))),
        "exits": ("lookup-SystemExit", lambda: fail(SystemExit("hunter2"))),
        "hangs": ("lookup-TimeoutError", never.wait),
        "none": ("no_endpoint", lambda: None),
        "text": ("lookup-InvalidEndpoint", lambda: "hunter2"),
        "url": ("lookup-InvalidEndpoint", lambda: seapost.WebhookEndpoint(1, "http://u:hunter2@127.0.0.1/", [NEW])),
        "secret": ("lookup-InvalidEndpoint", lambda: seapost.WebhookEndpoint(1, site.url, ["hunter2"])),
        "later": ("lookup-Retry", lambda: fail(seapost.Retry("suspended"))),
    }

    def flaky(transaction, event):
        if event.to == "deleted":
            raise seapost.Reject("deleted")
        return faults[event.to][1]() if is_broken and event.to in faults else find(transaction, event)

    logging.configure("debug", log)
    try:
        async with shop(database, seapost.EndpointLookup(flaky, timeout_seconds=2)) as site:
            for name in (*faults, "good"):
                site.add(name)
            site.add("query", f"{site.url}/query?token=hunter2")
            site.answers["query?token=hunter2"] = status(500)
            owed = {name: site.notify(name) for name in faults}
            await site.failed(site.notify("query"), "http-500")
            await site.reaches(site.notify("deleted"), "status = 'quarantined'")
            for name, (label, _) in faults.items():
                await site.failed(owed[name], label)
            await site.delivered(site.notify("good"))
            assert not any(map(site.sent, faults))
            is_broken = False
            never.set()
            await site.delivered([event_id for [event_id] in owed.values()])
            stored = site.one("select string_agg(f::text, ' ') from seapost.delivery_attempt_finish as f")
    finally:
        never.set()
        logging.configure()
    assert "url: must not contain a user name or password" in stored
    assert "endpoint query: the endpoint answered 500" in stored
    assert "KeyError" in log.getvalue()
    assert not any(secret in stored + log.getvalue() for secret in ("hunter2", NEW))


async def test_lookups_that_hang_hold_only_their_tenants(database):
    """Ten tenants have more such events than there are connections, and none of their lookups ends."""
    release = threading.Event()

    def hanging(transaction, event):
        return find(transaction, event) if event.to == "good" else release.wait() and None

    async with shop(database, seapost.EndpointLookup(hanging, timeout_seconds=600), timeout_seconds=600) as site:
        try:
            site.add("good")
            backlog = [site.notify(f"hung-{number}", 20) for number in range(10)]
            await site.delivered(site.notify("good", 5))
            await site.failed(backlog[0][-1:], "lookup_waiting")
        finally:
            release.set()


@pytest.mark.req("WHK-06")
@pytest.mark.parametrize("kind", LOOKUPS)
async def test_a_gone_endpoint_is_reported_until_that_commits_and_can_return(database, kind):
    """The report uses no attempt, and the destination is not paused."""
    async with shop(database, LOOKUPS[kind], max_attempts=10_000) as site:
        site.admin.execute("alter table endpoint add constraint broken check (enabled)")
        site.add("a")
        site.add("b")
        site.answers["a"] = status(410)
        owed = site.notify("a")
        await site.failed(owed, "on_gone-CheckViolation")
        await site.reaches(owed, "failure_count = 0")
        site.admin.execute("alter table endpoint drop constraint broken")
        await site.failed(owed, "no_endpoint")
        assert site.one("select told from endpoint where not enabled") == 1
        await site.delivered(site.notify("b"))
        del site.answers["a"]
        site.admin.execute("update endpoint set enabled = true")
        await site.delivered(owed)


@pytest.mark.req("WHK-06")
async def test_a_410_from_a_former_url_disables_nothing(database):
    """The customer moves the endpoint while the request is in flight."""

    async def moved_away(_request):
        site.add("a")
        return status(410)

    async with shop(database) as site, endpoint(moved_away) as (former, _):
        site.add("a", former)
        await site.delivered(site.notify("a"))
        assert site.one("select told from endpoint") == 0


@pytest.mark.scenario
@pytest.mark.req("WHK-05")
async def test_endpoints_in_trouble_hold_only_themselves(database):
    """Each has a backlog. One failed call would open the destination's breaker for an hour."""
    settings = {"breaker_failures": 1, "breaker_open_seconds": 3_600, "timeout_seconds": 600, "backoff_max_seconds": 2}
    async with shop(database, **settings) as site:
        site.answers |= {"limited": status(429, "retry-after: 600\r\n"), "down": status(503, "retry-after: 600\r\n")}
        site.answers |= {f"hung-{number}": "hang" for number in range(10)}
        for name in (*site.answers, "good"):
            site.add(name)
        backlog = {name: site.notify(name, 20) for name in site.answers}
        assert site.one("select count(distinct lane) from seapost.delivery_ready") > 1  # tenants take turns
        await site.delivered(site.notify("good", 30))
        waiting = """select count(*) >= 14 from seapost.outbox_deliveries
            where event_id = any(%s) and last_error_ref ~ ('^(endpoint|lookup)_waiting' || %s) and failure_count = 0"""
        for name, cause in (("limited", "|^http-429"), ("down", "|^http-503"), ("hung-0", "")):
            await eventually_async(  # any 6 of the 20 may have been sent
                lambda args=(backlog[name], cause): site.admin.execute(waiting, args).fetchone()[0], deadline_seconds=60
            )
        await site.delivered(site.notify("good", 30))
        assert all(1 <= len(site.sent(name)) <= 6 for name in site.answers)
        assert len(site.sent("good")) == 60
        await site.reaches(backlog["limited"], "available_at > now() + interval '9 minutes' is not false")
        site.release.set()
        await site.delivered(backlog["hung-0"])
        assert len(site.sent("hung-0")) == 20


@pytest.mark.req("WHK-05")
async def test_a_timeout_uses_an_attempt_of_its_event_and_makes_no_suspect(database):
    """Suspects of all endpoints would share one lane."""
    async with shop(database, timeout_seconds=2, max_attempts=2) as site:
        site.add("a")
        site.answers["a"] = "hang"
        owed = site.notify("a", 2)
        await site.reaches(owed, "status = 'quarantined'")
        assert site.one("select count(*) from seapost.delivery_attempt_finish where error_code = 'timeout'") == 2


@pytest.mark.req("WHK-04")
async def test_each_connection_is_checked_and_no_redirect_is_followed(database, monkeypatch):
    """Only the name `allowed.test` may be private. All names resolve to the test's own server."""
    resolve = socket.getaddrinfo
    monkeypatch.setattr(
        socket, "getaddrinfo", lambda host, *a, **k: resolve("127.0.0.1" if host.endswith(".test") else host, *a, **k)
    )
    async with shop(database, allow_networks=["allowed.test"]) as site:
        for name, host in {"a": "allowed.test", "moved": "allowed.test", "b": "other.test", "c": "127.0.0.1"}.items():
            site.add(name, f"{site.url.replace('127.0.0.1', host)}/{name}")
        site.answers["moved"] = status(307, f"location: {site.url}/c\r\n")
        await site.failed(site.notify("b") + site.notify("c"), "unreachable")
        await site.failed(site.notify("moved"), "http-307")
        await site.delivered(site.notify("a"))
        assert site.sent("b") + site.sent("c") == []
        assert site.one("select count(*) from seapost.delivery_attempt_finish where error_message ~ 'private network'")


async def test_an_ordered_key_waits_for_its_endpoint_and_a_replay_looks_up_again(database):
    """The replay goes to the URL of its own time, under the same message IDs."""
    async with shop(database, ordered=True) as site:
        site.add("a")
        site.answers["a"] = status(500)
        owed = site.notify("a", 4, key="a", revision="next")
        await site.reaches(owed[:1], "failure_count > 1")
        del site.answers["a"]
        await site.delivered(owed)
        numbers = [json.loads(one.body)["data"]["number"] for one in site.sent("a")]
        assert numbers == [0] * (len(numbers) - 3) + [1, 2, 3]
        site.add("a", f"{site.url}/moved")
        jobs = runtime.Operator(settings=site.settings()).redelivery
        await jobs.run(await jobs.preview("replay", runtime.Selection(destination="hooks")), key="k", case="C-1")
        await eventually_async(lambda: len(site.sent("moved")) == 4)
        assert [one.headers["webhook-id"] for one in site.sent("moved")] == list(map(str, owed))


async def test_a_dispatcher_without_the_lookup_sends_nothing(database):
    """Even if its settings still have the URL and secret of a fixed webhook under that name."""
    async with shop(database, run=False) as site:
        site.add("a")
        owed, fixed = site.notify("a"), site.settings(url=f"{site.url}/fixed", webhook_secrets=[NEW])
        async with runtime.Worker(settings=fixed):
            await site.failed(owed, "route_not_webhook")
        assert site.requests == []
        with pytest.raises(InvalidSetting, match=r"hooks\.url: must not be set"):
            await runtime.Worker(declare(LOOKUPS["sync"]), settings=fixed).__aenter__()
        with pytest.raises(InvalidSetting, match="the application with its EndpointLookup"):
            await runtime.Worker(settings=site.settings()).__aenter__()
        fake = testing.FakeConsumer("hooks", webhook=LOOKUPS["sync"])
        await eventually_async(lambda: site.one("select bool_and(available_at < now()) from seapost.delivery_ready"))
        assert (await testing.run_until_idle_async(database, fake)).acknowledged == 1


async def test_an_adapter_gives_the_lookup_a_session(database):
    """The endpoint also chooses the body and the authorization."""

    def with_session(session, event):
        row = session.execute(text("select id, url, secrets from endpoint")).one()
        return seapost.WebhookEndpoint(*row, authorization="Bearer x", headers={"X-Key": "k"}, body={"for": event.to})

    engine = create_engine("postgresql+psycopg://", creator=lambda: psycopg.connect(database.dsn))
    lookup = seapost.EndpointLookup(with_session, transactions=SessionTransactions(sessionmaker(engine)))
    async with shop(database, lookup) as site:
        site.add("a")
        await site.delivered(site.notify("a"))
    engine.dispose()
    [request] = site.requests
    assert Webhook(NEW).verify(request.body, request.headers) == {"for": "a"}
    assert (request.headers["authorization"], request.headers["x-key"]) == ("Bearer x", "k")


def test_a_wrong_declaration_is_refused_at_once():
    """Each message names the argument."""
    for name, build in {
        "find": lambda: seapost.EndpointLookup(lambda _event: None),
        "on_gone": lambda: seapost.EndpointLookup(find, on_gone=disable_async),
        "transactions": lambda: seapost.EndpointLookup(find, transactions="default"),
        "timeout_seconds": lambda: seapost.EndpointLookup(find, timeout_seconds=0),
        "id": lambda: seapost.WebhookEndpoint(None, "https://a.example", [NEW]),
        "url": lambda: seapost.WebhookEndpoint(1, "ftp://a.example", [NEW]),
        "secrets": lambda: seapost.WebhookEndpoint(1, "https://a.example", NEW),
        "authorization": lambda: seapost.WebhookEndpoint(1, "https://a.example", [NEW], authorization="a\nb"),
        "body": lambda: seapost.WebhookEndpoint(1, "https://a.example", [NEW], body={"a": object()}),
    }.items():
        with pytest.raises(InvalidSetting, match=f"^{name}: must"):
            build()
    with pytest.raises(seapost.ContractError, match="EndpointLookup"):
        seapost.Destination("hooks", webhook=find)
    assert repr(seapost.WebhookEndpoint(1, "https://a.example", [NEW])) == "WebhookEndpoint(id=1)"
