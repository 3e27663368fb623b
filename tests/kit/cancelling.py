"""Cancels a call at each of its awaits in turn, as `asyncio.timeout` does when a process resumes after a pause.

Each await is cancelled twice: while it waits, and when its result is ready but the task has not resumed. The second
is where a connection or a slot has already been handed over. The awaits of tasks that the call starts count too.
"""

import asyncio
import contextvars
import gc
import itertools
import traceback
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

SECONDS_MAX = 20.0
POINTS_MAX = 1_000

_RUN: contextvars.ContextVar[_Run | None] = contextvars.ContextVar("cancelled_run", default=None)


class _Run:
    """One call, which is cancelled at its `point`th opportunity."""

    def __init__(self, point: int) -> None:
        self.left = point
        self.task: asyncio.Task[Any] | None = None
        self.place: str | None = None
        self.started: list[asyncio.Task[Any]] = []

    def suspended(self, coroutine: Coroutine, awaited: asyncio.Future | None) -> None:
        if self.task is None or self.task.done() or self.left < 0:
            return
        self.left -= 1
        if self.left < 0:
            self._cancel("while waiting", coroutine)
        elif awaited is not None:
            self.left -= 1
            if self.left < 0:  # this callback precedes the one that resumes the task
                awaited.add_done_callback(lambda _: self._cancel("with the result ready", coroutine))

    def _cancel(self, when: str, coroutine: Coroutine) -> None:
        if self.task.cancel():
            frames = []
            while (frame := getattr(coroutine, "cr_frame", None)) is not None:
                frames.append((frame, frame.f_lineno))
                coroutine = coroutine.cr_await
            self.place = f"{when}, at\n{''.join(traceback.StackSummary.extract(frames).format())}"


class _Watched(Coroutine):
    """Reports each suspension of a coroutine to its run."""

    def __init__(self, coroutine: Coroutine, run: _Run) -> None:
        self._coroutine, self._run = coroutine, run

    def send(self, value):
        awaited = self._coroutine.send(value)
        self._run.suspended(self._coroutine, awaited)
        return awaited

    def throw(self, *error):
        awaited = self._coroutine.throw(*error)
        self._run.suspended(self._coroutine, awaited)
        return awaited

    def __await__(self):
        raise NotImplementedError("only a task drives it")

    def __getattr__(self, name):
        return getattr(self._coroutine, name)


def _task(loop, coroutine, **options):
    context = options.get("context")
    run = _RUN.get() if context is None else context.get(_RUN)
    if run is None:
        return asyncio.Task(coroutine, loop=loop, **options)
    run.started.append(asyncio.Task(_Watched(coroutine, run), loop=loop, **options))
    return run.started[-1]


async def cancel_at_each_await(
    call: Callable[[], Awaitable[object]],
    full_capacity: Callable[[], Awaitable[object]],
    *,
    before: Callable[[], Awaitable[object]] | None = None,
    keeps_tasks: bool = False,
) -> int:
    """Cancel `call` at each await in turn, and return the number of cancellations.

    Args:
        call: must raise `CancelledError` promptly when it is cancelled.
        full_capacity: runs after each cancellation; it fails or hangs unless everything was released.
        before: runs before each call, for example to start without a connection.
        keeps_tasks: the call may start tasks that outlive it, such as the reader of a shared connection.
    """

    async def calling():
        await call()

    loop = asyncio.get_running_loop()
    factory, cancelled = loop.get_task_factory(), 0
    loop.set_task_factory(_task)
    gc.disable()  # a finalizer must not do the releasing
    try:
        for point in itertools.count():
            assert point < POINTS_MAX, "the call never ends"
            if before is not None:
                await before()
            run, context = _Run(point), contextvars.copy_context()
            context.run(_RUN.set, run)
            run.task = task = loop.create_task(calling(), context=context)
            await asyncio.wait([task], timeout=SECONDS_MAX)
            assert task.done(), f"the call hangs after a cancellation {run.place}"
            if run.place is None:
                task.result()
                if run.left >= 0:
                    return cancelled
                continue
            cancelled += 1
            try:
                assert task.cancelled(), f"the call ignored its cancellation: {task.exception()!r}"
                async with asyncio.timeout(SECONDS_MAX):
                    await full_capacity()
                if not keeps_tasks:
                    _, left = await asyncio.wait(run.started, timeout=SECONDS_MAX)
                    assert not left, f"the call left tasks behind: {left}"
            except Exception as error:
                error.add_note(f"after cancellation {point}, {run.place}")
                raise
    finally:
        gc.enable()
        loop.set_task_factory(factory)
