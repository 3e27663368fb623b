"""Runs the application's callbacks to completion (SDK-09).

A call that returns has not always done its work: it may have made a coroutine, a future or a generator. Decorators hide
this from inspection, so the returned value decides. Awaitables and futures are waited for; generators are refused.
"""

import asyncio
import inspect
import logging
import threading
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator
from concurrent.futures import Future
from contextlib import AsyncContextDecorator, ContextDecorator
from contextvars import Context, copy_context
from typing import Final, cast

from orbit.sdk.forks import IN_HANDLER
from orbit.sdk.log_relay import RELAY

for _name in ("orbit.sdk.runner", "orbit.sdk.consumer"):
    logging.getLogger(_name).addFilter(RELAY)

CANCEL_SECONDS: Final = 5.0
"""How long a cancelled callback may take to clean up before the consumer ends without it."""

_LAZY: Final = (Generator, AsyncGenerator, ContextDecorator, AsyncContextDecorator)
"""What a function that contains `yield` returns, bare or under `contextmanager`, without running its body."""


def check_callback(name: str, callback: object) -> None:
    """Raise TypeError if the callback is not callable or is a generator function."""
    if not callable(callback):
        raise TypeError(f"{name} must be callable, not {type(callback).__name__}")
    for function in (callback, type(callback).__call__):
        if inspect.isfunction(function) and function.__code__.co_flags & inspect.CO_ITERABLE_COROUTINE:
            return  # `types.coroutine` makes its generator awaitable
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"{name} must not be a generator function: calling it does not run its body")


def handler_context() -> Context:
    """The context variables of one handler call, which the next does not see."""
    context = copy_context()
    context.run(IN_HANDLER.set, True)  # noqa: FBT003
    return context


def is_pending(name: str, result: object) -> bool:
    """Whether what a callback returned must be waited for. Raises TypeError for a generator."""
    if result is None:
        return False
    if inspect.isawaitable(result) or isinstance(result, Future):
        return True
    if isinstance(result, _LAZY):
        raise TypeError(f"{name} must not return a generator: its body has not run")
    return False


async def complete(name: str, result: object) -> object:
    """Wait for what a callback returned, and for what that returns in turn; gives the final value."""
    IN_HANDLER.set(True)
    while is_pending(name, result):
        if isinstance(result, Future):
            result = asyncio.wrap_future(cast("Future[object]", result))
        result = await cast("Awaitable[object]", result)
    return result


class CallbackLoop:
    """The event loop on which a threaded consumer runs awaitables; its daemon thread starts with the first one.

    All callbacks share it, because asynchronous pools, clients and locks belong to the loop that first used them.

    Args:
        on_exit: receives a SystemExit or KeyboardInterrupt that a task raised through the loop.
    """

    def __init__(self, on_exit: Callable[[BaseException], None]) -> None:
        self._on_exit = on_exit
        self._lock = threading.Lock()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._closed: Future[None] = Future()
        self._thread = threading.Thread(target=self._run, name="orbit-handler-loop", daemon=True)

    @property
    def is_current(self) -> bool:
        """The caller runs on this loop."""
        return threading.current_thread() is self._thread

    def complete(self, name: str, result: object) -> None:
        """Block until what a callback returned has completed; raise what it raises."""
        if not is_pending(name, result):
            return
        with self._lock:
            if self._closed.done():
                raise RuntimeError(f"the consumer ended before {name} could run")
            if self._loop is None:
                self._loop = asyncio.new_event_loop()
                self._thread.start()
            future = asyncio.run_coroutine_threadsafe(complete(name, result), self._loop)
        future.result()

    def close(self) -> None:
        """Cancel what still runs, and wait at most `CANCEL_SECONDS` for it."""
        with self._lock:
            self._closed.set_result(None)
        if self._loop is not None:
            self._thread.join(CANCEL_SECONDS)

    def _run(self) -> None:
        loop = cast("asyncio.AbstractEventLoop", self._loop)
        with asyncio.Runner(loop_factory=lambda: loop):  # on exit it cancels the remaining tasks and closes the loop
            closed = asyncio.wrap_future(self._closed, loop=loop)
            while not closed.done():
                try:
                    loop.run_until_complete(closed)
                except (SystemExit, KeyboardInterrupt) as error:
                    self._on_exit(error)
