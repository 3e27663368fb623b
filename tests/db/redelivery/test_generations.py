"""Redelivery and retirement add generations, and leave earlier records unchanged."""

from datetime import timedelta

import pytest

from seapost.model.errors import RedeliveryRefused
from seapost.upkeep.redelivery import redelivery_outcomes, resume_redelivery
from tests.kit import builders
from tests.kit.builders import BILLING, PLACED, SEARCH, SHIPPED
from tests.kit.clock import Clock
from tests.kit.kernel import Kernel, refused
from tests.kit.redelivery import SMALL, WITHOUT_SEARCH, Jobs, claimed, quarantined

pytestmark = pytest.mark.req("RTY-07", "RTY-08", "AMB-19")
RECORDS = "select * from seapost.delivery_quarantine order by generation"


@pytest.mark.req("PUB-01")
async def test_redelivery_publishes_and_keeps_the_quarantine_record(each_guard_database, kernel):
    """The original bytes go out again, can fail again, and publish the event only with a valid receipt."""
    jobs = await Jobs.open(each_guard_database)
    (event_id,) = kernel.append_new()
    kernel.retry(kernel.claim_one())
    first = kernel.claim_one()
    kernel.quarantine(first)
    (record,) = kernel.rows(RECORDS)
    assert await jobs.run() == 1
    assert await jobs.run() == 0
    assert (kernel.status(event_id), kernel.count("outbox_quarantine"), kernel.defects()) == ("pending", 0, [])
    assert kernel.value("select sum(quarantined) from seapost.destination_status") == 0
    second = kernel.claim_one()
    assert (second.envelope, second.attempt_number, second.failure_count) == (first.envelope, 3, 0)
    assert kernel.acknowledge(first)[0][2] == "stale"
    assert kernel.acknowledge(second, receipts=[b"{}"])[0][2] == "invalid"
    kernel.quarantine(second, code="handler_rejected")
    kernel.run("select seapost.quarantine_acknowledge_v1(%s, 'billing', 'INC-2', 'ada')", event_id)
    assert kernel.rows("select reason, case_id from seapost.outbox_quarantine") == [("handler_rejected", "INC-2")]
    assert (kernel.status(event_id), kernel.published_at(event_id), kernel.defects()) == ("quarantined", None, [])
    assert await jobs.run() == 1
    assert kernel.acknowledge(kernel.claim_one()) == []
    assert kernel.published_at(event_id) is not None
    assert (kernel.status(event_id), kernel.rows(RECORDS)[0]) == ("acknowledged", record)
    assert kernel.rows("select generation, status, operator_name from seapost.outbox_redeliveries order by 1") == [
        (2, "quarantined", "ada"),
        (3, "acknowledged", "ada"),
    ]
    for statement in (
        "update seapost.delivery_generation set outcome = 'retired' where generation = 2",
        "delete from seapost.delivery_generation",
        "update seapost.delivery_quarantine set generation = 7 where generation = 1",
        "update seapost.redelivery_job set processed = 0",
        "update seapost.redelivery_authorization set expires_at = 'infinity'",
    ):
        with refused("SP020"):
            kernel.run(statement)


async def test_redelivery_waits_for_the_other_destinations(database, lean_kernel):
    """In a batch of first and later generations, each event is published by its last destination."""
    kernel, jobs = lean_kernel, await Jobs.open(database)
    quarantined(kernel, 3, SHIPPED)
    kernel.quarantine(*kernel.claim(SEARCH))
    assert await jobs.run() == 6
    (fresh,) = kernel.append_new()
    assert kernel.acknowledge(*kernel.claim()) == []
    assert kernel.rows("select event_id from seapost.publication") == [(fresh,)]
    assert kernel.acknowledge(*kernel.claim(SEARCH)) == []
    assert kernel.count("publication") == 4


async def test_each_filter_selects_only_its_deliveries(database, lean_kernel):
    """Filters combine with AND, an empty list selects nothing, and later quarantines are not in a preview."""
    kernel, jobs, clock = lean_kernel, await Jobs.open(database), Clock(lean_kernel.connection)
    early = quarantined(kernel, 1)
    middle = clock.advance(60)
    quarantined(kernel, 2, code="handler_rejected")
    shipped = quarantined(kernel, 4, SHIPPED)
    kernel.quarantine(*kernel.claim(SEARCH), code="schema_unknown")
    for selection, total in (
        ({}, 11),
        ({"destination": BILLING}, 7),
        ({"reasons": ["handler_rejected", "schema_unknown"]}, 6),
        ({"event_types": [PLACED]}, 3),
        ({"event_ids": [shipped[0]]}, 2),
        ({"event_ids": []}, 0),
        ({"since": middle}, 10),
        ({"until": middle}, 1),
    ):
        assert (await jobs.preview(**selection)).total == total, selection
    preview = await jobs.preview(event_types=[PLACED], reasons=["schema_invalid"])
    assert preview.groups == {(BILLING, PLACED, "schema_invalid"): 1}
    clock.advance(1)
    quarantined(kernel, 1)
    await jobs.start(preview)
    assert claimed(kernel) == early


@pytest.mark.req("RTY-06")
async def test_a_retired_backlog_is_never_delivered(each_guard_database, kernel, clock):
    """Waiting, quarantined and redelivered deliveries are retired. A lease is settled or expires first."""
    jobs = await Jobs.open(each_guard_database)
    event_ids = kernel.append_new(SHIPPED, 6)
    dead, again, answered, abandoned, delayed = kernel.claim(SEARCH, limit=5)
    kernel.quarantine(dead, again)
    kernel.retry(delayed, delay=timedelta(days=1))
    await jobs.run(event_ids=[again.fence.event_id])
    with pytest.raises(RedeliveryRefused, match="remove its routes first"):
        await jobs.preview("retire", destination=SEARCH)
    kernel.route("2", WITHOUT_SEARCH)
    job = await jobs.start(await jobs.preview("retire", destination=SEARCH), key="k")
    assert (job.state, job.processed, job.preview["total"], kernel.defects()) == ("running", 4, 6, [])
    assert kernel.acknowledge(answered) == []
    clock.advance(60)
    assert (await resume_redelivery(jobs.connection, "k", actor="ada")).state == "finished"
    assert kernel.acknowledge(abandoned)[0][2] == "stale"
    kernel.acknowledge(*kernel.claim())
    assert sorted(kernel.status(one, SEARCH) for one in event_ids) == ["acknowledged"] + ["retired"] * 5
    assert kernel.rows("select event_id from seapost.publication") == [(answered.fence.event_id,)]
    assert await redelivery_outcomes(jobs.connection, "k") == {"retired": 5}
    assert (kernel.count("outbox_quarantine"), kernel.defects()) == (0, [])

    kernel.route("3")
    assert (await resume_redelivery(jobs.connection, "k", actor="ada", options=SMALL)).processed == 5
    assert await jobs.run("replay", destination=SEARCH, undelivered=True) == 5
    kernel.acknowledge(*kernel.claim(SEARCH))
    assert kernel.count("publication") == 6


@pytest.mark.req("ORD-05")
async def test_completeness_counts_the_latest_generation(database):
    """A redelivery is unfinished work, and a retired delivery is a gap just as a quarantined one is."""
    kernel, jobs = Kernel(database.connect(autocommit=True)), await Jobs.open(database)
    target = {"state": "required", "projectionName": "totals", "projectionVersion": "1"}
    member = builders.member(PLACED, BILLING, projectionTarget=target, expectedReceiptType="ProjectionAppliedReceipt")
    definition = builders.canonical(builders.definition_document("1", [member]))
    kernel.register(definition)
    kernel.activate("1", definition)
    counts = "select seapost.completeness_unfinished('totals', '1'), seapost.completeness_quarantined('totals', 'key')"
    quarantined(kernel, 3)
    assert kernel.row(counts) == (0, 3)
    await jobs.run()
    assert kernel.row(counts) == (3, 0)
    kernel.quarantine(*kernel.claim(limit=1))
    assert kernel.row(counts) == (2, 1)
    kernel.route("2", {PLACED: (SEARCH,)})
    await jobs.run("retire", destination=BILLING)
    assert kernel.row(counts) == (0, 3)


async def test_the_audit_finds_damaged_generations(database, lean_kernel):
    """Each kind of damage to a redelivery has its own finding."""
    kernel, jobs = lean_kernel, await Jobs.open(database)
    quarantined(kernel, 3)
    await jobs.run()
    good, bad = kernel.claim(limit=2)
    kernel.acknowledge(good)
    kernel.quarantine(bad)
    for statement, defect in (
        ("delete from seapost.delivery_ready", "generation differs from the queue"),
        ("delete from seapost.delivery_quarantine where generation = 2", "generation differs from its quarantine"),
        ("delete from seapost.delivery_acknowledgement", "generation acknowledged without its records"),
        ("delete from seapost.redelivery_authorization", "generation without authorization"),
        ("delete from seapost.event", "generation without its original envelope"),
        ("update seapost.delivery_generation set generation = 3", "generations not 2 to n"),
    ):
        with kernel.connection.transaction(force_rollback=True):
            kernel.run("set local session_replication_role = replica")
            kernel.run(statement)
            assert defect in {row[0] for row in kernel.defects()}
