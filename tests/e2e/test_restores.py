"""Restores of either side with running dispatchers, and the runbooks for them."""

import asyncio

import pytest

from seapost.database.pool import open_pool
from seapost.dispatcher import receipt_check
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.workers.outbox_metrics import outbox_sampler
from seapost.telemetry import metrics
from tests.kit import telemetry
from tests.kit.documents import ROOT, PageRun
from tests.kit.restores import site

__all__ = ["site"]
pytestmark = pytest.mark.req("RTY-07", "KEY-01")


async def follow(site, section, **variables):
    """Run the commands of one runbook."""
    with PageRun(ROOT / "docs/operations/backup.md", site.folder, None, site.env | variables) as page:
        await asyncio.to_thread(page.run, section)


async def diagnosis(site):
    """What `status` says about the destination."""
    return (await site.run("status")).document["destinations"][0]["diagnosis"]


@pytest.mark.scenario
@pytest.mark.parametrize("transport", ["local", "http"])
async def test_a_restored_consumer_is_held_until_the_runbook_restores_key_order(site, transport):
    """A dispatcher that was never stopped delivers nothing to the restored consumer, and says what to run."""
    await site.deliver("a1")
    backup = site.backup(site.consumer)
    async with site.running(transport):
        site.append("a2", "a3")
        await site.drained()
        site.restore(site.consumer, backup)
        site.append("a4", "b1")
        await site.noticed()
        found = await diagnosis(site)
        assert (found["code"], found["severity"], site.applied()) == ("receipts_lost", "error", ["a1"])
        assert "`seapost destination reconcile billing`" in found["message"]
        async with (
            open_pool(site.producer.dsn, part="dispatcher", autocommit=True, role="seapost_dispatcher") as pool,
            outbox_sampler(pool, (), every_seconds=60),
        ):
            assert telemetry.values(metrics.exposition(), "seapost_destination_receipts_lost") == [1]
        await follow(site, "A consumer was restored")
        await site.drained()
        assert (await diagnosis(site))["code"] == "idle"
    assert (site.applied("a"), site.applied("b")) == (["a1", "a2", "a3", "a4"], ["b1"])


@pytest.mark.scenario
async def test_a_new_dispatcher_notices_each_of_two_restores(site):
    """Nothing is delivered between the first reconciliation and a restore to an even older backup."""
    older = site.backup(site.consumer)
    await site.deliver("a1")
    await site.lose(site.consumer, "a2")
    async with site.running():  # idle
        await site.noticed()
    assert (await site.reconcile()).code == ExitCode.DONE
    site.restore(site.consumer, older)
    async with site.running():
        await site.noticed()
        assert (await site.reconcile()).code == ExitCode.DONE
        await site.drained()
    assert site.applied() == ["a1", "a2"]


@pytest.mark.scenario
@pytest.mark.parametrize("is_retired", [False, True])
async def test_a_reconciliation_with_nothing_to_queue_covers_the_restore(site, is_retired):
    """The lost event was replayed before any dispatcher noticed the loss. None reports it afterwards."""
    await site.deliver("a1")
    (lost,) = await site.lose(site.consumer, "a2")
    for command in ("replay", "retire")[: 1 + is_retired]:
        assert (await site.run(f"destination {command} billing --event {lost} --case INC-1 --yes")).code == 0
    assert (await site.reconcile("--dry-run")).code == ExitCode.CHECK_FAILED
    done = await site.reconcile()
    assert (done.code, done.document["job"]["processed"]) == (ExitCode.DONE, 0)
    assert (await site.reconcile("--dry-run")).code == ExitCode.DONE
    await site.deliver("a3")
    assert site.applied() == (["a1", "a3"] if is_retired else ["a1", "a2", "a3"])


async def test_an_unordered_destination_is_reported_but_not_held(site, monkeypatch):
    """The check comes before the acknowledgement that would replace the lost receipt."""
    monkeypatch.setattr(receipt_check, "WAIT_SECONDS_MAX", 20)
    await site.run("destination ordering billing --off")
    await site.deliver("a1")
    backup = site.backup(site.consumer)
    async with site.running():
        site.append("a2")
        await site.drained()
        site.restore(site.consumer, backup)
        site.append("a3")
        await site.noticed()
        site.append("a4")
        await site.drained()
        assert (await site.reconcile()).code == ExitCode.DONE
        await site.drained()
        assert (await diagnosis(site))["code"] == "idle"
    assert sorted(site.applied()) == ["a1", "a2", "a3", "a4"]


@pytest.mark.scenario
async def test_only_a_complete_reconciliation_releases_the_hold(site):
    """Neither a filter nor a plain resume does, and a full queue does not stall the job."""
    first, _ = await site.lose(site.consumer, "a1", "a2")
    site.append("a3", "a4")
    site.sql(site.producer, "select seapost.backpressure_set_v1('billing', 2, 'refuse', 0, 'tester')")
    partial = await site.reconcile(f"--event {first}")
    assert (partial.code, partial.document["held"]) == (ExitCode.PARTIAL, True)
    assert (await site.run("destination resume billing")).code == ExitCode.PARTIAL
    assert (await site.reconcile("--batch-size 1")).code == ExitCode.DONE
    await site.deliver()
    assert site.applied() == ["a1", "a2", "a3", "a4"]


@pytest.mark.slow
async def test_events_that_overtook_lost_ones_are_reported(site):
    """Only the key that got a later revision is named. The consumer's schema may be older than the outbox's."""
    await site.lose(site.consumer, "a1", "b1")
    await follow(site, "Copy production")
    overtaking, _ = await site.deliver("a2", "c1")
    site.sql(site.consumer, "drop function seapost.reconcile_events_v1")
    done = await site.reconcile()
    assert done.code == ExitCode.CHECK_FAILED
    assert done.document["preview"]["problems"] == {"out_of_order": {"count": 1, "eventIds": [str(overtaking)]}}


@pytest.mark.scenario
async def test_a_replay_repairs_a_consumer_whose_database_is_out_of_reach(site):
    """The runbook ends the hold and keeps key order."""
    await site.deliver("a1")
    await site.lose(site.consumer, "a2", "a3")
    site.append("a4")
    del site.env["SEAPOST_CONSUMER_DSN"]
    async with site.running():
        await site.noticed()
        await follow(site, "Replay instead of reconciling", SINCE="2020-01-01")
        await site.drained()
    assert site.applied() == ["a1", "a2", "a3", "a4"]


@pytest.mark.scenario
@pytest.mark.req("KEY-07")
async def test_a_restored_producer_never_reuses_a_revision(site):
    """That includes a key that the backup did not have, and a second restore that loses the first repair."""
    await site.deliver("a1")
    backup = site.backup(site.producer)
    lost = await site.lose(site.producer, "a2", "a3", "b1")
    dry = await site.run("destination reconcile billing --dry-run")
    assert dry.code == ExitCode.CHECK_FAILED
    assert dry.document["preview"]["problems"] == {"unknown_receipt": {"count": 3, "eventIds": sorted(map(str, lost))}}
    assert (await site.reconcile("--shared-consumer")).document["job"] is None
    await follow(site, "A producer was restored")
    await site.deliver("a4", "b2")
    site.restore(site.producer, backup)
    assert (await site.reconcile()).code == ExitCode.CHECK_FAILED
    await site.deliver("a5", "b3")
    seen = site.sql(site.consumer, "select array_agg(revision order by n) from public.applied group by left(step, 1)")
    assert sorted(revisions for (revisions,) in seen) == [[1, 2, 3, 3002, 5002], [1, 3002, 5002]]
