"""Reports from a request that is still running, so that a slow event holds neither its batch nor a slot (DLV-21).

A report is an optimization. The request still ends with one outcome per delivery, so a report may be lost, and a
transport or consumer need not send any. A request that ends quickly sends none.
"""

import asyncio
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import contextmanager
from time import monotonic
from typing import Final, NamedTuple
from uuid import UUID

from seapost.model.outcome import Outcome

SLOW_SECONDS: Final = 0.2
"""An event that has run this long is slow."""
LONG_SECONDS: Final = 1.0
"""A request that has run this long reports even without a slow event."""
LOOK_SECONDS_MIN: Final = 0.05
LOOK_SECONDS_MAX: Final = 0.5
LOOKS_PER_AGE: Final = 5


class Progress(NamedTuple):
    """What has changed since a request's last report. A delivery that no report has named still waits for capacity."""

    finished: Mapping[UUID, Outcome]
    started: Sequence[UUID]


OnProgress = Callable[[Progress], None]
Look = Callable[[], tuple[Mapping[UUID, Outcome], Mapping[UUID, float]]]
"""Returns all outcomes so far, and the monotonic time at which each running event started."""


@contextmanager
def reporting(on_progress: OnProgress | None, look: Look) -> Generator[None]:
    """Report the changes that `look` shows while the block runs."""
    if on_progress is None:
        yield
        return
    loop, began_at = asyncio.get_running_loop(), monotonic()
    ended: set[UUID] = set()
    begun: set[UUID] = set()

    def report() -> None:
        nonlocal timer
        now = monotonic()
        delay = min(max((now - began_at) / LOOKS_PER_AGE, LOOK_SECONDS_MIN), LOOK_SECONDS_MAX)
        timer = loop.call_later(delay, report)  # noqa: F821 - deleted only after the timer is cancelled
        outcomes, running = look()
        if now - began_at >= LONG_SECONDS or now - min(running.values(), default=now) >= SLOW_SECONDS:
            finished = {event_id: outcome for event_id, outcome in outcomes.items() if event_id not in ended}
            ended.update(finished)
            started = [event_id for event_id in running if event_id not in begun and event_id not in ended]
            begun.update(started)
            if finished or started:
                on_progress(Progress(finished, started))

    timer = loop.call_later(SLOW_SECONDS, report)
    try:
        yield
    finally:
        timer.cancel()
        del report  # it refers to itself, which would keep the request's envelopes until the next garbage collection
