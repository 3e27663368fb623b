"""Beside 100 events that fail in any one way, a healthy event starts, and a real outage still opens the breaker.

The breaker's pause is an hour here, so a healthy event that waited for it would never arrive. Its early probes are
quicker than shipped; `test_breaker.py` has their timing.
"""

import json
from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest

import seapost
from seapost import runtime
from seapost.dispatcher import breaker
from seapost.transport import throttle
from tests.kit.eventually import eventually_async
from tests.kit.webhooks import NEW, endpoint, status

pytestmark = pytest.mark.req("F29")

RESPONSES = {f"http-{code}": status(code) for code in (503, 302, 401, 404, 408, 429, 500, 502, 504)} | {"cut": b""}
ERRORS = {
    "raises": lambda: KeyError("key"),
    "capacity_protected": lambda: seapost.Retry("busy", code="capacity_protected"),
    "deferred": lambda: seapost.Retry("later", code="deferred", after_seconds=1),
}


class Sent(seapost.Event, type="shop.sent@1", producer="shop"):
    """An event that fails unless it is healthy."""

    is_healthy: bool


@pytest.fixture(autouse=True)
def _quick_probes(monkeypatch):
    monkeypatch.setattr(breaker, "EARLY_PROBES_PER_PAUSE", 36_000)
    monkeypatch.setattr(throttle, "PAUSE_FIRST_SECONDS", 0.01)
    monkeypatch.setattr(throttle, "PAUSE_SECONDS_MAX", 0.01)


@asynccontextmanager
async def shop(database, way, *, looked_up=False):
    """A worker whose consumer fails the unhealthy events in this way."""
    admin, application, inbox = database.connect(autocommit=True), seapost.Application("shop"), seapost.Inbox("out")
    options = {"breaker_open_seconds": 3_600}

    async def answer(request):
        return status(204) if json.loads(request.body)["data"]["is_healthy"] else RESPONSES[way]

    @inbox.consumer(Sent)
    async def handle(_transaction, event):
        if not event.is_healthy:
            error = ERRORS[way]()
            raise error

    def append(count, *, is_healthy):
        with admin.transaction():
            return [seapost.append(admin, Sent(is_healthy=is_healthy)) for _ in range(count)]

    async def reach(event_ids, condition):
        query = f"select count(*) from seapost.outbox_deliveries where event_id = any(%s) and {condition}"  # noqa: S608
        await eventually_async(
            lambda: admin.execute(query, [event_ids]).fetchone() == (len(event_ids),), what=query, deadline_seconds=60
        )

    def is_open():
        return bool(admin.execute("select from seapost.live_dispatchers where state = 'breaker_open'").rowcount)

    async with endpoint(answer) as (url, requests):
        lookup = seapost.EndpointLookup(lambda _transaction, _event: seapost.WebhookEndpoint(1, url, [NEW]))
        application.route(Sent, seapost.Destination("out", webhook=lookup if looked_up else way in RESPONSES))
        if way in RESPONSES:
            options |= {"allow_networks": ["127.0.0.1"]} | ({} if looked_up else {"url": url, "webhook_secrets": [NEW]})
        await runtime.apply_routes_async(application, database.dsn)
        settings = runtime.load_settings({"database": {"dsn": database.dsn}, "destinations": {"out": options}})
        async with runtime.Worker(application, *[inbox] * (way in ERRORS), settings=settings):
            yield SimpleNamespace(append=append, reach=reach, is_open=is_open, requests=requests)


async def _healthy_events_pass(site):
    for _ in range(8):  # each in a call of its own, which is all that an outage would show
        await site.reach(site.append(1, is_healthy=False), "last_error_code is not null")
    for _ in range(2):
        site.append(46, is_healthy=False)
        healthy = [*site.append(1, is_healthy=True), *site.append(2, is_healthy=True)]
        await site.reach(healthy, "status = 'acknowledged'")


@pytest.mark.scenario
@pytest.mark.parametrize("way", [*RESPONSES, *ERRORS])
async def test_a_healthy_event_passes_those_that_fail(database, way):
    """Some of them have failed, and the others have not been tried yet."""
    async with shop(database, way) as site:
        await _healthy_events_pass(site)


@pytest.mark.scenario
@pytest.mark.req("WHK-05")
@pytest.mark.parametrize("way", ["http-503", "http-504", "http-401", "cut"])
async def test_a_healthy_event_passes_those_that_fail_at_its_own_endpoint(database, way):
    """The endpoint is looked up."""
    async with shop(database, way, looked_up=True) as site:
        await _healthy_events_pass(site)


@pytest.mark.parametrize("way", ["http-503", "http-502"])
async def test_an_outage_opens_the_breaker(database, way):
    """A backlog then gets only probes, one delivery at a time."""
    async with shop(database, way) as site:
        await eventually_async(lambda: site.is_open() or not site.append(1, is_healthy=False))
        backlog, sent = site.append(100, is_healthy=False), len(site.requests)
        await eventually_async(lambda: len(site.requests) >= sent + 3)
    claims = "select count(*) from seapost.delivery_attempt_start where event_id = any(%s) group by token"
    assert set(database.connect().execute(claims, [backlog])) == {(1,)}
