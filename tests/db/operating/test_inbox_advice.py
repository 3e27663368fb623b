"""The inbox says once why it is slow: a handler that cannot share transactions, or that sits idle in them."""

import asyncio
import io
import json
from uuid import uuid4

import pytest

from seapost import ContractError, Inbox, prepare
from seapost.inbox.scheduling import idleness, scheduler
from seapost.runtime.operator import overview
from seapost.telemetry import logging
from tests.conformance.inbox_rig import rig_of
from tests.kit.consumer import NAME, Ordered, claim, consumer, request_of
from tests.kit.eventually import eventually_async
from tests.kit.parcels import codes

PLACES = 2


@pytest.fixture
def logged():
    """A function that returns the records of one log event."""
    logging.configure("info", stream := io.StringIO())
    yield lambda name: [one for one in map(json.loads, stream.getvalue().splitlines()) if one["event"] == name]
    logging.configure()


@pytest.mark.parametrize(
    ("statement", "reason"),
    [
        ("insert into public.dataset_config values (1)", None),
        ("select set_config('app.tenant', 'hunter2', true)", "it uses SET_CONFIG"),
        ("select 1; notify news, 'hunter2'", "it uses NOTIFY"),
        ("create temp table scratch ()", "it uses CREATE TEMP"),
        ("select public.enter_tenant(true)", "a function or trigger changes a session parameter"),
    ],
)
async def test_the_log_says_once_why_a_handler_stopped_sharing(database, logged, statement, reason):
    """It names the command, and nothing of its arguments."""
    async with rig_of("psycopg", database) as rig, rig.started():
        rig.kernel.run("create table public.dataset_config (n int)")
        rig.acts["act"] = lambda handle: handle.sql(statement)
        for _ in range(2):
            assert await rig.deliver([rig.claim("act") for _ in range(4)], 300) == ["applied"] * 4
    assert [one["reason"] for one in logged("inbox.sharing_stopped")] == ([reason] if reason else [])


@pytest.mark.req("MET-01")
@pytest.mark.parametrize("is_idle", [True, False], ids=["calls a service", "runs a slow statement"])
async def test_idle_handlers_that_exhaust_the_pool_are_reported(
    lean_kernel, database, operator, logged, monkeypatch, is_idle
):
    """In the log and by `status`. Slow SQL is no case for `prepare=`."""
    monkeypatch.setattr(idleness, "SAMPLES", 5)
    inbox = Inbox(NAME)

    @inbox.consumer(Ordered)
    async def bill(transaction, _event):
        await (asyncio.sleep(0.2) if is_idle else transaction.execute("select pg_sleep(0.2)"))

    async def diagnosis():
        lean_kernel.run(
            "select seapost.dispatcher_report_v1(%s, 'one', 'host', 1, 1, 'running', 0, 0, '{}', null)", NAME
        )
        return (await operator.status(NAME)).diagnoses[NAME]

    async def reported():
        return (found := await diagnosis()).code == "handlers_idle" and "`prepare=`" in found.message

    lean_kernel.append_new()
    lean_kernel.claim()
    async with consumer(database, inbox=inbox) as running:
        call = asyncio.create_task(running.receiving.receive(request_of([claim() for _ in range(400)])))  # noqa: RUF006
        if is_idle:
            await eventually_async(reported)
        else:
            await eventually_async(lambda: len(running.receipts()) >= 20)
            assert (await diagnosis()).code == "delivering"
        running.receiving.stop()
        assert set(codes(await call)) == {"applied", "deferred"}
        assert (await diagnosis()).code == "delivering"
    assert ["prepare=" in one["reason"] for one in logged("inbox.handlers_idle")] == [True] * is_idle


@pytest.mark.req("MET-01")
async def test_hung_handlers_on_every_connection_are_reported_although_no_event_has_arrived(
    database, logged, monkeypatch
):
    """A dispatcher claims no further event for such an inbox."""
    monkeypatch.setattr(idleness, "SAMPLES", 5)
    monkeypatch.setattr(scheduler, "HUNG_SECONDS", 0.1)
    monkeypatch.setattr(scheduler.Scheduler, "_slots", PLACES)
    inbox, released = Inbox(NAME), asyncio.Event()

    @inbox.consumer(Ordered)
    async def bill(_transaction, _event):
        await released.wait()

    async with consumer(database, inbox=inbox) as running:
        claims = [claim() for _ in range(PLACES)]
        call = asyncio.create_task(running.receiving.receive(request_of(claims)))
        await eventually_async(lambda: logged("inbox.handlers_idle"))
        released.set()
        assert codes(await call) == ["applied"] * PLACES


@pytest.mark.req("MET-01")
@pytest.mark.parametrize("case", ["hung", "nothing waits", "others are acknowledged", "slow statement", "effect"])
async def test_status_reports_hung_handlers_that_keep_deliveries_waiting(
    lean_kernel, database, operator_with, monkeypatch, case
):
    """No transaction starts any more, so none is marked."""
    monkeypatch.setattr(overview, "HUNG_SECONDS", 0.0)
    monkeypatch.setattr(scheduler.Scheduler, "_slots", 1)
    inbox, entered, released = Inbox(NAME), asyncio.Event(), asyncio.Event()

    async def wait(_event):
        entered.set()
        await released.wait()

    async def bill(transaction, event):
        await (transaction.execute("select pg_advisory_xact_lock(7)") if case == "slow statement" else wait(event))

    inbox.effect(Ordered)(wait) if case == "effect" else inbox.consumer(Ordered)(bill)
    operator = operator_with(database={"dsn": database.dsn})  # the operator role alone cannot see a session's state
    [event_id] = lean_kernel.append_new()
    lean_kernel.claim()
    if case != "nothing waits":
        lean_kernel.append_new()
    report = "select seapost.dispatcher_report_v1(%s, 'one', 'host', 1, 1, 'running', %s, 0, '{}', null)"
    blocked = "select from pg_locks where locktype = 'advisory' and objid = 7 and not granted"
    async with consumer(database, inbox=inbox) as running:
        with database.connect() as blocker:
            blocker.execute("select pg_advisory_xact_lock(7)")
            call = asyncio.create_task(running.receiving.receive(request_of([claim(eventId=str(event_id))])))
            await eventually_async(lambda: entered.is_set() or blocker.execute(blocked).rowcount)
            lean_kernel.run(report, NAME, int(case == "others are acknowledged"))
            found = (await operator.status(NAME)).diagnoses[NAME]
        released.set()
        assert codes(await call) == ["applied"]
        assert (found.code, found.severity) == (
            ("handlers_idle", "warning") if case == "hung" else ("delivering", "ok")
        )
        assert (await operator.status(NAME)).diagnoses[NAME].code == "delivering"


@pytest.mark.parametrize("tenant", [7, uuid4()], ids=["int", "UUID"])
def test_a_tenant_of_another_type_is_told_to_be_a_string(tenant):
    """Primary keys are the usual IDs of tenants."""
    with pytest.raises(ContractError, match=r"pass str\(tenant\)"):
        prepare(Ordered(do="nothing"), tenant=tenant)
