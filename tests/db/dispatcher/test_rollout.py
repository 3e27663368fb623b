"""A delivery that meets a process without its handler waits for one that has it, but not for ever."""

from dataclasses import replace

import pytest

from seapost.dispatcher.claim import Claimer
from seapost.dispatcher.liveness import LoopHeartbeat
from seapost.dispatcher.settle import Settler
from seapost.model.outcome import ErrorCode, NonRetryable, Retryable
from tests.kit.builders import PLACED
from tests.kit.clock import Clock
from tests.kit.dispatching import QUICK, acknowledged, open_context
from tests.kit.redelivery import Jobs

pytestmark = pytest.mark.req("SET-39", "RTY-03")

NO_HANDLER = NonRetryable(ErrorCode.SCHEMA_UNKNOWN, "no_handler")


@pytest.fixture
async def attempt(database, lean_kernel):
    """Give a function that lets time pass, settles one attempt of one delivery, and returns its state."""
    clock = Clock(lean_kernel.connection)
    (event_id,) = lean_kernel.append_new(PLACED, 1)
    async with open_context(database) as context:

        async def run(after_seconds, outcome, **changes):
            clock.advance(after_seconds)
            settings = replace(QUICK, **changes)
            batch = await Claimer(context, settings.resolved()).run_once(1)
            (claim,) = batch.claims
            settler = Settler(context, settings.resolved(), LoopHeartbeat("test", context.clock))
            await settler.run_once(batch, [(claim, outcome or acknowledged(claim))])
            return lean_kernel.status(event_id)

        yield run


async def test_the_time_counts_from_the_first_refusal(attempt, lean_kernel, database):
    """Neither an earlier outage nor an earlier quarantine uses it up."""
    assert await attempt(0, Retryable(ErrorCode.TIMEOUT)) == "pending"
    assert await attempt(86_400, NO_HANDLER) == "pending"
    assert await attempt(3_599, NO_HANDLER) == "pending"
    assert await attempt(1, NO_HANDLER) == "quarantined"
    assert lean_kernel.row("select reason, error_ref from seapost.delivery_quarantine") == (
        "schema_unknown",
        "no_handler",
    )
    await (await Jobs.open(database)).run()
    assert await attempt(1, NO_HANDLER) == "pending"
    assert await attempt(1, None) == "acknowledged"


async def test_waiting_uses_no_attempts_and_can_be_turned_off(attempt):
    """`max_attempts` is about failures of the handler."""
    assert await attempt(0, NO_HANDLER, max_attempts=1) == "pending"
    assert await attempt(1, NO_HANDLER, max_attempts=1) == "pending"
    assert await attempt(1, NO_HANDLER, rollout_seconds=0) == "quarantined"
