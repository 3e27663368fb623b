"""Threads for synchronous task handlers."""

import asyncio
import queue
import threading
from collections.abc import Callable
from concurrent.futures import Future

from orbit.sdk.callbacks import handler_context


class HandlerThreads:
    """A pool of daemon threads. `ThreadPoolExecutor` would let a hung handler keep the process from exiting."""

    def __init__(self) -> None:
        self._jobs: queue.SimpleQueue[tuple[Callable[[], object], Future[object]] | None] = queue.SimpleQueue()
        self._started: int = 0
        self._busy: int = 0

    async def call(self, function: Callable[[], object]) -> object:
        """Run a function in a free thread, starting one if necessary. The caller limits concurrency."""
        if self._busy == self._started:
            threading.Thread(target=self._work, name=f"orbit-task-{self._started}", daemon=True).start()
            self._started += 1
        future: Future[object] = Future()
        self._jobs.put((function, future))
        self._busy += 1
        try:
            return await asyncio.wrap_future(future)
        finally:
            self._busy -= 1

    def close(self) -> None:
        """End each thread once it is idle."""
        for _ in range(self._started):
            self._jobs.put(None)

    def _work(self) -> None:
        while (job := self._jobs.get()) is not None:
            function, future = job
            if not future.set_running_or_notify_cancel():
                continue
            try:
                future.set_result(handler_context().run(function))
            except StopIteration as error:  # an asyncio future cannot carry it and would never complete
                failure = RuntimeError("the handler raised StopIteration")
                failure.__cause__ = error
                future.set_exception(failure)
            except BaseException as error:  # noqa: BLE001 - raised again in the caller
                future.set_exception(error)
            del job, function, future  # an idle thread must not keep the result, or the variables of a traceback
