"""Lets an inbox perform its effect for several waiting events in one call (DJG-05).

Celery's relay uses this to publish a batch of messages without waiting for the broker after each one.

For example, 50 jobs wait, and `effects/runner.py` passes them all to `function`. If that returns the positions 0 to 47,
those jobs get receipts, and the runner calls the inbox's usual effect for each of the last two.
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class Sharing:
    """A function for a batch of events. Those that it skips go to the usual effect, one by one, in the same attempt.

    Attributes:
        function: runs in a thread, and returns the positions of the events that it has performed.
        is_ready: whether to call it now.
        size_max: the most events of a call.
        unrecorded_max: the most events that have started and have no outcome stored. A crash repeats only those.
    """

    function: Callable[[list[Any]], Collection[int]]
    is_ready: Callable[[], bool]
    size_max: int
    unrecorded_max: int
