"""How an inbox cuts a call into transactions, and what it does about deadlines, locks and handlers that hang."""

import asyncio
from collections import Counter
from contextlib import contextmanager, suppress
from types import SimpleNamespace
from uuid import uuid4

import psycopg
import pytest
from psycopg.conninfo import make_conninfo
from psycopg.rows import dict_row, tuple_row

from seapost import SeapostError
from seapost.inbox.drivers import Transactions
from seapost.inbox.link import Link
from seapost.telemetry.sink import SINK
from seapost.transport.deadline import BUSY, RUNNING
from tests.conformance.inbox_rig import ids, rig_of
from tests.kit import parcels
from tests.kit.eventually import eventually_async
from tests.kit.server_defaults import set_defaults

BUMP = "update public.counter set total = total + 1 where id = {}"
WAITING = """
select pid from pg_stat_activity
where datname = current_database() and wait_event_type = 'Lock' and wait_event <> 'extend'"""


@pytest.fixture(params=["psycopg", "psycopg-async"])
async def rig(request, database):
    """A consumer whose `hang` events wait for the test."""
    async with rig_of(request.param, database) as opened:
        opened.acts["hang"] = lambda handle: handle.hang()
        yield opened


async def is_refused(rig):
    """Whether the inbox reports that it is not ready."""
    with suppress(SeapostError):
        await rig.receiving.ready()
        return False
    return True


async def test_slow_handlers_run_concurrently_and_once(rig):
    """Four handlers are inside their transactions at the same time, and the busy inbox is ready."""
    async with rig.started():
        claims = [rig.claim("hang") for _ in range(8)]
        call = asyncio.create_task(rig.deliver(claims))
        await eventually_async(lambda: len(rig.calls) == 4)
        assert not await is_refused(rig)
        rig.release.set()
        assert await call == ["applied"] * 8
    assert set(rig.calls.values()) == {1}


async def test_a_small_call_does_not_wait_for_a_large_one(rig):
    """Calls take turns."""
    async with rig.started(concurrency=1, transaction_per_event=True):
        large, small = [rig.claim() for _ in range(20)], [rig.claim()]
        await asyncio.gather(rig.deliver(large), rig.deliver(small))
    assert ids(small)[0] in list(rig.calls)[:3]


async def test_transaction_per_event(rig):
    """However quick the handler is."""
    async with rig.started(transaction_per_event=True):
        await rig.deliver(claims := [rig.claim() for _ in range(20)])
    assert len(set(rig.effects(claims, "xact"))) == 20


@pytest.mark.req("DLV-03")
async def test_the_deadline_reports_finished_running_and_unstarted_events(rig):
    """The slow handler keeps its connection while others wait, leaves the inbox ready, and commits when it returns."""
    async with rig.started(concurrency=1, transaction_per_event=True):
        await rig.deliver([rig.claim()])
        done, slow, unstarted = claims = [rig.claim(word) for word in ("apply", "hang", "apply")]
        _, *outcomes = await rig.transport.deliver(claims, timeout_seconds=2)
        assert outcomes == [RUNNING, BUSY]
        assert await rig.transport.deliver([slow, unstarted], timeout_seconds=0.5) == [RUNNING, BUSY]
        assert not await is_refused(rig)
        assert rig.effects(claims) == ids([done])
        rig.release.set()
        assert await rig.deliver([slow, unstarted]) == ["applied"] * 2
    assert rig.effects(claims) == ids(claims)
    assert set(rig.calls.values()) == {1}


@pytest.mark.parametrize("rig", ["psycopg", "sqlalchemy", "django"], indirect=True)
async def test_hanging_events_leak_two_threads_each_and_no_connection(rig, monkeypatch):
    """More handlers hang than the pool has connections. Some time later their events get another try."""
    async with rig.started(handler_timeout_seconds=0.4):
        claims = [rig.claim("hang") for _ in range(4)]
        for _ in range(4):
            assert await rig.deliver(claims) == ["timeout"] * 4
        assert set(rig.calls.values()) == {2}
        assert await rig.deliver([rig.claim()]) == ["applied"]
        monkeypatch.setattr("seapost.inbox.scheduling.workers.ABANDONED_SECONDS", 0)
        del rig.acts["hang"]
        assert await rig.deliver(claims[:1]) == ["applied"]


@pytest.mark.parametrize("kind", ["psycopg", "psycopg-async", "asyncpg"])
async def test_handlers_keep_a_serializable_default_and_lose_no_update(kind, database):
    """This handler is only correct at that level; conflicts between the inbox's own transactions fail no event."""
    set_defaults(database.connect(autocommit=True), default_transaction_isolation="serializable")
    async with rig_of(kind, database) as rig, rig.started(transaction_per_event=True):
        read = "select total + 1 from public.counter, pg_sleep(0.02) where id = 1"
        rig.acts["add"] = lambda handle: handle.sql(BUMP.format(1).replace("total + 1", f"({read})"))
        assert await rig.deliver([rig.claim("add") for _ in range(12)]) == ["applied"] * 12
        assert rig.kernel.value("select sum(total) from public.counter") == 12


async def test_an_inbox_on_a_read_only_server_is_not_ready(database):
    """It can read the registry, but it could write no receipt."""
    dsn = make_conninfo(database.dsn, options="-c default_transaction_read_only=on")
    async with rig_of("psycopg-async", database, dsn) as rig, rig.started():
        with pytest.raises(SeapostError, match="read-only"):
            await rig.receiving.ready()


async def test_a_locked_row_delays_only_the_event_that_needs_it(rig, database):
    """A handler that catches lock errors does not get to act on the short timeout of a shared transaction."""

    async def tolerant(handle):
        with suppress(psycopg.errors.LockNotAvailable):
            await handle.savepoint(BUMP.format(1))

    for total, act in enumerate((lambda handle: handle.sql(BUMP.format(1)), tolerant), start=1):
        rig.acts["bump"] = act
        async with rig.started():
            await rig.warm_up()
            with database.connect() as other:
                other.execute("select from public.counter for update")
                claims = [rig.claim(word) for word in ("apply", "bump", "apply")]
                call = asyncio.create_task(rig.deliver(claims))
                await eventually_async(lambda claims=claims: len(rig.receipts(claims)) >= 2)
            assert await call == ["applied"] * 3
        assert rig.kernel.value("select sum(total) from public.counter") == total


async def test_opposite_lock_orders_fail_no_event(rig):
    """No single event can deadlock, so none may fail for a deadlock between their transactions."""
    rig.acts |= {word: lambda handle, word=word: handle.sql(BUMP.format(word)) for word in "12"}
    async with rig.started():
        await rig.warm_up()
        calls = [rig.deliver([rig.claim(word) for word in words * 30]) for words in ("12", "21")]
        assert await asyncio.gather(*calls) == [["applied"] * 60] * 2
    assert rig.kernel.value("select sum(total) from public.counter") == 120


async def test_subtransactions_stay_below_the_servers_cache(rig):
    """Both a driver's savepoint and a function's EXCEPTION block are subtransactions."""
    rig.kernel.run(
        "create function public.careful() returns void language plpgsql as"
        " $$ begin insert into public.child values (1); exception when unique_violation then null; end $$"
    )
    rig.acts["savepoint"] = lambda handle: handle.savepoint("select 1")
    rig.acts["function"] = lambda handle: handle.sql("select public.careful()")
    for word, most in (("savepoint", 1), ("function", 16)):
        async with rig.started():
            await rig.deliver(claims := [rig.claim(word) for _ in range(100)])
        assert max(Counter(rig.effects(claims, "xact")).values()) <= most


@pytest.mark.parametrize("rig", ["psycopg"], indirect=True)
async def test_a_write_through_a_hand_made_cursor_is_rolled_back(rig):
    """The monitor does not see its text, and must not conclude that the failed handler sent nothing."""

    async def act(handle):
        psycopg.ClientCursor(handle.handed).execute(BUMP.format(1))
        raise LookupError

    rig.acts["early"] = act
    async with rig.started():
        assert await rig.deliver([rig.claim("early")]) == ["dependency_unavailable"]
    assert rig.kernel.value("select sum(total) from public.counter") == 0


async def test_a_replaced_row_factory_is_restored(rig):
    """Each handler finds the connection as the pool made it."""
    found = set()

    async def act(handle):
        found.add(handle.handed.row_factory)
        handle.handed.row_factory = dict_row

    rig.acts["rows"] = act
    async with rig.started():
        await rig.warm_up()
        assert set(await rig.deliver([rig.claim("rows") for _ in range(10)])) == {"applied"}
    assert found == {tuple_row}


@pytest.mark.req("ORD-02")
@pytest.mark.parametrize("rig", ["projection"], indirect=True)
async def test_revisions_keep_their_order_across_transactions(rig):
    """Cutting a call creates no gap. While a revision runs, its successors take no connection and other keys finish."""
    rig.acts["cut"] = lambda handle: handle.savepoint("select 1")
    async with rig.started():
        held, others = (
            [parcels.event(key, number, "hang" if (key, number) == ("a", 2) else "cut") for number in range(10, 0, -1)]
            for key in "ab"
        )
        call = asyncio.create_task(rig.deliver(held + others))
        await eventually_async(lambda: held[-2].fence.event_id in rig.calls, what="the second revision")
        await eventually_async(lambda: len(rig.effects(others)) == 10 or rig.kernel.rows(WAITING), what="the other key")
        assert not rig.kernel.rows(WAITING)
        assert rig.effects(held) == ids(held[-1:])
        rig.release.set()
        assert await call == ["applied"] * 20
    assert rig.kernel.count("projection_gaps") == 0


@pytest.mark.parametrize("kind", ["psycopg", "psycopg-async", "django", "sqlalchemy", "asyncpg"])
async def test_fewer_connections_than_asked_for(kind, database):
    """The role may open three connections, and every event is still applied on its first attempt."""
    role, admin = f"limited_{uuid4().hex}", database.connect(autocommit=True)
    admin.execute(
        f"create role {role} login password 'x' connection limit 3 in role seapost_consumer, pg_write_all_data"
    )
    try:
        async with rig_of(kind, database, make_conninfo(database.dsn, user=role, password="x")) as rig, rig.started():
            rig.acts["slow"] = lambda handle: handle.sql("select pg_sleep(0.06)")
            assert await rig.deliver([rig.claim("slow") for _ in range(10)]) == ["applied"] * 10
    finally:
        admin.execute(f"drop role {role}")


@pytest.mark.parametrize("rig", ["psycopg"], indirect=True)
async def test_a_custom_adapter_needs_a_link(rig, database, capsys):
    """Without one no handler runs, and the log names the remedy."""
    has_link = False

    class Custom(Transactions):
        threads = 2

        @contextmanager
        def open(self):
            with psycopg.connect(database.dsn) as connection:
                link = {"link": Link(connection)} if has_link else {}
                yield SimpleNamespace(handed=connection, flush=lambda: None, **link)

        def close(self):
            pass

    rig.transactions, rig.acts["undo"] = Custom(), lambda handle: handle.sql("rollback")
    claims = [rig.claim(word) for word in ("apply", "apply", "apply", "undo")]
    async with rig.started():
        assert await rig.deliver(claims) == ["dependency_unavailable"] * 4
    SINK.flush()
    assert "seapost.inbox.link.Link(connection)" in capsys.readouterr().err
    assert rig.effects(claims) == []
    has_link = True
    async with rig.started():
        for _ in range(2):
            assert await rig.deliver(claims) == ["applied"] * 3 + ["dependency_unavailable"]
    assert rig.effects(claims) == ids(claims[:3])
