"""Runs one fenced settlement call, with retries.

A transient error is retried until the lease is estimated to expire. If the first try had committed, the second is
reported as stale and changes nothing. A call rejected for its content is halved until the offending item is found.
After any other error the items are abandoned, and their leases expire.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, Generic, TypeVar

import psycopg

from seapost.dispatcher.batch import Batch
from seapost.dispatcher.context import Context
from seapost.dispatcher.liveness import LoopHeartbeat
from seapost.dispatcher.session import BACKOFF_MAX_SECONDS, Connection, backoff_seconds, is_transient
from seapost.dispatcher.settings import DestinationSettings
from seapost.model.delivery import Refusal
from seapost.model.errors import InvalidArgument
from seapost.store.delivery import QuarantineRequest, RetryRequest, Settlement
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger

STALE: Final = "stale"

_LOG: Final = get_logger("seapost.dispatcher")

ItemT = TypeVar("ItemT", Settlement, RetryRequest, QuarantineRequest)
Call = Callable[[Connection, Sequence[ItemT]], Awaitable[list[Refusal]]]


@dataclass(slots=True)
class Written(Generic[ItemT]):
    """The results of a call's items.

    Attributes:
        done: written by this call.
        invalid: still leased by this dispatcher, but their acknowledgements do not match.
        stale: no longer leased by this dispatcher.
        abandoned: the call failed permanently.
    """

    done: list[ItemT] = field(default_factory=list[Any])
    invalid: list[Refusal] = field(default_factory=list[Refusal])
    stale: int = 0
    abandoned: int = 0

    def add(self, other: Written[ItemT]) -> None:
        """Add the results of another call."""
        self.done.extend(other.done)
        self.invalid.extend(other.invalid)
        self.stale += other.stale
        self.abandoned += other.abandoned


class Writer:
    """Writes for one lane of a destination."""

    def __init__(self, context: Context, settings: DestinationSettings, heartbeat: LoopHeartbeat) -> None:
        self._context = context
        self._settings = settings
        self._heartbeat = heartbeat
        self._operation = f"settle {heartbeat.status().name}"

    async def write(self, batch: Batch, items: Sequence[ItemT], call: Call[ItemT]) -> Written[ItemT]:
        """Call until it commits, fails permanently, or the lease is estimated to have expired."""
        written: Written[ItemT] = Written()
        try:
            refusals = await self._persist(batch, items, call)
        except (InvalidArgument, psycopg.DataError, psycopg.IntegrityError) as error:
            if len(items) == 1:
                return self._abandon(items, error)
            middle = len(items) // 2
            for part in (items[:middle], items[middle:]):
                written.add(await self.write(batch, part, call))
            return written
        except Exception as error:  # noqa: BLE001 - recovery takes over, and the lane goes on
            return self._abandon(items, error)
        if not refusals:
            written.done = list(items)
            return written
        refused = {refusal.event_id for refusal in refusals}
        written.done = [item for item in items if item.fence.event_id not in refused]
        written.invalid = [refusal for refusal in refusals if refusal.result != STALE]
        written.stale = len(refusals) - len(written.invalid)
        if written.stale:
            self._context.metrics.stale(self._settings.name, written.stale)
            _LOG.warning(LogEvent.SETTLE_STALE, destination=self._settings.name, deliveries=written.stale)
        return written

    async def _persist(self, batch: Batch, items: Sequence[ItemT], call: Call[ItemT]) -> list[Refusal]:
        failures = 0
        while True:
            self._heartbeat.expect(self._context.settings.database_seconds_max + BACKOFF_MAX_SECONDS)
            try:
                with self._context.watching(self._operation):
                    async with self._context.session() as connection:
                        return await call(connection, items)
            except Exception as error:
                failures += 1
                pause = backoff_seconds(failures, self._context.rng)
                until = min(batch.expires_at, self._context.stopping.deadline)
                if not is_transient(error) or self._context.clock() + pause >= until:
                    raise
            await asyncio.sleep(pause)

    def _abandon(self, items: Sequence[ItemT], error: BaseException) -> Written[ItemT]:
        _LOG.error(
            LogEvent.SETTLE_FAILED,
            destination=self._settings.name,
            deliveries=len(items),
            event_id=items[0].fence.event_id,
            exc_info=error,
        )
        if self._context.stopping.requested.is_set():
            self._context.stopping.abandoned += len(items)
        return Written[ItemT](abandoned=len(items))
