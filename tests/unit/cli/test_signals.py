"""The order to stop: the first signal drains, the second urges, the third gives up."""

import asyncio
import os
import signal

import pytest

from seapost.runtime.signals import interruptible, stop_signals


async def _cancelled() -> None:
    """Wait until the running task is cancelled, and take it back."""
    with pytest.raises(asyncio.CancelledError):
        await asyncio.Event().wait()
    task = asyncio.current_task()
    assert task is not None
    task.uncancel()


@pytest.mark.req("F16")
async def test_two_signals_are_passed_on_and_the_third_cancels() -> None:
    """The worker hears the order twice; who signals a third time does not wait any longer."""
    heard: asyncio.Queue[str] = asyncio.Queue()
    with stop_signals() as orders:
        orders.passed_to(lambda: heard.put_nowait("stop"))
        for number in (signal.SIGTERM, signal.SIGINT):
            os.kill(os.getpid(), number)
            assert await heard.get() == "stop"
        os.kill(os.getpid(), signal.SIGTERM)
        await _cancelled()
    assert heard.empty()
    assert orders.gave_up


@pytest.mark.req("F16")
async def test_a_signal_before_there_is_work_ends_at_once() -> None:
    """Before anything can be held, the first signal simply ends the start."""
    with stop_signals() as orders:
        os.kill(os.getpid(), signal.SIGTERM)
        await _cancelled()
    assert orders.count == 1
    assert not orders.gave_up


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
@pytest.mark.parametrize("is_ignored", [False, True], ids=["heard", "ignored"])
def test_an_order_to_end_interrupts_even_where_ctrl_c_is_ignored(number: int, *, is_ignored: bool) -> None:
    """As in the background of a script; afterwards every handler is the former one."""
    former = {one: signal.getsignal(one) for one in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)}
    signal.signal(signal.SIGINT, signal.SIG_IGN if is_ignored else signal.default_int_handler)
    signal.signal(signal.SIGHUP, signal.SIG_DFL)  # whoever runs the tests under nohup has it ignored
    try:
        with interruptible(), pytest.raises(KeyboardInterrupt):
            os.kill(os.getpid(), number)
    finally:
        for one in (signal.SIGINT, signal.SIGHUP):
            signal.signal(one, former[one])
    assert {one: signal.getsignal(one) for one in former} == former
