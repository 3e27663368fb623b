"""Receives a batch of deliveries: validates them, runs their handlers, and answers for each before the deadline.

The receipt table of the consumer's database is the only authority. The batch is a transport detail: `scheduler` cuts
it into transactions, and `effects` runs the functions that need none.
"""

from __future__ import annotations

import asyncio
from typing import Self

from seapost.database.pool import AsyncPool, SyncPool
from seapost.inbox.directory import MemberDirectory
from seapost.inbox.drivers import Transactions
from seapost.inbox.effects import Effects
from seapost.inbox.examine import Accepted, Examiner
from seapost.inbox.inbox import Inbox
from seapost.inbox.sampling import inbox_sampler
from seapost.inbox.scheduling.answers import DEFERRED, Answers
from seapost.inbox.scheduling.backlog import Call
from seapost.inbox.scheduling.launcher import Launcher
from seapost.inbox.scheduling.scheduler import Scheduler
from seapost.inbox.scheduling.workers import Workers
from seapost.model.errors import InvalidSetting, SeapostError
from seapost.model.outcome import ErrorCode, NonRetryable, Outcome
from seapost.store.handler_transaction import is_read_only
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.transport.deadline import IS_STOPPING
from seapost.transport.protocol import DeliveryRequest


class Receiving:
    """Runs an inbox on its connection pools. Transports call `receive`.

    Args:
        pool: used for delivery set and receipt lookups and for asynchronous handlers. Its session timeouts also apply
            to the handlers' transactions.
        sync_pool: required if any transactional handler is synchronous.
        concurrency: maximum concurrent handler transactions. Defaults to the size of the handlers' pool, the `threads`
            of a synchronous adapter, or 16 for an asynchronous adapter.

    The caller opens and closes both pools.
    """

    def __init__(
        self, inbox: Inbox, pool: AsyncPool, sync_pool: SyncPool | None = None, *, concurrency: int | None = None
    ) -> None:
        if sync_pool is None and needs_sync_pool(inbox):
            raise InvalidSetting(f"The inbox {inbox.name} has synchronous handlers and needs a synchronous pool.")
        if concurrency is not None and concurrency < 1:
            raise InvalidSetting(f"concurrency: must be at least 1, not {concurrency}.")
        self.inbox = inbox.close()
        self.pool = pool
        self._directory = MemberDirectory(pool)
        self._answers = Answers(inbox)
        self._launcher = Launcher(inbox, pool, sync_pool, concurrency)
        self._effects = Effects(inbox, pool, Workers(inbox))
        self._scheduler = Scheduler(inbox, self._launcher, self._effects)
        self._is_stopping = False
        self.sampler = inbox_sampler(inbox, pool, self.ready)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_exception: object) -> None:
        await self.aclose()

    def stop(self) -> None:
        """Start no more events: they are answered as `deferred`. Running handlers go on."""
        self._is_stopping = True

    @property
    def is_busy(self) -> bool:
        """Whether a handler or its commit is still running."""
        return self._scheduler.is_busy or self._effects.is_busy

    @property
    def abandoned(self) -> int:
        """The number of events that were started but not finished at shutdown. They will run again."""
        return self._scheduler.abandoned + self._effects.abandoned

    async def aclose(self) -> None:
        """Give running handlers a moment to finish, then roll back their transactions and stop the threads."""
        self.stop()
        await asyncio.gather(self.sampler.aclose(), self._scheduler.aclose(), self._effects.aclose())
        if self.abandoned:
            get_logger("seapost.inbox").error(LogEvent.INBOX_ABANDONED, consumer=self.inbox.name, events=self.abandoned)
        if isinstance(self.inbox.transactions, Transactions):
            await asyncio.to_thread(self.inbox.transactions.close)

    async def ready(self) -> None:
        """Raise unless the database answers and handlers can run."""
        self._effects.ready()
        await self._scheduler.ready()
        if not self._scheduler.is_saturated:  # else handlers hold every connection, which shows that they work
            await self._directory.refresh()
            async with self.pool.connection() as connection:
                if await is_read_only(connection):
                    raise SeapostError(f"The database of the inbox {self.inbox.name} is read-only.")

    async def receive(self, request: DeliveryRequest) -> list[Outcome]:
        """Return one outcome per delivery, in order. Invalid events and database errors become outcomes too."""
        deliveries = request.deliveries
        if (request.destination, request.consumer_name) != (self.inbox.destination, self.inbox.name):
            return [NonRetryable(ErrorCode.IDENTITY_CONFLICT)] * len(deliveries)
        is_caller_stopping = IS_STOPPING.get()
        call = Call(request.timeout_seconds, lambda: self._is_stopping or is_caller_stopping())
        try:
            async with asyncio.timeout(request.timeout_seconds):
                await self._directory.know(delivery.definition for delivery in deliveries)
        except Exception as error:  # noqa: BLE001 - the registry cannot be read: try again later
            return [self._answers.unavailable(error)] * len(deliveries)
        accepted: dict[int, Accepted] = {}
        examiner = Examiner(self.inbox, self._directory)
        for position, delivery in enumerate(deliveries):
            try:
                found = examiner.examine(delivery)
            except Exception as error:  # noqa: BLE001 - a validator of the event class may raise anything
                call.outcomes[position] = self._answers.failed(delivery, error)
                continue
            if isinstance(found, Accepted):
                accepted[position] = found
            else:
                call.outcomes[position] = self._answers.refused(delivery, found)
        await self._apply_all(call, accepted)
        outcomes = [call.outcomes.get(position, DEFERRED) for position in range(len(deliveries))]
        self._answers.count(outcomes)
        return outcomes

    async def _apply_all(self, call: Call, accepted: dict[int, Accepted]) -> None:
        """Apply each event once; a second copy of it gets the first one's outcome."""
        first: dict[int, int] = {}  # by the number that is the event's id, which hashes and sorts faster than the id
        batch: dict[int, Accepted] = {}
        later: list[dict[int, Accepted]] = []
        copies: list[tuple[int, int]] = []
        for position, item in accepted.items():
            original = first.setdefault(item.delivery.event_id.int, position)
            if original == position:
                batch[position] = item
            elif accepted[original].delivery.digest == item.delivery.digest:
                copies.append((position, original))
            else:
                later.append({position: item})  # the same id with other content: compared with the committed receipt
        for items in (batch, *later):
            effects = {position: item for position, item in items.items() if item.handler.effect is not None}
            if effects:
                others = {position: item for position, item in items.items() if position not in effects}
                await asyncio.gather(self._effects.apply(call, effects), self._scheduler.apply(call, others))
            else:
                await self._scheduler.apply(call, items)
        for position, original in copies:
            call.outcomes[position] = call.outcomes.get(original, DEFERRED)


def needs_sync_pool(inbox: Inbox) -> bool:
    """Whether a handler is a plain function that works on a psycopg connection."""
    return inbox.transactions is None and any(
        not handler.is_async and handler.effect is None for handler in inbox.handlers.values()
    )
