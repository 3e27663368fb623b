"""The readiness check of inboxes tells a busy event loop from a database that hangs."""

import asyncio
import time

import pytest

from seapost.server.probe import Probe


async def test_a_stall_of_the_event_loop_fails_no_check():
    """The stall is longer than the timeout, and the check needs further turns after it."""

    async def check():
        await asyncio.sleep(0)
        time.sleep(1.1)  # noqa: ASYNC251 - other work on the loop
        for _ in range(10):
            await asyncio.sleep(0)

    assert await Probe([check], 1).failure() is None


@pytest.mark.parametrize("stall_seconds", [0, 0.1])
async def test_a_check_that_hangs_fails_and_is_cancelled(stall_seconds):
    """On a busy loop, that takes three timeouts instead of all the steps."""
    cancelled, turns = asyncio.Event(), 0

    async def check():
        try:
            await asyncio.Event().wait()
        finally:
            cancelled.set()

    asked = asyncio.create_task(Probe([check], 0.05).failure())
    while stall_seconds and not asked.done():
        time.sleep(stall_seconds)  # noqa: ASYNC251 - other work on the loop
        await asyncio.sleep(0)
        turns += 1
    assert isinstance(await asked, TimeoutError)
    assert turns < 20
    await asyncio.wait_for(cancelled.wait(), 20)
