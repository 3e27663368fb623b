"""A pool keeps all of its connections wherever one of its callers is cancelled."""

import asyncio

import pytest

from seapost.database import checkout
from seapost.database.cancellation import abort_on_cancel
from seapost.database.pool import open_pool
from tests.kit.cancelling import cancel_at_each_await


async def query(pool):
    """Run a transaction, as the store does."""
    async with pool.connection() as connection:
        await abort_on_cancel(connection, connection.execute("select 1"))


async def return_in_a_transaction(pool):
    """The pool has to roll back."""
    connection = await pool.getconn()
    try:
        await abort_on_cancel(connection, connection.execute("select 1"))
    finally:
        await pool.putconn(connection)


async def wait_for_a_connection(pool):
    """The cancellation can arrive together with the connection."""

    async def hold():
        async with pool.connection():
            is_held.set()
            for _ in range(5):
                await asyncio.sleep(0)

    is_held = asyncio.Event()
    holder = asyncio.create_task(hold())
    await is_held.wait()
    await pool.putconn(await pool.getconn())
    await asyncio.wait([holder])


async def hand_over(pool):
    """Return each connection at the moment when another caller starts to wait for it."""

    async def take_twice():
        for _ in range(2):
            async with pool.connection():
                await asyncio.sleep(0)

    async with asyncio.TaskGroup() as group:
        for _ in range(pool.max_size + 2):
            group.create_task(take_twice())


@pytest.mark.req("F16")
@pytest.mark.parametrize(
    ("call", "checks_freeze"),
    [
        (hand_over, False),
        (wait_for_a_connection, False),
        (query, False),
        (query, True),
        (return_in_a_transaction, False),
    ],
)
async def test_cancellation_leaks_no_connection(empty_database, monkeypatch, call, checks_freeze):
    """While waiting, checking, committing, rolling back or handing a connection to the next caller."""
    monkeypatch.setattr(checkout, "FREEZE_CHECK_SECONDS", 0 if checks_freeze else 600)

    async def full_capacity():
        await query(pool)

    async with open_pool(empty_database.dsn, part="test", size_min=1, size_max=1, wait_seconds=10) as pool:
        await pool.wait()
        assert await cancel_at_each_await(lambda: call(pool), full_capacity)


async def test_a_cancelled_caller_does_not_raise_the_minimum_size(empty_database, monkeypatch):
    """A caller raises it briefly to open a connection, and may have to wait for the pool's lock to lower it."""
    pool = open_pool(empty_database.dsn, part="test", size_min=1, size_max=8)
    resize = pool.resize

    async def contended(*sizes):
        await asyncio.sleep(0)
        await resize(*sizes)

    async def is_restored():
        assert pool.min_size == 1

    monkeypatch.setattr(pool, "resize", contended)
    async with pool:
        assert await cancel_at_each_await(lambda: pool._grow(pool.min_size + 1), is_restored)
