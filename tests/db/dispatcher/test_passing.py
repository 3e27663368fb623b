"""A claim that reads past the backlog of a full event type is followed by a pause, which is bounded."""

import asyncio
from dataclasses import replace
from itertools import count

import pytest

from seapost.dispatcher.claim import Claimer
from seapost.model.delivery import Quota
from seapost.store import delivery
from tests.kit.dispatching import QUICK, open_context
from tests.kit.eventually import eventually_async
from tests.kit.monotonic import ManualClock


@pytest.mark.req("CLM-01")
@pytest.mark.parametrize(("stall_seconds", "pause_seconds"), [(20, 5), (0.1, 0.9)])
async def test_a_stalled_claim_delays_other_types_by_seconds_at_most(
    database, lean_kernel, stall_seconds, pause_seconds
):
    """A lock, such as a migration's, makes one claim slow. A type that has a place again is claimed at once."""
    lean_kernel.append_new()
    lean_kernel.append_new()
    clock, blocker = ManualClock(), database.connect()
    is_blocked = (
        "select exists (select from pg_locks where not granted and relation = 'seapost.delivery_ready'::regclass)"
    )
    async with open_context(database, clock=clock) as context:
        claimer = Claimer(context, QUICK.resolved())
        member_id = (await claimer.run_once(1)).claims[0].member.member_id
        full = Quota({member_id: 0}, 8)
        blocker.execute("lock table seapost.delivery_ready")
        claiming = asyncio.create_task(claimer.run_once(8, full))
        await eventually_async(lambda: blocker.execute(is_blocked).fetchone()[0])
        clock.advance(stall_seconds)
        blocker.rollback()
        assert await claiming is None
        assert claimer.wait_seconds(full) == pytest.approx(pause_seconds)
        assert claimer.wait_seconds(Quota({member_id: 1}, 8)) == 0


@pytest.mark.req("CLM-01")
async def test_a_claim_that_its_size_in_bytes_has_ended_is_followed_at_once(database, lean_kernel):
    """Large events drain beside a full type without pauses. Each reading of the clock is a second later."""
    lean_kernel.append_new(count=3)
    async with open_context(database) as context:
        claimer = Claimer(replace(context, claim_bytes_max=1, clock=count().__next__), QUICK.resolved())
        other_is_full = Quota({-1: 0}, 8)
        assert len((await claimer.run_once(8, other_is_full)).claims) == 1
        assert claimer.wait_seconds(other_is_full) <= 0


@pytest.mark.req("CLM-01", "F20")
async def test_a_suspect_is_claimed_at_the_first_free_place_of_its_type(database, lean_kernel):
    """The timer fires while the type is full, as it may each time under a backlog. The clock stands still."""
    lost, *_ = lean_kernel.append_new(count=4)
    member_id = lean_kernel.claim(limit=1)[0].member.member_id
    lean_kernel.run("update seapost.delivery_lease set expires_at = seapost.clock_now() - interval '1 s'")
    lean_kernel.recover()
    async with open_context(database, clock=ManualClock()) as context:
        claimer = Claimer(context, QUICK.resolved())
        assert await claimer.run_once(8, Quota({member_id: 0}, 8)) is None
        batch = await claimer.run_once(8, Quota({member_id: 1}, 8))
        assert (batch.suspects, [one.fence.event_id for one in batch.claims]) == (True, [lost])


async def test_types_that_are_full_in_turn_cause_one_more_look_for_suspects(database, monkeypatch):
    """Once a sweep has covered every type, the next waits for the timer."""
    looks, claim = [], delivery.claim
    monkeypatch.setattr(delivery, "claim", lambda *a, **given: looks.append(given["suspects"]) or claim(*a, **given))
    async with open_context(database, clock=ManualClock()) as context:
        claimer = Claimer(context, QUICK.resolved())
        for number in range(6):
            await claimer.run_once(8, Quota({1: number % 2, 2: 1 - number % 2}, 8))
    assert looks.count(True) == 2
