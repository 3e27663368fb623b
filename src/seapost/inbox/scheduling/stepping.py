"""Awaits a coroutine one step at a time, where a step is the code from one suspension to the next.

A plain `await` gives no control between those steps. `Starvation` uses this module to time each step, which shows how
long a coroutine blocks the event loop. `HandlerTransaction` uses it to run each handler with context variables of its
own, without starting an asyncio task for it.
"""

from collections.abc import Callable, Coroutine, Generator, Iterable
from types import coroutine
from typing import Any


@coroutine
def stepped(
    call: Coroutine[Any, Any, object],
    run: Callable[..., object],
    pause: Callable[[], Iterable[object]] = tuple,
) -> Generator[Any, None, object]:
    """Await `call` in this asyncio task, and return its result.

    Args:
        run: performs one step. It gets `(resume, value)`, and must return `resume(value)`.
        pause: is called before each step, which waits for whatever it yields.
    """
    awaited: tuple[object, ...] = ()
    while True:
        resume, value = call.send, None
        try:
            yield from awaited
            yield from pause()
        except BaseException as error:  # noqa: BLE001 - such as a cancellation, which the call must receive
            resume, value = call.throw, error
        try:
            awaited = (run(resume, value),)
        except StopIteration as stop:
            return stop.value
