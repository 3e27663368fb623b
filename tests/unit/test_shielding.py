"""Work that fails after its caller was cancelled logs nothing, because its exception may hold a secret."""

import asyncio
import gc

import pytest

from seapost.database.cancellation import shielded, to_completion

pytestmark = pytest.mark.req("F16")


@pytest.mark.parametrize("wait", [to_completion, lambda work: shielded(asyncio.create_task(work))])
async def test_work_goes_on_and_its_failure_is_not_logged(caplog, wait):
    """`asyncio.shield` logs it at once, and an exception that nobody reads is logged by the garbage collector."""
    started, cancelled, failing = asyncio.Event(), asyncio.Event(), asyncio.Event()

    async def work():
        started.set()
        await cancelled.wait()
        for _ in range(5):
            await asyncio.sleep(0)
        failing.set()
        raise ValueError("hunter2")

    caller = asyncio.create_task(wait(work()))
    await started.wait()
    caller.cancel()
    cancelled.set()
    await failing.wait()
    with pytest.raises(asyncio.CancelledError):
        await caller
    del caller
    for _ in range(5):
        await asyncio.sleep(0)
    gc.collect()
    assert caplog.text == ""
