"""Jobs are authorized, idempotent, resumable and bounded."""

import asyncio
from datetime import UTC, datetime
from uuid import uuid4

import psycopg
import pytest

from seapost.model.errors import InvalidArgument, NotAuthorized, RedeliveryRefused
from seapost.upkeep.redelivery import (
    RedeliveryOptions,
    authorize_redelivery,
    cancel_redelivery,
    redelivery_job,
    resume_redelivery,
    revoke_redelivery,
)
from tests.kit.builders import BILLING, SEARCH
from tests.kit.clock import Clock
from tests.kit.redelivery import SMALL, Jobs, claimed, quarantined

pytestmark = pytest.mark.req("RTY-07", "REF-57")


async def test_an_authorization_covers_one_operator_case_and_destination(database, lean_kernel):
    """Any other use is refused, and no job is recorded."""
    jobs = await Jobs.open(database)
    quarantined(lean_kernel, 1)
    grant = await authorize_redelivery(jobs.connection, operator="ada", case="INC-1", actor="bob", destination=BILLING)
    for destination, changes, message in (
        (BILLING, {"actor": "eve"}, "for operator ada"),
        (BILLING, {"case": "INC-2"}, "for case INC-1"),
        (BILLING, {"authorization": uuid4()}, "does not exist"),
        (SEARCH, {}, "only for destination billing"),
        (None, {}, "only for destination billing"),
    ):
        with pytest.raises(NotAuthorized, match=message):
            await jobs.start(await jobs.preview(destination=destination), **{"authorization": grant} | changes)
    await revoke_redelivery(jobs.connection, grant, actor="bob")
    with pytest.raises(NotAuthorized, match="revoked"):
        await jobs.start(await jobs.preview(destination=BILLING), authorization=grant)
    assert (lean_kernel.count("redelivery_jobs"), claimed(lean_kernel)) == (0, [])


async def test_expiry_stops_a_job_and_another_operator_resumes_it(database, lean_kernel):
    """Committed batches stay, the rest is queued once, and the audit log names both operators."""
    kernel, jobs, clock = lean_kernel, await Jobs.open(database), Clock(lean_kernel.connection)
    event_ids = quarantined(kernel, 5)
    with pytest.raises(NotAuthorized, match="expired"):
        await jobs.start(await jobs.preview(), key="k", progress=lambda _: clock.advance(3600))
    assert (await redelivery_job(jobs.connection, "k")).processed == 2
    kernel.quarantine(*kernel.claim())
    assert (await resume_redelivery(jobs.connection, "k", actor="bob")).processed == 5
    assert claimed(kernel) == event_ids[2:]
    assert kernel.rows("select actor, action from seapost.audit_record where actor <> 'tester' order by audit_id") == [
        ("ada", "redelivery.authorize"),
        ("ada", "redelivery.start"),
        ("bob", "redelivery.authorize"),
        ("bob", "redelivery.resume"),
        ("bob", "redelivery.finish"),
    ]


async def test_required_approval_takes_two_logins(database, lean_kernel):
    """With the policy on, the operator needs a grant from another login, made out to the operator's own."""
    quarantined(lean_kernel, 1)
    lean_kernel.run("select seapost.redelivery_require_approval_v1(true, 'owner')")
    approver, jobs = await Jobs.open(database), Jobs(await database.connect_async(autocommit=True))
    await jobs.connection.execute("set session authorization seapost_operator")
    preview, name = await jobs.preview(), "seapost_operator"
    with pytest.raises(NotAuthorized, match="another database login"):
        await jobs.start(preview, actor=name)
    with pytest.raises(psycopg.errors.InsufficientPrivilege):
        await jobs.connection.execute("select seapost.redelivery_require_approval_v1(false, 'ada')")
    grant = await authorize_redelivery(approver.connection, operator="ada", case="INC-1", actor="bob")
    with pytest.raises(NotAuthorized, match="only by the database login ada"):
        await jobs.start(preview, authorization=grant)
    grant = await authorize_redelivery(approver.connection, operator=name, case="INC-1", actor="bob")
    assert (await jobs.start(preview, actor=name, authorization=grant)).processed == 1


async def test_concurrent_and_repeated_jobs_queue_each_delivery_once(database, lean_kernel):
    """Two runs of one key and a third job share the work. A finished key does nothing, and fits no other request."""
    quarantined(lean_kernel, 20)
    one, two, three = [await Jobs.open(database) for _ in range(3)]
    preview = await one.preview()
    first, same, other = await asyncio.gather(
        one.start(preview, key="k"), two.start(preview, key="k"), three.start(preview)
    )
    assert (first, first.processed + other.processed) == (same, 20)
    lean_kernel.quarantine(*lean_kernel.claim())
    assert await one.start(await one.preview(), key="k") == first
    with pytest.raises(RedeliveryRefused, match="idempotency key"):
        await one.start(await one.preview(destination=BILLING), key="k")
    assert (lean_kernel.count("outbox_redeliveries"), claimed(lean_kernel)) == (20, [])


async def test_a_job_leaves_capacity_for_appends(database, lean_kernel):
    """A job fills half of a backpressure watermark and continues as the queue drains, until it is cancelled."""
    kernel, jobs = lean_kernel, await Jobs.open(database)
    quarantined(kernel, 9)
    kernel.run("select seapost.backpressure_set_v1('billing', 6, 'refuse', 0, 'tester')")
    job = await jobs.start(await jobs.preview(), key="k")
    assert (job.state, job.processed) == ("running", 3)
    kernel.append_new(count=2)
    kernel.acknowledge(*kernel.claim())
    assert (await resume_redelivery(jobs.connection, "k", actor="ada", options=SMALL)).processed == 6
    kernel.acknowledge(*kernel.claim())
    await cancel_redelivery(jobs.connection, "k", actor="ada")
    job = await resume_redelivery(jobs.connection, "k", actor="ada")
    assert (job.state, job.processed, kernel.count("outbox_quarantine")) == ("cancelled", 6, 3)


async def test_bad_input_is_named_and_writes_nothing(database, lean_kernel):
    """Each error names the field and its rule."""
    jobs, now = await Jobs.open(database), datetime.now(UTC)
    for kind, selection, message in (
        ("skip", {}, "p_kind must be"),
        ("replay", {}, "needs a destination"),
        ("redeliver", {"destination": "biling"}, "no delivery set routes to destination biling"),
        ("retire", {"destination": BILLING, "undelivered": True}, "cannot select by undelivered"),
        ("redeliver", {"reasons": "schema_invalid"}, "reasons must be a list"),
        ("redeliver", {"event_ids": ["7"]}, "only UUIDs"),
        ("redeliver", {"event_ids": [uuid4() for _ in range(10_001)]}, "at most 10000"),
        ("redeliver", {"since": now.replace(tzinfo=None)}, "since must have a time zone"),
        ("redeliver", {"since": now, "until": now}, "since must be before until"),
    ):
        with pytest.raises(InvalidArgument, match=message):
            await jobs.preview(kind, **selection)
    preview = await jobs.preview()
    for changes, message in (({"case": " "}, "case must"), ({"key": ""}, "key must"), ({"actor": ""}, "operator must")):
        with pytest.raises(InvalidArgument, match=message):
            await jobs.start(preview, **changes)
    with pytest.raises(InvalidArgument, match="autocommit"):
        await Jobs(await database.connect_async()).start(preview)
    with pytest.raises(InvalidArgument, match="batch_size"):
        RedeliveryOptions(batch_size=0)
    assert lean_kernel.count("redelivery_authorizations") == 0
