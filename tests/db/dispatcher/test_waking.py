"""Sleep and wake with a real server: notifications when somebody sleeps, polling always, sweeps for what is late."""

from collections.abc import Sequence
from dataclasses import replace

import pytest

from seapost.dispatcher.claim import Claimer
from seapost.dispatcher.context import Context
from seapost.dispatcher.destination import OpenDestination
from seapost.dispatcher.loop import DestinationLoop
from seapost.dispatcher.renew import Renewer
from seapost.dispatcher.settings import DispatcherSettings
from seapost.dispatcher.wake import DECLARATIONS_MAX, Wake
from seapost.model.delivery import Claim
from seapost.model.outcome import Outcome
from tests.kit import builders
from tests.kit.builders import BILLING, PLACED
from tests.kit.database import TestDatabase
from tests.kit.dispatching import (
    QUICK,
    QUICK_PROCESS,
    ScriptedTransport,
    acknowledge_all,
    all_acknowledged,
    open_context,
    serving,
)
from tests.kit.eventually import eventually_async
from tests.kit.kernel import Kernel
from tests.kit.monotonic import ManualClock

DEAF_POLLING = replace(QUICK_PROCESS, poll_seconds=(60.0,), recover_every_seconds=3_600.0)
"""Polls so rarely that only a notification can explain a delivery within a test."""


def _declared(kernel: Kernel) -> bool:
    """Whether a dispatcher of the destination has declared itself asleep."""
    return kernel.value(
        "select exists (select from pg_locks as l join pg_database as d on d.oid = l.database"
        " where d.datname = current_database() and l.locktype = 'advisory' and l.granted"
        " and (l.classid::bigint << 32 | l.objid::bigint) = seapost.dispatcher_sleep_key(%s))",
        BILLING,
    )


async def _asleep(kernel: Kernel) -> None:
    """Wait until the dispatcher has declared; whatever is appended from now on notifies."""
    await eventually_async(lambda: _declared(kernel), what="the declaration")


async def test_a_sleeping_dispatcher_is_woken_by_an_append(database: TestDatabase, lean_kernel: Kernel) -> None:
    """With polls a minute apart, events appended one after the other are delivered at once."""
    async with serving(database, (QUICK, ScriptedTransport()), settings=DEAF_POLLING):
        for number in range(1, 4):
            await _asleep(lean_kernel)
            lean_kernel.append_new()
            await all_acknowledged(lean_kernel, number)


async def test_two_dispatchers_share_a_destination(database: TestDatabase, lean_kernel: Kernel) -> None:
    """Both claim, nothing is delivered twice, and each start knows its owner."""
    first, second = ScriptedTransport(), ScriptedTransport()
    settings = replace(QUICK, batch_size=5)
    async with serving(database, (settings, first)) as one, serving(database, (settings, second)) as other:
        assert one.dispatcher.owner != other.dispatcher.owner

        async def appended_until_both_have_worked() -> bool:
            lean_kernel.append_new(PLACED, 20)
            return bool(first.calls) and bool(second.calls)

        await eventually_async(appended_until_both_have_worked)
        await eventually_async(lambda: lean_kernel.count("delivery_acknowledgement") == lean_kernel.count("delivery"))
    delivered = [claim.fence.event_id for claim in first.delivered + second.delivered]
    assert len(delivered) == len(set(delivered)) == lean_kernel.count("event")
    owners = lean_kernel.rows("select distinct owner from seapost.delivery_attempt_start")
    assert {owner for (owner,) in owners} == {one.dispatcher.owner, other.dispatcher.owner}


async def _idle_and_refused(dispatcher):
    """Wait until the dispatcher has stopped asking for a declaration that another session holds."""
    [loop] = dispatcher._loops.values()
    await eventually_async(lambda: loop.is_idle and loop._wake._refusals >= DECLARATIONS_MAX, what="the refusals")


async def test_a_second_dispatcher_hears_the_first_ones_declaration(database, lean_kernel):
    """Only one can declare, and both are notified. The first is a plain session, so that it claims nothing."""
    assert lean_kernel.value("select seapost.dispatcher_sleep_v1(%s)", BILLING)
    async with serving(database, (QUICK, ScriptedTransport()), settings=DEAF_POLLING) as other:
        await _idle_and_refused(other.dispatcher)
        database.connect(autocommit=True).execute("select seapost.outbox_append_v1(%s)", ([builders.envelope()],))
        await all_acknowledged(lean_kernel, 1)


@pytest.mark.req("F72")
async def test_a_second_dispatcher_declares_after_the_first_has_stopped(database, lean_kernel):
    """No append notifies in between, so the shipped poll finds the next event."""
    shipped = DispatcherSettings()
    async with serving(database, (QUICK, ScriptedTransport()), settings=DEAF_POLLING) as one:
        await _asleep(lean_kernel)
        async with serving(database, (QUICK, ScriptedTransport()), settings=shipped) as other:
            await _idle_and_refused(other.dispatcher)
            await one.end()
            lean_kernel.append_new()
            await all_acknowledged(lean_kernel, 1)
            await _asleep(lean_kernel)


@pytest.mark.req("F72")
async def test_a_killed_listener_costs_only_the_poll_interval(database: TestDatabase, lean_kernel: Kernel) -> None:
    """Events appended while nobody listens are delivered by polling; the listener comes back and is heard again."""
    async with serving(database, (QUICK, ScriptedTransport())) as service:
        listener = service.dispatcher.listener
        assert listener is not None
        for number in range(1, 4):
            await eventually_async(lambda: listener.process_id)
            assert listener.process_id is not None
            made = listener.connections
            database.kill(listener.process_id)
            lean_kernel.append_new()
            await all_acknowledged(lean_kernel, number)
            await eventually_async(lambda made=made: listener.connections > made)


async def test_a_listener_that_reconnects_at_once_still_warns(database, capsys):
    """The loss is logged although no look at the listener has found it disconnected."""
    log = []
    async with serving(database, (QUICK, ScriptedTransport())) as service:
        listener = service.dispatcher.listener
        await eventually_async(lambda: listener.process_id)

        def warned():
            log.append(capsys.readouterr().err)
            listener._connections += 1  # as after a reconnection between two looks
            return "listener.lost" in "".join(log)

        await eventually_async(warned, what="the warning")


@pytest.mark.req("F72")
async def test_a_reconnected_listener_sweeps(database: TestDatabase, lean_kernel: Kernel) -> None:
    """With polls a minute apart, what was appended in the gap is found when the listener is back."""
    async with serving(database, (QUICK, ScriptedTransport()), settings=DEAF_POLLING) as service:
        listener = service.dispatcher.listener
        assert listener is not None
        await _asleep(lean_kernel)
        assert listener.process_id is not None
        database.kill(listener.process_id)
        lean_kernel.append_new()
        await all_acknowledged(lean_kernel, 1)


async def test_polling_alone_delivers(database: TestDatabase, lean_kernel: Kernel) -> None:
    """Without any listening connection everything arrives."""
    async with serving(database, (QUICK, ScriptedTransport()), listening=False):
        lean_kernel.append_new(PLACED, 3)
        await all_acknowledged(lean_kernel, 3)


@pytest.mark.req("AMB-48")
async def test_a_late_commit_below_the_hint_is_claimed_by_the_next_sweep(
    database: TestDatabase, lean_kernel: Kernel
) -> None:
    """A row that commits late with an old time is invisible to the hint and found within the sweep interval."""
    clock = ManualClock()
    settings = replace(QUICK, sweep_seconds=1.0)
    late = builders.envelope()
    writer = database.connect()
    writer.execute("select seapost.outbox_append_v1(%s)", ([late],))
    async with open_context(database, clock=clock) as context:
        claimer = Claimer(context, settings.resolved())
        lean_kernel.append_new(PLACED, 3)
        first = await claimer.run_once(100)
        assert first is not None
        assert len(first.claims) == 3
        writer.commit()
        assert await claimer.run_once(100) is None, "the hint looks above the late row"
        clock.advance(1.0)
        second = await claimer.run_once(100)
        assert second is not None
        assert [claim.fence.event_id for claim in second.claims] == [builders.event_id_of(late)]


@pytest.mark.req("F72")
async def test_a_sweep_that_is_forced_during_a_sweep_follows_it(database, lean_kernel, monkeypatch):
    """A row commits below the hint after the first sweep has read the queue, and the listener reconnects."""
    writer = database.connect()
    writer.execute("select seapost.outbox_append_v1(%s)", ([builders.envelope()],))
    lean_kernel.append_new(PLACED, 3)
    async with open_context(database) as context:
        claimer = Claimer(context, QUICK.resolved())
        claim = claimer._claim

        async def overtaken(*arguments, suspects):
            answer = await claim(*arguments, suspects=suspects)
            if not suspects:
                writer.commit()
                claimer.sweep()
            return answer

        with monkeypatch.context() as patch:
            patch.setattr(claimer, "_claim", overtaken)
            assert len((await claimer.run_once(100)).claims) == 3
        assert await claimer.run_once(100) is not None


@pytest.mark.req("AMB-48")
async def test_a_running_dispatcher_finds_a_late_commit(database: TestDatabase, lean_kernel: Kernel) -> None:
    """The same with all loops running: the late event is delivered although nothing newer ever comes."""
    writer = database.connect()
    writer.execute("select seapost.outbox_append_v1(%s)", ([builders.envelope()],))
    async with serving(database, (QUICK, ScriptedTransport())):
        lean_kernel.append_new(PLACED, 3)
        await all_acknowledged(lean_kernel, 3)
        writer.commit()
        await all_acknowledged(lean_kernel, 4)


class _CountedWake(Wake):
    """Notes every linger and lets the test's clock pass it."""

    def __init__(self, context: Context, clock: ManualClock) -> None:
        super().__init__(BILLING, None, poll_seconds=(0.001,), stopping=context.stopping, rng=context.rng)
        self.clock = clock
        self.lingered: list[float] = []

    async def linger(self, seconds: float) -> None:
        """Pass the time at once."""
        self.lingered.append(max(0.0, round(seconds, 3)))
        self.clock.advance(self.lingered[-1])


async def test_a_claim_that_filled_no_batch_lets_more_come(database: TestDatabase, lean_kernel: Kernel) -> None:
    """After a full batch the next claim follows at once, after a partial one it lingers; after a pause nobody waits."""
    clock = ManualClock()
    settings = replace(QUICK, batch_size=2, linger_seconds=0.5)
    async with open_context(database, clock=clock) as context:
        target = OpenDestination(settings, ScriptedTransport())
        loop = DestinationLoop(context, target, renewer=Renewer(context, 20), listener=None)
        loop._wake = wake = _CountedWake(context, clock)
        for appended, claimed, passed in ((3, 2, 0.0), (0, 1, 0.0), (1, 1, 1.0), (1, 1, 0.0)):
            lean_kernel.append_new(PLACED, appended)
            batch = await loop.claim() or await loop.claim()  # the first may only let a partial batch go ahead
            assert batch is not None
            assert len(batch.claims) == claimed
            clock.advance(passed)
    assert wake.lingered == [0.0, 0.0, 0.5, 0.0]


@pytest.mark.req("CLM-02", "F20")
async def test_suspects_and_ordinary_deliveries_take_turns(database: TestDatabase, lean_kernel: Kernel) -> None:
    """Neither starves the other, and a batch never mixes them."""
    lean_kernel.append_new(PLACED, 4)
    lean_kernel.retry(*lean_kernel.claim(limit=4), lost=True)
    lean_kernel.append_new(PLACED, 4)
    kinds: list[bool] = []
    async with open_context(database) as context:
        claimer = Claimer(context, QUICK.resolved())
        for _ in range(8):
            batch = await claimer.run_once(2)
            if batch is None:
                break
            assert {claim.lost_count > 0 for claim in batch.claims} == {batch.suspects}
            kinds.append(batch.suspects)
            lean_kernel.acknowledge(*batch.claims)
            claimer.finished(batch)
    assert kinds == [True, False, True, False, True, True]


@pytest.mark.req("F20")
async def test_one_batch_of_suspects_is_out_at_a_time(database: TestDatabase, lean_kernel: Kernel) -> None:
    """Suspects wait while others of their destination are out: two deaths at once would blame the innocent, too."""
    lean_kernel.append_new(PLACED, 4)
    lean_kernel.retry(*lean_kernel.claim(limit=4), lost=True)
    async with open_context(database) as context:
        claimer = Claimer(context, QUICK.resolved())
        first = await claimer.run_once(2)
        assert first is not None
        assert first.suspects
        assert await claimer.run_once(2) is None
        lean_kernel.acknowledge(*first.claims)
        claimer.finished(first)
        assert await claimer.run_once(2) is not None


@pytest.mark.req("F20")
async def test_suspects_that_end_during_an_empty_claim_are_followed_at_once(database, lean_kernel, monkeypatch):
    """The database refused that claim while they were out, so it does not count as the sweep that their end forces."""
    lean_kernel.append_new(PLACED, 4)
    lean_kernel.retry(*lean_kernel.claim(limit=4), lost=True)
    async with open_context(database) as context:
        claimer = Claimer(context, QUICK.resolved())
        first, claim = await claimer.run_once(2), claimer._claim

        async def overtaken(*arguments, suspects):
            answer = await claim(*arguments, suspects=suspects)
            if suspects:
                lean_kernel.acknowledge(*first.claims)
                claimer.finished(first)
            return answer

        with monkeypatch.context() as patch:
            patch.setattr(claimer, "_claim", overtaken)
            assert await claimer.run_once(2) is None
        assert await claimer.run_once(2) is not None


async def test_a_batch_of_one_destination_only(database: TestDatabase, lean_kernel: Kernel) -> None:
    """A dispatcher claims only for the destinations that it was given."""
    seen: set[str] = set()

    async def look(claims: Sequence[Claim]) -> Sequence[Outcome]:
        seen.update(claim.destination for claim in claims)
        return await acknowledge_all(claims)

    lean_kernel.append_new(builders.SHIPPED, 3)
    async with serving(database, (QUICK, ScriptedTransport(look))):
        await all_acknowledged(lean_kernel, 3)
    assert seen == {BILLING}


@pytest.mark.req("F72")
async def test_a_lone_event_takes_one_claim(database, lean_kernel, monkeypatch):
    """With the shipped short waits; the poller, which makes a claim now and then, is out of the way."""
    claims, claim = [], Claimer._claim

    async def counted(self, *arguments, **options):
        claims.append(await claim(self, *arguments, **options))
        return claims[-1]

    monkeypatch.setattr(Claimer, "_claim", counted)
    monkeypatch.setattr("seapost.dispatcher.wake.REST_SECONDS_MIN", 0.0)
    settings = replace(DEAF_POLLING, poll_seconds=(*DispatcherSettings().poll_seconds[:-1], 60.0))
    async with serving(
        database, (replace(QUICK, sweep_seconds=60.0), ScriptedTransport()), settings=settings
    ) as served:
        [loop] = served.dispatcher._loops.values()
        await eventually_async(lambda: loop.is_idle and loop._wake.declared)
        claims.clear()
        for number in range(1, 6):
            lean_kernel.append_new()
            await all_acknowledged(lean_kernel, number)
            await eventually_async(lambda: loop.is_idle)
        assert [len(found) for _, found in claims] == [1] * 5
