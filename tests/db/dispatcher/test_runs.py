"""A dispatcher sends the runs of ordered keys in rounds."""

import asyncio
import random
from collections import defaultdict
from contextlib import AsyncExitStack
from dataclasses import replace

import pytest

from seapost.dispatcher.runs import RunLength
from seapost.model.causes import SKIPPED
from seapost.model.outcome import ErrorCode, NonRetryable, Retryable
from seapost.transport.base import BaseTransport
from seapost.transport.progress import Progress
from tests.kit import builders
from tests.kit.consumer import claim as any_claim
from tests.kit.dispatching import QUICK, ScriptedTransport, acknowledge_all, acknowledged, all_acknowledged, serving
from tests.kit.eventually import eventually_async
from tests.kit.ordering import blocked, name_of, revisions, set_ordered, use_long_runs
from tests.kit.seeds import new_seed

pytestmark = pytest.mark.req("KEY-08")

FAILED = Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, "handler-KeyError")


@pytest.fixture
def ordered(lean_kernel, monkeypatch):
    """A kernel whose usual destination is ordered, and dispatchers whose runs do not depend on the machine's speed."""
    use_long_runs(monkeypatch)
    set_ordered(lean_kernel)
    return lean_kernel


def rounds(transport):
    """The names in each call."""
    return [" ".join(sorted(map(name_of, call))) for call in transport.calls]


async def test_each_round_has_one_event_per_key(database, ordered):
    """All five share one claim."""
    ordered.append(*revisions("a3 a1 a2 b1 b2"))
    async with serving(database, (QUICK, transport := ScriptedTransport())):
        await all_acknowledged(ordered, 5)
    assert rounds(transport) == ["a1 b1", "a2 b2", "a3"]
    assert len({claim.fence.token for claim in transport.delivered}) == 1


@pytest.mark.parametrize("fault", ["retry", "wrong receipt", "wrong length", "exception"])
async def test_nothing_follows_a_failure(database, ordered, fault):
    """Whatever goes wrong with a2, a3 is first sent after a2 has a valid receipt."""
    failed = []

    async def script(claims):
        (claim,) = claims
        if name_of(claim) != "a2" or failed:
            return [acknowledged(claim)]
        failed.append(claim)
        if fault == "exception":
            raise OSError
        wrong = acknowledged(claim, event_envelope_sha256="0" * 64)
        return {"retry": [FAILED], "wrong receipt": [wrong], "wrong length": []}[fault]

    ordered.append(*revisions("a1 a2 a3"))
    async with serving(database, (QUICK, transport := ScriptedTransport(script))):
        await all_acknowledged(ordered, 3)
    is_lost = fault in {"wrong length", "exception"}
    assert rounds(transport) == ["a1", "a2", *["a1"] * is_lost, "a2", "a3"]
    assert transport.delivered[-1].attempt_number == 1 + is_lost


@pytest.mark.parametrize("damaged", [0, 1])
async def test_nothing_follows_an_event_that_cannot_be_sent(database, ordered, damaged):
    """A damaged envelope is quarantined without a call."""
    ordered.append(*(envelopes := revisions("a1 a2 a3")))
    ordered.run("set session_replication_role = replica")
    change = "update seapost.delivery_ready set event_digest = %s where event_id = %s"
    event_id = builders.event_id_of(envelopes[damaged])
    ordered.run(change, bytes(32), event_id)
    async with serving(database, (QUICK, transport := ScriptedTransport())):
        expected = [("order/a", damaged + 1, "quarantined", "envelope_invariant_broken", 2 - damaged)]
        await eventually_async(lambda: blocked(ordered) == expected)
    assert rounds(transport) == ["a1"][:damaged]
    ordered.run("update seapost.delivery_quarantine set event_digest = sha256(%s)", envelopes[damaged])


async def test_a_slow_event_does_not_hold_the_run_of_another_key(database, ordered):
    """Its call reports progress, so the unsent events are released."""
    released = asyncio.Event()

    class Reporting(ScriptedTransport, BaseTransport):
        async def deliver(self, claims, *, timeout_seconds, on_progress=None):
            outcomes = await super().deliver(claims, timeout_seconds=timeout_seconds)
            if slow := [claim.fence.event_id for claim in claims if name_of(claim) == "a1"]:
                done = {one.fence.event_id: acknowledged(one) for one in claims if name_of(one) != "a1"}
                on_progress(Progress(done, slow))
                await released.wait()
            return outcomes

    ordered.append(*revisions("a1 a2 b1 b2 b3"))
    async with serving(database, (replace(QUICK, timeout_seconds=600), transport := Reporting(acknowledge_all))):
        try:
            await all_acknowledged(ordered, 3)
        finally:
            released.set()
        await all_acknowledged(ordered, 5)
    assert rounds(transport) == ["a1 b1", "b2", "b3", "a2"]
    assert {claim.attempt_number for claim in transport.delivered} == {1}


async def test_three_dispatchers_keep_the_order(database, ordered):
    """The consumer's own record, under retries and lost answers."""
    rng, applied = random.Random(new_seed()), defaultdict(list)

    async def script(claims):
        assert len({name_of(claim)[0] for claim in claims}) == len(claims)
        await asyncio.sleep(rng.uniform(0, 0.002))
        outcomes = []
        for claim in claims:
            key, revision, luck = name_of(claim)[0], int(name_of(claim)[1:]), rng.random()
            if luck > 0.04 and revision not in applied[key]:
                applied[key].append(revision)
            outcomes.append(acknowledged(claim) if luck > 0.08 else replace(FAILED, answered=luck < 0.06))
        return outcomes

    ordered.append(*revisions(" ".join(f"{key}{number}" for key in "abcd" for number in range(1, 61))))
    async with AsyncExitStack() as stack:
        for size in (2, 20, 500):
            settings = replace(QUICK, batch_size=size, breaker_failures=1_000)
            await stack.enter_async_context(serving(database, (settings, ScriptedTransport(script))))
        await all_acknowledged(ordered, 240)
    assert applied == {key: list(range(1, 61)) for key in "abcd"}


def test_runs_grow_while_calls_are_quick():
    """They double up to the batch size, fall to what a failure left, and end for a slow handler."""
    length, head = RunLength(12), any_claim()
    applied, follower = acknowledged(head), replace(head, run=head.fence.event_id)

    def after(seconds, *rest):
        length.observe([(head, applied), *((follower, outcome) for outcome in rest)], seconds)
        return length.limit

    assert after(0.06) == 1
    assert [after(0.01, *[applied] * (length.limit - 1)) for _ in range(5)] == [2, 4, 8, 12, 12]
    assert after(0.01, applied, applied, NonRetryable(ErrorCode.HANDLER_REJECTED), SKIPPED) == 3
    assert after(3.0, applied, applied) == 1
