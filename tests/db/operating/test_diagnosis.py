"""Heartbeats, activity series, and the sentence that says why a destination is not moving."""

import asyncio
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from seapost.dispatcher.tally import Tally
from tests.kit import builders
from tests.kit.builders import BILLING
from tests.kit.clock import Clock
from tests.kit.commands import seapost
from tests.kit.dispatching import QUICK, ScriptedTransport, all_acknowledged, serving
from tests.kit.eventually import eventually_async
from tests.kit.ordering import revisions, take
from tests.kit.plans import Watched

pytestmark = pytest.mark.req("MET-01")
HOUR = timedelta(hours=1)


def _report(kernel, state="running", *, owner="one", acknowledged=0, sample=(), failed=None):
    query = "select seapost.dispatcher_report_v1(%s, %s, 'host', 1, 1, %s, %s, 0, %s::uuid[], %s)"
    kernel.run(query, BILLING, owner, state, acknowledged, list(sample), failed)


async def _diagnosis(operator):
    return (await operator.status(BILLING)).diagnoses[BILLING]


async def _verdict(operator):
    found = await _diagnosis(operator)
    return found.code, found.severity


async def test_silence_is_never_healthy(lean_kernel, operator):
    """A missing heartbeat, an unexplained wait and a lease without a live owner are all reported."""
    clock = Clock(lean_kernel.connection)
    assert await _verdict(operator) == ("no_dispatcher", "warning")
    _report(lean_kernel)
    assert await _verdict(operator) == ("idle", "ok")
    lean_kernel.append_new()
    clock.advance(19)
    assert await _verdict(operator) == ("delivering", "ok")
    clock.advance(2)
    assert await _verdict(operator) == ("no_dispatcher", "error")
    clock.advance(60)
    _report(lean_kernel)
    assert await _verdict(operator) == ("unknown", "warning")
    _report(lean_kernel, acknowledged=1)
    assert await _verdict(operator) == ("delivering", "ok")
    lean_kernel.claim()
    _report(lean_kernel, "stopped")
    assert await _verdict(operator) == ("unknown", "warning")
    clock.advance(31)
    assert await _verdict(operator) == ("no_dispatcher", "error")


async def test_the_attempt_of_a_dead_worker_is_not_running_because_another_worker_lives(lean_kernel, operator):
    """Its lease outlasts its heartbeat."""
    clock = Clock(lean_kernel.connection)
    lean_kernel.append_new()
    _report(lean_kernel, owner="killed")
    [claim] = lean_kernel.claim(owner="killed")
    for seconds, verdict, running in (19, ("delivering", "ok"), 1), (2, ("unknown", "warning"), 0):
        clock.advance(seconds)
        _report(lean_kernel)
        assert (await _verdict(operator), len((await operator.status()).running[BILLING])) == (verdict, running)
    assert (await _diagnosis(operator)).event_id == claim.fence.event_id


async def test_events_behind_a_scheduled_revision_are_not_in_progress(lean_kernel, operator):
    """They wait until it is due."""
    Clock(lean_kernel.connection)
    await operator.set_ordered(BILLING, ordered=True)
    _report(lean_kernel)
    lean_kernel.run("select seapost.outbox_append_v2(%s, array[now() + '1 day', null])", revisions("a1 a2"))
    assert lean_kernel.claim() == []
    found = await _diagnosis(operator)
    assert (found.code, found.message) == ("waiting", "Nothing is due now: key order/a waits for a scheduled revision.")
    lean_kernel.append(*revisions("b1"))
    take(lean_kernel, "b1")
    assert await _verdict(operator) == ("delivering", "ok")


async def test_a_failure_leads_to_its_delivery(database, lean_kernel, operator, tmp_path):
    """The diagnosis follows an event from retry to quarantine to blocking its key, and the CLI prints the same."""
    Clock(lean_kernel.connection)
    first, second = (builders.envelope(aggregate={"kind": "order", "id": "17", "revision": n}) for n in (1, 2))
    await operator.set_ordered(BILLING, ordered=True)
    _report(lean_kernel)
    lean_kernel.append(first)
    lean_kernel.retry(lean_kernel.claim_one(), delay=HOUR, reference="ref-1")
    found = await _diagnosis(operator)
    assert (found.code, found.error_code, found.error_ref) == ("backing_off", "timeout", "ref-1")
    assert found.event_id == builders.event_id_of(first)
    _report(lean_kernel, "breaker_open", owner="two")
    assert await _verdict(operator) == ("breaker_open", "warning")
    _report(lean_kernel, "stopped", owner="two")
    await operator.retry_now(BILLING)
    lean_kernel.quarantine(lean_kernel.claim_one())
    assert await _verdict(operator) == ("quarantined", "warning")
    lean_kernel.append(second)
    lean_kernel.claim()
    found = await _diagnosis(operator)
    assert (found.code, found.severity, found.error_code) == ("blocked_key", "error", "schema_invalid")
    assert "order/17" in found.message
    command = ("status", "--dsn", database.dsn, "--destination", BILLING)
    assert found.message in seapost(*command, folder=tmp_path).stdout
    [printed] = seapost(*command, "--json", folder=tmp_path).document["destinations"]
    assert (printed["diagnosis"]["code"], printed["diagnosis"]["eventId"]) == ("blocked_key", str(found.event_id))
    assert [worker["owner"] for worker in printed["workers"]] == ["one"]
    await operator.pause(BILLING)
    assert await _verdict(operator) == ("paused", "warning")


async def test_a_failure_in_the_middle_of_a_backlog_is_found(lean_kernel, operator):
    """The dispatcher's report points to a retry that is at neither end of the queue, here one that a broker refused."""
    clock = Clock(lean_kernel.connection)
    [failed] = lean_kernel.append_new()
    lean_kernel.retry(
        lean_kernel.claim_one(), delay=timedelta(seconds=1), code="deferred", reference="stream_full-" + "a" * 16
    )
    for _ in range(2):
        lean_kernel.append_new(count=30)
        clock.advance(2)
    _report(lean_kernel, failed=failed)
    found = await _diagnosis(operator)
    assert found.event_id == failed
    assert "stream_full" in found.message
    for state in ("call_failed", "breaker_open"):
        _report(lean_kernel, state, failed=failed)
        assert (await _diagnosis(operator)).message.startswith("The broker's stream is full, so ")


async def test_unregistered_routes_name_the_missing_command(lean_kernel, operator):
    """Their error code alone would suggest that the consumer is down."""
    Clock(lean_kernel.connection)
    lean_kernel.append_new()
    lean_kernel.retry(lean_kernel.claim_one(), code="dependency_unavailable", reference="delivery_set_unregistered")
    _report(lean_kernel)
    assert "seapost routes apply --consumer" in (await _diagnosis(operator)).message


async def test_an_old_snapshot_is_found_without_pg_monitor(database, lean_kernel, operator):
    """The operator role cannot see when another role's transaction began, so heartbeats date it."""
    clock = Clock(lean_kernel.connection)
    clock.set(datetime.now(UTC))
    with database.connect() as holder:
        holder.execute("set transaction isolation level repeatable read")
        holder.execute("select 1")
        lean_kernel.append_new()
        _report(lean_kernel)
        assert await _verdict(operator) == ("delivering", "ok")
        clock.advance(400)
        _report(lean_kernel, acknowledged=1)
        found = await _diagnosis(operator)
        assert found.code == "old_snapshot"
        assert f"session {holder.info.backend_pid}" in found.message
    assert await _verdict(operator) == ("delivering", "ok")


@pytest.mark.req("F77")
async def test_an_open_transaction_is_named_once_it_slows_an_empty_queue(database, lean_kernel, operator):
    """Attempts from before it began leave no rows that it keeps, so they do not count."""
    clock = Clock(lean_kernel.connection)
    clock.set(datetime.now(UTC))
    _report(lean_kernel, acknowledged=50_000)
    with database.connect() as holder:
        holder.execute("select pg_current_xact_id()")  # it keeps no snapshot, which other databases could make older
        clock.advance(60)
        _report(lean_kernel, acknowledged=9_999)
        clock.advance(130)
        _report(lean_kernel)
        assert await _verdict(operator) == ("idle", "ok")
        _report(lean_kernel, acknowledged=1)
        found = await _diagnosis(operator)
        assert (found.code, found.severity) == ("old_snapshot", "warning")
        assert f"session {holder.info.backend_pid}" in found.message
    assert await _verdict(operator) == ("idle", "ok")


async def test_a_long_vacuum_is_not_an_old_snapshot(database, lean_kernel, operator):
    """Other sessions ignore its snapshot, so the operator must not be told to end it."""
    clock = Clock(lean_kernel.connection)
    clock.set(datetime.now(UTC))
    lean_kernel.run("create table public.big with (autovacuum_enabled = off) as select generate_series(1, 100000)")
    session = await database.connect_async(autocommit=True)
    await session.execute("set vacuum_cost_delay = 100; set vacuum_cost_limit = 1")
    vacuum = asyncio.create_task(session.execute("vacuum public.big"))
    try:
        query = "select 1 from pg_stat_progress_vacuum where pid = %s"
        await eventually_async(lambda: lean_kernel.rows(query, session.info.backend_pid))
        lean_kernel.append_new()
        _report(lean_kernel)
        clock.advance(400)
        _report(lean_kernel, acknowledged=1)
        assert await _verdict(operator) == ("delivering", "ok")
    finally:
        vacuum.cancel()
        await asyncio.gather(vacuum, return_exceptions=True)


def test_a_report_never_scans_the_deliveries(lean_kernel):
    """A plan made while the tables were small is still in use during a burst."""
    sample = lean_kernel.append_new(count=3)
    lean_kernel.acknowledge(*lean_kernel.claim())
    lean_kernel.run("analyze seapost.delivery, seapost.delivery_acknowledgement")
    ran, _ = Watched(lean_kernel).run("delivery", lambda kernel: _report(kernel, acknowledged=3, sample=sample))
    assert not [table for table in ran.sequential if table.startswith("delivery")]
    assert any(index.startswith("delivery") for index in ran.indexes)


async def test_a_dispatcher_reports_its_work_and_its_problems(database, lean_kernel, operator, monkeypatch):
    """A real dispatcher's counts, open breaker, failing claims and stop reach the operator."""
    monkeypatch.setattr("seapost.dispatcher.heartbeat.CHECK_SECONDS", 0.02)
    monkeypatch.setattr("seapost.dispatcher.heartbeat.FINISH_SECONDS", 20)

    async def refuse(_claims):
        raise ConnectionRefusedError

    async def reaches(code, word=""):
        async def look():
            found = await _diagnosis(operator)
            return found.code == code and word in found.message

        await eventually_async(look, what=code)

    transport = ScriptedTransport()
    lean_kernel.append_new(count=7)
    async with serving(database, (replace(QUICK, breaker_failures=1, breaker_open_seconds=600), transport)) as service:
        await all_acknowledged(lean_kernel, 7)
        transport.script = refuse
        [failed] = lean_kernel.append_new()
        await reaches("breaker_open", "last error")
        assert (await _diagnosis(operator)).event_id == failed
        assert [one.owner for one in (await operator.status()).workers[BILLING]] == [service.dispatcher.owner]
    assert await _verdict(operator) == ("no_dispatcher", "error")
    points = (await operator.activity())[BILLING]
    assert sum(point.acknowledged or 0 for point in points) == 7
    assert any(point.failed for point in points)
    assert any(point.p95_seconds for point in points)
    async with serving(database, (replace(QUICK, breaker_failures=1_000), transport)):
        await reaches("backing_off", "as a whole")
    lean_kernel.run("revoke execute on function seapost.delivery_claim_v5 from seapost_dispatcher")
    async with serving(database, (QUICK, transport)):
        await reaches("dispatcher_stuck")


async def test_activity_merges_reports_and_expires(lean_kernel, operator):
    """Samples are weighted by their report's count, a minute without reports is not zero, and old rows are deleted."""
    clock = Clock(lean_kernel.connection)
    clock.set(clock.now.replace(second=0, microsecond=0))
    for owner, seconds, count in (("one", 1, 45), ("two", 1, 45), ("two", 20, 10)):
        sample = lean_kernel.append_new(count=10 if seconds == 20 else 1)
        clock.advance(seconds)
        lean_kernel.acknowledge(*lean_kernel.claim())
        _report(lean_kernel, owner=owner, acknowledged=count, sample=sample)
    clock.advance(120)
    _report(lean_kernel)
    busy, silent, idle = (await operator.activity(BILLING, minutes=3))[BILLING]
    assert (busy.per_second, silent.per_second, idle.per_second) == (100 / 60, None, 0)
    assert (busy.p50_seconds, busy.p95_seconds) == pytest.approx((1, 20), rel=0.1)
    assert [one.acknowledged for one in (await operator.activity(minutes=1_440))[BILLING]] == [None] * 59 + [100]
    clock.advance(26 * 3_600)
    _report(lean_kernel)
    assert lean_kernel.count("destination_minute") == lean_kernel.count("dispatcher_heartbeat") == 1


@pytest.mark.parametrize("batch", [1, 7, 1_000])
def test_the_latency_sample_is_even_and_bounded(batch):
    """The sample does not depend on how acknowledgements are batched."""
    done = [SimpleNamespace(fence=SimpleNamespace(event_id=number)) for number in range(3_000)]
    tally = Tally()
    for first in range(0, len(done), batch):
        tally.add_acknowledged(done[first : first + batch])
    assert tally.sample == list(range(0, 3_000, 32))
