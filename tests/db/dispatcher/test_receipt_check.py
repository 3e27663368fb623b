"""A receipt check that is slow or unanswered blames the right side, and delays only what depends on it."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace

import psycopg
import pytest

from seapost.dispatcher import receipt_check
from seapost.dispatcher.destination import OpenDestination
from seapost.dispatcher.link import STALLED_REQUESTS_MIN, TransportLink
from seapost.model.causes import cause_of, is_in_doubt
from seapost.transport.lookup import local_lookup
from tests.kit.dispatching import QUICK, ScriptedTransport, open_context
from tests.kit.monotonic import ManualClock
from tests.kit.ordering import set_ordered


@pytest.fixture
def claim(lean_kernel):
    """A leased delivery of a destination that has acknowledged an earlier one."""
    lean_kernel.append_new()
    lean_kernel.acknowledge(lean_kernel.claim_one())
    lean_kernel.append_new()
    return lean_kernel.claim_one()


@pytest.mark.req("DLV-22")
@pytest.mark.parametrize("outage", ["frozen", "refused"])
async def test_a_consumers_database_that_is_down_is_no_stall(database, lean_kernel, claim, outage):
    """Also if the driver does not end the statement when it is cancelled. The ordered destination sends nothing."""
    thawed, transport = asyncio.Event(), ScriptedTransport()

    async def read(_body):
        if outage == "refused":
            raise psycopg.OperationalError
        try:
            await thawed.wait()
        finally:
            await thawed.wait()

    lookup = local_lookup(read)
    set_ordered(lean_kernel)
    async with open_context(database) as context:
        link = TransportLink(
            context, OpenDestination(QUICK, transport, lambda receipt, _seconds: lookup(receipt, 0.01))
        )
        for _ in range(STALLED_REQUESTS_MIN):
            (outcome,) = await link.send([claim], 60, None)
            link.observe([outcome], 0)
            assert (cause_of(outcome.code, outcome.reference), is_in_doubt(outcome)) == ("inbox_unavailable", False)
        thawed.set()
    assert (link.status(), transport.calls) == (None, [])


@pytest.mark.req("RTY-07")
@pytest.mark.parametrize("moment", ["idle", "acknowledgement"])
async def test_a_slow_check_that_nothing_depends_on_still_ends(database, lean_kernel, claim, monkeypatch, moment):
    """It has a quarter of the timeout, holds up no acknowledgement meanwhile, and finds the loss."""
    monkeypatch.setattr(receipt_check, "WAIT_SECONDS_MAX", 0.01)
    clock, answered, allowed = ManualClock(), asyncio.Event(), []

    async def lookup(_receipt, seconds):
        allowed.append(seconds)
        return len(allowed) == 1 or not await answered.wait()

    async with open_context(database, clock=clock) as context:
        link = TransportLink(context, OpenDestination(replace(QUICK, timeout_seconds=200), ScriptedTransport(), lookup))
        await link.send([claim], 200, None)
        clock.advance(receipt_check.IDLE_SECONDS + 1)
        if moment == "idle":
            link.check.idle()
        await link.send([claim], 200, None)
        await link.check.before_acknowledgement(60)
        assert not link.check.task.done()
        answered.set()
        await link.check.task
    assert allowed == [100, 50]
    assert lean_kernel.value("select is_lost from seapost.reconcile_state_v1('billing')")


@pytest.mark.usefixtures("claim")
async def test_an_idle_check_warns_only_if_its_failure_repeats(database, monkeypatch):
    """On a busy machine a healthy consumer is sometimes late."""
    clock, logged, answers = ManualClock(), [], iter([False, True, False, False])
    monkeypatch.setattr(receipt_check, "_LOG", SimpleNamespace(warning=lambda event, **_: logged.append(event)))

    async def lookup(_receipt, _seconds):
        if not next(answers):
            raise TimeoutError
        return True

    async with open_context(database, clock=clock) as context:
        check = TransportLink(context, OpenDestination(QUICK, ScriptedTransport(), lookup)).check
        for warnings in (0, 0, 0, 1):
            clock.advance(receipt_check.IDLE_SECONDS + 1)
            check.idle()
            await check.task
            assert len(logged) == warnings
