"""A cancellation against claims, replacements and replays, at every isolation level."""

import asyncio
from datetime import UTC, datetime, timedelta

import psycopg
import pytest

from tests.kit import builders
from tests.kit.builders import BILLING, SEARCH, SHIPPED
from tests.kit.eventually import eventually
from tests.kit.ordering import revisions, set_ordered, take
from tests.kit.redelivery import WITH_AUDIT, Jobs, claimed

pytestmark = pytest.mark.req("DLY-02")

LEVELS = pytest.mark.parametrize("level", ["read committed", "repeatable read", "serializable"])
LATER = datetime.now(UTC) + timedelta(days=1)
CANCEL = "select seapost.outbox_cancel_v1(%s)"
CANCEL_NAME = "select seapost.outbox_cancel_v1(p_name => 'n')"
REPLACE = "select seapost.outbox_append_named_v1(%s, 'n', %s, true)"
CLAIM = "select event_id from seapost.delivery_claim_v5(%s, 10, 'worker', interval '1 minute')"


def begin(session, level):
    """Begin a transaction and take its snapshot."""
    session.execute(f"set transaction isolation level {level}")
    session.execute("select 1")


def answer(session, level, step, *statement):
    """The result of a step. Above READ COMMITTED the step must fail, and its repetition answers."""
    if level == "read committed":
        return step.result()
    with pytest.raises(psycopg.errors.SerializationFailure):
        step.result()
    session.rollback()
    begin(session, level)
    return session.execute(*statement)


@LEVELS
@pytest.mark.parametrize("has_holder", [True, False])
def test_concurrent_replacements_leave_one_event(database, lean_kernel, sessions, level, has_holder):
    """Also when the name is new."""
    if has_holder:
        lean_kernel.run(REPLACE, builders.envelope(), LATER)
    (first, second), last = sessions(database), builders.envelope()
    begin(first, level)
    begin(second, level)
    first.execute(REPLACE, (builders.envelope(), LATER))
    step = second.start(REPLACE, (last, LATER))
    second.wait_until_blocked(by=first)
    first.commit()
    assert answer(second, level, step, REPLACE, (last, LATER)) == [("cancelled",)]
    second.commit()
    assert lean_kernel.rows("select event_id from seapost.delivery_ready") == [(builders.event_id_of(last),)]


@pytest.mark.scenario(cases=4)
@LEVELS
@pytest.mark.parametrize("uses", ["rr", "crr", "rcr", "c"])
def test_a_name_stays_locked_through_all_its_uses(database, lean_kernel, sessions, level, uses):
    """The waiting transaction gets the last event of the first one, or none."""
    first, second = sessions(database)
    begin(second, level)
    for use in uses:
        first.execute(*((REPLACE, (builders.envelope(), LATER)) if use == "r" else (CANCEL_NAME,)))
    step = second.start(CANCEL_NAME)
    second.wait_until_blocked(by=first)
    first.commit()
    if uses == "c":
        assert step.result() == [("not_found",)]
    else:
        assert answer(second, level, step, CANCEL_NAME) == [("cancelled",)]
    second.commit()
    assert lean_kernel.count("delivery_ready") == 0


@LEVELS
def test_a_cancellation_after_an_uncommitted_claim_is_too_late(database, lean_kernel, sessions, level):
    """It leaves the other destination's delivery alone."""
    [event_id], (dispatcher, producer) = lean_kernel.append_new(SHIPPED), sessions(database)
    begin(producer, level)
    assert dispatcher.execute(CLAIM, (SEARCH,)) == [(event_id,)]
    step = producer.start(CANCEL, (event_id,))
    producer.wait_until_blocked(by=dispatcher)
    dispatcher.commit()
    assert answer(producer, level, step, CANCEL, (event_id,)) == [("too_late",)]
    producer.commit()
    assert claimed(lean_kernel) == [event_id]


@pytest.mark.parametrize(("end", "expected"), [("commit", "a2"), ("rollback", "a1")])
@pytest.mark.parametrize("is_ordered", [True, False])
def test_a_claim_does_not_wait_for_an_open_cancellation(database, lean_kernel, sessions, is_ordered, end, expected):
    """It skips that event, and its key if the destination is ordered."""
    kernel, envelopes = lean_kernel, revisions("a1 a2 b1")
    set_ordered(kernel, on=is_ordered)
    kernel.append(*envelopes)
    [producer] = sessions(database, 1)
    assert producer.execute(CANCEL, (builders.event_id_of(envelopes[0]),)) == [("cancelled",)]
    kernel.run("set lock_timeout = '5s'")
    take(kernel, "b1" if is_ordered else "a2 b1")
    getattr(producer, end)()
    take(kernel, expected if is_ordered or end == "rollback" else "")


@LEVELS
async def test_a_cancellation_sees_a_replay_outside_its_snapshot(database, lean_kernel, sessions, level):
    """Otherwise the new destination would get the event."""
    [event_id], [producer] = lean_kernel.append_new(), sessions(database, 1)
    lean_kernel.route("2", WITH_AUDIT)
    begin(producer, level)
    assert await (await Jobs.open(database)).run("replay", destination="audit") == 1
    assert answer(producer, level, producer.start(CANCEL, (event_id,)), CANCEL, (event_id,)) == [("cancelled",)]
    producer.commit()
    assert claimed(lean_kernel, "audit") == claimed(lean_kernel, BILLING) == []


async def test_a_replay_waits_for_an_open_cancellation(database, lean_kernel, sessions):
    """And then leaves the event out."""
    [event_id], [producer] = lean_kernel.append_new(), sessions(database, 1)
    lean_kernel.route("2", WITH_AUDIT)
    assert producer.execute(CANCEL, (event_id,)) == [("cancelled",)]
    jobs = await Jobs.open(database)
    job = asyncio.create_task(jobs.start(await jobs.preview("replay", destination="audit")))
    blocked = "select cardinality(pg_blocking_pids(%s))"
    await asyncio.to_thread(eventually, lambda: lean_kernel.value(blocked, jobs.connection.info.backend_pid))
    producer.commit()
    assert ((await job).processed, claimed(lean_kernel, "audit")) == (0, [])
