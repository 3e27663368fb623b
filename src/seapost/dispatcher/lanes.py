"""Runs the lanes of one destination, and replaces a lane whose call only waits for slow events (DLV-21).

Such a lane finishes its batch and ends. A lane whose events wait for the consumer's capacity is not replaced, so a
destination claims no more than its consumer can start, plus one batch per lane. Under a limit per tenant calls are
small, and one tenant's could hold every lane. Such lanes are replaced too, up to `batch_size` deliveries in all.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from itertools import count
from typing import Final

from seapost.dispatcher.batch import Batch
from seapost.dispatcher.context import Context
from seapost.dispatcher.lane import Lane, OnSlow
from seapost.dispatcher.settings import DestinationSettings

SLOW_CALLS_MAX: Final = 500
"""Each can have a socket."""


class Lanes:
    """The slow calls hold at most as many envelope bytes as the lanes do.

    Attributes:
        all: every lane that is running, including the replaced ones.
    """

    def __init__(
        self, context: Context, settings: DestinationSettings, new_lane: Callable[[int, OnSlow], Lane]
    ) -> None:
        self._context = context
        self._settings = settings
        self._new_lane = new_lane
        self._numbers = count(1)
        self._group = asyncio.TaskGroup()
        self._replaced: dict[Lane, int] = {}  # with the bytes of its batch
        self._unstarted: dict[Lane, int] = {}  # the replaced lanes whose events may still wait, with their number
        self._candidates: dict[Lane, Batch] = {}
        self.all = [self._new_lane(next(self._numbers), self._on_slow) for _ in range(settings.lanes)]

    async def run(self) -> None:
        """Work until the dispatcher stops and every batch is settled."""
        async with self._group:
            for lane in self.all:
                self._start(lane)

    def _start(self, lane: Lane) -> None:
        self._group.create_task(lane.run()).add_done_callback(partial(self._ended, lane))

    def _on_slow(self, lane: Lane, batch: Batch | None) -> None:
        if batch is None:
            self._candidates.pop(lane, None)
        elif not self._settings.has_fixed_lanes:
            if lane not in self._replaced:
                self._candidates[lane] = batch
            elif batch.is_started:
                self._unstarted.pop(lane, None)
            self._replace()

    def _replace(self) -> None:
        bytes_max = self._settings.lanes * self._context.claim_bytes_max
        for lane, batch in list(self._candidates.items()):
            if len(self._replaced) >= SLOW_CALLS_MAX or self._context.stopping.requested.is_set():
                return
            if not batch.is_started and sum(self._unstarted.values()) + len(batch.claims) > self._settings.batch_size:
                continue
            size = sum(len(claim.envelope) for claim in batch.claims)
            if not self._replaced or sum(self._replaced.values()) + size <= bytes_max:
                del self._candidates[lane]
                self._replaced[lane] = size
                self._unstarted[lane] = 0 if batch.is_started else len(batch.claims)
                lane.retire()
                self.all = [*self.all, self._new_lane(next(self._numbers), self._on_slow)]  # other threads read it
                self._start(self.all[-1])

    def _ended(self, lane: Lane, task: asyncio.Task[None]) -> None:
        if self._replaced.pop(lane, None) is not None:
            self._unstarted.pop(lane, None)
            self.all = [one for one in self.all if one is not lane]
            if not task.cancelled():
                self._replace()
