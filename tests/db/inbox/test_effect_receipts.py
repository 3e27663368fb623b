"""An effect's receipt is read in one statement and written in another, as durably as a handler's."""

import asyncio
from contextlib import asynccontextmanager
from uuid import uuid4

import pytest

from seapost import Inbox
from seapost.database.durability import AsyncDurableConnection
from seapost.database.pool import open_pool
from seapost.inbox.link import one_statement
from seapost.inbox.receiving.receive import Receiving
from seapost.store import handler_transaction as store
from seapost.store.inbox import NewReceipt
from tests.kit.consumer import DEFINITION, NAME, Ordered, claim, request_of
from tests.kit.eventually import eventually_async
from tests.kit.kernel import Kernel
from tests.kit.parcels import codes
from tests.kit.server_defaults import frozen, set_defaults, set_unusual_defaults

pytestmark = pytest.mark.req("DLV-14")

NOTE_COMMITS = """
create table public.commits (settings text);
create function public.note_commit() returns trigger language plpgsql security definer as $$ begin
    insert into public.commits values (concat_ws(', ', current_setting('synchronous_commit'),
        current_setting('client_min_messages'), current_setting('transaction_isolation')));
    return null;
end $$;
create constraint trigger noted after insert on seapost.inbox_receipt initially deferred
for each row execute function public.note_commit()"""
DURABLE = "on, warning, read committed"


@pytest.fixture
def kernel(database):
    """Notes the settings at the commit of each receipt."""
    seen = Kernel(database.connect(autocommit=True))
    seen.register(DEFINITION)
    seen.run(NOTE_COMMITS)
    return seen


@asynccontextmanager
async def mailing(dsn, **options):
    """Yields a function that delivers claims, the calls of the effect, and the pool of one connection."""
    calls, inbox = [], Inbox(NAME)

    @inbox.effect(Ordered)
    async def send(_event, received):
        calls.append(received.event_id)

    async with open_pool(dsn, part="inbox", size_max=1, **options) as pool, Receiving(inbox, pool) as receiving:

        async def deliver(*claims):
            return codes(await receiving.receive(request_of(claims)))

        yield deliver, calls, pool


def receipt(digest=b"a" * 32, event_id=None):
    """A receipt, of a new event by default."""
    return NewReceipt(event_id or uuid4(), digest, f"ref-{uuid4()}", b"{}")


async def record(pool, *receipts):
    """What the known events' receipts say."""
    events = [(one.event_id, one.event_digest) for one in receipts]
    async with one_statement(pool) as connection:
        known, _ = await store.meet_and_record(connection, consumer=NAME, events=events, receipts=receipts)
    return {event_id: (one.result, one.receipt_ref) for event_id, one in known.items()}


@pytest.mark.usefixtures("kernel")
async def test_a_lone_effect_takes_two_round_trips_and_a_duplicate_one(database, monkeypatch):
    """Counted as the connection's waits for an answer. The pool gets it back outside autocommit mode."""
    waits, wait = [], AsyncDurableConnection.wait

    def counted(self, exchange, *arguments, **options):
        if not exchange.__name__.startswith(("_set_autocommit", "_commit")) or self.pgconn.transaction_status:
            waits.append(exchange)  # on an idle connection, those two send nothing
        return wait(self, exchange, *arguments, **options)

    monkeypatch.setattr("seapost.database.checkout.FREEZE_CHECK_SECONDS", 3_600)
    async with mailing(database.dsn) as (deliver, calls, pool):
        await deliver(claim())
        monkeypatch.setattr(AsyncDurableConnection, "wait", counted)
        assert (await deliver(one := claim()), len(waits)) == (["applied"], 2)
        assert (await deliver(one), len(waits), len(calls)) == (["applied"], 3, 2)
        async with pool.connection() as connection:
            assert not connection.autocommit


@pytest.mark.scenario(cases=5)
@pytest.mark.parametrize("way", ["direct", "declared pooler", "undeclared pooler"])
@pytest.mark.parametrize("defaults", ["usual", "asynchronous", "unusual"])
async def test_the_commit_is_synchronous_whatever_the_defaults(request, database, kernel, way, defaults):
    """Another session sees the receipt when the event is acknowledged."""
    if defaults == "unusual":
        set_unusual_defaults(kernel.connection)
    else:
        set_defaults(kernel.connection, synchronous_commit="on" if defaults == "usual" else "off")
        set_defaults(kernel.connection, client_min_messages="warning")
    dsn = database.dsn if way == "direct" else request.getfixturevalue("pgbouncer_plain").dsn(database.dsn)
    async with mailing(dsn, behind_pooler=way == "declared pooler") as (deliver, calls, _):
        for number, one in enumerate([claim(), claim()], 1):
            assert await deliver(one) == await deliver(one) == ["applied"]
            assert kernel.count("inbox_receipt") == len(calls) == number
    assert kernel.value("select array_agg(settings) from public.commits") == [DURABLE] * 2


async def test_a_weakened_session_commits_synchronously_and_writes_only_the_missing_receipts(database, kernel):
    """Behind a pooler, another client can leave such settings."""
    old, other, new = receipt(), receipt(), receipt()
    async with mailing(database.dsn) as (_, _, pool):
        async with pool.connection() as connection:
            await connection.execute("set synchronous_commit = off; set client_min_messages = error")
        assert await record(pool, old, other) == {}
        again = receipt(event_id=old.event_id), new, receipt(b"b" * 32, other.event_id)
        known = {old.event_id: ("duplicate", old.receipt_ref), other.event_id: ("conflict", other.receipt_ref)}
        assert await record(pool, *again) == known
        assert await record(pool, new) == {new.event_id: ("duplicate", new.receipt_ref)}
    assert kernel.value("select array_agg(settings) from public.commits") == [DURABLE] * 3


@pytest.mark.parametrize("first", ["guarded", "alone"])
async def test_a_guarded_transaction_of_the_same_event_takes_turns_with_it(database, kernel, first):
    """A worker of 0.7.0 writes an effect's receipt that way. The second writer gets the first one's receipt."""
    one = receipt()
    events, twin = [(one.event_id, one.event_digest)], receipt(event_id=one.event_id)

    async def guarded(connection, own):
        known, _, _ = await store.begin(connection, consumer=NAME, events=events, lock_timeout=None, parameters=())
        await store.finish(connection, consumer=NAME, receipts=[] if known else [own], parameters=())
        return known

    async def alone(connection, own):
        return (await store.meet_and_record(connection, consumer=NAME, events=events, receipts=[own]))[0]

    leader, follower = (guarded, alone) if first == "guarded" else (alone, guarded)
    async with open_pool(database.dsn, part="inbox") as pool, pool.connection() as second:
        async with pool.connection() as connection:
            assert await leader(connection, one) == {}
            following = asyncio.create_task(follower(second, twin))
            await eventually_async(
                lambda: kernel.value("select cardinality(pg_blocking_pids(%s))", second.info.backend_pid)
            )
        assert (await following)[one.event_id].receipt_ref == one.receipt_ref
    assert kernel.count("inbox_receipt") == 1


async def test_a_refused_commit_raises_although_its_rows_have_arrived(database, kernel):
    """The server sends the statement's result before it commits. The connection stays usable."""
    async with mailing(database.dsn) as (_, _, pool):
        kernel.run("alter table public.commits add constraint refused check (false)")
        with pytest.raises(Exception, match="refused"):
            await record(pool, one := receipt())
        kernel.run("alter table public.commits drop constraint refused")
        assert await record(pool, one) == {}
    assert kernel.count("inbox_receipt") == 1


@pytest.mark.usefixtures("kernel")
async def test_no_effect_starts_while_its_receipt_could_not_be_written(database):
    """The read shows that."""
    with frozen(database.dsn):
        async with mailing(database.dsn) as (deliver, calls, _):
            assert (await asyncio.wait_for(deliver(claim()), 10), calls) == (["deferred"], [])
