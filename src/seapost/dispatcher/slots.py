"""Limits the concurrent calls of one destination to `lanes`, without those that only wait for slow events (DLV-21).

A call whose events wait for the consumer's capacity keeps its slot, unless another limit bounds such calls.
"""

import asyncio
from itertools import count
from typing import Final

from seapost.dispatcher.batch import ClaimedBatch
from seapost.dispatcher.context import Context
from seapost.dispatcher.liveness import LoopHeartbeat
from seapost.dispatcher.settings import ResolvedSettings

SLOW_REQUESTS_MAX: Final = 500
"""Each can have a socket."""


class RequestSlots:
    """The calls without a slot hold at most as many envelope bytes as the slots do.

    Attributes:
        heartbeats: of all batches that are not settled, by the lowest number that was unused when each was claimed.
    """

    def __init__(self, context: Context, settings: ResolvedSettings) -> None:
        self._context, self._settings = context, settings
        self.heartbeats: dict[int, LoopHeartbeat] = {}
        self._slow: dict[int, int] = {}  # with the batch's bytes
        self._changed = asyncio.Event()

    @property
    def has_free(self) -> bool:
        """Whether another batch may be claimed."""
        requests = size = 0
        for its_size in self._slow.values():
            fits = not requests or size + its_size <= self._settings.lanes * self._context.claim_bytes_max
            if fits and requests < SLOW_REQUESTS_MAX:
                requests, size = requests + 1, size + its_size
        return len(self.heartbeats) - requests < self._settings.lanes

    async def wait(self) -> None:
        """Return when a slot is free."""
        while not self.has_free:
            self._changed.clear()
            await self._changed.wait()

    def take(self) -> int:
        """Take a slot, and return the number of its batch."""
        number = next(one for one in count(1) if one not in self.heartbeats)
        self.heartbeats[number] = LoopHeartbeat(f"{self._settings.name}/{number}", self._context.clock)
        return number

    def offer(self, number: int, batch: ClaimedBatch, *, is_overdue: bool = False) -> None:
        """Stop counting a slow call, as far as the limits allow. An explicit `lanes` limits all but overdue ones."""
        if (is_overdue or not self._settings.has_fixed_lanes) and number not in self._slow:
            self._slow[number] = sum(len(claim.envelope) for claim in batch.claims)
            self._changed.set()

    def release(self, number: int) -> None:
        """Record that a batch is settled."""
        del self.heartbeats[number]
        self._slow.pop(number, None)
        self._changed.set()
