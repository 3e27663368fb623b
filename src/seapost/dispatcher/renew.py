"""Renews the leases of running calls, by default after a third of their duration (CLM-05, F14).

`delivery_renew_v1` compares attempt and fencing token, not time (AMB-06). A lease that it does not return is lost and
is not settled; a call is cancelled when all its leases are lost. A failed renewal is retried and loses no lease.
"""

from __future__ import annotations

import asyncio
from collections.abc import Generator
from contextlib import contextmanager
from typing import Final

from seapost.dispatcher.batch import Batch
from seapost.dispatcher.context import Context
from seapost.dispatcher.liveness import LoopHeartbeat
from seapost.model.delivery import Fence
from seapost.store import delivery
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger

TICK_SECONDS_MIN: Final = 0.01
TICK_SECONDS_MAX: Final = 1.0
TICKS_PER_RENEWAL: Final = 8

_LOG: Final = get_logger("seapost.dispatcher")


class Renewer:
    """The renewal loop. It has its own task, so that a renewal never waits for a call."""

    def __init__(self, context: Context, renew_every_seconds: float) -> None:
        self._context = context
        self.batches: list[Batch] = []
        self._tick_seconds = min(max(renew_every_seconds / TICKS_PER_RENEWAL, TICK_SECONDS_MIN), TICK_SECONDS_MAX)
        self.heartbeat = LoopHeartbeat("renew", context.clock)

    @contextmanager
    def running(self, batch: Batch) -> Generator[None]:
        """Renew the batch's leases during the block."""
        self.batches.append(batch)
        try:
            yield
        finally:
            self.batches.remove(batch)

    async def run(self) -> None:
        """Renew until cancelled."""
        while True:
            await self.run_once()
            self.heartbeat.expect(self._tick_seconds)
            await asyncio.sleep(self._tick_seconds)

    async def run_once(self) -> None:
        """Renew the leases that are due, with one statement per batch."""
        for batch in list(self.batches):
            if self._context.clock() >= batch.renew_at and batch in self.batches and (held := batch.held()):
                self.heartbeat.expect(self._context.settings.database_seconds_max)
                await self._renew(batch, held[0].destination, [claim.fence for claim in held])

    async def _renew(self, batch: Batch, name: str, fences: list[Fence]) -> None:
        try:
            async with self._context.session() as connection:
                sent_at = self._context.clock()
                renewed = await delivery.renew(
                    connection, destination=name, fences=fences, lease_seconds=batch.lease_seconds
                )
        except Exception as error:  # noqa: BLE001 - no error of one batch may end the renewal of the others
            _LOG.warning(LogEvent.RENEW_FAILED, destination=name, deliveries=len(fences), exc_info=error)
            batch.renew_at = self._context.clock() + batch.renew_every_seconds / TICKS_PER_RENEWAL
            return
        if batch not in self.batches:
            return  # the missing leases were settled meanwhile, not lost
        lost = batch.renewed(sent_at, renewed)
        if lost:
            _LOG.warning(LogEvent.LEASES_LOST, destination=name, deliveries=lost)
