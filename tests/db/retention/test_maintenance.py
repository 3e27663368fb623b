"""Unattended maintenance, the horizons, and lookups of purged events."""

import asyncio
import os
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from seapost.cli.main import run
from seapost.database.installer import GuardLevel
from seapost.model.errors import InvalidSetting, RedeliveryRefused, UnknownEvent
from seapost.model.redelivery import Problem
from seapost.runtime import Operator, load_settings, maintain
from seapost.runtime.cli.exit_codes import ExitCode
from tests.kit import archives, builders, old_events
from tests.kit.builders import BILLING
from tests.kit.clock import Clock
from tests.kit.commands import seapost
from tests.kit.kernel import Kernel, refused
from tests.kit.redelivery import Jobs, archive_all, purge
from tests.kit.shop import folder, new_shop, shop

__all__ = ["folder", "new_shop", "shop"]
pytestmark = pytest.mark.req("RET-07", "RET-10", "RET-12", "TST-42")

DAY = 86_400
PASSES = int(os.environ.get("MAINTENANCE_PASSES", "6"))
EVENTS = int(os.environ.get("MAINTENANCE_EVENTS", "20"))
LOGS = {"archive", "archive_file", "recovery_baseline", "retention_run", "audit_record"}
LOGS |= {"redelivery_job", "redelivery_authorization"}
TABLES = "from pg_class where relnamespace = 'seapost'::regnamespace and relkind in ('r', 'p')"
EXPIRE = "select deleted from seapost.retention_expire_receipts_v1('billing_consumer', %s::int, %s, null, 'tester')"
FIRST = "00000000-0000-0000-0000-000000000000"


def policy(database, root, consumer=None, **changes):
    """Settings that keep events for 30 days and receipts for 45."""
    given = {"archive_to": str(root), "keep_days": 30, "horizon_days": 45, "drill_dsn": database.dsn}
    databases = {"database": {"dsn": database.dsn}, "consumer": {"dsn": (consumer or database).dsn}}
    return load_settings({**databases, "maintenance": given | {"role": "seapost_keeper"} | changes}, environment={})


def receive(kernel, envelopes, moment, consumer="billing_consumer"):
    """Write receipts at a simulated time; the inbox itself uses the real one."""
    kernel.run(
        "insert into seapost.inbox_receipt (event_id, committed_at, event_digest, consumer, receipt_ref,"
        " receipt_candidate) select i, %s, sha256(e), %s, 'ref', e from unnest(%s, %s) as u (i, e)",
        moment,
        consumer,
        [builders.event_id_of(one) for one in envelopes],
        envelopes,
    )


def sizes(kernel):
    """The rows of every table but the logs of runs and jobs, and the number of partitions."""
    names = {name for (name,) in kernel.rows(f"select relname::text {TABLES} and not relispartition")} - LOGS
    return {name: kernel.count(name) for name in names} | {"tables": kernel.value(f"select count(*) {TABLES}")}


@pytest.mark.scenario
async def test_both_databases_stop_growing(database, lean_kernel, database_server, tmp_path):
    """With steady traffic, ordering and redeliveries, no table has more rows after a year than after eight months."""
    remote = database_server.create(GuardLevel.LEAN)
    try:
        kernel, consumer, jobs = lean_kernel, Kernel(remote.connect(autocommit=True)), await Jobs.open(database)
        clock, remote_clock, days = Clock(kernel.connection), Clock(consumer.connection), 360 // PASSES
        settings, history = policy(database, tmp_path, remote, partition_days=days), []
        kernel.run("select seapost.destination_set_ordered_v1('billing', true, 'tester')")
        for number in range(PASSES + 1):
            sent = old_events.envelopes(clock.now, EVENTS)
            kernel.append(*sent)
            kernel.quarantine(*kernel.claim(limit=3))
            await jobs.run()
            old_events.settle(kernel)
            receive(consumer, sent, clock.now)
            reports = await asyncio.to_thread(maintain, settings=settings)
            assert [one.problems for one in reports.values()] == [[], []]
            history.append((sizes(kernel), sizes(consumer)))
            if "MAINTENANCE_EVENTS" in os.environ:
                for one in (kernel, consumer):
                    one.run("vacuum")
                query = f"select sum(pg_total_relation_size(oid))::bigint {TABLES}"
                print(f"day {number * days}: {kernel.value(query):,} and {consumer.value(query):,} bytes")  # noqa: T201
            remote_clock.set(clock.advance(days * DAY))
        assert history[-1] == history[PASSES * 2 // 3]
        archived = sum(archives.verdict_at(one).events for one in tmp_path.iterdir())
        assert (
            archived + kernel.count("event") - kernel.count("event join seapost.archived_event using (event_id)")
            == (PASSES + 1) * EVENTS
        )
    finally:
        database_server.drop(remote)


@pytest.mark.scenario
async def test_beyond_the_horizon_events_are_found_but_not_replayed(database, lean_kernel, tmp_path):
    """Lookups answer as before the purge. Replay and a repeated append are refused; a quarantine stays deliverable."""
    kernel, jobs, clock = lean_kernel, await Jobs.open(database), Clock(lean_kernel.connection)
    sent = old_events.envelopes(clock.now, 5)
    kernel.append(*sent)
    kernel.retry(*kernel.claim())
    claims = kernel.claim()
    kernel.quarantine(claims.pop(2))
    kernel.acknowledge(*claims)
    receive(kernel, [one.envelope for one in claims], clock.now)
    operator, event_id = Operator(database.dsn), claims[0].fence.event_id
    event, delivery = await operator.event(event_id), await operator.delivery(event_id, BILLING)
    archive_all(database, kernel, clock, tmp_path)
    report = maintain(settings=policy(database, tmp_path))["database"]
    assert (report.problems, report.purged, report.forgotten, report.receipts_expired) == ([], 4, 4, 4)
    found = await operator.event(event_id)
    assert (replace(found, archive=None), await operator.delivery(event_id, BILLING)) == (event, delivery)
    assert found.archive.startswith(str(tmp_path))
    with pytest.raises(UnknownEvent):
        await operator.event(builders.new_event_id())
    for selection in ({"since": clock.start}, {"until": clock.start}, {"event_ids": [event_id]}):
        with pytest.raises(RedeliveryRefused, match="horizon; select since 2026-03-01T12:00:01"):
            await jobs.preview("replay", destination=BILLING, **selection)
    with refused("SP002", "horizon"):
        kernel.append(sent[0])
    assert (kernel.append(sent[2]), await jobs.run()) == (0, 1)
    old_events.delivered(kernel, clock, 1)
    assert await jobs.run("replay", destination=BILLING, since=clock.start + timedelta(seconds=1)) == 1


@pytest.mark.scenario
@pytest.mark.req("RET-12")
async def test_a_replay_without_a_time_sends_what_is_left(database, lean_kernel, tmp_path, capsys):
    """It reports the horizon. A job whose preview has not reported it stops."""
    kernel, jobs, clock = lean_kernel, await Jobs.open(database), Clock(lean_kernel.connection)
    old_events.delivered(kernel, clock, 2)
    horizon = kernel.value("select event_id from seapost.event order by 1 desc limit 1")
    earlier = await jobs.preview("replay", destination=BILLING)
    archive_all(database, kernel, clock, tmp_path)
    assert maintain(settings=policy(database, tmp_path))["database"].forgotten == 2
    old_events.delivered(kernel, clock, 1)
    for selection in ({}, {"until": clock.now + timedelta(days=1)}):
        preview = await jobs.preview("replay", destination=BILLING, **selection)
        assert (preview.total, preview.problems) == (1, {"beyond_horizon": Problem(1, [horizon])})
    assert (await jobs.preview("replay", destination=BILLING, since=clock.now - timedelta(days=1))).problems == {}
    replay = ["destination", "replay", BILLING, "--case=C", "--yes", "--dsn", database.dsn]
    assert (await asyncio.to_thread(run, replay), len(kernel.claim())) == (8, 1)
    assert "beyond_horizon" in capsys.readouterr().out
    with pytest.raises(RedeliveryRefused, match="horizon has moved"):
        await jobs.start(earlier)


def test_an_expired_receipt_never_makes_an_event_new(database, lean_kernel):
    """Every inbox function refuses it, also in an older snapshot. Holds and recent commits keep receipts."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    replayed, old = old_events.envelopes(clock.now, 2)
    receive(kernel, [old], clock.now)
    receive(kernel, [replayed], clock.advance(200 * DAY))
    with refused("SP062"):
        kernel.value(EXPIRE, 90, FIRST)
    with kernel.connection.transaction(force_rollback=True):
        kernel.run("select seapost.retention_hold_v1('everything', null, null, null, null, null, 'audit', 'tester')")
        assert kernel.value(EXPIRE, 100, FIRST) == 0
    earlier = Kernel(database.connect())
    earlier.run("set transaction isolation level repeatable read")
    assert (earlier.count("inbox_receipt"), kernel.value(EXPIRE, 100, FIRST)) == (2, 1)
    event = [builders.event_id_of(old)], [builders.digest(old)]
    meet, write = (
        "select result from seapost.inbox_meet_v1(%s, %s, %s)",
        "select result from seapost.inbox_receive_v1(%s, %s, %s, '{r}', '{c}')",
    )
    for query in (meet, write):
        assert kernel.value(query, "billing_consumer", *event) == "conflict"
        assert earlier.value(query, "billing_consumer", *event) == "duplicate"
        assert kernel.rows(query, "newcomer", *event) == []
    compare = "select result from seapost.inbox_compare_v1('billing_consumer', null, null, %s, %s)"
    assert kernel.value(compare, *event) == "expired"


@pytest.mark.scenario
def test_a_damaged_archive_stops_the_purge(database, lean_kernel, tmp_path):
    """The command reports it and purges nothing. Once the file is repaired, the next pass finishes the work."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    old_events.delivered(kernel, clock, 2)
    old_events.split(kernel)
    archives.export(database, tmp_path, before=clock.advance(100 * DAY))
    (file,) = tmp_path.glob("*/events-*")
    intact = file.read_bytes()
    file.write_bytes(intact[:-1])
    command = ("maintain", "--archive-to", str(tmp_path), "--dsn", database.dsn, "--json")
    env = {"SEAPOST_MAINTENANCE_DRILL_DSN": database.dsn}
    failed = seapost(*command, folder=tmp_path, env=env)
    assert (failed.code, kernel.count("event")) == (ExitCode.PARTIAL, 2), failed
    assert file.name in failed.document["database"]["problems"][0]
    file.write_bytes(intact)
    report = seapost(*command, folder=tmp_path, env=env).document["database"]
    assert (report["drilled"], report["purged"], report["forgotten"], purge(database)) == (1, 2, 0, None)


@pytest.mark.scenario
def test_a_worker_maintains_and_its_inbox_refuses_expired_events(shop):
    """`dispatch --maintain` drills on an embedded server. A replay beyond an unannounced horizon has no effect."""
    kernel, later = Kernel(shop.connection), datetime.now(UTC) + timedelta(days=200)
    with shop.start("dispatch", "--app", "shop:inbox"):
        (event_id,) = shop.append("one")
        shop.wait(event_id, "acknowledged")
    old_events.split(kernel)
    Clock(shop.connection).set(later)
    Clock(shop.invoices).set(later)
    assert Kernel(shop.invoices).value(EXPIRE.replace("billing_consumer", "billing"), 100, FIRST) == 1
    with shop.start("dispatch", "--app", "shop:inbox", "--maintain", SEAPOST_MAINTENANCE_ARCHIVE_TO="old") as worker:
        assert worker.logged("maintenance.finished")["purged"] == 1
        assert "archive" in shop.done("event", "show", str(event_id))
        assert shop.run("destination", "replay", "billing", "--case", "C", "--yes").code == 8
        kernel.run("update seapost.consumer_horizon set event_id = %s", FIRST)  # as if it had not been told
        shop.done("destination", "replay", "billing", "--case", "C", "--yes")
        worker.logged("dispatcher.delivery_quarantined")
    assert kernel.value("select sanitized_error_ref from seapost.outbox_quarantine") == "receipt_expired"
    for command, cause in ((["list"], "receipt_expired"), (["show", str(event_id), "billing"], "horizon_days")):
        assert cause in shop.run("quarantine", *command).stdout
    assert shop.invoices.execute("table public.invoice").fetchall() == [("one",)]


def test_an_unsafe_policy_is_refused_and_a_second_run_skips(database, lean_kernel, tmp_path):
    """Errors name the setting. Neither command takes its session lock through a pooler."""
    with pytest.raises(InvalidSetting, match="archive_to: must be set"):
        maintain(database.dsn)
    with pytest.raises(InvalidSetting, match="horizon_days: must exceed"):
        maintain(settings=policy(database, tmp_path, horizon_days=30))
    env = {"SEAPOST_DATABASE_DSN": database.dsn, "SEAPOST_DATABASE_BEHIND_POOLER": "true"}
    for command in (("retention", "apply"), ("maintain", "--archive-to", "old")):
        assert "direct_dsn: must be set" in seapost(*command, folder=tmp_path, env=env).stderr
    assert lean_kernel.value("select seapost.retention_lead_v1()")
    skipped = seapost("maintain", "--archive-to", "old", "--dsn", database.dsn, "--json", folder=tmp_path)
    assert (skipped.code, skipped.document["database"]["skipped"]) == (ExitCode.PARTIAL, True)
