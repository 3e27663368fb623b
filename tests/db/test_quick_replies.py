"""A pool's kept reader and spare connection change neither results, nor cancellation, nor what stays open."""

import asyncio
import errno
import os
import select
from pathlib import Path

import psycopg
import pytest
import uvloop
from psycopg_pool import AsyncConnectionPool, PoolClosed

from seapost.database import quick_replies
from seapost.database.pool import open_pool
from tests.kit.eventually import eventually_async

SLEEP = "do $$ begin raise warning 'started'; perform pg_sleep(600); end $$"


@pytest.fixture(params=[asyncio.new_event_loop, uvloop.new_event_loop], ids=["asyncio", "uvloop"])
def on_pool(request, database):
    """Run a function on an open pool of one connection, and require that it leaves no descriptor open."""

    async def opened(function, **options):
        async with open_pool(database.dsn, part="replies", size_max=1, autocommit=True, **options) as pool:
            await function(pool)

    def run(function, **options):
        with asyncio.Runner(loop_factory=request.param) as runner:
            runner.run(opened(lambda pool: pool.wait()))  # the loop opens some of its own on first use
            before = descriptors()
            runner.run(opened(function, **options))
            assert descriptors() <= before

    return run


def descriptors():
    """How many this process has open."""
    return len(list(Path("/dev/fd").iterdir()))


async def value(connection, query, *arguments):
    """The first value of a query."""
    return (await (await connection.execute(query, arguments or None)).fetchone())[0]


async def backend_of(pool):
    """The process ID behind the pool's next connection."""
    async with pool.connection() as connection:
        return await value(connection, "select pg_backend_pid()")


@pytest.mark.req("DLV-14")
@pytest.mark.parametrize("has_descriptors", [True, False])
def test_results_errors_and_timeouts_are_the_drivers(on_pool, monkeypatch, has_descriptors):
    """The connection stays usable, also if no descriptor is left for the reader."""

    def refuse(_descriptor):
        raise OSError(errno.EMFILE, "Too many open files")

    async def use(pool):
        async with pool.connection() as connection:
            with pytest.raises(psycopg.errors.DivisionByZero):
                await connection.execute("select 1 / 0")
            deadline = asyncio.timeout(None)
            connection.add_notice_handler(lambda _notice: deadline.reschedule(0))
            with pytest.raises(TimeoutError):
                async with deadline:
                    await connection.execute(SLEEP)
            assert asyncio.current_task().cancelling() == 0
            for text in ("x" * 2_000_000, *"abc"):
                assert await value(connection, "select %s", text) == text
            await connection.execute("create temporary table numbers (n int)")
            await connection.cursor().executemany("insert into numbers values (%s)", [(1,), (2,)])
            async with connection.cursor().copy("copy numbers from stdin") as copy:
                await copy.write_row((4,))
            assert await value(connection, "select sum(n) from numbers") == 7

    if not has_descriptors:
        monkeypatch.setattr(quick_replies, "_Reader", refuse)
    on_pool(use)


def test_one_reader_serves_every_statement(on_pool, monkeypatch):
    """The standard loop reports a socket once more after its reply was read."""
    readers, reader = [], quick_replies._Reader
    monkeypatch.setattr(quick_replies, "_Reader", lambda descriptor: readers.append(descriptor) or reader(descriptor))

    async def use(pool):
        for _ in range(20):
            await backend_of(pool)
            await asyncio.sleep(0)

    on_pool(use)
    assert len(readers) == 1


def test_a_statement_ends_when_its_connection_is_closed(on_pool):
    """No timer wakes the wait."""

    async def use(pool):
        async with pool.connection() as connection:
            started = asyncio.Event()
            connection.add_notice_handler(lambda _notice: started.set())
            running = asyncio.create_task(connection.execute(SLEEP))
            await started.wait()
            await connection.close()
            with pytest.raises(psycopg.OperationalError):
                await running

    on_pool(use)


def test_a_statement_ends_when_the_server_says_why_and_resets_the_connection(on_pool, database):
    """A restart does so to a statement that it has not read. It takes two reads, and uvloop reports a reset once."""

    async def use(pool):
        def reset():
            os.write(connection.fileno(), b"S")  # unread input turns the server's close into a reset
            with database.connect(autocommit=True) as admin:
                admin.execute("select pg_terminate_backend(%s)", (connection.info.backend_pid,))
            (poller := select.poll()).register(connection.fileno(), select.POLLHUP)
            poller.poll(10_000)

        async with pool.connection() as connection, asyncio.timeout(20):
            connection.add_notice_handler(lambda _notice: asyncio.get_running_loop().call_soon(reset))
            with pytest.raises(psycopg.OperationalError):
                await connection.execute(SLEEP)

    on_pool(use)


def test_a_terminated_idle_connection_is_no_longer_watched_and_is_replaced(on_pool, database):
    """Its socket stays readable, which would keep the loop spinning."""

    async def use(pool):
        async with pool.connection() as connection:
            first = await value(connection, "select pg_backend_pid()")
        with database.connect(autocommit=True) as admin:
            admin.execute("select pg_terminate_backend(%s)", (first,))
        await eventually_async(lambda: not connection._reader.is_open)
        assert await backend_of(pool) != first

    on_pool(use)


def test_the_spare_connection_is_counted_aged_and_closed_like_any_idle_one(on_pool):
    """The pool behaves as if psycopg had it."""

    async def use(pool):
        first = await backend_of(pool)
        assert pool.get_stats()["pool_available"] == 1
        await pool.wait()
        assert await backend_of(pool) == first
        pool.max_lifetime = 0
        async with pool.connection() as connection:
            connection._expire_at = 0  # psycopg fixes it when it connects
        assert connection.closed
        pool.max_lifetime = 3_600
        async with pool.connection() as connection:
            pass
        await pool.close()
        assert connection.closed
        with pytest.raises(PoolClosed):
            await pool.getconn()

    on_pool(use)


@pytest.mark.skipif(not hasattr(AsyncConnectionPool, "drain"), reason="needs psycopg-pool 3.3")
def test_drain_and_check_reach_the_spare_connection(on_pool, database):
    """`drain` replaces it whether it is idle or in use, and `check` finds it broken."""

    async def use(pool):
        idle = await backend_of(pool)
        await pool.drain()
        async with pool.connection() as connection:
            assert await value(connection, "select pg_backend_pid()") != idle
            await pool.drain()
        assert connection.closed
        with database.connect(autocommit=True) as admin:
            admin.execute("select pg_terminate_backend(%s, 30000)", (await backend_of(pool),))
        await pool.check()
        assert pool.get_stats()["connections_lost"] == 1

    on_pool(use)


def test_a_pool_without_a_minimum_keeps_no_spare(on_pool, monkeypatch):
    """Many idle inboxes hold no connection."""
    monkeypatch.setattr("seapost.database.pool.IDLE_SECONDS", 0.05)

    async def use(pool):
        await backend_of(pool)
        await eventually_async(lambda: pool.get_stats()["pool_size"] == 0)

    on_pool(use, size_min=0)
