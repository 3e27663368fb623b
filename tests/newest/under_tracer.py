"""The cases that `test_tracers.py` runs in a traced interpreter, beside some of the ordinary ones."""

import gc
import json
from contextlib import AsyncExitStack

import pytest
from opentelemetry import trace

import seapost
from seapost import runtime
from tests.conformance.inbox_rig import rig_of
from tests.kit.drivers.inboxes import INBOXES, Awaiting
from tests.kit.eventually import eventually_async
from tests.kit.webhooks import NEW
from tests.newest.tracers import collecting

INSERT = "insert into public.traced_rows values ('{}', {})"


class Placed(seapost.Event, type="order.placed@1", producer="shop"):
    """A numbered event."""

    n: int


def live_objects():
    """Without the spans that wait for their export."""
    getattr(trace.get_tracer_provider(), "force_flush", bool)()
    gc.collect()
    return gc.get_objects()


def inbox_of(name, execute=lambda handed, text: handed.execute(text), *, is_async=False, **options):
    """Its handler writes one row."""

    def handle(handed, event):
        return execute(handed, INSERT.format(name, event.n))

    async def handle_async(handed, event):
        await handle(handed, event)

    inbox = seapost.Inbox(name, **options)
    inbox.consumer(Placed)(handle_async if is_async else handle)
    return inbox


@pytest.mark.timeout(400)
async def test_a_worker_delivers_exactly_and_its_memory_stays_flat(database):
    """To each driver, a batch handler, an effect and a webhook; in bursts and as lone events."""
    admin, shop = database.connect(autocommit=True), seapost.Application("shop")
    admin.execute("create table traced_rows (inbox text, n int)")
    batch, effect = seapost.Inbox("batch"), seapost.Inbox("effect")
    batch.batch(Placed)(lambda handed, events: handed.execute(";".join(INSERT.format("batch", e.n) for e in events)))
    effect.effect(Placed)(lambda event: admin.execute(INSERT.format("effect", event.n)))
    inboxes = [batch, effect, inbox_of("psycopg"), inbox_of("psycopg-async", is_async=True)]
    owed = "select from seapost.outbox_deliveries where status <> 'acknowledged'"

    async def deliver_round():
        for numbers in (range(57), [57], [58], [59]):
            with admin.transaction():
                seapost.append_many(admin, [Placed(n=n) for n in numbers])
            await eventually_async(lambda: not admin.execute(owed).rowcount, what="delivery", deadline_seconds=60)
        rows = admin.execute("select array_agg(n order by n) from traced_rows group by inbox").fetchall()
        assert rows == [(list(range(60)),)] * len(inboxes)
        assert sorted(json.loads(one)["data"]["n"] for one in requests) == list(range(60))
        admin.execute("delete from traced_rows")
        requests.clear()
        return len(live_objects())

    async with AsyncExitStack() as stack:
        for name, kind in INBOXES.items():
            driver = kind(database.dsn, prepared=True)
            options = {"is_async": isinstance(driver, Awaiting), "transactions": await driver.open(stack)}
            inboxes.append(inbox_of(name, driver.execute, **options))
        shop.route(Placed, *inboxes, seapost.Destination("hook", webhook=True))
        await runtime.apply_routes_async(shop, database.dsn)
        url, requests = stack.enter_context(collecting())
        hook = {"url": url, "allow_networks": ["127.0.0.1"], "webhook_secrets": [NEW]}
        settings = runtime.load_settings({"database": {"dsn": database.dsn}, "destinations": {"hook": hook}})
        await stack.enter_async_context(runtime.Worker(shop, *inboxes, settings=settings))
        # Pools and caches fill at first. A leak of one object for each of the 660 deliveries shows in every round.
        sizes = [await deliver_round() for _ in range(3)]
        while sizes[-1] - sizes[-3] >= 660:
            assert len(sizes) < 20, sizes
            sizes.append(await deliver_round())


async def test_closed_connections_leave_no_classes(database):
    """A temporary table ends the connection after each event, as Django's default does after a lone one."""
    async with rig_of("django-client-binding", database) as rig, rig.started(concurrency=1):
        rig.acts["leak"], counts = lambda handle: handle.sql("create temp table scratch ()"), []
        for _ in range(2):
            assert await rig.deliver([rig.claim("leak") for _ in range(40)]) == ["applied"] * 40
            counts.append(sum(issubclass(type(one), type) for one in live_objects()))
    assert counts[1] - counts[0] < 20


@pytest.mark.parametrize("count", [1, 3])
async def test_a_handler_cannot_commit_past_the_proxy(database, count):
    """`with connection` calls the `commit` of the connection inside."""

    async def leave(handle):
        with handle.handed:
            pass

    async with rig_of("psycopg", database) as rig, rig.started():
        rig.acts["with"], claims = leave, [rig.claim("with") for _ in range(count)]
        assert "applied" not in await rig.deliver(claims)
        assert rig.effects(claims) == rig.receipts(claims) == []
