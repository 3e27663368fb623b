"""Claims batches for the lanes of one destination, one lane at a time.

The lane that holds the lock claims, or sleeps until a delivery is due, and releases the lock when it has a batch. So
only one lane at a time uses the claim hint, the breaker, the rate limit and the sleep registration.
A failed claim is logged and retried after a backoff with jitter. Shutdown interrupts the wait.
"""

from __future__ import annotations

import asyncio
import math
from typing import Final

from seapost.dispatcher import spans
from seapost.dispatcher.batch import Batch
from seapost.dispatcher.breaker import Breaker, BreakerState
from seapost.dispatcher.claim import Claimer
from seapost.dispatcher.context import Context
from seapost.dispatcher.liveness import LoopHeartbeat
from seapost.dispatcher.rate import TokenBucket
from seapost.dispatcher.session import backoff_seconds
from seapost.dispatcher.settings import DestinationSettings
from seapost.dispatcher.sizing import ClaimSize
from seapost.dispatcher.wake import Wake
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger

PAUSE_SECONDS_MAX: Final = 1.0

_LOG: Final = get_logger("seapost.dispatcher")


class Intake:
    """Provides the batches of one destination until shutdown."""

    def __init__(
        self,
        context: Context,
        settings: DestinationSettings,
        *,
        claimer: Claimer,
        wake: Wake,
        breaker: Breaker,
    ) -> None:
        self._context = context
        self._settings = settings
        self._claimer = claimer
        self._wake = wake
        self._breaker = breaker
        self.size, self.run_length = ClaimSize(settings), claimer.run_length
        self._bucket = (
            None
            if settings.rate_per_second is None
            else TokenBucket(rate_per_second=settings.rate_per_second, clock=context.clock)
        )
        self._lock = asyncio.Lock()
        self._working = 0
        self._failures = 0
        self._linger_until = -math.inf
        self._was_partial = False

    async def next_batch(self, heartbeat: LoopHeartbeat) -> Batch | None:
        """The next claimed batch; None when the dispatcher stops. Call `lane_freed` and `finished` for it."""
        heartbeat.rest()
        async with self._lock:
            while not self._context.stopping.requested.is_set():
                heartbeat.expect(self._context.settings.database_seconds_max + PAUSE_SECONDS_MAX)
                batch = await self._try(heartbeat)
                if batch is not None:
                    self._working += 1
                    await self._wake.claimed(lanes_left=self._working < self._settings.lanes)
                    return batch
            heartbeat.rest()
            await self._wake.withdraw()
            return None

    def lane_freed(self) -> None:
        """Record that a lane has settled its batch, or has been replaced."""
        self._working -= 1

    def finished(self, batch: Batch) -> None:
        """Record that a batch is settled."""
        self._claimer.finished(batch)
        if batch.suspects:
            self._wake.nudge()  # more suspects can be claimed now, and the lane with the lock may be asleep
        self.leases_ended(batch)

    def leases_ended(self, batch: Batch) -> None:
        """Record that some deliveries of a batch are settled, which may bring their tenants below the limit."""
        if batch.has_tenant_limit:
            self._wake.restart()

    async def _try(self, heartbeat: LoopHeartbeat) -> Batch | None:
        """Claim once, or wait until a claim may succeed."""
        if self._was_partial:
            self._was_partial = False
            await self._wake.caught_up()
            return None
        limit, wait_seconds = self._allowed()
        if limit == 0:
            await self._wake.pause(min(wait_seconds, PAUSE_SECONDS_MAX))
            return None
        await self._wake.linger(self._linger_until - self._context.clock())
        epoch = self._breaker.begin()
        try:
            with self._context.watching(f"claim {self._settings.name}"):
                claiming = self._claimer.run_once(limit, probing=self._breaker.state is BreakerState.HALF_OPEN)
                batch = await spans.claim(self._settings.name, claiming)
        except Exception as error:  # noqa: BLE001 - no error may stop the destination
            self._breaker.abandoned(epoch)
            self._failures += 1
            _LOG.warning(LogEvent.CLAIM_FAILED, destination=self._settings.name, exc_info=error)
            await self._wake.pause(backoff_seconds(self._failures, self._context.rng))
            return None
        self._failures = 0
        if batch is None:
            self._breaker.abandoned(epoch)
            if not self._claimer.has_more:
                heartbeat.rest()  # the poller has a heartbeat of its own
                await self._wake.rest()
            return None
        batch.epoch = epoch
        self._was_partial = not self._is_full(batch, limit)
        if self._settings.linger_seconds and self._was_partial:
            self._linger_until = self._context.clock() + self._settings.linger_seconds
        if self._bucket is not None:
            self._bucket.take(len(batch.claims))
        return batch

    def _is_full(self, batch: Batch, limit: int) -> bool:
        """Whether the batch could not hold another delivery like its largest."""
        if len(batch.claims) >= limit:
            return True
        sizes = [len(claim.envelope) for claim in batch.claims]
        return sum(sizes) + max(sizes) > self._context.claim_bytes_max

    def _allowed(self) -> tuple[int, float]:
        """How many deliveries may be claimed now, and if none, how long to wait."""
        limit = min(self.size.limit, self._breaker.allowance())
        if limit == 0:
            return 0, self._breaker.wait_seconds()
        if self._bucket is None:
            return limit, 0.0
        return min(limit, self._bucket.available()), self._bucket.wait_seconds()
