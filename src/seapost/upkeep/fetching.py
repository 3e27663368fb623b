"""Fetches from the producers for a follower whose version handles types that are not delivered."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from seapost.projections.problems import producer_problems
from seapost.store import projection_feed

if TYPE_CHECKING:
    from seapost.database.pool import SyncPool
    from seapost.projections.projection import Projection
    from seapost.upkeep.producers import Producers

PAUSE_SECONDS_MIN: Final = 1.0
PAUSE_FACTOR: Final = 10
"""A fetch lists all of a producer's events, so the pause is this many times as long as it took."""


@dataclass(slots=True)
class Fetching:
    """Copies missing events from producers while a projection version waits for them.

    Call it before each pass of a feed. It reports each problem once, through `tell`.
    """

    projection: Projection
    pool: SyncPool
    producers: Producers
    tell: Callable[[str], None]
    _next_at: float = 0.0
    _told: list[str] = field(default_factory=list[str])

    def __call__(self) -> None:
        """Fetch, if the version waits for that and the pause is over."""
        if (began := time.monotonic()) < self._next_at:
            return
        with self.pool.connection() as connection:
            is_held = projection_feed.held_after(connection, target=self.projection.target) is not None
            covered = self.producers.gather(connection, self.projection) if is_held else []
        problems = [problem for producer in covered for problem in producer_problems(producer)]
        if problems and problems != self._told:
            self.tell(" ".join(problems))
        ended = time.monotonic()
        self._told, self._next_at = problems, ended + max(PAUSE_SECONDS_MIN, PAUSE_FACTOR * (ended - began))
