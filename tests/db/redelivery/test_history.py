"""Replay and reconciliation from live tables and archives, and what archives and retention make of generations."""

import json
from uuid import UUID

import pytest

from seapost.model.errors import ArchiveUnreadable
from seapost.upkeep.archive.drill import Drill
from seapost.upkeep.archive.reading import Archive
from seapost.upkeep.archive.storage import Folder
from seapost.upkeep.redelivery import redelivery_job, resume_redelivery
from tests.kit import archives, builders, old_events
from tests.kit.builders import BILLING, SEARCH, SHIPPED
from tests.kit.clock import Clock
from tests.kit.kernel import refused
from tests.kit.redelivery import WITH_AUDIT, WITHOUT_SEARCH, Jobs, archive_all, claimed, purge, quarantined

pytestmark = pytest.mark.req("RTY-07", "RTY-08", "RET-05")


@pytest.mark.req("PUB-01")
async def test_replay_does_not_change_publication(database, lean_kernel):
    """A new destination gets only its types and publishes nothing. A second receipt does not replace the first."""
    kernel, jobs = lean_kernel, await Jobs.open(database)
    archives.finished(kernel, 3)
    quarantined(kernel, 1)
    kernel.append_new()
    facts = "select * from seapost.publication full join seapost.delivery_acknowledgement using (event_id)"
    before = set(kernel.rows(facts))
    kernel.claim()
    assert await jobs.run("replay", destination=BILLING) == 3  # a sole destination publishes by a shorter path
    archives.deliver(kernel, BILLING)
    kernel.route("2", WITH_AUDIT)
    assert await jobs.run("replay", destination="audit") == 4
    assert (await jobs.preview("replay", destination=BILLING)).skipped == {"quarantined": 1, "queued": 1}
    assert await jobs.run("replay", destination=BILLING) == 3
    assert kernel.defects() == []
    archives.deliver(kernel, "audit", BILLING)
    assert set(kernel.rows(facts)) == before
    assert await jobs.run("replay", destination="audit", undelivered=True) == 0


@pytest.mark.scenario(cases=1)
async def test_replay_reads_purged_events_from_archives(each_guard_database, kernel, clock, tmp_path):
    """Purged and live events arrive byte for byte. A purged one survives a purge, a quarantine and a redelivery."""
    database, jobs = each_guard_database, await Jobs.open(each_guard_database)
    old = old_events.delivered(kernel, clock, 5)
    archive_all(database, kernel, clock, tmp_path)
    assert purge(database).left == 5
    young = old_events.delivered(kernel, clock, 2)
    kernel.route("2", WITH_AUDIT)
    preview = await jobs.preview("replay", destination="audit")
    assert (preview.total, preview.from_archives) == (7, 5)
    assert (await jobs.preview("replay", destination="audit", since=clock.now)).total == 2
    assert (await jobs.preview("replay", destination="audit", until=clock.now)).total == 5
    assert (await jobs.preview("replay", destination=BILLING, undelivered=True)).skipped == {"acknowledged": 7}
    await jobs.start(preview)
    claims = kernel.claim("audit")
    assert [claim.envelope for claim in claims] == old + young
    clock.advance(30 * 86_400)
    assert purge(database) is not None
    assert kernel.quarantine(claims[0]) == kernel.acknowledge(*claims[1:]) == kernel.defects() == []
    assert await jobs.run() == 1
    again = kernel.claim_one("audit")
    assert (again.envelope, kernel.acknowledge(again)) == (old[0], [])
    assert (kernel.count("redelivery_envelope"), kernel.count("publication")) == (0, 2)


@pytest.mark.req("RTY-06")
async def test_an_altered_archive_is_never_delivered(database, lean_kernel, tmp_path):
    """The client refuses a damaged file, and the database an envelope with another digest. The job then resumes."""
    kernel, jobs, clock = lean_kernel, await Jobs.open(database), Clock(lean_kernel.connection)
    (envelope,) = old_events.delivered(kernel, clock, 1)
    sealed = archive_all(database, kernel, clock, tmp_path)
    purge(database)
    preview = await jobs.preview("replay", destination=BILLING)
    file = tmp_path / sealed.source_id / kernel.value("select name from seapost.archive_files")
    intact = file.read_bytes()
    file.write_bytes(intact[:-1])
    with pytest.raises(ArchiveUnreadable):
        await jobs.start(preview, key="k")
    job, event_id = await redelivery_job(jobs.connection, "k"), builders.event_id_of(envelope)
    step = "select seapost.redelivery_step_v1(%s, 'ada', %s, %s, %s, %s)"
    with refused("SP071", "original envelope"):
        kernel.run(step, job.job_id, UUID(int=0), event_id, [event_id], [envelope.replace(b"19.90", b"10.00")])
    file.write_bytes(intact)
    await resume_redelivery(jobs.connection, "k", actor="ada")
    assert kernel.claim_one().envelope == envelope


async def test_reconcile_redelivers_exactly_what_is_missing(database, lean_kernel, tmp_path):
    """Only acknowledged events without a receipt are queued, live or purged. A differing receipt is reported."""
    kernel, jobs, clock = lean_kernel, await Jobs.open(database), Clock(lean_kernel.connection)
    sent = old_events.delivered(kernel, clock, 3)
    archive_all(database, kernel, clock, tmp_path)
    purge(database)
    sent += old_events.delivered(kernel, clock, 3)
    quarantined(kernel, 1)
    ids = [builders.event_id_of(one) for one in sent]
    for event_id, envelope in ((ids[0], sent[0]), (ids[2], sent[2]), (ids[3], sent[3]), (ids[5], b"other")):
        kernel.run(
            "insert into seapost.inbox_receipt (event_id, committed_at, event_digest, consumer, receipt_ref,"
            " receipt_candidate) values (%s, now(), sha256(%s), 'billing_consumer', 'ref', '{}')",
            event_id,
            envelope,
        )
    kernel.route("2", WITH_AUDIT)
    assert await jobs.run("reconcile", destination="audit") == 0
    preview = await jobs.preview("reconcile", destination=BILLING)
    assert (preview.skipped, preview.conflicts) == ({"received": 3, "conflict": 1, "quarantined": 1}, [ids[5]])
    await jobs.start(preview)
    assert claimed(kernel) == [ids[1], ids[4]]


@pytest.mark.req("RET-07", "RET-09")
async def test_resolved_deliveries_are_archived_restored_and_purged(database, lean_kernel, strict_database, tmp_path):
    """An archive records redelivery and retirement, and restores exactly. An unresolved quarantine keeps its event."""
    kernel, jobs, clock = lean_kernel, await Jobs.open(database), Clock(lean_kernel.connection)
    kernel.append(*old_events.envelopes(clock.now, 3, SHIPPED))
    fixed, stuck, plain = kernel.claim()
    kernel.quarantine(fixed, stuck)
    await jobs.run(event_ids=[fixed.fence.event_id])
    kernel.acknowledge(plain, kernel.claim_one())
    kernel.route("2", WITHOUT_SEARCH)
    await jobs.run("retire", destination=SEARCH)
    place = Folder(tmp_path).inside(archive_all(database, kernel, clock, tmp_path).source_id)
    archive = Archive(place)
    (file,) = archive.event_files
    facts = json.loads(next(archive.lines(file)))["facts"]
    redelivered, retired = facts["redeliveries"]
    assert (redelivered["outcome"], redelivered["quarantine"]["reason"]) == ("acknowledged", "schema_invalid")
    assert (retired["outcome"], retired["authorization"]["caseId"], "publishedAt" in facts) == (
        "retired",
        "INC-1",
        False,
    )
    assert Drill([archive], strict_database.dsn, actor="ada", runtime="test").run().outcome == "passed"
    strict_database.assert_places()
    removal = purge(database)
    assert (removal.left, removal.stay_counts) == (2, {"quarantined": 1})
    archives.rewrite(place, file.name, lambda lines: [one.replace(b'"retired"', b'"quarantined"') for one in lines])
    assert "was not retired" in archives.verify(place).faults[0].problem


@pytest.mark.req("RET-09")
async def test_a_purge_keeps_events_queued_after_its_scan(database, lean_kernel, tmp_path):
    """A replay between scan and purge keeps its events. Too many block the purge until they are delivered."""
    kernel, jobs, clock = lean_kernel, await Jobs.open(database), Clock(lean_kernel.connection)
    old = old_events.delivered(kernel, clock, 4)
    archive_all(database, kernel, clock, tmp_path)
    kernel.run("create or replace function seapost.retention_stay_max() returns int language sql as 'select 2'")
    run_id = kernel.value("select seapost.retention_begin_v1('event', 'tester')")
    examine, leave = "select seapost.retention_examine_v1(%s, 100)", "select seapost.retention_leave_v1(%s, 1000)"
    assert kernel.value(examine, run_id) == "examined"
    await jobs.run("replay", destination=BILLING)
    with refused("SP060", "being redelivered"):
        kernel.value(leave, run_id)
    archives.deliver(kernel)
    assert (kernel.value(leave, run_id), kernel.value(examine, run_id)) == (False, "examined")
    await jobs.run("replay", destination=BILLING, event_ids=[builders.event_id_of(old[0])])
    assert purge(database).left == 3
    assert kernel.claim_one().envelope == old[0]


async def test_an_export_leaves_unfinished_replays_for_later(database, lean_kernel, tmp_path):
    """A published event is not archived while its replay is queued or quarantined."""
    kernel, jobs = lean_kernel, await Jobs.open(database)
    archives.finished(kernel, 3)
    await jobs.run("replay", destination=BILLING)
    good, bad = kernel.claim(limit=2)
    kernel.acknowledge(good)
    kernel.quarantine(bad)
    archives.export(database, tmp_path)
    assert archives.archived(kernel) == [good.fence.event_id]
