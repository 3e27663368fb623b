"""The public runtime API, used as an application uses it."""

import asyncio
import signal
from concurrent.futures import ThreadPoolExecutor
from uuid import uuid4

import httpx
import pytest
from fastapi import FastAPI

import seapost
from seapost import runtime
from seapost.model.errors import InvalidSetting, SchemaMissing, UnknownDelivery, UnknownEvent
from seapost.runtime.http import HttpServer, listen
from seapost.runtime.keys import ensure_pair
from seapost.telemetry import logging
from tests.kit.eventually import eventually_async


class Placed(seapost.Event, type="order.placed@1", producer="shop"):
    """An order."""

    cents: int


SHOP = seapost.Application("shop")
SHOP.route(Placed, "billing")


@pytest.fixture
def billing(database):
    """An inbox that rejects negative amounts, in a routed database."""
    database.connect(autocommit=True).execute("create table public.invoices (cents int)")
    runtime.apply_routes(SHOP, database.dsn)
    inbox = seapost.Inbox("billing")

    @inbox.consumer(Placed)
    def bill(transaction, event):
        if event.cents < 0:
            raise seapost.Reject("negative")
        transaction.execute("insert into public.invoices values (%s)", (event.cents,))

    return inbox


async def deliver(database, *amounts):
    """Append events and wait until they are settled."""
    with runtime.connect(database.dsn) as connection:
        ids = [seapost.append(connection, Placed(cents=cents), key=str(cents), revision=1) for cents in amounts]

    async def settled():
        [one] = (await runtime.Operator(database.dsn).status()).destinations
        return one.pending + one.leased == 0

    await eventually_async(settled, what="an empty backlog")
    return ids


def invoices(database):
    """The billed amounts."""
    return [cents for (cents,) in database.connect(autocommit=True).execute("select * from invoices order by 1")]


async def test_a_worker_in_an_application_follows_the_log_output(database, billing, caplog, capsys):
    """No call of `configure_logging` is needed."""
    settings = runtime.load_settings({"database": {"dsn": database.dsn}, "log": {"output": "python"}})
    try:
        async with runtime.Worker(billing, settings=settings):
            await deliver(database, -1)
    finally:
        logging.configure()
    events = {record.seapost["event"] for record in caplog.records if record.name.startswith("seapost.")}
    assert events >= {"inbox.handler_rejected", "dispatcher.delivery_quarantined"}
    assert capsys.readouterr().err == ""


@pytest.mark.scenario
async def test_a_worker_can_run_twice_and_leaves_the_process_alone(database, billing):
    """One DSN is enough; no signal handler is installed and no task is left."""
    worker, tasks, handler = runtime.Worker(billing, dsn=database.dsn), asyncio.all_tasks(), signal.getsignal(15)
    for cents in (1, 2):
        async with worker.lifespan():
            await deliver(database, cents)
            assert (worker.problems(), signal.getsignal(15)) == ([], handler)
            with pytest.raises(RuntimeError, match="already running"):
                await worker.__aenter__()
        assert worker.problems() == ["not running"]
    assert invoices(database) == [1, 2]
    assert asyncio.all_tasks() == tasks


async def test_leaving_the_block_waits_for_a_running_handler(database):
    """Even when the block raises, the delivery in flight is acknowledged."""
    await runtime.apply_routes_async(SHOP, database.dsn)
    inbox, entered, proceed = seapost.Inbox("billing"), asyncio.Event(), asyncio.Event()

    @inbox.consumer(Placed)
    async def bill(_transaction, _event):
        entered.set()
        await proceed.wait()

    async def fail():
        async with runtime.Worker(inbox, dsn=database.dsn):
            await entered.wait()
            asyncio.get_running_loop().call_soon(proceed.set)
            raise KeyError

    with runtime.connect(database.dsn) as connection:
        event_id = seapost.append(connection, Placed(cents=1), key="a", revision=1)
    with pytest.raises(KeyError):
        await fail()
    assert (await runtime.Operator(database.dsn).delivery(event_id, "billing")).delivery.status == "acknowledged"


async def test_a_failing_observer_changes_nothing(database, billing):
    """The event is acknowledged at the first attempt."""
    seen = []
    async with runtime.Worker(billing, dsn=database.dsn, on_outcome=lambda claim, _: seen.append(claim) + 1):
        ids = await deliver(database, 1)
    assert [claim.fence.event_id for claim in seen] == ids


@pytest.mark.scenario
async def test_startup_errors_are_raised_at_entry(empty_database):
    """An application does not start with a worker that cannot deliver."""
    values = {"database": {"dsn": empty_database.dsn}, "dispatcher": {"expected_delivery_set_version": "9"}}
    worker = runtime.Worker(seapost.Inbox("billing"), settings=runtime.load_settings(values), wait_seconds=0)
    with pytest.raises(SchemaMissing):
        await worker.__aenter__()
    assert [runtime.migrate(empty_database.dsn).changed for _ in range(2)] == [True, False]
    with pytest.raises(InvalidSetting, match="expected_delivery_set_version"):
        await worker.__aenter__()


def test_wrong_arguments_are_named():
    """Nothing is opened first."""
    with pytest.raises(InvalidSetting, match=r"apps\[0\] must be a Queue, an Application"):
        runtime.Worker("postgresql://")
    with pytest.raises(InvalidSetting, match="dsn: must not be passed together"):
        runtime.Operator("dbname=a", settings=runtime.load_settings())
    with ThreadPoolExecutor() as threads, pytest.raises(RuntimeError, match="main thread"):
        threads.submit(runtime.Worker(seapost.Inbox("billing")).run).result()


def test_replicas_apply_routes_at_once(database):
    """They agree on one version."""
    with ThreadPoolExecutor(6) as threads:
        plans = list(threads.map(lambda _: runtime.apply_routes(SHOP, database.dsn), range(6)))
    assert len({plan.definition.delivery_set_version for plan in plans}) == 1
    assert not runtime.apply_routes(SHOP, database.dsn).changes


@pytest.mark.parametrize("prefix", ["", "/events"])
async def test_a_receiver_runs_alone_or_mounted(database, billing, tmp_path, prefix):
    """It takes signed deliveries, refuses unsigned ones, and explains a forgotten lifespan."""
    ensure_pair(tmp_path / "private", tmp_path / "public")
    values = {
        "database": {"dsn": database.dsn},
        "workload": {"private_key_file": tmp_path / "private"},
        "receiver": {"public_key_files": [tmp_path / "public"]},
    }
    app = receiver = runtime.Receiver(billing, settings=runtime.load_settings(values))
    if prefix:
        app = FastAPI(lifespan=receiver.lifespan)
        app.mount(prefix, receiver)
    path = f"{prefix}/seapost/v1/deliveries"
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://test") as client:
        early = await client.post(path, json={})
        assert (early.status_code, "lifespan" in early.text) == (503, True)
        async with HttpServer(app, lifespan="on", ws="none").running(listen()) as url:
            values["destinations"] = {"billing": {"url": url + path, "allow_networks": ["127.0.0.1"]}}
            async with runtime.Worker(settings=runtime.load_settings(values)):
                await deliver(database, 5)
            assert (await client.post(path, json={})).status_code == 401
    assert invoices(database) == [5]


@pytest.mark.scenario
async def test_the_operator_inspects_and_reviews(database, billing):
    """Pages are complete, reviews are idempotent, and unknown IDs raise."""
    async with runtime.Worker(billing, dsn=database.dsn):
        good, *bad = await deliver(database, 1, -1, -2, -3)
    operator = runtime.Operator(database.dsn, actor="ada")
    assert [one.status for one in (await operator.event(str(good))).deliveries] == ["acknowledged"]
    assert (await operator.status(audit=True)).defects == []
    first = await operator.quarantine(limit=2)
    second = await operator.quarantine(limit=2, cursor=first.next)
    assert (sorted(one.event_id for one in (*first.items, *second.items)), second.next) == (sorted(bad), None)
    keys = [(bad[0], "billing"), (bad[0], "billing"), (good, "billing")]
    assert await operator.acknowledge(keys, case="c1") == ["acknowledged", "unchanged", "not_found"]
    assert (await operator.quarantined(bad[0], "billing")).case_id == "c1"
    for call, error, text in (
        (operator.event(uuid4()), UnknownEvent, "no event"),
        (operator.delivery(good, "search"), UnknownDelivery, "no delivery"),
        (operator.acknowledge([(bad[1], "billing"), ("17", "billing")]), InvalidSetting, "event_id: must"),
        (operator.quarantine(limit=0), InvalidSetting, "limit: must"),
        (operator.quarantine(cursor="x"), InvalidSetting, "cursor: must"),
    ):
        with pytest.raises(error, match=text):
            await call
    assert len((await operator.quarantine(open_only=True)).items) == 2
