"""Runs one statement that stores outcomes, and handles its database errors.

`settle.py` passes a list of acknowledgements, retries or quarantines, with the function that stores them. The database
refuses an item as *stale* if its lease has ended, and an acknowledgement as *invalid* if its receipt does not match.

A transient error is retried until the lease is estimated to expire, or for one lease period after an outage (DLV-28).
That is safe: if the first try had committed, the lease is gone, so the second is reported as stale and changes nothing.
If the database rejects a statement for its content, the items are halved until the offending one is found, so that the
others are stored. After any other error the items are abandoned: their leases expire, and they are delivered again.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Final

import psycopg

from seapost.dispatcher.batch import ClaimedBatch
from seapost.dispatcher.context import Context
from seapost.dispatcher.liveness import LoopHeartbeat
from seapost.dispatcher.session import BACKOFF_MAX_SECONDS, Connection, backoff_seconds, is_transient
from seapost.dispatcher.settings import ResolvedSettings
from seapost.model.delivery import SettleRefusal
from seapost.model.errors import InvalidArgument
from seapost.store.delivery import QuarantineRequest, RetryRequest, Settlement
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

STALE: Final = "stale"

_LOG: Final = get_logger("seapost.dispatcher")

type StoreFunction[ItemT] = Callable[[Connection, Sequence[ItemT]], Awaitable[list[SettleRefusal]]]


@dataclass(slots=True)
class Settled:
    """How many deliveries ended in each way. `invalid` ones were retried; `stale` and `abandoned` ones not written."""

    acknowledged: int = 0
    retried: int = 0
    quarantined: int = 0
    invalid: int = 0
    stale: int = 0
    abandoned: int = 0
    retired: int = 0


class OutcomeWriter:
    """Writes outcomes of one batch, and counts the stale and abandoned ones in `settled`."""

    def __init__(
        self, context: Context, settings: ResolvedSettings, heartbeat: LoopHeartbeat, batch: ClaimedBatch
    ) -> None:
        self._context = context
        self._settings = settings
        self._heartbeat = heartbeat
        self._batch = batch
        self._operation = f"settle {heartbeat.status().name}"
        self.settled = Settled()

    async def write[ItemT: (Settlement, RetryRequest, QuarantineRequest)](
        self, items: list[ItemT], function: StoreFunction[ItemT]
    ) -> tuple[list[ItemT], list[SettleRefusal]]:
        """Call `function` until it commits, fails permanently, or the lease is probably lost.

        Return the items that were written, and those still leased whose acknowledgements do not match.
        """
        try:
            refusals = await self._persist(items, function)
        except Exception as error:  # noqa: BLE001 - recovery takes over, and the loop goes on
            if len(items) > 1 and isinstance(error, InvalidArgument | psycopg.DataError | psycopg.IntegrityError):
                done, invalid = await self.write(items[: len(items) // 2], function)
                more_done, more_invalid = await self.write(items[len(items) // 2 :], function)
                return done + more_done, invalid + more_invalid
            self._abandon(items, error)
            return [], []
        if not refusals:
            return items, []
        refused = {refusal.event_id for refusal in refusals}
        invalid = [refusal for refusal in refusals if refusal.result != STALE]
        if stale := len(refusals) - len(invalid):
            self.settled.stale += stale
            self._context.metrics.stale(self._settings.name, stale)
            _LOG.warning(LogEvent.SETTLE_STALE, destination=self._settings.name, deliveries=stale)
        return [item for item in items if item.fence.event_id not in refused], invalid

    async def _persist[ItemT: (Settlement, RetryRequest, QuarantineRequest)](
        self, items: Sequence[ItemT], function: StoreFunction[ItemT]
    ) -> list[SettleRefusal]:
        failures = 0
        while True:
            self._heartbeat.expect(self._context.settings.database_seconds_max + BACKOFF_MAX_SECONDS)
            try:
                with self._context.watching(self._operation):
                    async with self._context.session() as connection:
                        return await function(connection, items)
            except Exception as error:
                failures += 1
                pause = backoff_seconds(failures, self._context.rng)
                # No expired lease is recovered just after an outage (`recover.py`), so the write can still succeed.
                is_after_outage = self._context.pool.outage.is_within(self._batch.lease_seconds)
                until = min(math.inf if is_after_outage else self._batch.expires_at, self._context.stopping.deadline)
                if not is_transient(error) or self._context.clock() + pause >= until:
                    raise
            await asyncio.sleep(pause)

    def _abandon[ItemT: (Settlement, RetryRequest, QuarantineRequest)](
        self, items: Sequence[ItemT], error: BaseException
    ) -> None:
        _LOG.error(
            LogEvent.SETTLE_FAILED,
            destination=self._settings.name,
            deliveries=len(items),
            event_id=items[0].fence.event_id,
            exc_info=error,
        )
        if self._context.stopping.requested.is_set():
            self._context.stopping.abandoned += len(items)
        self.settled.abandoned += len(items)
