"""A dispatcher keeps the lease of a function that outlasts its call, and asks again until the function ends."""

import asyncio
from dataclasses import replace

import pytest

from seapost.dispatcher import loop
from seapost.model.failure import INVALID_ANSWER, Blame, Failure
from seapost.model.outcome import ErrorCode, Retryable
from seapost.telemetry.logging import new_reference
from seapost.transport.deadline import BUSY, NOT_SENT, RUNNING
from tests.kit.dispatching import QUICK, ScriptedTransport, acknowledged, all_acknowledged, serving
from tests.kit.eventually import eventually_async
from tests.kit.ordering import name_of, revisions, set_ordered, use_long_runs
from tests.kit.redelivery import retire

pytestmark = pytest.mark.req("DLV-21")

STRICT = replace(QUICK, max_attempts=1, breaker_failures=1, breaker_open_seconds=600)


@pytest.fixture(autouse=True)
def quick_repeats(monkeypatch):
    """The pause between two calls is short."""
    monkeypatch.setattr(loop, "REPEAT_SECONDS", 0.02)


class Slow(ScriptedTransport):
    """Answers `slow` for the first revision of each key but `q`, while that is set."""

    def __init__(self):
        super().__init__(self._answer)
        self.slow = RUNNING

    async def _answer(self, claims):
        return [self.slow if self.slow and _is_slow(name_of(one)) else acknowledged(one) for one in claims]

    async def repeated(self, name):
        """Wait until the event has been sent three times."""
        await eventually_async(lambda: list(map(name_of, self.delivered)).count(name) >= 3, what=f"repeats of {name}")


def _is_slow(name):
    return name[1:] == "1" and name[0] != "q"


async def test_a_running_function_keeps_its_lease_and_frees_its_slot(database, lean_kernel):
    """Six of them use one attempt each, open no breaker, and delay neither their batch nor a later event."""
    async with serving(database, (STRICT, transport := Slow())):
        for key in "abcdef":
            lean_kernel.append(*revisions(f"{key}1 {key}2"))
            await transport.repeated(f"{key}1")
        lean_kernel.append(*revisions("q1"))
        await all_acknowledged(lean_kernel, 7)
        assert lean_kernel.count("delivery_lease") == 6
        transport.slow = None
        await all_acknowledged(lean_kernel, 13)
    assert lean_kernel.count("delivery_attempt_start") == len({one.fence for one in transport.delivered}) == 13
    first, *later = [one.attempt_number for one in transport.delivered if name_of(one) == "a1"]
    assert (first, set(later)) == (1, {2})


async def test_a_key_waits_for_its_running_function(database, lean_kernel, monkeypatch):
    """The rest of its run is released, and the run of another key goes on."""
    use_long_runs(monkeypatch)
    set_ordered(lean_kernel)
    lean_kernel.append(*revisions("a1 a2 q1 q2"))
    async with serving(database, (STRICT, transport := Slow())):
        await all_acknowledged(lean_kernel, 2)
        await transport.repeated("a1")
        assert "a2" not in map(name_of, transport.delivered)
        transport.slow = None
        await all_acknowledged(lean_kernel, 4)


async def test_a_stop_releases_a_running_function(database, lean_kernel, monkeypatch):
    """It ends the pause between two calls, and the attempt counts as no failure."""
    monkeypatch.setattr(loop, "REPEAT_SECONDS", 3_600)
    lean_kernel.append(*revisions("a1 q1"))
    async with serving(database, (STRICT, transport := Slow())):
        await all_acknowledged(lean_kernel, 1)
    assert len(transport.calls) == 1
    # A claim that began before the stop may take it again, and releases it without a call.
    assert lean_kernel.rows("select attempt_count, failure_count from seapost.delivery_ready") in ([(1, 0)], [(2, 0)])


async def test_a_consumer_that_is_lost_meanwhile_leaves_a_doubt(database, lean_kernel):
    """A refused connection alone raises none, but the function may still succeed."""
    lean_kernel.append(*revisions("a1"))
    async with serving(database, (replace(STRICT, max_attempts=None), transport := Slow())):
        await transport.repeated("a1")
        code = ErrorCode.DEPENDENCY_UNAVAILABLE
        transport.slow = Retryable(code, "unreachable-0", reached=False, failure=Failure(Blame.NETWORK))
        await eventually_async(lambda: lean_kernel.count("delivery_attempt_finish"))
    assert await asyncio.to_thread(retire, database, transport.delivered[0].fence.event_id) == 8


REFUSED = Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, "unreachable-0", reached=False, failure=Failure(Blame.NETWORK))
PROXY = Retryable(ErrorCode.CAPACITY_PROTECTED, new_reference("http-503"), failure=INVALID_ANSWER)
BROKEN = Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, "disconnected-0", answered=False)
POSTPONED = Retryable(ErrorCode.DEFERRED, failure=Failure(Blame.EVENT))


@pytest.mark.req("DLV-23")
@pytest.mark.parametrize(
    ("answer", "is_cut_off"),
    [(REFUSED, True), (PROXY, True), (BUSY, True), (NOT_SENT, True), (BROKEN, False), (POSTPONED, False)],
)
async def test_a_function_whose_consumer_has_stopped_keeps_its_place(database, lean_kernel, answer, is_cut_off):
    """The repeat finds no consumer, or a successor that has no place. A broken call may be a crash."""
    kernel = lean_kernel
    kernel.append(*revisions("a1"))
    async with serving(database, (replace(QUICK, breaker_failures=1_000), transport := Slow())):
        await transport.repeated("a1")
        [(due_at,)] = kernel.rows("select due_at from seapost.delivery_lease")
        kernel.run("select seapost.destination_set_paused_v1(%s, true, 'ann')", QUICK.name)
        transport.slow = answer
        await eventually_async(lambda: kernel.count("delivery_attempt_finish"))
    found = kernel.row("select available_at, failure_count from seapost.delivery_ready")
    assert (found == (due_at, 0)) == is_cut_off
