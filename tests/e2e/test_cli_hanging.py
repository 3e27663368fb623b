"""SIGTERM ends a process whatever its handler is doing."""

import signal

import pytest

from tests.kit.eventually import eventually

MODULE = """
import asyncio, pathlib, time
from seapost import Inbox
from seapost.runtime import signals
from seapost.runtime.lifecycle import event_loop
from shop import OrderPlaced

event_loop.CLEANUP_SECONDS = signals.BLOCKED_SECONDS = 1
inbox = Inbox("billing")

@inbox.consumer(OrderPlaced)
{} bill(transaction, event):
    pathlib.Path("entered").touch()
    {}
"""


@pytest.mark.req("F16")
@pytest.mark.parametrize(
    ("keyword", "body", "loop", "code"),
    [
        ("def", "time.sleep(3600)", "asyncio", 9),
        ("async def", "await asyncio.to_thread(time.sleep, 3600)", "auto", 1),
        ("async def", "time.sleep(3600)", "auto", 1),
    ],
    ids=["thread", "executor", "blocked loop"],
)
def test_one_signal_ends_the_process(shop, keyword, body, loop, code):
    """Where an orderly exit is impossible, the log says why."""
    (shop.folder / "hanging.py").write_text(MODULE.format(keyword, body))
    shop.append("one")
    with shop.start(
        "dispatch", "--app", "hanging:inbox", "--loop", loop, SEAPOST_DISPATCHER_DRAIN_SECONDS="0"
    ) as worker:
        eventually((shop.folder / "entered").exists)
        worker.signal(signal.SIGTERM)
        finished = worker.finish()
    assert (finished.code, "process.exit_forced" in repr(finished)) == (code, code == 1)
