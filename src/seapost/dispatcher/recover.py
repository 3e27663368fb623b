"""Returns expired leases to the queue (CLM-07, AMB-25, F15).

A lease expires when its worker has died or hangs, and so no longer renews it. The delivery is then due again, by
default at once. From its second such loss in a row it may be what kills its workers, so it first waits for a random
backoff. That comes from its destination's settings alone, not from its task's.

Only SQL functions compare a lease with a clock, and they use the database's (AMB-06). Every dispatcher recovers for all
destinations, in bounded transactions that repeat while they are full. Errors are logged and retried.

No worker can renew its leases while the database is down, so an expired lease then does not mean that its worker is
dead. After an outage, a dispatcher therefore recovers nothing for one lease period (DLV-28). Each round begins with a
read that detects an outage. If it began with the recovery itself, that statement could hang during the outage and run
the moment it ends, before any worker has renewed.
"""

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

from seapost.dispatcher.context import Context
from seapost.dispatcher.liveness import LoopHeartbeat
from seapost.dispatcher.session import backoff_seconds
from seapost.dispatcher.settings import ResolvedSettings
from seapost.store import delivery
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

PAUSE_JITTER: Final = 0.2
SILENCE_SECONDS_MAX: Final = 20.0
"""A database that gives no answer for so long has an outage. A default lease has 40 seconds left at its renewal."""
GRACE_SECONDS_MAX: Final = 60.0
"""Enough to reconnect and renew, however long the leases are."""

_LOG: Final = get_logger("seapost.dispatcher")


class Recoverer:
    """The recovery loop. It calls `on_recovered` for each destination that has due deliveries again."""

    def __init__(
        self, context: Context, served: Sequence[ResolvedSettings], on_recovered: Callable[[str], None]
    ) -> None:
        self._context = context
        self._backoff = {
            one.name: {"base": max(one.lease_seconds, one.backoff_base_seconds), "max": one.backoff_max_seconds}
            for one in served
        }
        self._grace_seconds = min(max(one.lease_seconds for one in served), GRACE_SECONDS_MAX)
        self._on_recovered = on_recovered
        self.heartbeat = LoopHeartbeat("recover", context.clock)

    async def run(self) -> None:
        """Recover until cancelled."""
        failures = 0
        every_seconds = self._context.settings.recover_every_seconds
        while True:
            try:
                while await self.run_once() >= self._context.settings.recover_limit:
                    pass
                failures = 0
                pause = every_seconds * self._context.rng.uniform(1.0 - PAUSE_JITTER, 1.0)
            except Exception as error:  # noqa: BLE001 - whatever it is, recovery goes on
                failures += 1
                _LOG.warning(LogEvent.RECOVER_FAILED, exc_info=error)
                pause = max(every_seconds, backoff_seconds(failures, self._context.rng))
            self.heartbeat.expect(pause)
            await asyncio.sleep(pause)

    async def run_once(self) -> int:
        """Recover one batch; return the number of deliveries."""
        settings = self._context.settings
        self.heartbeat.expect(2 * settings.database_seconds_max)
        with self._context.watching("recover"):
            if not await self._any_expired() or self._context.pool.outage.is_within(self._grace_seconds):
                return 0
            async with self._context.session() as connection:
                recovered = await delivery.recover(
                    connection,
                    limit=settings.recover_limit,
                    delay_seconds=settings.recover_delay_seconds,
                    backoff=self._backoff,
                )
        for destination, (number, lost_again) in recovered.items():
            self._context.metrics.recovered(destination, number)
            _LOG.warning(LogEvent.LEASES_RECOVERED, destination=destination, deliveries=number)
            if lost_again:
                _LOG.error(LogEvent.LOST_AGAIN, destination=destination, event_ids=lost_again)
            self._on_recovered(destination)
        return sum(number for number, _ in recovered.values())

    async def _any_expired(self) -> bool:
        """Whether a lease has expired. If this process cannot find out, the others could not renew either."""
        outage = self._context.pool.outage
        try:
            async with asyncio.timeout(SILENCE_SECONDS_MAX), self._context.session() as connection:
                any_expired = await delivery.any_expired(connection)
        except Exception:
            outage.begin()
            raise
        outage.end()
        return any_expired
