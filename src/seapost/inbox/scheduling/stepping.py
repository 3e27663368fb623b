"""Awaits a coroutine one step at a time, where a step is the code from one suspension to the next.

`Starvation` uses this to time each step, and `HandlerTransaction` to run each step with its own context variables.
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
