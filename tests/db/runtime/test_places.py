"""A worker uses the places that its inbox has, and shares its connections between slow and quick handlers."""

import asyncio
from contextlib import asynccontextmanager

import pytest

import seapost
from seapost import runtime
from seapost.inbox.scheduling import scheduler
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("CLM-01", "DLV-21")
CLAIMS = "select count(*) from seapost.delivery_attempt_start group by token order by min(attempt_id)"
UNTRIED = "select from seapost.delivery_attempt_finish where event_id = %s and error_code = 'deferred'"


class Report(seapost.Event, type="report.asked@1", producer="shop"):
    """Runs until the test ends it."""


class Order(seapost.Event, type="order.placed@1", producer="shop"):
    """Takes no time."""


@asynccontextmanager
async def working(database, inbox, ends, reports):
    """A worker with two connections and a backlog of reports."""
    application, admin = seapost.Application("shop"), database.connect(autocommit=True)
    for event in (Report, Order):
        application.route(event, "jobs")
    await runtime.apply_routes_async(application, database.dsn)
    with admin.transaction():
        seapost.append_many(admin, [seapost.prepare(Report()) for _ in range(reports)])
    settings = runtime.load_settings({"database": {"dsn": database.dsn}, "consumer": {"pool_size": 2}})
    async with runtime.Worker(inbox, settings=settings):
        try:
            yield admin
        finally:
            for _ in range(reports):
                ends.release()


@pytest.mark.parametrize("concurrency", [2, 200])
async def test_the_first_claim_takes_a_function_s_concurrency_beside_a_batch_handler(database, concurrency):
    """Neither eight, nor the neighbour's batch."""
    inbox, ends, started = seapost.Inbox("jobs"), asyncio.Semaphore(0), []

    @inbox.effect(Report, concurrency=concurrency)
    async def report(event):
        started.append(event)
        await ends.acquire()

    @inbox.batch(Order)
    async def book(_transaction, _events):
        pass

    async with working(database, inbox, ends, concurrency + 20) as admin:
        await eventually_async(lambda: len(started) == concurrency)
        assert admin.execute(CLAIMS).fetchall() == [(concurrency,)]


@pytest.mark.scenario
async def test_one_free_connection_serves_all_waiting_orders_before_the_next_report(database, monkeypatch):
    """The reports are older. Afterwards they get the connection back."""
    monkeypatch.setattr(scheduler, "NEXT_CLAIM_SECONDS", 2.0)  # a claim can be slow on a busy machine
    inbox, ends, started = seapost.Inbox("jobs"), asyncio.Semaphore(0), []

    @inbox.consumer(Report)
    async def report(_transaction, _event):
        started.append("report")
        await ends.acquire()

    @inbox.consumer(Order)
    async def book(_transaction, _event):
        started.append("order")

    async with working(database, inbox, ends, 5) as admin:
        await eventually_async(lambda: len(started) == 2)
        with admin.transaction():
            orders = [seapost.append(admin, Order()) for _ in range(30)]
        await eventually_async(lambda: admin.execute(UNTRIED, orders[:1]).rowcount)
        ends.release()
        await eventually_async(lambda: started.count("report") == 3)
        assert started == ["report"] * 2 + ["order"] * 30 + ["report"]
