"""One scripted consumer for every driver and kind of inbox.

Its handler inserts a row into `effect`, then runs the act that the event names. An act is a coroutine function of a
`Handle`; on a blocking driver it never suspends. Each row records the transaction and the settings that wrote it.
"""

import asyncio
import threading
from collections import Counter
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from functools import wraps
from inspect import isawaitable

import httpx

from seapost import DecidingInbox, Inbox, Projection
from seapost.database.pool import open_pool, open_sync_pool
from seapost.inbox.receiving.receive import Receiving
from seapost.server.receiver import create_app
from seapost.transport.http import HttpTransport
from seapost.transport.inprocess import InProcessTransport
from tests.kit import builders, consumer, deciding, parcels
from tests.kit.drivers.inboxes import INBOXES, Awaiting
from tests.kit.eventually import eventually_async
from tests.kit.kernel import Kernel

KINDS = ("psycopg", "psycopg-async", "deciding", "projection", *INBOXES)
PLAIN_KINDS = [kind for kind in KINDS if kind not in {"deciding", "projection"}]
TABLES = """
create table public.effect (
    event_id uuid not null,
    xact bigint default txid_current(),
    state text default concat_ws('|', current_user, current_setting('search_path'), current_setting('work_mem'),
        coalesce(current_setting('app.tenant', true), ''), coalesce(current_setting('app.hidden', true), '')));
create table public.counter (id int primary key, total int default 0);
insert into public.counter values (1), (2);
create table public.child (id int references public.counter deferrable initially deferred);
create function public.enter_tenant(is_local boolean) returns text language sql
    as $$ select set_config('app.hidden', 'acme', is_local) $$"""


class Handle:
    """What an act works with."""

    def __init__(self, rig, handed):
        self.rig, self.handed = rig, handed

    async def sql(self, *statements):
        """Run statements through the driver."""
        driver = self.rig.driver
        for statement in statements:
            result = driver.execute(self.handed, statement) if driver else self.handed.execute(statement)
            if isawaitable(result):
                await result

    async def savepoint(self, statement):
        """Run a statement in the driver's own nested block."""
        driver = self.rig.driver
        block = driver.savepoint(self.handed) if driver else self.handed.transaction()
        async with AsyncExitStack() as stack:
            await stack.enter_async_context(block) if self.rig.is_async else stack.enter_context(block)
            await self.sql(statement)

    async def hang(self):
        """Return when the test sets `release`."""
        if self.rig.is_async:
            await eventually_async(self.rig.release.is_set)
        else:
            self.rig.release.wait(60)


class Rig:
    """A database and the pools of one kind of consumer."""

    def __init__(self, kind, database):
        self.kind, self.kernel = kind, Kernel(database.connect(autocommit=True))
        self.driver = self.transactions = self.pools = self.transport = self.receiving = None
        self.is_async = kind == "psycopg-async" or issubclass(INBOXES.get(kind, object), Awaiting)
        self.acts, self.calls, self.release = {}, Counter(), threading.Event()
        self.batches = []

    def claim(self, word="apply"):
        """A new event. A word that starts with `early` runs its act before the insert."""
        if self.kind == "projection":
            return parcels.event(str(builders.new_event_id()), 1, word)
        return deciding.claim(word) if self.kind == "deciding" else consumer.claim(do=word)

    async def deliver(self, claims, seconds=30):
        """The outcome of each claim, in one word."""
        return parcels.codes(await self.transport.deliver(claims, timeout_seconds=seconds))

    def effects(self, claims, column="event_id"):
        """One column of the committed effects of these events."""
        query = f"select {column} from public.effect where event_id = any (%s) order by event_id"  # noqa: S608
        return [row[0] for row in self.kernel.rows(query, ids(claims))]

    def receipts(self, claims):
        """Those of the events that have a receipt."""
        query = "select event_id from seapost.inbox_receipt where event_id = any (%s) order by 1"
        return [row[0] for row in self.kernel.rows(query, ids(claims))]

    async def warm_up(self):
        """Deliver quick events until they share a transaction; the settings that they ran with."""

        async def shared():
            claims = [self.claim() for _ in range(6)]
            assert set(await self.deliver(claims)) == {"applied"}
            return len(set(self.effects(claims[1:], "xact"))) == 1 and self.effects(claims, "state")[0]

        return await eventually_async(shared, what="a shared transaction")

    @asynccontextmanager
    async def started(self, *, http=False, concurrency=None, **options):
        """Run a new inbox, which knows nothing about its handler."""
        self.release.clear()
        async with Receiving(self._inbox(options), *self.pools, concurrency=concurrency) as self.receiving:
            self.transport = InProcessTransport(self.receiving.receive)
            if http:
                asgi = httpx.ASGITransport(app=create_app([self.receiving], verifier=None))
                self.transport = HttpTransport("http://receiver.example", signer=None, transport=asgi)
            try:
                yield
            finally:
                self.release.set()
                await self.transport.aclose()

    async def _handle(self, handed, event, received):
        self.calls[received.event_id] += 1
        handle = Handle(self, handed)
        if not event.do.startswith("early"):
            await handle.sql(f"insert into public.effect (event_id) values ('{received.event_id}')")  # noqa: S608
        if event.do in self.acts:
            await self.acts[event.do](handle)

    def _block(self, handed, event, received):
        with suppress(StopIteration):
            self._handle(handed, event, received).send(None)

    async def _handle_batch(self, handed, events, received):
        self.batches.append([one.event_id for one in received])
        handle, rows = Handle(self, handed), ", ".join(f"('{one.event_id}')" for one in received)
        await handle.sql(f"insert into public.effect (event_id) values {rows}")  # noqa: S608
        for event in events:
            if event.do in self.acts:
                await self.acts[event.do](handle)

    def _block_batch(self, handed, events, received):
        with suppress(StopIteration):
            self._handle_batch(handed, events, received).send(None)

    def _inbox(self, options):
        def mutate(handed, event, context):
            self._block(handed, event, context.received)

        if self.kind == "projection":
            options |= {"destination": deciding.VIEWS, "receipt": deciding.ViewReceipt, "receipts": deciding.RECEIPTS}
            projection = Projection("parcels", "1", consumer=deciding.VIEWER, concurrent=True, **options)
            projection.on(deciding.Weighed)(mutate)
            projection.register(self.kernel.connection, actor="tester")
            return projection.inbox
        if self.kind == "deciding":
            options |= {"receipt": deciding.JudgedReceipt, "receipts": deciding.RECEIPTS}
            inbox = DecidingInbox(deciding.JUDGE, destination=deciding.SCALES, **options)
            inbox.consumer(deciding.Weighed)(lambda tx, event, it: mutate(tx, event, it) or deciding.accepted(it))
            return inbox
        is_batch = options.pop("batch", False)
        inbox = Inbox(consumer.NAME, transactions=self.transactions, **options)
        if is_batch:
            inbox.batch(consumer.Ordered)(self._handle_batch if self.is_async else self._block_batch)
        else:
            inbox.consumer(consumer.Ordered)(self._handle if self.is_async else self._block)
        return inbox


def in_style_of(rig, function):
    """The coroutine function itself, or a plain function for a blocking driver."""

    @wraps(function)
    def block(*arguments):
        with suppress(StopIteration):
            function(*arguments).send(None)

    return function if rig.is_async else block


def ids(claims):
    """The sorted event ids."""
    return sorted(claim.fence.event_id for claim in claims)


@asynccontextmanager
async def rig_of(kind, database, dsn=None, *, prepared=True, behind_pooler=False):
    """Open a rig with four connections for handlers."""
    rig, dsn = Rig(kind, database), dsn or database.dsn
    rig.kernel.connection.execute(TABLES)
    rig.kernel.register(deciding.DEFINITIONS["1"] if kind in {"deciding", "projection"} else consumer.DEFINITION)
    before = set(threading.enumerate())
    async with AsyncExitStack() as stack:
        rig.pools = [await stack.enter_async_context(open_pool(dsn, part="inbox", behind_pooler=behind_pooler))]
        if kind in INBOXES:
            rig.driver = INBOXES[kind](dsn, prepared=prepared)
            rig.transactions = await rig.driver.open(stack)
        elif not rig.is_async:
            rig.pools.append(stack.enter_context(open_sync_pool(dsn, part="inbox", behind_pooler=behind_pooler)))
        yield rig
        for thread in set(threading.enumerate()) - before:
            if thread.name.removeprefix("seapost-inbox-") in {consumer.NAME, deciding.JUDGE, deciding.VIEWER}:
                await asyncio.to_thread(thread.join, 10)
