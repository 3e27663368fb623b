"""A quicker way to perform an inbox's effect, for several waiting events in one call (DJG-05)."""

from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class Sharing:
    """The events that `function` leaves then get the inbox's own effect, one by one and in the same attempt.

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
