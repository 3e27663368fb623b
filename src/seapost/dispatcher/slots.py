"""Decides whether a destination may claim another batch, by limiting its concurrent requests (DLV-21).

The problem: without a limit, a dispatcher would send a struggling consumer ever more batches. But a request lasts as
long as its slowest event, so with a simple limit a few long jobs would stop the whole destination.

The rule: a destination has `lanes` *slots*, 4 by default, and a batch takes one from its claim until it is settled. A
request gives up its slot early once all its events have started or finished, because it then only waits for slow
functions. A request whose events still wait for the consumer keeps its slot, unless something else already stops
further claims: a limit on each tenant's deliveries, or `demand.py`'s on those of an event type. If the user has set
`lanes`, it is a strict limit, and only an *overdue* request, whose functions have outlasted their timeout, gives up its
slot. The destination's loop (`loop.py`) judges all this, and calls `offer`.

An example: four batches each contain one export of ten minutes. With a simple limit of 4, nothing more would be claimed
for ten minutes. Here the consumer reports that the exports have started, the four requests give up their slots, and the
loop claims on while they stay open.

The cost: there can be more open requests than `lanes`, and each keeps its events in memory and may have a socket. So
at most 500 run without a slot, and together they keep no more bytes than the slots could: 16 MiB for a process with one
destination and default settings. Beyond either bound, a slow request keeps its slot.
"""

import asyncio
from itertools import count
from typing import Final

from seapost.dispatcher.batch import ClaimedBatch
from seapost.dispatcher.context import Context
from seapost.dispatcher.liveness import LoopHeartbeat
from seapost.dispatcher.settings import ResolvedSettings

SLOW_REQUESTS_MAX: Final = 500
"""The most requests without a slot. Each can have a socket."""


class RequestSlots:
    """The slots of one destination, and the slow requests that have given theirs up.

    Attributes:
        heartbeats: one for each batch that is not settled, by which the liveness probe sees that it hangs. Its key is
            the batch's number, the lowest that was unused when it was claimed.
    """

    def __init__(self, context: Context, settings: ResolvedSettings) -> None:
        self._context, self._settings = context, settings
        self.heartbeats: dict[int, LoopHeartbeat] = {}
        self._slow: dict[int, int] = {}  # the envelope bytes of each batch that has offered its slot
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
        """Let a slow request give up its slot, within the bounds. If `lanes` is set, only an overdue one may."""
        if (is_overdue or not self._settings.has_fixed_lanes) and number not in self._slow:
            self._slow[number] = sum(len(claim.envelope) for claim in batch.claims)
            self._changed.set()

    def release(self, number: int) -> None:
        """Record that a batch is settled."""
        del self.heartbeats[number]
        self._slow.pop(number, None)
        self._changed.set()
