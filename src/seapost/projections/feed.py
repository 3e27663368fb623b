"""Polls the source for a version that deliveries alone do not keep complete: a shadow, draining or newly active one.

Each pass reads the recent events that have no receipt. A less frequent full pass finds events that committed late
with an old ID (AMB-48). Neither guarantees completeness; only a proof does.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from threading import Event
from typing import TYPE_CHECKING, Final
from uuid import UUID

from seapost.database.pool import SyncPool
from seapost.model.errors import SwitchUnderWay
from seapost.projections.batch_reader import TRANSIENT, Feeder, OnPoison
from seapost.store import projection_feed as store
from seapost.store.projection_feed import FIRST

if TYPE_CHECKING:
    from seapost.projections.projection import Projection

IDLE_SECONDS: Final = 0.2
OVERLAP_SECONDS: Final = 60.0
FULL_PASS_SECONDS: Final = 60.0
BACKOFF_SECONDS_MAX: Final = 5.0
_TIMESTAMP_SHIFT: Final = 80


class Feed:
    """Feeds one version until it is stopped or its claim is taken over.

    Args:
        pool: connections with the consumer role.
        token: the claim's token.
        is_bounded: the claim belongs to a frozen candidate, so only the events of its snapshot are read.
    """

    def __init__(
        self,
        projection: Projection,
        pool: SyncPool,
        token: UUID,
        *,
        on_poison: OnPoison = OnPoison.STOP,
        is_bounded: bool = False,
    ) -> None:
        self._projection = projection
        self._pool = pool
        self._token = token
        self._feeder = Feeder(projection, pool, token, on_poison=on_poison, is_bounded=is_bounded)
        self._full_pass_at = 0.0
        self._held_after: UUID | None = None

    def run(self, stop: Event, fetch: Callable[[], None] | None = None) -> None:
        """Poll until `stop` is set, calling `fetch` before each pass.

        Raises:
            ClaimFenced: the claim was taken over or paused.
            Poisoned: an event cannot be applied, and the policy is to stop.
        """
        self._projection.inbox.close()
        failures = 0
        while not stop.is_set():
            try:
                if fetch is not None:
                    fetch()
                applied = self.once()
                failures = 0
            except (SwitchUnderWay, *TRANSIENT):
                failures += 1
                stop.wait(min(BACKOFF_SECONDS_MAX, IDLE_SECONDS * 2**failures))
                continue
            if not applied:
                stop.wait(IDLE_SECONDS)

    def once(self) -> int:
        """Run one pass and return the number of events applied."""
        now = time.monotonic()
        after = _lowest_id_since(OVERLAP_SECONDS)
        with self._pool.connection() as connection:
            held_after = store.held_after(connection, target=self._projection.target)
        if now >= self._full_pass_at or held_after != self._held_after:  # recent events must not overtake a backlog
            after, self._full_pass_at = FIRST, now + FULL_PASS_SECONDS
        elif held_after is not None:
            return 0
        applied = self._pass(after)
        self._held_after = held_after
        return applied

    def catch_up(self) -> int:
        """Run full passes until one applies nothing, and return the total. For a source that does not grow."""
        total = 0
        while applied := self._pass(FIRST):
            total += applied
        return total

    def _pass(self, after: UUID) -> int:
        applied = 0
        while (step := self._feeder.step(after)).read:
            after, applied = step.cursor, applied + step.applied
        if applied:
            with self._pool.connection() as connection:
                store.progress(
                    connection, target=self._projection.target, token=self._token, cursor=None, applied=applied
                )
        return applied


def _lowest_id_since(seconds: float) -> UUID:
    """The lowest UUIDv7 with a timestamp `seconds` ago."""
    milliseconds = int((time.time() - seconds) * 1000)
    return UUID(int=max(0, milliseconds) << _TIMESTAMP_SHIFT)
