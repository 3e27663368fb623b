"""When a dispatcher checks receipts, and what the database does about a loss."""

import json
from dataclasses import replace
from datetime import timedelta
from uuid import UUID, uuid4

import pytest

from seapost.cli.job_problems import exit_code, problem_lines
from seapost.dispatcher.destination import OpenDestination
from seapost.dispatcher.link import TransportLink
from seapost.dispatcher.receipt_check import HELD
from seapost.model.causes import is_in_doubt
from seapost.model.errors import RedeliveryRefused
from seapost.model.outcome import Acknowledged, ErrorCode, Retryable
from seapost.model.redelivery import Problem
from seapost.store import reconcile
from seapost.transport.address import AddressPolicy
from seapost.transport.http import HttpTransport
from seapost.transport.lookup import UNANSWERED
from seapost.upkeep.redelivery import resume_redelivery
from tests.kit import archives, builders, dispatching, old_events, serving
from tests.kit.builders import BILLING, PLACED
from tests.kit.clock import Clock
from tests.kit.kernel import Kernel
from tests.kit.ordering import revisions, take
from tests.kit.redelivery import Jobs, archive_all, claimed, purge, quarantined

pytestmark = pytest.mark.req("RTY-07")
ORDER = "select seapost.destination_set_ordered_v1('billing', true, 'tester')"
LATEST = "select event_id from seapost.reconcile_latest_receipts_v2('billing')"
IS_LOST = "select is_lost from seapost.reconcile_state_v1('billing')"


class Consumer:
    """A transport and lookup that keep receipts in a set, with the dispatcher's clock."""

    def __init__(self, kernel):
        self.kernel, self.receipts, self.asked, self.now, self.failure = kernel, set(), 0, 0.0, None

    async def deliver(self, claims, **_limits):
        """Apply the events."""
        if self.failure:
            return [self.failure] * len(claims)
        self.receipts |= {claim.fence.event_id for claim in claims}
        return await dispatching.acknowledge_all(claims)

    async def has_receipt(self, receipt, _seconds):
        """Look up a receipt."""
        self.asked += 1
        return self.failure or receipt.event_id in self.receipts

    async def call(self, after_seconds=0.0625):
        """Deliver one new event through the checks, and return its outcome."""
        self.now += after_seconds
        self.kernel.append_new()
        claim = self.kernel.claim_one()
        (outcome,) = await self.link.send([claim], 60, None)
        if isinstance(outcome, Acknowledged):
            assert self.kernel.acknowledge(claim) == []
        return outcome


@pytest.fixture
async def consumer(database, lean_kernel):
    """Give the consumer of an ordered destination, which has acknowledged one event."""
    lean_kernel.run(ORDER)
    made = Consumer(lean_kernel)
    async with dispatching.open_context(database) as context:
        made.link = TransportLink(
            replace(context, clock=lambda: made.now), OpenDestination(dispatching.QUICK, made, made.has_receipt)
        )
        await made.call()
        yield made


async def test_steady_delivery_is_checked_every_five_seconds(consumer):
    """A switch to a backup that interrupts nothing is found by the receipt of the previous check."""
    for _ in range(150):
        await consumer.call()
    assert consumer.asked == 1
    consumer.receipts.clear()
    outcomes = [await consumer.call() for _ in range(12)]
    assert (outcomes.index(HELD), consumer.asked) == (11, 3)


async def test_a_pause_makes_the_check_due(consumer):
    """The consumer may have been restored while there was nothing to deliver."""
    consumer.receipts.clear()
    assert await consumer.call(after_seconds=0.25) == HELD


async def test_an_ordered_destination_waits_for_the_check_after_a_failure(consumer):
    """However short the outage is, nothing is applied until the consumer has answered."""
    consumer.failure = Retryable(ErrorCode.TIMEOUT, "slow", answered=False)
    assert await consumer.call(0) == consumer.failure
    assert await consumer.call(0) == replace(UNANSWERED, reference="slow")
    consumer.failure = None
    consumer.receipts.clear()
    assert (await consumer.call(0), consumer.receipts) == (HELD, set())
    consumer.kernel.append_new()
    assert consumer.kernel.claim() == []


@pytest.mark.parametrize("reference", ["no_results-0a", "results_lost-0a", "disconnected-0a", "stalled-sent-0a"])
async def test_a_lookup_without_an_answer_leaves_the_delivery_out_of_doubt(consumer, reference):
    """The delivery was not sent."""
    consumer.failure = Retryable(ErrorCode.TIMEOUT, reference, answered=False)
    assert [is_in_doubt(await consumer.call(0)) for _ in range(2)] == [True, False]


async def test_only_a_receipt_result_over_http_counts_as_an_answer(database, lean_kernel):
    """A proxy without the route stops no delivery and raises no alarm; an outage is no answer."""
    archives.finished(lean_kernel, 1)
    (receipt,) = await reconcile.latest_receipts(await database.connect_async("dispatcher"), BILLING, {})
    lost = b'{"result":"not_found"}'
    busy = replace(UNANSWERED, reference="receipt_check_failed-http-503")
    for status, body, expected in [(200, lost, False), (404, lost, None), (200, b"[]", None), (503, lost, busy)]:
        async with (
            serving.peer(serving.always(serving.response(body, status=f"{status} X"))) as url,
            HttpTransport(url, policy=AddressPolicy.allowing("127.0.0.1")) as transport,
        ):
            assert await transport.lookup(receipt, 20) == expected


async def test_a_duplicate_does_not_replace_the_latest_new_receipt(database, lean_kernel):
    """The receipt of a replayed event may be older than a backup. Heartbeats keep one row of each kind."""
    kernel, jobs = lean_kernel, await Jobs.open(database)
    event_ids = []
    for _ in range(3):
        event_ids += kernel.append_new()
        kernel.acknowledge(kernel.claim_one())
        assert kernel.rows(LATEST) == [(event_ids[-1],)]
        await jobs.run("replay", destination=BILLING, event_ids=event_ids[:1])
        kernel.acknowledge(kernel.claim_one())
    kernel.run("select seapost.dispatcher_report_v1('billing', 'o', 'h', 1, 1, 'running', 0, 0, '{}', null)")
    assert (kernel.rows(LATEST), kernel.count("latest_receipt")) == ([(event_ids[2],), (event_ids[0],)], 2)
    kernel.route("2", {PLACED: ("search",)})
    assert kernel.rows(LATEST) == []


async def test_a_release_waits_for_leases_and_ignores_an_outdated_report(database, lean_kernel):
    """The delivery of a dispatcher that died does not overtake, even if its key's signal is gone."""
    kernel, jobs = lean_kernel, await Jobs.open(database)
    kernel.run(ORDER)
    kernel.append(*(builders.envelope(aggregate={"kind": "order", "id": "7", "revision": n}) for n in (1, 2)))
    kernel.acknowledge(first := kernel.claim_one())
    acknowledged_at = kernel.value("select acknowledged_at from seapost.latest_receipt")
    kernel.claim_one()
    assert (await jobs.start(await jobs.preview("reconcile", destination=BILLING), key="k")).state == "running"
    kernel.run("update seapost.delivery_lease set expires_at = '2000-01-01'")
    kernel.run("delete from seapost.ordering_signal")
    kernel.recover()
    assert (await resume_redelivery(jobs.connection, "k", actor="ada", consumer=jobs.connection)).state == "finished"
    assert kernel.value("select seapost.reconcile_require_v1('billing', %s, 'late')", acknowledged_at) is False
    assert claimed(kernel) == [first.fence.event_id]


async def test_a_release_chooses_a_waiting_head_again(database, lean_kernel):
    """A claim reads only some signals, so the release itself must put the lost revision first."""
    kernel, jobs = lean_kernel, await Jobs.open(database)
    kernel.run(ORDER)
    kernel.append(*revisions("a1 a2 b1"))
    lost, running = take(kernel, "a1 b1")
    kernel.acknowledge(lost)
    assert (await jobs.start(await jobs.preview("reconcile", destination=BILLING), key="k")).state == "running"
    kernel.retry(running, delay=timedelta(days=1))
    kernel.run("delete from seapost.ordering_signal")
    assert (await resume_redelivery(jobs.connection, "k", actor="ada", consumer=jobs.connection)).state == "finished"
    take(kernel, "a1")


async def test_a_lost_archive_matters_only_for_missing_events(database, lean_kernel, tmp_path):
    """They are listed, the others are queued, and the destination stays held."""
    kernel, jobs, clock = lean_kernel, await Jobs.open(database), Clock(lean_kernel.connection)
    kernel.run(ORDER)
    received, missing = old_events.delivered(kernel, clock, 2)
    archive_all(database, kernel, clock, tmp_path / "archive")
    purge(database)
    old_events.delivered(kernel, clock, 1)
    receive = "select from seapost.inbox_receive_v1('billing_consumer', %s, array[sha256(%s)], '{ref}', %s)"
    kernel.run(receive, [builders.event_id_of(received)], received, [b"{}"])
    (tmp_path / "archive").rename(tmp_path / "gone")
    preview = await jobs.preview("reconcile", destination=BILLING)
    assert preview.problems == {"unreadable": Problem(1, [builders.event_id_of(missing)])}
    assert ((await jobs.start(preview)).processed, kernel.value(IS_LOST)) == (1, True)


async def test_known_events_below_the_horizon_are_reconciled_and_replayed(database, lean_kernel):
    """An old event that was delivered late is repaired; forgotten ones are reported if the loss may reach them."""
    kernel, jobs, clock = lean_kernel, await Jobs.open(database), Clock(lean_kernel.connection)
    late = builders.event_id_of(*old_events.delivered(kernel, clock, 1))
    horizon = old_events.identifier(clock.advance(60))
    kernel.run("insert into seapost.outbox_horizon (event_id) values (%s)", horizon)
    clock.advance(60)
    (recent,) = old_events.delivered(kernel, clock, 1)
    preview = await jobs.preview("reconcile", destination=BILLING)
    assert (preview.total, preview.problems) == (2, {"beyond_horizon": Problem(1, [horizon])})
    assert (await jobs.preview("replay", destination=BILLING, event_ids=[late])).total == 1
    receive = "select from seapost.inbox_receive_v1('billing_consumer', %s, array[sha256(%s)], '{ref}', %s)"
    kernel.run(receive, [builders.event_id_of(recent)], recent, [b"{}"])
    assert (await jobs.preview("reconcile", destination=BILLING)).problems == {}
    await jobs.run("reconcile", destination=BILLING)
    assert claimed(kernel) == [late]


@pytest.mark.req("RET-10")
async def test_nothing_is_queued_or_checked_beyond_the_consumers_horizon(database, lean_kernel, tmp_path):
    """The consumer would quarantine the event, and its expired receipt would look like a restore."""
    kernel, jobs, clock = lean_kernel, await Jobs.open(database), Clock(lean_kernel.connection)
    old = builders.event_id_of(*old_events.delivered(kernel, clock, 1))
    archive_all(database, kernel, clock, tmp_path)
    purge(database)
    assert kernel.rows(LATEST) == [(old,)]
    kernel.run("select seapost.retention_expire_history_v1(%s, %s, 'tester')", old_events.OLD.days - 1, old)
    assert kernel.rows(LATEST) == []
    outdated = await jobs.preview("replay", destination=BILLING)
    kernel.run("insert into seapost.consumer_horizon values ('billing_consumer', %s)", old)
    with pytest.raises(RedeliveryRefused, match="horizon has moved"):
        await jobs.start(outdated)
    recent = builders.event_id_of(*old_events.delivered(kernel, clock, 1))
    assert (await jobs.preview("replay", destination=BILLING, undelivered=True)).problems == {}
    preview = await jobs.preview("replay", destination=BILLING)
    assert preview.problems == {"expired": Problem(1, [old])}
    await jobs.start(preview)
    assert claimed(kernel) == [recent]


@pytest.mark.req("RET-12")
async def test_latest_receipts_expire_before_the_consumers_copies(database, lean_kernel):
    """A first attempt expires by its acknowledgement, and a repeat by its event. No dispatcher has to run."""
    kernel, jobs, clock = lean_kernel, await Jobs.open(database), Clock(lean_kernel.connection)
    horizon_days = old_events.OLD.days - 1

    def expire():
        kernel.run("select seapost.retention_expire_history_v1(%s, %s, 'tester')", horizon_days, UUID(int=0))
        return kernel.rows("select event_id, is_repeat from seapost.latest_receipt")

    old = builders.event_id_of(*old_events.delivered(kernel, clock, 1))
    kernel.append(*(delayed := old_events.envelopes(clock.now, 1)))
    clock.advance(timedelta(days=horizon_days - 2).total_seconds())
    assert expire() == [(old, False)]
    kernel.acknowledge(kernel.claim_one())
    await jobs.run("replay", destination=BILLING, event_ids=[old])
    kernel.acknowledge(kernel.claim_one())
    assert len(expire()) == 3
    clock.advance(timedelta(days=1, hours=1).total_seconds())
    assert expire() == [(builders.event_id_of(*delayed), False)]
    kernel.route("2", {PLACED: ("search",)})
    clock.advance(timedelta(days=horizon_days).total_seconds())
    assert expire() == []


async def test_whatever_a_job_leaves_out_is_listed_and_fails_the_command(database, lean_kernel):
    """A quarantined delivery and an unknown event are left out; queued and retired ones are done."""
    kernel, jobs, unknown = lean_kernel, await Jobs.open(database), uuid4()
    stuck, retired = quarantined(kernel, 2)
    await jobs.run("retire", destination=BILLING, event_ids=[retired])
    (queued,) = kernel.append_new()
    for kind, event_ids, expected in [
        ("replay", None, {"quarantined": [stuck]}),
        ("reconcile", None, {"quarantined": [stuck]}),
        ("reconcile", [queued, retired], {}),
        ("replay", [queued, unknown], {"not_matched": [unknown]}),
        ("redeliver", [stuck, retired], {"not_matched": [retired]}),
        ("retire", [retired, unknown], {"not_matched": [unknown]}),
    ]:
        preview = await jobs.preview(kind, destination=BILLING, event_ids=event_ids)
        assert {reason: one.event_ids for reason, one in preview.problems.items()} == expected
        assert exit_code(preview.to_json()) == (8 if expected else 0)
        assert problem_lines(preview.to_json())[1:] == [f"  {one}" for ids in expected.values() for one in ids]


@pytest.mark.req("KEY-07")
def test_the_revision_floor_spares_the_events_of_a_projection(database):
    """A projection would wait permanently for the skipped revisions."""
    kernel = Kernel(database.connect(autocommit=True))
    target = {"state": "required", "projectionName": "totals", "projectionVersion": "1"}
    members = [
        builders.member(PLACED, BILLING, projectionTarget=target, expectedReceiptType="ProjectionAppliedReceipt"),
        builders.member(builders.SHIPPED, BILLING),
    ]
    definition = builders.canonical(builders.definition_document("1", members))
    kernel.register(definition)
    kernel.activate("1", definition)
    kernel.run("insert into seapost.revision_floor (revision) values (1000)")
    envelopes = [builders.envelope(eventType=name) for name in (PLACED, builders.SHIPPED)]
    assigned = kernel.value("select seapost.outbox_assign_revisions(%s, '{4,4}')", envelopes)
    assert [json.loads(one)["aggregate"]["revision"] for one in assigned] == [1, 1001]
