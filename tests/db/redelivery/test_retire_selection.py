"""Selected deliveries of a live destination can be retired."""

import asyncio
import json
from datetime import timedelta
from uuid import UUID

import pytest

from seapost.cli.main import run
from seapost.model.outcome import ErrorCode, Retryable
from seapost.runtime import Operator, RedeliveryOptions, Selection
from seapost.transport import decode_response, encode_response
from seapost.upkeep.redelivery import resume_redelivery
from tests.kit import builders, old_events
from tests.kit.builders import BILLING, PLACED, SEARCH, SHIPPED
from tests.kit.clock import Clock
from tests.kit.consumer import request_of
from tests.kit.kernel import Kernel
from tests.kit.ordering import blocked, revisions, set_ordered, take
from tests.kit.redelivery import SMALL, Jobs, archive_all, claimed, purge, quarantined, retire

pytestmark = pytest.mark.req("RTY-06", "RTY-07")
ROLLED_BACK = "0ff0123456789abcdef"
STEP = "select seapost.redelivery_step_v1(%s, 'ada', %s, %s, %s, '{}')"


def append(kernel, names):
    """Append revisions by their short names, and return the event IDs."""
    envelopes = revisions(names)
    kernel.append(*envelopes)
    return [UUID(json.loads(one)["eventId"]) for one in envelopes]


def failed(kernel, attempts):
    """Append an event, and end each attempt with "CODE REFERENCE" or let it "expire", a minute apart."""
    clock = Clock(kernel.connection)
    [event_id] = kernel.append_new()
    for attempt in attempts:
        claim, (error, _, reference) = kernel.claim_one(), attempt.partition(" ")
        if error != "expire":
            kernel.retry(claim, code=error, reference=reference or None)
        clock.advance(60)
        kernel.recover()
    return event_id


@pytest.mark.req("KEY-02")
async def test_retiring_a_delivery_frees_only_its_key(each_guard_database, kernel):
    """Quarantined, retrying and blocked deliveries can be retired, and the others continue in order."""
    set_ordered(kernel)
    a1, _, b1, b2, _, _, _ = append(kernel, "a1 a2 b1 b2 b3 c1 c2")
    first, second, third = take(kernel, "a1 b1 c1")
    kernel.quarantine(first, third)
    kernel.retry(second, delay=timedelta(days=1))
    jobs = Operator(each_guard_database.dsn, actor="ada").redelivery
    preview = await jobs.preview("retire", Selection(destination=BILLING, event_ids=[a1, b1, b2]))
    assert preview.groups == {(BILLING, PLACED, "queued"): 2, (BILLING, PLACED, "schema_invalid"): 1}
    take(kernel, "")
    assert (await jobs.run(preview, key="k", case="INC-1", options=RedeliveryOptions(2, 0))).state == "finished"
    kernel.acknowledge(*take(kernel, "a2 b3"))
    assert {(kernel.status(one), kernel.published_at(one)) for one in (a1, b1, b2)} == {("retired", None)}
    assert ([key for key, *_ in blocked(kernel)], kernel.defects()) == (["order/c"], [])


@pytest.mark.scenario
def test_the_command_selects_like_redelivery(database, lean_kernel, capsys):
    """Each filter narrows the selection, a dry run changes nothing, and each job is audited."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    quarantined(kernel, 1, code="handler_rejected")
    middle = clock.advance(60).isoformat()
    quarantined(kernel, 2)
    [shipped], [named, kept] = kernel.append_new(SHIPPED), kernel.append_new(PLACED, 2)

    def total(flags):
        assert run(["destination", "retire", BILLING, *flags.split(), "--json", "--dsn", database.dsn]) == 0
        return json.loads(capsys.readouterr().out)["preview"]["total"]

    totals = {
        f"--until {middle}": 1,
        f"--since {middle}": 2,
        "--reason handler_rejected": 1,
        f"--type {PLACED} --reason schema_invalid": 2,
        f"--type {PLACED}": 5,
        f"--event {named}": 1,
    }
    assert {flags: total(f"{flags} --dry-run") for flags in totals} == totals
    for flags in (f"--event {named}", f"--type {SHIPPED}", "--reason schema_invalid"):
        assert run(["destination", "retire", BILLING, *flags.split(), "--case=C", "--yes", "--dsn", database.dsn]) == 0
    assert (claimed(kernel), claimed(kernel, SEARCH), kernel.count("outbox_quarantine")) == ([kept], [shipped], 1)
    assert kernel.value("select count(*) from seapost.audit_records where action = 'redelivery.finish'") == 3


async def test_a_selection_covers_only_what_was_previewed(database, lean_kernel):
    """Later appends, redeliveries and quarantines are left alone."""
    kernel, jobs, clock = lean_kernel, await Jobs.open(database), Clock(lean_kernel.connection)
    doomed, fixed = quarantined(kernel, 2)
    [failing] = kernel.append_new()
    by_reason = await jobs.preview("retire", destination=BILLING, reasons=["schema_invalid"])
    by_type = await jobs.preview("retire", destination=BILLING, event_types=[PLACED])
    clock.advance(1)
    kernel.quarantine(kernel.claim_one())
    await jobs.run(event_ids=[fixed])
    [late] = kernel.append_new()
    await jobs.start(by_reason)
    assert (kernel.status(doomed), kernel.status(failing)) == ("retired", "quarantined")
    await jobs.start(by_type)
    assert (kernel.status(failing), claimed(kernel)) == ("retired", sorted([fixed, late]))
    scope = (json.dumps(by_type.selection.to_json()), by_type.as_of)
    assert kernel.rows("select 1 from seapost.redelivery_candidates_v1('retire', %s, %s, %s)", *scope, [late]) == []
    assert late not in kernel.value("select seapost.redelivery_page_v1('retire', %s, %s, %s, 9)", *scope, UUID(int=0))


async def test_a_selection_waits_for_its_leases(database, lean_kernel):
    """An attempt that succeeds stays delivered. The others are retired when they fail or expire."""
    kernel, jobs, clock = lean_kernel, await Jobs.open(database), Clock(lean_kernel.connection)
    kernel.append_new(PLACED, 3)
    answered, refused, abandoned = claims = kernel.claim()
    event_ids = [one.fence.event_id for one in claims]
    job = await jobs.start(await jobs.preview("retire", destination=BILLING, event_ids=event_ids), key="k")
    assert (job.state, job.processed) == ("running", 0)
    kernel.acknowledge(answered)
    kernel.retry(refused)
    clock.advance(60)
    for _ in range(2):  # the first call may stop after recovering the lease
        job = await resume_redelivery(jobs.connection, "k", actor="ada", options=SMALL)
    assert (job.state, kernel.acknowledge(abandoned)[0][2]) == ("finished", "stale")
    assert [kernel.status(one) for one in event_ids] == ["acknowledged", "retired", "retired"]


async def test_the_command_fails_if_a_selected_delivery_was_delivered(database, lean_kernel, capsys):
    """The operator wanted to stop it, so exit code 0 would be wrong."""
    kernel, jobs = lean_kernel, await Jobs.open(database)
    event_ids = kernel.append_new(PLACED, 2)
    answered, refused = kernel.claim()
    await jobs.start(await jobs.preview("retire", destination=BILLING, event_ids=event_ids), key="k")
    kernel.acknowledge(answered)
    kernel.retry(refused, code="revision_gap")
    assert await asyncio.to_thread(run, ["redelivery", "resume", "k", "--actor", "ada", "--dsn", database.dsn]) == 8
    printed = capsys.readouterr().out
    assert "1 deliveries retired." in printed
    assert "not_retired (1)" in printed


@pytest.mark.scenario(cases=4)
@pytest.mark.parametrize(
    ("attempts", "code"),
    [
        (["timeout"], 8),
        (["expire"], 8),
        (["timeout handler-HandlerTimedOut"], 8),
        (["deferred"], 0),
        (["worker_stopped"], 0),
        (["deferred stalled-0123456789abcdef"], 0),
        (["deferred http-500"], 0),
        (["deferred inbox_unavailable"], 8),
        ([f"deferred inbox_unavailable-{ROLLED_BACK}"], 0),
        ([f"dependency_unavailable {'a' * 32}"], 8),
        (["dependency_unavailable stalled-0123456789abcdef"], 0),
        (["timeout stalled-0123456789abcdef"], 0),
        (["timeout stalled-sent-0123456789abcdef"], 8),
        (["dependency_unavailable stalled-sent-0123456789abcdef"], 8),
        ([f"dependency_unavailable handler-Retry-{ROLLED_BACK}"], 0),
        (["dependency_unavailable handler-Retry-0123456789abcdef"], 8),
        (["dependency_unavailable handler-Retry-0ff0123456789abc"], 8),
        (["dependency_unavailable database-OperationalError-0123456789abcdef"], 8),
        (["deferred database-OperationalError-0123456789abcdef"], 0),
        (["worker_stopped no_results"], 8),
        (["deferred no_results", "deferred"], 8),
        (["deferred broker_unavailable-0123456789abcdef"], 0),
        (["deferred broker_unavailable-sent-0123456789abcdef"], 8),
        ([f"dependency_unavailable database-OperationalError-{ROLLED_BACK}"], 0),
        (["dependency_unavailable no_results-OperationalError"], 8),
        (["dependency_unavailable disconnected"], 8),
        (["dependency_unavailable http-504"], 8),
        (["deferred results_lost"], 8),
        (["timeout", "dependency_unavailable unreachable"], 8),
        (["timeout", f"dependency_unavailable handler-KeyError-{ROLLED_BACK}"], 8),
        ([f"timeout handler-QueryCanceled-{ROLLED_BACK}"], 0),
        (["dependency_unavailable http-500"], 8),
        (["capacity_protected http-503-0123456789abcdef"], 8),
        ([f"capacity_protected http-503-{ROLLED_BACK}"], 0),
        (["deferred handler-Retry-0123456789abcdef"], 8),
        ([f"deferred handler-Retry-{ROLLED_BACK}"], 0),
        (["deferred no_results"], 8),
        (["deferred earlier_event"], 0),
    ],
)
def test_the_command_fails_if_a_retired_event_may_have_been_applied(database, lean_kernel, capsys, attempts, code):
    """A dry run says so too. A later failure ends no doubt, because another replica may still have the request."""
    event_id = failed(lean_kernel, attempts)
    for flags in (["--dry-run"], []):
        assert retire(database, event_id, flags=flags) == code
        assert (f"replacement.\n  {event_id}" in capsys.readouterr().out) == (code == 8)
    assert lean_kernel.status(event_id) == "retired"


async def test_a_preview_counts_the_doubts_of_every_page(database, lean_kernel):
    """It names the first 100."""
    event_ids = lean_kernel.append_new(PLACED, 1_100)
    for _ in range(11):
        lean_kernel.retry(*lean_kernel.claim(limit=100), code="timeout", delay=timedelta(days=1))
    preview = await (await Jobs.open(database)).preview("retire", destination=BILLING, event_types=[PLACED])
    assert (preview.unanswered.count, preview.unanswered.event_ids) == (1_100, sorted(event_ids)[:100])


@pytest.mark.scenario(cases=5)
@pytest.mark.parametrize(
    ("attempts", "code"),
    [
        (["worker_stopped"], 8),
        (["deferred"], 8),
        (["deferred broker_unavailable-0123456789abcdef"], 8),
        (["deferred broker_full-0123456789abcdef"], 8),
        (["deferred not_started"], 0),
        (["deferred inbox_unavailable"], 8),
        ([f"deferred inbox_unavailable-{ROLLED_BACK}"], 0),
        ([f"dependency_unavailable database-OperationalError-{ROLLED_BACK}"], 0),
        (["dependency_unavailable 0123456789abcdef"], 8),
        ([f"dependency_unavailable handler-KeyError-{ROLLED_BACK}"], 0),
        (["dependency_unavailable unreachable"], 0),
        (["deferred no_consumer-0123456789abcdef"], 0),
        (["capacity_protected"], 0),
    ],
)
def test_an_attempt_of_an_earlier_dispatcher_is_distrusted(database, lean_kernel, attempts, code):
    """0.3.0 stores the same for a call that it cancelled as for one that it never made, even after `migrate --post`."""
    [event_id], (error, _, reference) = lean_kernel.append_new(), attempts[0].partition(" ")
    fence = lean_kernel.claim_one().fence
    assert not lean_kernel.rows(
        "select from seapost.delivery_retry_v3(%s, %s, %s, %s, '{0}', %s, %s::text[], '{t}', '{f}', null, null, null)",
        *(BILLING, [event_id], [fence.attempt_id], [fence.token], [error], [reference or None]),
    )
    assert retire(database, event_id) == code


def test_the_last_attempt_of_an_earlier_dispatcher_is_distrusted(database, lean_kernel):
    """0.3.0 stores no reference for a timeout at `max_attempts`."""
    [event_id] = lean_kernel.append_new()
    fence = lean_kernel.claim_one().fence
    assert not lean_kernel.rows(
        "select from seapost.delivery_quarantine_v4(%s, %s, %s, %s, '{policy_max_attempts}', '{null}',"
        " null, null, null, null)",
        *(BILLING, [event_id], [fence.attempt_id], [fence.token]),
    )
    assert retire(database, event_id) == 8


@pytest.mark.parametrize(("is_current", "code"), [(True, 0), (False, 8)])
def test_a_deferral_is_trusted_only_if_the_consumer_says_that_nothing_runs(database, lean_kernel, is_current, code):
    """A consumer of 0.3.0 also defers the events of a transaction that outlives the call."""
    [event_id] = lean_kernel.append_new()
    request = request_of([claim := lean_kernel.claim_one()])
    result = {"eventId": str(event_id), "outcome": "retryable", "code": "deferred"}
    earlier = json.dumps({"protocol": "seapost.delivery.v1", "results": [result]}).encode()
    body = encode_response(request, [Retryable(ErrorCode.DEFERRED)]) if is_current else earlier
    [outcome] = decode_response(body, request, body_bytes_max=1_000)
    lean_kernel.retry(claim, code=outcome.code.value, reference=outcome.reference)
    assert retire(database, event_id) == code


def test_a_whole_destination_lists_its_doubts_without_failing(database, lean_kernel, capsys):
    """It only has to end up empty."""
    event_id = failed(lean_kernel, ["timeout"])
    lean_kernel.route("2", {PLACED: [SEARCH]})
    assert retire(database, flags=["--dry-run", "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["notStopped"]["unanswered"] == {"count": 1, "eventIds": [str(event_id)]}


@pytest.mark.parametrize(("reference", "code"), [(None, 0), ("no_results", 8), ("0123456789abcdef", 8)])
def test_the_last_attempt_keeps_its_doubt_in_quarantine(database, lean_kernel, reference, code):
    """Without a reference, the delivery had no attempt left, or the consumer answered."""
    [event_id] = lean_kernel.append_new()
    lean_kernel.quarantine(lean_kernel.claim_one(), code="policy_max_attempts", reference=reference)
    assert retire(database, event_id) == code


async def test_retiring_a_replay_says_that_the_event_was_delivered_before(database, lean_kernel, capsys):
    """The replay is stopped, as asked, so the exit code is 0."""
    kernel, jobs = lean_kernel, await Jobs.open(database)
    [replayed] = kernel.append_new()
    kernel.acknowledge(kernel.claim_one())
    assert await jobs.run("replay", destination=BILLING, event_ids=[replayed]) == 1
    [new] = kernel.append_new()
    flags = [f"--event={replayed}", f"--event={new}", "--case=C", "--yes", "--json", "--dsn", database.dsn]
    assert await asyncio.to_thread(run, ["destination", "retire", BILLING, *flags]) == 0
    found = json.loads(capsys.readouterr().out)["notStopped"]
    assert found == {"delivered_before": {"count": 1, "eventIds": [str(replayed)]}}


def test_attempts_are_judged_in_their_order_and_not_by_id(database, lean_kernel):
    """Each session draws IDs from a range of its own, so a later attempt can have a lower one."""
    first, second = lean_kernel, Kernel(database.connect(autocommit=True))
    second.value("select nextval('seapost.attempt_id')")
    [event_id] = first.append_new()
    first.acknowledge(answered := first.claim_one())
    flags = [f"--event={event_id}", "--case=C", "--yes", "--dsn", database.dsn]
    assert run(["destination", "replay", BILLING, *flags]) == 0
    second.retry(unanswered := second.claim_one(), code="timeout")
    assert unanswered.fence.attempt_id < answered.fence.attempt_id
    assert retire(database, event_id) == 8


def test_a_webhook_s_status_500_is_its_answer(database):
    """An inbox that fails with 500 has lost its results instead."""
    kernel = Kernel(database.connect(autocommit=True))
    member = builders.member(PLACED, BILLING, expectedReceiptType="WebhookReceipt")
    definition = builders.canonical(builders.definition_document("1", [member]))
    kernel.register(definition)
    kernel.activate("1", definition)
    [event_id] = kernel.append_new()
    kernel.retry(kernel.claim_one(), code="dependency_unavailable", reference="http-500")
    assert retire(database, event_id) == 0
    assert kernel.status(event_id) == "retired"


@pytest.mark.req("KEY-03")
async def test_a_claim_during_a_retirement_does_not_strand_the_key(database, lean_kernel, sessions):
    """The claim chooses the delivery that is being retired. A batch also ignores events outside its selection."""
    kernel, jobs = lean_kernel, await Jobs.open(database)
    set_ordered(kernel)
    event_ids = append(kernel, "a1 a2")
    operator, dispatcher = sessions(database)
    dispatcher.execute("select from seapost.delivery_ready for update")
    job = await jobs.start(await jobs.preview("retire", destination=BILLING, event_ids=event_ids[:1]))
    assert (job.state, job.processed) == ("running", 0)
    dispatcher.rollback()
    operator.execute(STEP, (job.job_id, job.last_event_id, max(event_ids), event_ids))
    assert dispatcher.call(lambda connection: Kernel(connection).claim()) == []
    # It has signalled the key again, which it does not if it reads the row just before the retirement locks it.
    assert dispatcher.execute("delete from seapost.ordering_signal returning order_key") == [("order/a",)]
    dispatcher.commit()
    operator.commit()
    take(kernel, "a2")


async def test_a_retired_delivery_is_not_delivered_after_a_purge_either(database, lean_kernel, tmp_path):
    """Reconciliation does not take it for received or bring it back; a replay of withdrawn events does."""
    kernel, jobs, clock = lean_kernel, await Jobs.open(database), Clock(lean_kernel.connection)
    kernel.append(*old_events.envelopes(clock.now, 1, PLACED))
    kernel.quarantine(claim := kernel.claim_one())
    assert await jobs.run("retire", destination=BILLING, event_ids=[claim.fence.event_id]) == 1
    assert kernel.value("select state from seapost.outbox_event_summaries") == "retired"
    archive_all(database, kernel, clock, tmp_path)
    assert purge(database).left == 1
    preview = await jobs.preview("reconcile", destination=BILLING)
    assert (preview.total, preview.skipped) == (0, {"retired": 1})
    assert (await jobs.preview("replay", destination=BILLING, undelivered=True)).skipped == {"withdrawn": 1}
    assert await jobs.run("replay", destination=BILLING, undelivered=True, withdrawn=True) == 1


@pytest.mark.req("ORD-05")
async def test_a_retired_delivery_leaves_a_live_projection_incomplete(database):
    """The proof counts it as it did in quarantine."""
    kernel, jobs = Kernel(database.connect(autocommit=True)), await Jobs.open(database)
    target = {"state": "required", "projectionName": "totals", "projectionVersion": "1"}
    member = builders.member(PLACED, BILLING, projectionTarget=target, expectedReceiptType="ProjectionAppliedReceipt")
    definition = builders.canonical(builders.definition_document("1", [member]))
    kernel.register(definition)
    kernel.activate("1", definition)
    assert await jobs.run("retire", destination=BILLING, event_ids=kernel.append_new()) == 1
    assert kernel.value("select seapost.completeness_quarantined('totals', 'key')") == 1
