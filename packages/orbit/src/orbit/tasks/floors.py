"""Per-queue lower bounds that let worker claims skip the dead index entries of claimed tasks.

A claimed task leaves an entry in the index of ready tasks until vacuum removes it, which an old snapshot prevents. A
claim therefore starts where the previous one found its first task (TSK-09, like LSE-35). The bound is only a hint: a
task whose submission committed late may lie before it. An unbounded claim runs at least every two seconds, and
immediately (at most once per second) after a bounded one finds nothing.
"""

import time
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from orbit.model.limits import UNBOUNDED_CLAIM_SECONDS, UNBOUNDED_CLAIM_SECONDS_MIN

QUEUES_MAX: Final = 1024
"""Size of the LRU cache of bounds; an eviction costs one unbounded claim."""

Key = tuple[bytes, str]
"""Digest of the worker's token and name of the queue."""


@dataclass(slots=True)
class _Floor:
    available_from: datetime
    unbounded_at: float


class ClaimFloors:
    """The bounds of one process."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._floors: OrderedDict[Key, _Floor] = OrderedDict()

    def bound(self, key: Key) -> datetime | None:
        """Return the lowest `available_at` to scan, or None for no bound."""
        floor = self._floors.get(key)
        if floor is None or self._clock() - floor.unbounded_at >= UNBOUNDED_CLAIM_SECONDS:
            return None
        return floor.available_from

    def may_rescan(self, key: Key) -> bool:
        """Whether a bounded claim that found nothing may be repeated without bound at once."""
        floor = self._floors.get(key)
        return floor is None or self._clock() - floor.unbounded_at >= UNBOUNDED_CLAIM_SECONDS_MIN

    def note(self, key: Key, *, bounded: bool, first: datetime | None) -> None:
        """Remember a claim: whether it had a bound, and when the first task that it took became available."""
        floor = self._floors.get(key)
        if first is None:
            if floor is not None and not bounded:
                floor.unbounded_at = self._clock()
            return
        unbounded_at = floor.unbounded_at if bounded and floor is not None else self._clock()
        self._floors[key] = _Floor(first, unbounded_at)
        self._floors.move_to_end(key)
        if len(self._floors) > QUEUES_MAX:
            self._floors.popitem(last=False)
