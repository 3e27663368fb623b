"""Receives a request, which is a batch of deliveries: validates them, runs them, and answers each before the deadline.

Only the receipts in the consumer's database decide whether an event is new. The batch is a detail of the transport:
`Scheduler` divides it into transactions, and `Effects` runs the functions that need none. The deadline ends the
request, but not the work. An event whose function has started is answered as running, and `Ownership` keeps it with
this process.

For example, a request has three events and 30 s. The first has a receipt already, and is acknowledged without a call.
The second is handled and acknowledged. The third is still running at the deadline, so the dispatcher delivers it again
later, and that delivery waits for the same call.

These terms come from other modules:

- A *delivery set* is a stored version of the producer's routes, and its *definition* is its content. An inbox that does
  not know the set that a delivery names can ask the dispatcher for it (`directory.py`).
- A *projection* is an inbox that derives tables from events. It stores those that were delivered (*offered*) but not
  applied (`offers.py`). With `is_in_line` it applies one event at a time (`scheduling/serial_queue.py`).
- `prepare` is an optional function that does a handler's slow work before the transaction (`effects/runner.py`).
- An *owner row* tells other processes that this one is running an event's function (`effects/ownership.py`).
- A *start record* counts an event's only attempt as failed before it begins, so that a crash cannot cause a second
  start (`model/single_start.py`).
- An *adapter* lets handlers use the connections of a library such as SQLAlchemy (`drivers.py`).
"""

import asyncio
from collections.abc import Sequence
from contextlib import AbstractContextManager
from functools import partial
from time import monotonic
from typing import Final, Self
from uuid import UUID

from seapost.database.pool import AsyncPool, SyncPool
from seapost.database.stand_in import Renewal, standing_in
from seapost.inbox.drivers import Transactions
from seapost.inbox.effects.ownership import TICK_SECONDS, Ownership
from seapost.inbox.effects.runner import Effects
from seapost.inbox.handlers.handler import Handler
from seapost.inbox.handlers.selecting import SelectingInbox, functions_of
from seapost.inbox.inbox import Inbox
from seapost.inbox.receiving.database_check import DatabaseCheck
from seapost.inbox.receiving.directory import UNREGISTERED, MemberDirectory
from seapost.inbox.receiving.examine import Accepted, Examiner
from seapost.inbox.receiving.offers import Offers, is_genuine
from seapost.inbox.receiving.sampling import inbox_sampler
from seapost.inbox.scheduling.answers import DEFERRED, Answers
from seapost.inbox.scheduling.backlog import EventState, OpenRequest, Pending
from seapost.inbox.scheduling.scheduler import Scheduler
from seapost.inbox.scheduling.serial_queue import SerialQueue
from seapost.inbox.scheduling.workers import CLOSE_SECONDS
from seapost.model.errors import InvalidSetting, SeapostError
from seapost.model.failure import Blame, Failure, Want
from seapost.model.outcome import ErrorCode, NonRetryable, Outcome, Retryable
from seapost.model.reference_labels import DEFINITION_REQUESTED
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.transport.deadline import BUSY, IS_STOPPING, UNFINISHED
from seapost.transport.occupancy import Occupancy
from seapost.transport.progress import reporting
from seapost.transport.protocol import DeliveryRequest

_REQUEST: Final = Retryable(
    ErrorCode.DEPENDENCY_UNAVAILABLE, DEFINITION_REQUESTED, failure=Failure(Blame.NONE, wants=Want.DEFINITION)
)
"""The outcome that asks the dispatcher to send the definition of an unknown delivery set."""
CLOSE_POLL_SECONDS: Final = 0.01
RELEASE_AFTER_SECONDS: Final = 1.5
"""A request that reports its progress releases the events that have found no slot after this long."""
NAMED_MAX: Final = 100  # the most running functions that are logged when a stop begins

_log = get_logger("seapost.inbox")


class Receiving:
    """Runs an inbox on its connection pools. Transports call `receive`.

    Args:
        pool: used for delivery set and receipt lookups and for asynchronous handlers. Its session timeouts also apply
            to the handlers' transactions.
        sync_pool: required if any transactional handler is synchronous.
        concurrency: maximum concurrent handler transactions. Defaults to the size of the handlers' pool, the `threads`
            of a synchronous adapter, or 16 for an asynchronous adapter.
        check: the readiness check of the database, if several inboxes share one.
        owner_pool: records which functions this process runs. Defaults to `pool`, which slow asynchronous handlers
            can exhaust.

    Attributes:
        abandoned: the number of events that were started but not finished at shutdown. They will run again.

    The caller opens and closes the pools.
    """

    def __init__(
        self,
        inbox: Inbox,
        pool: AsyncPool,
        sync_pool: SyncPool | None = None,
        *,
        concurrency: int | None = None,
        check: DatabaseCheck | None = None,
        owner_pool: AsyncPool | None = None,
    ) -> None:
        if sync_pool is None and needs_sync_pool(inbox):
            raise InvalidSetting(f"The inbox {inbox.name} has synchronous handlers and needs a synchronous pool.")
        if concurrency is not None and concurrency < 1:
            raise InvalidSetting(f"concurrency: must be at least 1, not {concurrency}.")
        self.inbox = inbox.close()
        self.pool = pool
        self._directory = MemberDirectory(pool)
        self.check = check or DatabaseCheck(pool, self._directory)
        self._answers = Answers(inbox)
        self._offers = Offers(inbox.projection, pool, self._answers)
        self._scheduler = Scheduler(inbox, pool, sync_pool, concurrency)
        self._ownership = Ownership(inbox, owner_pool or pool, self._start)
        self._effects = Effects(inbox, pool, self._scheduler, self._ownership)
        self.abandoned = 0
        self._requests: set[OpenRequest] = set()
        self._is_stopping = False
        self.sampler = inbox_sampler(inbox, self.check.pool, self.ready)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_exception: object) -> None:
        await self.aclose()

    def stop(self) -> None:
        """Start no more events: they are answered as `deferred`. Running handlers go on."""
        self._is_stopping = True

    def log_running(self) -> None:
        """Log the running functions when a stop begins, because the process may be killed before it ends."""
        self._scheduler.mark_started()
        for event in self._ownership.events(EventState.RUNNING)[:NAMED_MAX]:
            self._answers.still_running(event.item.delivery, monotonic() - event.started_at)

    def end_requests(self) -> None:
        """Let the waiting requests answer now, as at their deadline. Their functions go on."""
        for open_request in self._requests:
            open_request.answered.set()

    @property
    def is_busy(self) -> bool:
        """Whether a handler or its commit is still running."""
        return self._scheduler.is_busy or self._effects.is_busy

    @property
    def records_starts(self) -> bool:
        """Whether it writes start records for effects with one attempt.

        The relay that publishes Celery's messages writes none, because it is allowed to publish one twice.
        """
        is_relay = getattr(self.inbox, "sharing", None) is not None
        return not is_relay and any(one.effect for one in self.inbox.handlers.values())

    def occupancy(self, handler: Handler) -> Occupancy:
        """The slots of the function that the handler's events run first, and how many of them are in use."""
        queue = self._effects.queues.get(handler.event)
        if queue and isinstance(self.inbox, SelectingInbox):  # a claim mixes atomic and non-atomic jobs
            both = queue.occupancy(), self._scheduler.occupancy(handler)
            busy = [one for one in both if one.running] or both
            seconds = max((one.seconds for one in busy if one.seconds is not None), default=None)
            return Occupancy(min(one.slots for one in busy), sum(one.running for one in busy), seconds)
        return queue.occupancy() if queue else self._scheduler.occupancy(handler)

    async def aclose(self) -> None:
        """Give running functions a moment to finish, then abandon them, roll back and stop the threads."""
        self.stop()
        deadline = monotonic() + CLOSE_SECONDS
        while self.is_busy and monotonic() < deadline:  # noqa: ASYNC110
            await asyncio.sleep(CLOSE_POLL_SECONDS)
        self._scheduler.mark_started()
        for event in self._ownership.stop():
            if event.state is not EventState.QUEUED:
                self.abandoned += 1
                self._answers.abandoned(event.item, monotonic() - event.started_at)
            event.answer(DEFERRED if event.state is EventState.QUEUED else UNFINISHED)
        await asyncio.gather(self.sampler.aclose(), self._scheduler.aclose(), self._effects.aclose())
        await self._ownership.aclose(self._effects.in_threads)
        if self.abandoned:
            _log.error(LogEvent.INBOX_ABANDONED, consumer=self.inbox.name, events=self.abandoned)
        if isinstance(self.inbox.transactions, Transactions):
            await asyncio.to_thread(self.inbox.transactions.close)

    async def ready(self) -> None:
        """Raise unless the database answers and handlers can run."""
        self._effects.ready()
        await self._scheduler.ready()
        if self._scheduler.is_saturated:  # handlers hold every connection, which shows that they work
            return
        if not await self.check.is_writable():
            raise SeapostError(f"The database of the inbox {self.inbox.name} is read-only.")

    async def receive(self, request: DeliveryRequest) -> list[Outcome]:
        """Return one outcome per delivery, in order. Invalid events and database errors become outcomes too."""
        deliveries = request.deliveries
        if (request.destination, request.consumer_name) != (self.inbox.destination, self.inbox.name):
            return [NonRetryable(ErrorCode.IDENTITY_CONFLICT)] * len(deliveries)
        is_caller_stopping = IS_STOPPING.get()
        open_request = OpenRequest(request.timeout_seconds, lambda: self._is_stopping or is_caller_stopping())
        open_request.has_tenant_limit = request.has_tenant_limit
        try:
            await self._learn_definitions(request)
        except Exception as error:  # noqa: BLE001 - the registry cannot be read: try again later
            return [self._answers.unavailable(error)] * len(deliveries)
        accepted: dict[int, Accepted] = {}
        offered: set[int] = set()
        may_ask = not (self.inbox.require_registration or request.definitions)
        examiner = Examiner(self.inbox, self._directory)
        for position, delivery in enumerate(deliveries):
            try:
                found = examiner.examine(delivery)
            except Exception as error:  # noqa: BLE001 - a validator of the event class may raise anything
                open_request.outcomes[position] = self._answers.failed(delivery, error)
                offered.add(position)
                continue
            if self.inbox.projection is not None and is_genuine(found):
                offered.add(position)
            if isinstance(found, Accepted):
                accepted[position] = found
            elif may_ask and found.outcome is UNREGISTERED:
                open_request.outcomes[position] = _REQUEST
            else:
                open_request.outcomes[position] = self._answers.refused(delivery, found)
        if self.inbox.is_in_line:
            open_request.serial_queue = SerialQueue(deliveries, accepted)
        elif request.runs:
            open_request.runs = _assign_runs(request, accepted)
        await self._offers.note_revisions(request, accepted)
        with reporting(request.on_progress, partial(self._look, open_request, request)):
            await self._apply_all(open_request, accepted)
            await self._offers.keep(open_request, request, offered)
        outcomes = [open_request.outcomes.get(position, DEFERRED) for position in range(len(deliveries))]
        self._answers.count(outcome for outcome in outcomes if outcome is not _REQUEST)
        return outcomes

    async def _learn_definitions(self, request: DeliveryRequest) -> None:
        definitions = [delivery.definition for delivery in request.deliveries]
        if not self._directory.knows(definitions):
            async with asyncio.timeout(request.timeout_seconds):
                if not self.inbox.require_registration:
                    await self._directory.accept(request)
                await self._directory.know(definitions)

    def _look(
        self, open_request: OpenRequest, request: DeliveryRequest
    ) -> tuple[dict[UUID, Outcome], dict[UUID, float]]:
        """The progress of a request: its outcomes so far, and the start time of each running event."""
        if monotonic() - open_request.began_at >= RELEASE_AFTER_SECONDS:
            self._effects.release_waiting(open_request)
            self._scheduler.release_waiting(open_request)
        ids = [delivery.event_id for delivery in request.deliveries]
        started = (
            one
            for one in open_request.events
            if one.state in (EventState.JOINED, EventState.ELSEWHERE, EventState.RUNNING)
        )
        running = {one.item.event_id: one.started_at for one in started} | self._scheduler.running(open_request)
        is_projection = self.inbox.projection is not None  # its rejections are reported once they are stored
        ended = {
            at: one
            for at, one in open_request.outcomes.items()
            if not (is_projection and isinstance(one, NonRetryable))
        }
        return {ids[position]: outcome for position, outcome in ended.items()}, running

    async def _apply_all(self, open_request: OpenRequest, accepted: dict[int, Accepted]) -> None:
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
        try:
            for items in (batch, *later):
                if not open_request.unanswered and (events := self._scheduler.admit(open_request, items)):
                    await self._apply(open_request, events)
        except asyncio.CancelledError:
            # A stopping dispatcher releases the leases next, while the functions still run. Owner rows keep other
            # workers from starting them again.
            if open_request.unanswered and open_request.is_stopping():
                open_request.is_closed = True
                await self._ownership.announce(open_request)
            raise
        finally:
            open_request.is_closed, open_request.events = True, ()
            self._scheduler.forget(open_request)
        if open_request.unanswered:
            await self._ownership.announce(open_request)
        for position, original in copies:
            open_request.outcomes[position] = open_request.outcomes.get(original, DEFERRED)

    async def _apply(self, open_request: OpenRequest, events: Sequence[Pending]) -> None:
        """Wait for the outcomes of distinct events until the deadline. Those still unanswered then are running."""
        open_request.expect(events)
        self._requests.add(open_request)
        seconds = open_request.seconds_left
        timer = None if seconds is None else asyncio.get_running_loop().call_later(seconds, open_request.answered.set)
        try:
            await self._ownership.claim(events)
            await open_request.answered.wait()
        finally:
            if timer is not None:
                timer.cancel()
            self._requests.discard(open_request)
            if open_request.unanswered:
                is_busy = self._scheduler.is_saturated or self._effects.is_busy
                self._scheduler.withdraw(open_request, BUSY if is_busy else DEFERRED)
                self._effects.release_waiting(open_request)
            self._ownership.release(events)

    def _start(self, events: Sequence[Pending]) -> None:
        """Start events of one request that no process is running."""
        inside: list[Pending] = []
        outside: list[Pending] = []
        for event in events:
            handler, start = event.item.handler, event.item.delivery.start
            if start and start.is_spent and handler.effect is None:  # a lost lease has used a handler's one attempt
                event.answer(NonRetryable(ErrorCode.POLICY_MAX_ATTEMPTS))
            else:
                (inside if handler.effect is None and handler.prepare is None else outside).append(event)
        if inside:
            self._scheduler.add(inside)
        if outside:
            self._effects.add(outside)


def _assign_runs(request: DeliveryRequest, accepted: dict[int, Accepted]) -> list[list[int]]:
    """Group the events into runs, which are several events of one ordering key. Returns each run's positions."""
    runs: dict[UUID, list[int]] = {head: [] for head in request.runs.values()}
    for position, delivery in enumerate(request.deliveries):
        if (head := request.runs.get(delivery.event_id, delivery.event_id)) in runs:
            runs[head].append(position)
    runs = {head: positions for head, positions in runs.items() if len(positions) > 1}
    for head, positions in runs.items():
        for position in accepted.keys() & positions:
            accepted[position].run = head
    return list(runs.values())


def needs_sync_pool(inbox: Inbox) -> bool:
    """Whether a handler is synchronous and works on a psycopg connection."""
    return inbox.transactions is None and any(
        not handler.is_async and handler.effect is None for handler in functions_of(inbox)
    )


def keeping_events(receivings: Sequence[Receiving]) -> AbstractContextManager[None]:
    """Renew the owner rows of these inboxes from a thread whenever the event loop is blocked.

    This is for inboxes of one database whose dispatcher runs in another process.
    """
    owners = [one._ownership for one in receivings]  # noqa: SLF001  # pyright: ignore[reportPrivateUsage] - not public

    def due(blocked_seconds: float) -> list[Renewal]:
        return [renewal for one in owners for renewal in one.missed(blocked_seconds)]

    def log(error: Exception) -> None:
        _log.error(LogEvent.INBOX_UNAVAILABLE, reason="the event loop is blocked", exc_info=error)

    return standing_in(receivings[0].pool, due, tick_seconds=TICK_SECONDS, on_error=log)


def share_pool(receiving: Receiving) -> None:
    """Leave a part of the application's pool free. Call it for an inbox whose concurrency has not been set."""
    receiving._scheduler.share_pool()  # noqa: SLF001  # pyright: ignore[reportPrivateUsage] - not a public method
