"""Awaits a coroutine one step at a time, so that the caller can surround each step."""

from collections.abc import Callable, Coroutine, Generator, Iterable
from types import coroutine
from typing import Any


@coroutine
def stepped(
    call: Coroutine[Any, Any, object],
    run: Callable[..., object],
    pause: Callable[[], Iterable[object]] = tuple,
) -> Generator[Any, None, object]:
    """Await `call` in this task. Each step awaits what `pause` yields, and is then taken by `run(resume, value)`."""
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
