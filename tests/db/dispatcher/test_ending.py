"""A dispatcher retires a delivery when the application says so, or when it fails at the destination's age."""

import asyncio
import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

from seapost import Retire
from seapost.cli.main import run
from seapost.dispatcher import policy
from seapost.dispatcher.claim import Claimer
from seapost.dispatcher.liveness import LoopHeartbeat
from seapost.dispatcher.settle import Settler
from seapost.inbox.failures import outcome_of
from seapost.model.causes import SKIPPED
from seapost.model.failure import Blame, Failure
from seapost.model.outcome import ErrorCode, Retryable
from seapost.transport.deadline import BUSY, NOT_SENT, RUNNING, UNFINISHED
from tests.db.retention.test_deletion import marked, run_pass
from tests.kit import archives, old_events
from tests.kit.builders import BILLING, PLACED, event_id_of
from tests.kit.clock import Clock
from tests.kit.dispatching import QUICK, acknowledged, open_context
from tests.kit.ordering import revisions, set_ordered, take
from tests.kit.redelivery import Jobs, archive_all, purge, retire
from tests.kit.residue import tables_with

pytestmark = pytest.mark.req("RTY-06")

DAY = 86_400
ENDED = outcome_of(Retire("the customer has left"), "handler-Retire-0123456789abcdef")
FAILED = Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, "http-404-0123456789abcdef", failure=Failure(Blame.ENDPOINT))
DOWN = Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, reached=False, failure=Failure(Blame.NETWORK))


@pytest.fixture
async def line(database, lean_kernel):
    """`attempt` lets time pass, and settles the next delivery of a destination with an age of three days."""
    clock = Clock(lean_kernel.connection)
    async with open_context(database) as context:

        async def attempt(outcome, after_seconds=1, *, probing=False, **changes):
            clock.advance(after_seconds)
            settings = replace(QUICK, **{"retire_after_seconds": 3 * DAY} | changes)
            batch = await Claimer(context, settings.resolved()).run_once(1)
            (claim,), batch.probing = batch.claims, probing
            settler = Settler(context, settings.resolved(), LoopHeartbeat("test", context.clock))
            await settler.run_once(batch, [(claim, outcome or acknowledged(claim))])
            return lean_kernel.status(claim.fence.event_id)

        def counted(reason):
            series = f'seapost_deliveries_retired_total{{cause="{reason}",destination="billing"}} '
            return float(context.metrics.exposition().decode().partition(series)[2].split()[0])

        yield SimpleNamespace(attempt=attempt, clock=clock, counted=counted)


async def listed(database, capsys, *flags):
    """The state, cause, message and attempts of each delivery that the command lists."""
    capsys.readouterr()
    assert await asyncio.to_thread(run, ["delivery", "list", *flags, "--json", "--dsn", database.dsn]) == 0
    found = json.loads(capsys.readouterr().out)["deliveries"]
    return [(one["state"], one["cause"], one["errorMessage"], one["attempts"]) for one in found]


async def test_an_ended_delivery_is_counted_listed_and_replayable(database, lean_kernel, line, capsys):
    """It is never in quarantine, and a replay can be ended too."""
    kernel, jobs = lean_kernel, await Jobs.open(database)
    [event_id] = kernel.append_new()
    for attempts in (1, 2):
        assert await line.attempt(ENDED) == "retired"
        assert (kernel.count("outbox_quarantine"), kernel.published_at(event_id), kernel.defects()) == (0, None, [])
        assert await listed(database, capsys) == []
        expected = "retired", "handler-Retire", "the customer has left", attempts
        assert await listed(database, capsys, "--state=retired") == [expected]
        assert line.counted("seapost.Retire") == attempts
        assert await jobs.run("replay", destination=BILLING, undelivered=True) == 1
    assert await line.attempt(None) == "acknowledged"
    assert (await listed(database, capsys, "--state=retired"), kernel.defects()) == ([], [])
    assert kernel.rows(
        "select distinct operator_name, case_id from seapost.outbox_redeliveries where kind is null"
    ) == [("dispatcher", "seapost.Retire")]


async def test_the_age_counts_from_the_append_or_the_replay(database, lean_kernel, line, capsys):
    """An old event that succeeds is delivered, and without the setting nothing ends."""
    lean_kernel.append_new()
    assert await line.attempt(FAILED, 3 * DAY - 60) == "pending"
    assert await line.attempt(FAILED, 120, retire_after_seconds=None) == "pending"
    assert await line.attempt(FAILED) == "retired"
    assert await listed(database, capsys, "--state=retired") == [("retired", "http-404", None, 3)]
    assert (line.counted("retire_after_seconds"), lean_kernel.defects()) == (1, [])
    assert await (await Jobs.open(database)).run("replay", destination=BILLING) == 1
    assert await line.attempt(FAILED, 2 * DAY) == "pending"
    assert await line.attempt(None, 2 * DAY) == "acknowledged"


async def test_a_delivery_that_was_not_tried_or_still_runs_does_not_age_out(lean_kernel, line):
    """Neither does one that the dispatcher itself could not send."""
    lean_kernel.append_new()
    stalled = replace(DOWN, failure=Failure(Blame.DISPATCHER))
    for outcome in (RUNNING, BUSY, NOT_SENT, UNFINISHED, policy.RELEASED, policy.ABANDONED, SKIPPED, stalled):
        assert await line.attempt(outcome, 4 * DAY) == "pending", outcome
    assert await line.attempt(DOWN) == "retired"


async def test_a_failed_probe_ends_the_old_deliveries_behind_it(lean_kernel, line):
    """An open circuit breaker tries too few for each to fail. A single failure ends only its own delivery."""
    lean_kernel.append(*(envelopes := [marked(line.clock, "old") for _ in range(5)]))
    old = list(map(event_id_of, envelopes))
    line.clock.advance(4 * DAY)
    lean_kernel.append(young := marked(line.clock, "young"))
    await line.attempt(DOWN)
    await line.attempt(FAILED, probing=True)
    assert [lean_kernel.status(one) for one in old].count("retired") == 2
    await line.attempt(DOWN, probing=True)
    assert {lean_kernel.status(one) for one in old} == {"retired"}
    assert (lean_kernel.status(event_id_of(young)), lean_kernel.defects()) == ("pending", [])


@pytest.mark.req("KEY-02")
@pytest.mark.parametrize("outcome", [ENDED, FAILED], ids=["raised", "aged"])
async def test_an_ordered_key_goes_on(lean_kernel, line, outcome):
    """Its next revision is due at once."""
    set_ordered(lean_kernel)
    lean_kernel.append(*revisions("a1 a2 a3"))
    assert await line.attempt(outcome, 4 * DAY) == "retired"
    take(lean_kernel, "a2")


@pytest.mark.req("RET-05")
async def test_the_retention_policy_deletes_ended_events_with_their_reason(database, lean_kernel, line):
    """Both kinds of ending leave no text behind."""
    lean_kernel.append(marked(line.clock, "secret-1"), marked(line.clock, "secret-2"))
    assert [await line.attempt(one, 4 * DAY) for one in (ENDED, FAILED)] == ["retired"] * 2
    run_pass(database)
    assert not [found for text in ("secret-", "has left") if (found := tables_with(lean_kernel.connection, text))]
    assert lean_kernel.defects() == []


async def test_an_ended_delivery_is_archived_like_any_retirement(database, lean_kernel, line, tmp_path):
    """The archive verifies, and the purged event can be replayed from it."""
    lean_kernel.append(*old_events.envelopes(line.clock.now, 2, PLACED))
    assert [await line.attempt(one, retire_after_seconds=1) for one in (ENDED, FAILED)] == ["retired"] * 2
    verdict = archives.checked(tmp_path, archive_all(database, lean_kernel, line.clock, tmp_path))
    assert (verdict.events, verdict.faults) == (2, [])
    assert purge(database).left == 2
    assert await (await Jobs.open(database)).run("replay", destination=BILLING, undelivered=True) == 2


@pytest.mark.req("RTY-07")
@pytest.mark.parametrize(("reference", "may_have_applied"), [("no_results", False), ("unreachable", True)])
@pytest.mark.parametrize("max_attempts", [None, 1])
async def test_the_stored_failure_decides_the_doubt(
    database, lean_kernel, line, reference, may_have_applied, max_attempts
):
    """The reference says the opposite."""
    [event_id] = lean_kernel.append_new()
    outcome = Retryable(ErrorCode.TIMEOUT, reference, failure=Failure(Blame.EVENT, may_have_applied))
    await line.attempt(outcome, max_attempts=max_attempts)
    assert await asyncio.to_thread(retire, database, event_id) == (8 if may_have_applied else 0)


@pytest.mark.req("F26")
async def test_a_handler_s_delay_of_a_year_is_stored(lean_kernel, line):
    """With the shipped limit for `Retry-After`."""
    lean_kernel.append_new()
    shipped = type(QUICK)(name=BILLING).retry_after_max_seconds
    outcome = Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, None, 365 * DAY, failure=Failure(Blame.EVENT))
    assert await line.attempt(outcome, retry_after_max_seconds=shipped) == "pending"
    waits = lean_kernel.value("select available_at from seapost.delivery_ready") - line.clock.now
    assert 365 * DAY <= waits.total_seconds() <= 365 * DAY + 120
