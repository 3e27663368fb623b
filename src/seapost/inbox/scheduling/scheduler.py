"""Runs the transactions of one inbox concurrently, and answers each call by its deadline.

At the deadline, committed events are acknowledged, unstarted ones are deferred, and one whose handler is still running
gets a timeout. That handler may still commit; the redelivery then finds its receipt.

A watchdog rolls back:

- a shared transaction in which one handler stalls, so that the other events go on;
- an `async def` handler that takes longer than a whole call;
- a plain handler that does so, once such handlers hold more than half the connections and other events are waiting;
  under a limit per tenant, however few they hold;
- any step that exceeds the inbox's `handler_timeout_seconds`.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Hashable, Mapping
from contextlib import suppress
from functools import partial
from time import monotonic
from typing import Final
from uuid import UUID

from psycopg_pool import PoolClosed, PoolTimeout

from seapost.database.sqlstates import DatabaseReadOnly
from seapost.inbox.deciding import DecidingInbox
from seapost.inbox.deciding_transaction import arrived
from seapost.inbox.effects import Effects
from seapost.inbox.examine import Accepted
from seapost.inbox.failures import UNREACHABLE, HandlerTimedOut, NotOpened, is_lock_conflict, is_serialization_failure
from seapost.inbox.inbox import Inbox
from seapost.inbox.scheduling.answers import DEFERRED, Answers, startable
from seapost.inbox.scheduling.backlog import Backlog, Call, Pending
from seapost.inbox.scheduling.idleness import Idleness
from seapost.inbox.scheduling.launcher import Launcher
from seapost.inbox.scheduling.pacing import EVENTS_MAX
from seapost.inbox.scheduling.running import BLOCK_SECONDS, Running
from seapost.inbox.scheduling.workers import CLOSE_SECONDS, Ended, error_of
from seapost.model.causes import NO_RESULTS
from seapost.model.errors import SeapostError
from seapost.transport.deadline import UNFINISHED

WATCH_SECONDS: Final = 0.05
JOIN_SECONDS: Final = 0.5
"""How long a redelivery waits for the transaction that an earlier call left running."""
REDUCED_SECONDS: Final = 5.0
SUSPECTS_MAX: Final = 10_000
READ_ONLY_TRIES: Final = 16
"""After a write freeze, an adapter's pool may still hold read-only connections. Each try discards one."""


class Scheduler:
    """All methods run on the event loop.

    Attributes:
        abandoned: events whose transaction was rolled back by a shutdown.
    """

    def __init__(self, inbox: Inbox, launcher: Launcher, effects: Effects) -> None:
        self.abandoned = 0
        self._inbox = inbox
        self._launcher = launcher
        self._effects = effects
        self._answers = Answers(inbox)
        self._paces = {handler.event: launcher.new_pace(handler) for handler in inbox.handlers.values()}
        self._backlog = Backlog()
        self._idleness = Idleness(inbox)
        self._running: list[Running] = []
        self._aborting: set[asyncio.Task[None]] = set()
        self._suspects: dict[int, None] = {}  # ids of events that caused a rollback, oldest first
        self._limit = launcher.concurrency
        self._reduced_at = self._paused_at = -math.inf
        self._open_failures = 0
        self._timer: asyncio.TimerHandle | None = None
        self._is_pump_due = False
        self._is_closed = False

    @property
    def is_busy(self) -> bool:
        """Whether a transaction is running."""
        return bool(self._running)

    @property
    def is_saturated(self) -> bool:
        """Whether handlers are running on every connection there is."""
        transactions = [running.transaction for running in self._running]
        is_full = len(transactions) >= self._limit or any(one.is_waiting for one in transactions)
        return is_full and any(one.position is not None for one in transactions)

    def running(self, call: Call) -> dict[UUID, float]:
        """When the present step of its transaction began, for each event of the call that has a connection."""
        started = (one for one in self._running if one.call is call and not one.transaction.is_waiting)
        return {event.item.event_id: one.transaction.since for one in started for event in one.events}

    async def ready(self) -> None:
        """Raise while no event could be applied."""
        self._launcher.workers.ready()
        overdue = [running.transaction for running in self._running if running.is_overdue]
        if len(overdue) >= self._limit:
            raise SeapostError(f"Every connection of {self._inbox.name} is held by a handler that does not return.")
        if any(one.position is None and one.link is not None and not one.link.is_committed for one in overdue):
            raise SeapostError(f"A commit of {self._inbox.name} does not complete; check the synchronous standby.")
        if self._open_failures:
            await self._launcher.probe()
            self._open_failures = 0

    async def apply(self, call: Call, items: Mapping[int, Accepted]) -> None:
        """Find the outcomes of distinct events, by position, until the call's deadline."""
        events = self._admit(call, items, await self._still_running(call, items))
        if not events:
            return
        call.expect(len(events))
        unprepared = [event for event in events if event.item.handler.prepare is not None]
        self._backlog.add(call, (event for event in events if event.item.handler.prepare is None))
        preparing = asyncio.create_task(self._effects.prepare(call, unprepared, self._prepared)) if unprepared else None
        try:
            self._pump()
            with suppress(TimeoutError):
                async with asyncio.timeout(call.seconds_left):
                    await call.answered.wait()
            if call.unanswered:
                self._expire(call, events)
        except asyncio.CancelledError:
            for running in self._running:
                if running.call is call and _is_in_async_handler(running):
                    self._abort(running, is_shutdown=call.is_stopping())
            raise
        finally:
            call.close()
            self._backlog.remove(call)
            if call.unanswered:
                self._withdraw(call, events)
            if preparing is not None:
                preparing.cancel()
            for event in unprepared:
                if call.outcomes[event.position] not in (DEFERRED, UNFINISHED):
                    self._effects.forget(event.item.event_id)

    async def aclose(self) -> None:
        """Refuse what is queued, wait briefly for what is running, and roll back the rest."""
        self._is_closed = True
        self._fail_backlog(PoolClosed("the inbox was closed"))
        if self._running:
            await asyncio.wait([running.ended for running in self._running], timeout=CLOSE_SECONDS)
        self._fail_backlog(PoolClosed("the inbox was closed"))
        for running in self._running:
            for event in running.events:
                event.answer(DEFERRED if running.transaction.is_waiting else UNFINISHED)
            self._abort(running, is_shutdown=True)
        await asyncio.gather(*self._aborting)
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        await self._launcher.aclose()

    async def _still_running(self, call: Call, items: Mapping[int, Accepted]) -> dict[int, Running]:
        """The events whose transaction outlived an earlier call; another one would only wait for its locks."""
        late = {
            event.item.event_id.int: running
            for running in self._running
            if running.call.is_closed and not running.transaction.is_aborted
            for event in running.events
            if running.transaction.link is None or not running.transaction.link.is_committed
        }
        if late and (found := late.keys() & {item.event_id.int for item in items.values()}):
            await asyncio.wait({late[key].ended for key in found}, timeout=min(JOIN_SECONDS, call.timeout_seconds / 4))
            return {key: late[key] for key in found if late[key] in self._running}
        return {}

    def _admit(self, call: Call, items: Mapping[int, Accepted], still_running: dict[int, Running]) -> list[Pending]:
        inbox, refuses = self._inbox, self._launcher.workers.refuses
        events: list[Pending] = []
        for position, item in items.items():
            event_id, handler = item.delivery.event_id, item.handler
            if event_id.int in still_running and still_running[event_id.int].is_shared_batch:
                call.record(position, UNFINISHED)
                continue
            pace = self._paces[handler.event]
            group = id(pace) if handler.batch_max else handler.is_async  # keeps the events of a batch together
            order = (group, event_id.int) if item.run is None else (-1, item.run.int, position)
            partition = item.run
            try:
                if event_id.int in still_running or refuses(event_id):
                    raise HandlerTimedOut
                if isinstance(inbox, DecidingInbox):
                    order, partition = inbox.order(arrived(item)), inbox.partition(arrived(item))
            except Exception as error:  # noqa: BLE001 - `order` is application code
                call.record(position, self._answers.failed(item.delivery, error))
                continue
            is_alone = event_id.int in self._suspects or (call.has_tenant_limit and _outlives_split(inbox, item))
            events.append(Pending(item, call, position, pace, order, partition, 1 if is_alone else EVENTS_MAX))
        return events

    def _prepared(self, event: Pending) -> None:
        """Queue an event whose `prepare` has returned. Those that return together can share a transaction."""
        if self._is_closed:
            event.answer(DEFERRED)
            return
        self._backlog.append(event)
        if not self._is_pump_due:
            self._is_pump_due = True
            asyncio.get_running_loop().call_soon(self._pump)

    def _expire(self, call: Call, events: list[Pending]) -> None:
        """At the deadline, answer the events for which more can be said than that they were not started."""
        if call.unanswered == len(events) and self._running and all(r.transaction.is_waiting for r in self._running):
            self._open_failures += 1
            outcome = self._answers.unavailable(PoolTimeout("no connection before the deadline of the call"))
            self._withdraw(call, events)
            for event in events:
                call.record(event.position, outcome)
        for running in self._running:
            if running.call is call and not running.transaction.is_waiting and not running.is_shared_batch:
                current = running.current
                for event in [current] if current else running.events if running.is_stalled else []:
                    if not event.is_answered:
                        event.answer(self._answers.failed(event.item.delivery, HandlerTimedOut()))

    def _withdraw(self, call: Call, events: list[Pending]) -> None:
        """Start nothing more for a call that has ended."""
        for running in self._running:
            if running.call is call and running.transaction.is_waiting:
                self._abort(running)
            elif running.call is call:
                for event in running.events:
                    event.answer(UNFINISHED)
        for event in events:
            event.answer(DEFERRED)

    def _pump(self) -> None:
        """Start transactions while there are events, and more concurrency would help."""
        self._is_pump_due = False
        while self._backlog and len(self._running) < self._limit:
            busy = self._busy_partitions()
            first = self._backlog.first(busy)
            if first is None:
                break
            recent = monotonic() - 3 * first.pace.budget_seconds
            if sum(running.started_at > recent for running in self._running) >= first.pace.width:
                break
            events = self._backlog.take(first.call, busy)
            if not (events := startable(events, first)):
                continue
            transaction, ended = self._launcher.start(
                [event.item for event in events],
                budget_seconds=first.pace.budget_seconds,
                deadline=first.call.deadline,
                is_marked_idle=self._idleness.exhausts_pool,
            )
            running = Running(events, transaction, ended, self._answers, first.pace.is_serial)
            if self._running:
                running.overlap(self._running[0])
            self._running.append(running)
            ended.add_done_callback(partial(self._ended, running))
        if self._running and self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(WATCH_SECONDS, self._watch, monotonic())

    def _busy_partitions(self) -> set[Hashable]:
        if isinstance(self._inbox, DecidingInbox):
            return {event.partition for one in self._running if not one.is_overdue for event in one.events} - {None}
        return {event.partition for one in self._running if one.call.runs for event in one.events} - {None}

    def _ended(self, running: Running, ended: Ended) -> None:
        if running.transaction.is_aborted:
            return
        self._running.remove(running)
        error = error_of(ended)
        try:
            if error is None or not is_lock_conflict(error):  # that wait says nothing about the handler's speed
                running.measure()
            if isinstance(error, DatabaseReadOnly) or (
                running.transaction.is_waiting and isinstance(error, UNREACHABLE)
            ):
                self._not_opened(running, error)
            else:
                self._settle(running, error)
        except Exception as defect:  # noqa: BLE001 - a custom receipt writer may raise; the call must still end
            for event in running.events:
                if not event.is_answered:
                    event.answer(self._answers.failed(event.item.delivery, defect, label=NO_RESULTS))
        self._pump()

    def _settle(self, running: Running, error: BaseException | None) -> None:
        self._open_failures = 0
        if monotonic() - self._reduced_at > REDUCED_SECONDS:
            self._limit = min(self._limit + 1, self._launcher.concurrency)
        if error is None:
            running.committed()
        elif running.overlapped and is_serialization_failure(error):
            # Above read committed, our own transactions conflict with each other, even on the index of the receipts.
            self._answers.split(None, error, len(running.events))
            self._limit, self._reduced_at = 1, monotonic()
        else:
            running.failed(error)
            if len(running.events) == 1 or (running.is_shared_batch and running.events[0].size_max == 1):
                self._suspects.update((event.item.event_id.int, None) for event in running.events)
                while len(self._suspects) > SUSPECTS_MAX:
                    del self._suspects[next(iter(self._suspects))]
        running.explain()
        self._backlog.put_back(running.events)

    def _not_opened(self, running: Running, error: Exception) -> None:
        """Go on with the connections there are; without any, answer every waiting event at once."""
        self._backlog.put_back(running.events)
        self._open_failures += 1
        if self._running:
            self._limit, self._reduced_at = len(self._running), monotonic()
        elif isinstance(error, DatabaseReadOnly) and self._open_failures % READ_ONLY_TRIES:
            return
        elif self._open_failures > 1 or not isinstance(error, NotOpened):  # one stale connection is no outage
            self._limit = self._launcher.concurrency
            self._fail_backlog(error)

    def _fail_backlog(self, error: Exception) -> None:
        if events := self._backlog.take_all():
            outcome = self._answers.unavailable(error)
            for event in events:
                event.answer(outcome)

    def _watch(self, since: float) -> None:
        self._timer = None
        if monotonic() - since > BLOCK_SECONDS / 2:  # the process was paused, which makes every handler seem slow
            self._paused_at = monotonic()
        is_timely = monotonic() - self._paused_at > BLOCK_SECONDS
        watched = [running for running in self._running if not running.transaction.is_aborted]
        for running in watched:
            transaction, current = running.transaction, running.current
            in_handler = transaction.position is not None
            if in_handler and current:
                current.pace.still_running(running.step_seconds)
            if running.is_stalled and transaction.link is not None and transaction.link.is_committed:
                self._release_from_callback(running)
            is_holding_others = len(running.events) > 1 and (
                running.is_stalled or (is_timely and running.is_blocking)
                if in_handler
                else transaction.link is None and running.is_overdue
            )
            if (
                is_holding_others
                or (running.is_overdue and _is_in_async_handler(running))
                or running.step_seconds > self._inbox.handler_timeout_seconds
            ):
                self._abort(running)
        overdue = [running for running in watched if running.is_overdue]
        connected = sum(not running.transaction.is_waiting for running in watched)
        is_starved = connected < len(watched) or (bool(self._backlog) and connected >= self._limit)
        self._idleness.observe([one for one in watched if not one.transaction.is_waiting], is_starved=is_starved)
        if is_starved:
            for running in [*overdue[connected // 2 :], *(one for one in overdue if one.call.has_tenant_limit)]:
                self._abort(running)
        self._pump()

    def _release_from_callback(self, running: Running) -> None:
        """A commit callback is slow; the events need not wait for it."""
        if running.transaction.results:
            running.measure()
            self._settle(running, None)
            running.keep_callback_event()

    def _abort(self, running: Running, *, is_shutdown: bool = False) -> None:
        if not running.transaction.is_aborted:
            if is_shutdown and not running.transaction.is_waiting:
                self.abandoned += len(running.events)
            running.transaction.abort()
            task = asyncio.create_task(self._roll_back(running, was_waiting=running.transaction.is_waiting))
            self._aborting.add(task)
            task.add_done_callback(self._aborting.discard)

    async def _roll_back(self, running: Running, *, was_waiting: bool) -> None:
        """Free the transaction's locks and slot. Should its commit win the race, the next try finds the receipts."""
        link, current = running.transaction.link, None if was_waiting else running.current
        if link is not None:
            await link.interrupt()
        self._launcher.workers.abandon(running.ended, current and current.item.event_id)
        self._running.remove(running)
        if was_waiting:
            self._backlog.put_back(running.events)
        else:
            self._settle(running, HandlerTimedOut())
        self._pump()


def _outlives_split(inbox: Inbox, item: Accepted) -> bool:
    """A plain handler's thread would run on beside its repeat, and so exceed a limit per tenant."""
    return not (item.handler.is_async or item.handler.batch_max or isinstance(inbox, DecidingInbox))


def _is_in_async_handler(running: Running) -> bool:
    return running.transaction.position is not None and running.events[0].item.handler.is_async
