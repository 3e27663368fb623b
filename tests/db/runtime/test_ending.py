"""What an application's functions can do about the end of a delivery, through a real worker."""

import io
import logging as python_logging
from unittest.mock import AsyncMock, Mock

import psycopg
import pytest
from psycopg_pool import AsyncConnectionPool

import seapost
from seapost import runtime
from seapost.runtime.operator.endpoints import read_endpoints
from seapost.runtime.workers.outbox_metrics import _Reader
from seapost.store import health
from seapost.telemetry import catalog, logging
from seapost.telemetry.metrics import Metrics
from seapost.testing import run_until_idle
from tests.db.runtime.test_endpoints import LOOKUPS, declare, shop
from tests.kit.clock import Clock
from tests.kit.eventually import eventually_async
from tests.kit.redelivery import Jobs, retire
from tests.kit.webhooks import status

pytestmark = pytest.mark.req("RTY-06")

QUICK = {"backoff_min_seconds": 0.01, "backoff_base_seconds": 0.01, "backoff_max_seconds": 0.01}


class Billed(seapost.Event, type="order.billed@1", producer="shop"):
    """Any event."""

    number: int


class CardDeclined(seapost.Reject):
    """An application's own rejection."""


class Reject(Exception):
    """Another library's exception with the same name."""


def append(database, count=1):
    """Route events of one ordered key to billing, and append them."""
    application = seapost.Application("shop")
    application.route(Billed, seapost.Destination("billing", ordered=True))
    runtime.apply_routes(application, database.dsn)
    with database.connect() as connection:
        return [seapost.append(connection, Billed(number=n), key="a", revision="next") for n in range(count)]


@pytest.mark.parametrize("place", ["handler", "prepare", "batch", "effect"])
def test_retire_ends_one_delivery_and_its_key_goes_on(database, place):
    """The handler's writes are rolled back, and the reason is stored."""
    append(database, 3)
    admin, inbox = database.connect(autocommit=True), seapost.Inbox("billing")
    admin.execute("create table billed (number int)")

    def end(event):
        if event.number == 1:
            raise seapost.Retire("the customer has left")

    def handle(transaction, event):
        transaction.execute("insert into billed values (%s)", [event.number])
        end(event)

    match place:
        case "handler":
            inbox.consumer(Billed)(handle)
        case "prepare":
            inbox.consumer(Billed, prepare=end)(lambda transaction, event, _: handle(transaction, event))
        case "batch":
            inbox.batch(Billed, several_per_key=True)(lambda one, events: [handle(one, event) for event in events])
        case _:
            inbox.effect(Billed)(end)
    drained = run_until_idle(database, inbox)
    assert (drained.acknowledged, drained.retired, drained.quarantined) == (2, 1, 0)
    assert admin.execute("select number from billed").fetchall() == ([] if place == "effect" else [(0,), (2,)])
    assert admin.execute("select error_message from seapost.outbox_delivery_errors").fetchall() == [
        ("the customer has left",)
    ]


@pytest.mark.req("RTY-07")
@pytest.mark.parametrize(("error", "code"), [(CardDeclined, 0), (Reject, 8), (seapost.Retry, 8)])
def test_an_effect_s_doubt_follows_its_exception_s_class_and_not_its_name(database, error, code):
    """Only a rejection says that the effect has not acted."""
    [event_id], inbox = append(database), seapost.Inbox("billing")

    @inbox.effect(Billed)
    def charge(_event):
        raise error

    run_until_idle(database, inbox, attempts_max=1)
    assert retire(database, event_id) == code


@pytest.mark.req("RTY-05")
async def test_the_last_attempt_is_known_also_after_a_redelivery(database, caplog):
    """Each quarantine reaches Python's logging."""
    inbox, seen, admin = seapost.Inbox("billing"), [], database.connect(autocommit=True)

    @inbox.consumer(Billed)
    def handle(_transaction, _event, received):
        seen.append((received.attempt_number, received.is_last_attempt))
        raise LookupError

    def quarantines():
        return [one for one in caplog.records if one.getMessage().startswith("dispatcher.delivery_quarantined")]

    application = seapost.Application("shop")
    application.route(Billed, "billing")
    await runtime.apply_routes_async(application, database.dsn)
    with admin.transaction():
        event_id = seapost.append(admin, Billed(number=1))
    values = {"database": {"dsn": database.dsn}, "destinations": {"billing": {"max_attempts": 2, **QUICK}}}
    async with runtime.Worker(inbox, settings=runtime.load_settings(values)):
        await eventually_async(lambda: len(quarantines()) == 1)
        await (await Jobs.open(database)).run()
        await eventually_async(lambda: len(quarantines()) == 2)
    assert seen == [(1, False), (2, True), (3, False), (4, True)]
    assert {(one.name, one.levelno, one.seapost["event_id"]) for one in quarantines()} == {
        ("seapost.dispatcher", python_logging.ERROR, str(event_id))
    }


@pytest.mark.req("WHK-07")
@pytest.mark.parametrize(
    ("delays", "elapsed", "late"),
    [([86_400], 3_600, 0), ([86_400], 90_000, 3_600), ([86_400, 30], 3_600, 3_600)],
)
async def test_a_postponed_delivery_is_late_only_once_it_is_due(database, delays, elapsed, late):
    """It hides no other failure. The dispatcher adds up to a minute to the delay."""
    admin, inbox, application = database.connect(autocommit=True), seapost.Inbox("billing"), seapost.Application("shop")
    clock = Clock(admin)

    @inbox.consumer(Billed)
    def handle(_transaction, event):
        raise seapost.Retry("not yet", after_seconds=delays[event.number])

    application.route(Billed, "billing")
    await runtime.apply_routes_async(application, database.dsn)
    with admin.transaction():
        for number in range(len(delays)):
            seapost.append(admin, Billed(number=number))
    failed = "select count(*) from seapost.outbox_deliveries where status = 'pending' and failure_count = 1"
    async with runtime.Worker(inbox, dsn=database.dsn):
        await eventually_async(lambda: admin.execute(failed).fetchone() == (len(delays),))
    clock.advance(elapsed)
    [queue] = (await runtime.Operator(database.dsn).status()).destinations
    async with await psycopg.AsyncConnection.connect(database.dsn) as connection:
        age = max(0, (await read_endpoints(connection, queue)).queue.oldest_seconds)
    assert queue.oldest_seconds == elapsed
    assert late - 60 <= age <= late


@pytest.mark.req("WHK-07")
async def test_the_gauges_search_behind_postponed_deliveries_once_a_minute(database, monkeypatch):
    """Each search reads the attempts of them all. The failure behind them is late in every sample."""
    admin, inbox, application = database.connect(autocommit=True), seapost.Inbox("billing"), seapost.Application("shop")
    clock, search = Clock(admin), AsyncMock(wraps=health.waiting_since)

    @inbox.consumer(Billed)
    def handle(_transaction, event):
        raise seapost.Retry("not yet", after_seconds=event.number)

    application.route(Billed, "billing")
    await runtime.apply_routes_async(application, database.dsn)
    for seconds in (86_400, 300):
        clock.advance(10)
        with admin.transaction():
            seapost.append(admin, Billed(number=seconds))
    failed = "select count(*) from seapost.outbox_deliveries where status = 'pending' and failure_count = 1"
    async with runtime.Worker(inbox, dsn=database.dsn):
        await eventually_async(lambda: admin.execute(failed).fetchone() == (2,))
    monkeypatch.setattr(health, "waiting_since", search)
    async with AsyncConnectionPool(database.dsn, min_size=1, kwargs={"autocommit": True}) as pool:
        reader, seen = _Reader(pool, ["billing"], None, Metrics()), []
        for seconds in (100, 5, 54, 1):
            clock.advance(seconds)
            await reader.backlog(gauges := Mock())
            await reader.diagnoses(gauges)
            [late] = [one.args[1] for one in gauges.set.call_args_list if one.args[0] is catalog.LATE]
            seen.append((late, search.await_count))
    assert seen == [(100, 1), (105, 1), (159, 1), (160, 2)]


@pytest.mark.req("WHK-02")
async def test_a_lookup_ends_the_deliveries_of_an_erased_customer(database, caplog):
    """Without an age, the worker warns once at its start."""

    def find(_transaction, _event):
        raise seapost.Retire("no such customer")

    logging.configure(stream=(log := io.StringIO()))
    try:
        async with shop(database, seapost.EndpointLookup(find)) as site:
            await site.reaches(site.notify("erased", 2), "status = 'retired'")
    finally:
        logging.configure()
    assert log.getvalue().count("dispatcher.retries_unlimited") == 1
    assert "transport.failed" not in log.getvalue()
    assert "dispatcher.deliveries_retired" in caplog.text


@pytest.mark.scenario
@pytest.mark.req("WHK-02")
async def test_the_events_of_dead_endpoints_age_out_and_the_others_are_delivered(database):
    """A dispatcher that was down for longer than the age still delivers to a healthy endpoint."""
    async with shop(database, run=False, retire_after_seconds=86_400) as site:
        site.answers |= {"missing": status(404), "gone": status(410), "busy": status(503)}
        for name in ("healthy", "missing", "gone", "busy"):
            site.add(name)
        clock = Clock(site.admin)
        dead = [one for name in ("missing", "gone", "busy", "erased") for one in site.notify(name, 20)]
        healthy = site.notify("healthy", 100)
        clock.advance(2 * 86_400)
        async with runtime.Worker(declare(LOOKUPS["sync"]), settings=site.settings()):
            await eventually_async(
                lambda: clock.advance(1) and not site.one("select count(*) from seapost.delivery_queue")
            )
        await site.reaches(dead, "status = 'retired'")
        await site.delivered(healthy)
