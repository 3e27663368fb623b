"""Batch handlers on every driver: one call for many events, and an outcome for each event."""

import asyncio
import math
from contextlib import suppress

import pytest

import seapost
from seapost.inbox.scheduling.pacing import BatchPace
from seapost.model.errors import InvalidSetting
from seapost.testing import run_until_idle
from tests.conformance.inbox_rig import KINDS, ids, rig_of
from tests.kit import consumer, deciding
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("DLV-14")


def raising(error):
    """An act that raises."""

    async def act(_handle):
        raise error

    return act


async def swallow(handle):
    """Hide the error that aborted the transaction."""
    with suppress(Exception):
        await handle.sql("select 1 / 0")


FAILURES = {
    "reject": (raising(seapost.Reject("never")), "handler_rejected"),
    "retry": (raising(seapost.Retry("later", code="revision_gap")), "revision_gap"),
    "commit": (lambda handle: handle.sql("commit"), "dependency_unavailable"),
    "at commit": (lambda handle: handle.sql("insert into public.child values (9)"), "dependency_unavailable"),
    "swallow": (swallow, "dependency_unavailable"),
}


@pytest.mark.scenario(cases=7)
@pytest.mark.parametrize("library", [kind for kind in KINDS if kind not in {"deciding", "projection"}])
async def test_each_event_of_a_batch_has_its_own_outcome(library, database, route):
    """Duplicates never reach the handler, and a failure affects only the event that causes it."""
    opened = rig_of(library, database, route.dsn, prepared=route.prepared, behind_pooler=route.dsn != database.dsn)
    async with opened as rig, rig.started(batch=True):
        old, new = ([rig.claim() for _ in range(5)] for _ in range(2))
        for claims in (old[::-1], old, old + new + new):
            assert set(await rig.deliver(claims, 300)) == {"applied"}
        assert rig.batches == [ids(old), ids(new)]
        assert rig.effects(old + new) == ids(old + new)
        for word, (act, code) in FAILURES.items():
            rig.acts[word] = act
            claims = [rig.claim(one) for one in ("apply", word, "apply", "apply")]
            assert await rig.deliver(claims, 300) == ["applied", code, "applied", "applied"], word
            assert rig.effects(claims) == rig.receipts(claims) == ids([claims[0], *claims[2:]]), word


@pytest.mark.parametrize("library", ["psycopg", "psycopg-async"])
async def test_a_hanging_event_does_not_hold_its_batch(library, database, monkeypatch):
    """After one rollback each event runs alone, so the others commit while it still hangs."""
    async with rig_of(library, database) as rig, rig.started(batch=True):
        rig.acts["hang"] = lambda handle: handle.hang()
        claims = [rig.claim("hang"), *(rig.claim() for _ in range(7))]
        call = asyncio.create_task(rig.deliver(claims, 300))
        await eventually_async(lambda: rig.batches)
        monkeypatch.setattr("seapost.inbox.scheduling.running.BATCH_STALL_SECONDS", 0.01)
        await eventually_async(lambda: rig.effects(claims) == ids(claims[1:]))
        rig.release.set()
        assert await call == ["applied"] * 8
        assert [len(batch) for batch in rig.batches] == [8] + [1] * 8
    assert rig.effects(claims) == ids(claims)


async def test_a_redelivery_during_a_batch_call_is_deferred(database):
    """A timeout would count as a failure of every event in the batch."""
    async with rig_of("psycopg", database) as rig, rig.started(batch=True):
        rig.acts["hang"] = lambda handle: handle.hang()
        claims = [rig.claim(), rig.claim("hang")]
        call = asyncio.create_task(rig.deliver(claims))
        await eventually_async(lambda: rig.batches)
        call.cancel()
        await asyncio.wait([call])
        assert await rig.deliver(claims, 1) == ["deferred"] * 2


async def test_locks_and_parameters_do_not_affect_other_events(database):
    """A locked row delays only its event, a caught lock timeout loses no write, and parameters are restored."""
    bump = "update public.counter set total = total + 1 where id = 1"

    async def catching(handle):
        with suppress(Exception):
            await handle.savepoint(bump)

    async with rig_of("psycopg-async", database) as rig, rig.started(batch=True):
        rig.acts = {"bump": lambda handle: handle.sql(bump), "catch": catching}
        rig.acts["set"] = lambda handle: handle.sql("set work_mem = '7MB'", "select public.enter_tenant(false)")
        assert await rig.deliver(first := [rig.claim("set"), rig.claim()]) == ["applied"] * 2
        assert rig.batches == [ids(first)]
        holder = database.connect()
        for word in ("bump", "catch"):
            holder.execute(bump)
            claims = [rig.claim(word), rig.claim()]
            call = asyncio.create_task(rig.deliver(claims))
            await eventually_async(lambda claims=claims: rig.effects(claims) == ids(claims[1:]))
            holder.rollback()
            assert await call == ["applied"] * 2
        assert rig.kernel.value("select sum(total) from public.counter") == 2
        assert rig.kernel.value("select count(distinct state) from public.effect") == 1


def test_interleaved_event_types_form_full_batches(database):
    """The handler uses COPY and empties its list; the other type has an ordinary handler."""
    inbox, sizes, paid = seapost.Inbox("billing"), [], []
    inbox.consumer(consumer.Paid)(lambda _transaction, event: paid.append(event))

    @inbox.batch(consumer.Ordered, size_max=4)
    def store(transaction, events):
        sizes.append(len(events))
        with transaction.cursor().copy("copy public.copied from stdin") as copy:
            while events:
                copy.write_row((events.pop().do,))

    shop, kinds = seapost.Application("shop"), (consumer.Ordered, consumer.Paid)
    for kind in kinds:
        shop.route(kind, "billing")
    database.route(shop)
    with database.connect() as connection:
        connection.execute("create table public.copied (n int); grant insert on public.copied to public")
        seapost.append_many(connection, [seapost.prepare(kind(do=str(n))) for n in range(10) for kind in kinds])
    assert run_until_idle(database, inbox).acknowledged == 20
    assert (max(sizes), len(paid)) == (4, 10)
    rows = database.connect().execute("select n from public.copied order by n")
    assert [n for (n,) in rows] == list(range(10))


@pytest.mark.parametrize(("per_call", "per_event", "size"), [(0, 0, 256), (3, 0, 256), (0, 0.125, 40), (0, 8, 1)])
def test_batches_shrink_only_to_meet_the_time_target(per_call, per_event, size):
    """A high fixed cost per call is no reason for smaller batches."""
    pace = BatchPace(256)
    for _ in range(5):
        pace.called(per_call + per_event * pace.size, pace.size, target_seconds=5)
    assert pace.size == size


def test_invalid_batch_handlers_are_refused():
    """Nothing is registered."""
    inbox = seapost.Inbox("billing")
    for size in (0, 257, True, "5", math.nan):
        with pytest.raises(InvalidSetting, match="size_max: must be an integer from 1 to 256"):
            inbox.batch(consumer.Ordered, size_max=size)
    with pytest.raises(InvalidSetting, match="must take"):
        inbox.batch(consumer.Ordered)(lambda _events: None)
    with pytest.raises(InvalidSetting, match="does not support batch"):
        seapost.DecidingInbox("judge", receipt=deciding.JudgedReceipt, receipts=deciding.RECEIPTS).batch(consumer.Paid)
    assert not inbox.handlers
