"""A running dispatcher adapts to deferrals, large events, hanging handlers and `Retry-After`."""

import asyncio
from dataclasses import replace

import pytest

from seapost.dispatcher.claim import Claimer
from seapost.dispatcher.destination import OpenDestination
from seapost.dispatcher.loop import DestinationLoop
from seapost.dispatcher.renew import Renewer
from seapost.model.outcome import ErrorCode, Retryable
from tests.kit import builders
from tests.kit.clock import Clock
from tests.kit.dispatching import (
    QUICK,
    QUICK_PROCESS,
    ScriptedTransport,
    acknowledge_all,
    all_acknowledged,
    destination,
    open_context,
    serving,
)
from tests.kit.eventually import eventually_async
from tests.kit.kernel import opened
from tests.kit.monotonic import ManualClock

DEFERRED = Retryable(ErrorCode.DEFERRED)
LONG_BACKOFF = replace(
    QUICK, backoff_min_seconds=100, backoff_base_seconds=100, backoff_max_seconds=100, retry_after_max_seconds=200
)
NO_POLLING = replace(QUICK_PROCESS, poll_seconds=(60,))


@pytest.fixture
def outbox(database):
    """A session whose writes are committed."""
    with opened(database) as kernel:
        yield kernel


async def one_call(database, outcome, *, seconds=0):
    """Make one call against a consumer that takes `seconds` to answer `outcome`; the breaker and its clock."""
    clock = ManualClock()

    async def answer(claims):
        clock.advance(seconds)
        return [outcome] * len(claims)

    async with open_context(database, clock=clock) as context:
        target = OpenDestination(LONG_BACKOFF, ScriptedTransport(answer))
        loop = DestinationLoop(context, target, renewer=Renewer(context, 20), listener=None)
        await loop.process(await Claimer(context, LONG_BACKOFF.resolved()).run_once(10), loop.slots.take())
    return loop.breaker, clock


@pytest.mark.req("WHK-06")
async def test_a_gone_endpoint_pauses_its_destination(database, outbox):
    """The attempt is not counted, the pause is audited, and a dispatcher without the lease cannot pause."""
    outbox.append_new(count=1)
    with database.connect(autocommit=True) as admin:
        stale = "select seapost.destination_gone_v1(%s, event_id, 1, gen_random_uuid()) from seapost.delivery_ready"
        assert admin.execute(stale, (QUICK.name,)).fetchone() == (False,)
        await one_call(database, Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, reached=False, counted=False, gone=True))
        queued = "select attempt_count, failure_count from seapost.delivery_ready where destination = %s"
        assert admin.execute(queued, (QUICK.name,)).fetchall() == [(1, 0)]
        paused = admin.execute("select destination from seapost.destination_setting where paused_at is not null")
        assert paused.fetchall() == [(QUICK.name,)]
        [(actor,)] = admin.execute("select actor from seapost.audit_record where action = 'destination.pause'")
        assert "410" in actor


@pytest.mark.req("AMB-18", "F29")
async def test_deferred_events_follow_at_once_in_smaller_claims(database, outbox):
    """A deferral costs no backoff, poll, counted failure or breaker failure."""

    async def eight_per_call(claims):
        return await acknowledge_all(claims[:8]) + [DEFERRED] * len(claims[8:])

    outbox.append_new(count=24)
    transport = ScriptedTransport(eight_per_call)
    settings = replace(LONG_BACKOFF, batch_size=24, max_attempts=1, breaker_failures=1, breaker_open_seconds=100)
    async with serving(database, (settings, transport), settings=NO_POLLING, listening=False):
        await all_acknowledged(outbox, 24)
    assert [len(call) for call in transport.calls[:2]] == [24, 8]


async def test_a_call_that_defers_everything_backs_off(database, outbox):
    """Without progress, nothing is due at once."""
    outbox.append_new(count=3)
    await one_call(database, DEFERRED)
    assert outbox.count("delivery_ready where available_at > now() + '1 min' and failure_count = 0") == 3


@pytest.mark.req("F20")
async def test_hanging_events_are_no_suspects(database, outbox):
    """The consumer has answered for them, so they have not crashed it, and no suspect must wait for them."""
    outbox.append_new(count=2)
    await one_call(database, Retryable(ErrorCode.TIMEOUT), seconds=27)
    assert outbox.count("delivery_ready where not suspect and failure_count = 1") == 2


@pytest.mark.req("F26")
@pytest.mark.parametrize(("wish", "reached", "allowed"), [(120, False, 0), (10**18, False, 0), (120, True, 500)])
async def test_retry_after_of_the_endpoint_holds_the_destination(database, outbox, wish, reached, allowed):
    """The hold ends at `retry_after_max_seconds` at the latest; a handler's own wish holds no other event."""
    outbox.append_new()
    breaker, clock = await one_call(database, Retryable(ErrorCode.CAPACITY_PROTECTED, None, wish, reached=reached))
    clock.advance(119)
    assert breaker.allowance() == allowed
    clock.advance(82)
    assert breaker.allowance() == 500


@pytest.mark.req("F20")
async def test_suspects_do_not_wait_for_the_poll(database, outbox):
    """The end of one batch of suspects wakes the lane that rests meanwhile."""
    outbox.append_new(count=6)
    outbox.retry(*outbox.claim(), lost=True)
    async with serving(
        database, (replace(QUICK, batch_size=8), ScriptedTransport()), settings=NO_POLLING, listening=False
    ):
        await all_acknowledged(outbox, 6)


@pytest.mark.req("F20")
async def test_claims_of_suspects_grow_again_after_an_outage(database, outbox):
    """Timeouts shrink the claim size to 1, and no ordinary delivery is left to restore it."""

    async def three_timeouts(claims):
        if len(transport.calls) <= 3:
            return [Retryable(ErrorCode.TIMEOUT, answered=False)] * len(claims)
        return await acknowledge_all(claims)

    clock = Clock(outbox.connection)
    outbox.append_new(count=64 + 16 + 4)
    transport = ScriptedTransport(three_timeouts)
    async with serving(database, (replace(LONG_BACKOFF, batch_size=64, lanes=1), transport)):
        await eventually_async(lambda: outbox.count("delivery_ready where suspect") == 84)
        clock.advance(101)
        await all_acknowledged(outbox, 84)
    sizes = [len(call) for call in transport.calls]
    assert sizes[:3] == [64, 16, 4]
    assert max(sizes[3:]) == 64 // 8


async def test_all_lanes_share_one_byte_budget(database, outbox):
    """With 64 lanes in the process, a claim has 256 KiB."""
    outbox.append(*(builders.envelope(builders.PLACED, payload={"note": "x" * 60_000}) for _ in range(8)))
    transport = ScriptedTransport()
    async with serving(database, (QUICK, transport), (replace(destination("idle"), lanes=62), transport)):
        await all_acknowledged(outbox, 8)
    assert [len(call) for call in transport.calls] == [4, 4]


@pytest.mark.req("MET-05")
@pytest.mark.parametrize(
    ("damage", "repair", "obstacle"),
    [
        (
            "revoke execute on function seapost.delivery_claim_v5 from seapost_dispatcher",
            "grant execute on function seapost.delivery_claim_v5 to seapost_dispatcher",
            "claim billing: InsufficientPrivilege",
        ),
        ("begin; lock seapost.delivery_ready", "rollback", "claim billing: no answer"),
    ],
)
async def test_readiness_follows_the_ability_to_claim(database, outbox, monkeypatch, *, damage, repair, obstacle):
    """An idle dispatcher notices that it is locked out, and that it no longer is."""
    monkeypatch.setattr("seapost.dispatcher.readiness.STALLED_SECONDS", 0.2)
    async with serving(database, (QUICK, ScriptedTransport())) as service:
        obstacles = service.dispatcher.obstacles
        assert obstacles() == ["starting"]
        await eventually_async(lambda: not obstacles())
        await asyncio.to_thread(outbox.run, damage)
        await eventually_async(lambda: obstacle in obstacles())
        outbox.run(repair)
        await eventually_async(lambda: not obstacles())
    assert obstacles() == ["stopping"]
