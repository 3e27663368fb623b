"""The event loop of `dispatch` and `serve`, and an exit that a hung handler cannot prevent."""

import asyncio
import atexit
import gc
import os
import sys
from collections.abc import Coroutine
from enum import StrEnum
from importlib.util import find_spec
from threading import Timer, current_thread, main_thread
from time import thread_time
from typing import Any, Final

from seapost.model.errors import InvalidSetting
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.relay import RELAY
from seapost.telemetry.sink import SINK

CLEANUP_SECONDS: Final = 5.0
COLLECT_SECONDS: Final = 30.0
"""Python seldom collects its oldest generation, where the reference cycles of a long job end up."""
PAUSE_PER_COLLECTION: Final = 1_000


class Loop(StrEnum):
    """The values of `--loop`."""

    AUTO = "auto"
    ASYNCIO = "asyncio"


def run_worker[ResultT](main: Coroutine[Any, Any, ResultT], loop: Loop) -> ResultT:
    """Like `asyncio.run`, but does not wait forever for a task or executor thread that a handler left running."""
    if current_thread() is not main_thread():
        main.close()
        raise RuntimeError("run() handles signals and must be called in the main thread; use `async with` instead.")
    timers: list[Timer] = []

    async def bounded() -> ResultT:
        collector = asyncio.create_task(_collect_garbage())
        try:
            return await main
        finally:
            collector.cancel()
            timers.append(exit_after(CLEANUP_SECONDS, "a handler's task or thread did not end"))

    try:
        is_unpatched = asyncio.run.__module__.startswith("asyncio.")  # nest_asyncio replaces it, and refuses uvloop
        if loop is Loop.AUTO and is_unpatched and find_spec("uvloop") is not None:
            import uvloop  # noqa: PLC0415 - not available on every platform

            return uvloop.run(bounded())
        return asyncio.run(bounded())
    except ValueError as error:  # uvloop's; a patched program that gets past it is left alone
        if "gevent.monkey" in sys.modules and "main thread" in str(error):
            raise InvalidSetting(
                "A worker cannot handle signals under gevent's monkey patching. Skip patch_all() in this process."
            ) from error
        raise
    finally:
        for timer in timers:
            timer.cancel()


def exit_after(seconds: float, reason: str) -> Timer:
    """End the process with exit code 1 unless the timer is cancelled. Open transactions roll back; leases expire."""
    from seapost.telemetry.logging import get_logger  # noqa: PLC0415 - slow to import, and `--help` loads this module

    def exit_now() -> None:
        get_logger("seapost.cli").error(LogEvent.EXIT_FORCED, reason=reason)
        RELAY.flush(1.0)
        SINK.flush()
        os._exit(1)

    timer = Timer(seconds, exit_now)
    timer.daemon = True
    timer.start()
    return timer


def freeze_loaded() -> None:
    """What is loaded stays to the end, and each look of the collector would stop the process for about 50 ms."""
    gc.freeze()
    atexit.register(gc.unfreeze)  # or a module's open file would never be closed, and lose what it has buffered


async def _collect_garbage() -> None:
    """Collect at intervals, in a thousandth of the time at most."""
    seconds = 0.0
    while gc.isenabled():
        await asyncio.sleep(max(COLLECT_SECONDS, PAUSE_PER_COLLECTION * seconds))
        started_at = thread_time()
        gc.collect()
        seconds = thread_time() - started_at
