"""Keeps an event with the process that runs its function, so that a second delivery does not start it again (DLV-23).

A request from the dispatcher has a deadline, but a function may run for much longer. The request then answers that the
event is still running, and the dispatcher delivers it again, perhaps to another process. No receipt exists yet, so the
receipts cannot prevent a second run. Therefore the process that runs the function is the event's owner, and a later
delivery waits for the owner's outcome. In the same process it waits in memory. Other processes learn of the owner from
a row in `inbox_owner`, which expires unless it is renewed.

For example, worker A starts an export that takes five minutes. After 2 s it writes the row, with a lease of 30 s, and
then renews it every 5 s. Worker B gets the second delivery, finds the row, and reads it again every 0.5 s. If the
export succeeds, A writes the receipt and deletes the row, and B answers with that receipt. If it fails, A leaves the
failure in the row for B to report. If A is killed, the row expires within 30 s, and B starts the export again.

The cost is that wait after a crash, and a lookup before every attempt but the first. A first attempt can have no other
owner, so an event that ends within 2 s, and within its request, costs no statement. The row is only a lease: if A
cannot renew it for 30 s while B reaches the database, the function can run in both.

`receiving/receive.py` calls `claim` when a request arrives, and `release` when it ends. Each delivery is a `Pending`
(`scheduling/backlog.py`), and to *answer* it is to give it its outcome. Its state is `ELSEWHERE` while it waits for
another process, and `RETURNED` while its receipt is still to be written. The outcome `RUNNING` says "still running",
and `DEFERRED` says "not started". A function is *overdue* if its thread goes on after its timeout.
"""

import asyncio
import logging
import math
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from time import monotonic
from typing import Any, Final
from uuid import UUID, uuid4

from psycopg import AsyncConnection

from seapost.database.pool import AsyncPool
from seapost.database.stand_in import Renewal
from seapost.inbox.effects.caller import Caller
from seapost.inbox.inbox import Inbox
from seapost.inbox.link import one_statement
from seapost.inbox.scheduling.answers import DEFERRED, Answers
from seapost.inbox.scheduling.backlog import EventState, OpenRequest, Pending
from seapost.model.failure import Blame, Want
from seapost.model.health import OVERDUE_ADVICE
from seapost.model.outcome import Acknowledged, ErrorCode, Outcome
from seapost.model.task_names import TYPE_PREFIXES, task_fields
from seapost.store import owners
from seapost.store.owners import Failed
from seapost.telemetry import sentry
from seapost.telemetry.error_details import location_of_thread
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.transport.deadline import RUNNING, margin_seconds

LEASE_SECONDS: Final = 30.0
RENEWALS_PER_LEASE: Final = 6
SLOW_SECONDS: Final = 2.0
TICK_SECONDS: Final = 0.5
STATEMENT_SECONDS_MAX: Final = 10.0
RELEASE_SECONDS_MAX: Final = 1.0
EXIT_SECONDS: Final = 5.0
"""An abandoned thread runs until its process has exited. Exit functions delay that, such as Sentry's by two seconds."""
BLOCKED_SECONDS_MAX: Final = 600.0
"""An event loop that is blocked for longer counts as dead (DLV-26)."""


class Ownership:
    """The unfinished events of one inbox in this process; all methods but `missed` run on the event loop.

    Args:
        start: is called with events of one request that no process is running, and starts their functions.
    """

    def __init__(self, inbox: Inbox, pool: AsyncPool, start: Callable[[Sequence[Pending]], None]) -> None:
        self._key = inbox.key
        self._pool = pool
        self._start = start
        self._answers = Answers(inbox)
        self._id = uuid4()
        self._open: dict[int, Pending] = {}  # by the number that is the event's ID
        self._joined: dict[Pending, list[Pending]] = {}  # the later deliveries of an open event
        self.overdue: dict[Pending, Caller] = {}
        self._failures: dict[UUID, Failed] = {}  # not yet stored
        self._written: set[UUID] = set()
        self._written_at = -math.inf
        self._next_write = asyncio.Event()
        self._has_news = asyncio.Event()
        self._maintainer: asyncio.Task[None] | None = None
        self._is_stopped = False

    async def claim(self, events: Sequence[Pending]) -> None:
        """Start the events of a request, except those whose function is running already, here or elsewhere."""
        own = self._register(events)
        if retried := [event for event in own if event.item.delivery.attempt_number > 1]:
            try:
                async with asyncio.timeout(events[0].request.seconds_left):
                    await self._ask(retried)
            except Exception as error:  # noqa: BLE001 - whatever the database raises, nothing has started
                outcome = self._answers.unavailable(error)
                for event in own:
                    event.answer(outcome)
        if events[0].request.runs:  # the request has several events that must be applied in order
            _defer_followers(events)
        self._start([event for event in own if event.state is EventState.QUEUED])

    def release(self, events: Sequence[Pending]) -> None:
        """Forget these events because their request has ended, except those whose function still runs here."""
        for event in events:
            key = event.item.delivery.event_id.int
            if self._open.get(key) is not event or event.state is EventState.ELSEWHERE:
                event.answer(self._running(key))
            elif event.is_answered:
                del self._open[key]
            else:
                event.request.outcomes[event.position], event.on_answer = self._running(key), self._ended
                self._has_news.set()

    def mark_overdue(self, event: Pending, caller: Caller) -> None:
        """Log a function that has outlasted its timeout.

        If the application has set no timeout, this is only a warning, because the function may be meant to take long.
        """
        self.overdue[event], delivery = caller, event.item.delivery
        with sentry.resumed(event.item.scope, delivery):
            get_logger("seapost.inbox").log(
                logging.WARNING if caller.is_timeout_default else logging.ERROR,
                LogEvent.FUNCTION_OVERDUE,
                consumer=self._key,
                event_id=event.item.event_id,
                event_type=delivery.event_type,
                **task_fields(delivery.event_type, delivery.envelope, delivery.attempt_number),
                place=_location(caller),
                advice=OVERDUE_ADVICE,
            )

    def _running(self, key: int) -> Outcome:
        """The outcome "still running". If the function is overdue, its message has the line that it has reached."""
        if (first := self._open.get(key)) is None or first not in self.overdue:
            return RUNNING
        if (caller := self.overdue[first]).deadline > monotonic():  # a resumable task has made progress since
            return RUNNING
        limit = "" if caller.is_timeout_default else f" after {caller.timeout_seconds:g} s"
        return replace(RUNNING, message=(_location(caller) or "an unknown line") + limit)

    async def announce(self, request: OpenRequest) -> None:
        """Wait briefly until the owner rows are written, because the next delivery may reach another process."""
        with suppress(TimeoutError):
            async with asyncio.timeout(margin_seconds(request.timeout_seconds) / 2):
                await self._next_write.wait()

    def events(self, *states: EventState) -> list[Pending]:
        """The events in these states."""
        return [event for event in self._open.values() if event.state in states]

    def stop(self) -> list[Pending]:
        """Start nothing from now on, and return the events that this process has not finished."""
        self._is_stopped = True
        for event in self.events(EventState.ELSEWHERE):
            event.answer(RUNNING)
        return [event for event in self._open.values() if not event.is_answered]

    async def aclose(self, in_threads: set[UUID]) -> None:
        """Delete this process's rows, so that another process can take over at once.

        The functions of `in_threads` run until the process has exited, so their rows last for `EXIT_SECONDS` more.
        """
        if self._maintainer is not None and self._maintainer.cancel():
            await asyncio.wait([self._maintainer])
        with suppress(TimeoutError):
            async with asyncio.timeout(RELEASE_SECONDS_MAX):
                await self._write(in_threads)

    def missed(self, blocked_seconds: float) -> list[Renewal]:
        """The renewal that is due, for the thread that renews leases while the event loop is blocked.

        `database/stand_in.py` has that thread. Queued events get rows too, because they may start as soon as the loop
        runs again.
        """
        here = (
            one
            for one in list(self._open.values())
            if one.state in (EventState.QUEUED, EventState.RUNNING, EventState.RETURNED)
        )
        owned = {one.item.event_id for one in here}
        is_due = owned != self._written or monotonic() - self._written_at >= LEASE_SECONDS / RENEWALS_PER_LEASE
        renewal = partial(self._renew, owned, {}, LEASE_SECONDS)
        return [renewal] if owned and is_due and blocked_seconds < BLOCKED_SECONDS_MAX else []

    def _register(self, events: Sequence[Pending]) -> list[Pending]:
        """Return the events that are new to this process. Each of the others waits for its earlier delivery."""
        own: list[Pending] = []
        for event in events:
            key = event.item.delivery.event_id.int
            if self._is_stopped:
                event.answer(DEFERRED)
            elif (first := self._open.get(key)) is None or first.is_answered:
                self._open[key] = event
                own.append(event)
            else:
                first.on_answer = self._ended
                event.join()
                self._joined[first] = [*(one for one in self._joined.get(first, ()) if not one.is_answered), event]
        if own and (self._maintainer is None or self._maintainer.done()):
            self._maintainer = asyncio.create_task(self._maintain())
        return own

    def _ended(self, event: Pending, outcome: Outcome) -> None:
        """Pass an outcome on to the later deliveries that wait for it, or else keep a failure for the next delivery.

        A waiting delivery tries again by itself if the function did not run, or if its event has other content.
        """
        if self._open.get(event.item.event_id.int) is event:
            del self._open[event.item.event_id.int]
        is_deferral = _is_deferral(outcome)
        waiting = [one for one in self._joined.pop(event, ()) if not one.is_answered]
        for one in waiting:
            if not is_deferral and one.item.delivery.digest == event.item.delivery.digest:
                one.answer(outcome)
            else:
                asyncio.get_running_loop().call_soon(self._try_again, one)
        if event.request.is_closed and not (waiting or is_deferral or isinstance(outcome, Acknowledged)):
            self._failures[event.item.event_id] = outcome

    def _try_again(self, event: Pending) -> None:
        """The delivery that this event waited for gave it no outcome. `_maintain` will look for another owner."""
        if not event.is_answered and self._register([event]):
            self._watch(event)

    def _watch(self, event: Pending) -> None:
        event.on_answer = self._ended
        event.watch()

    async def _ask(self, events: Sequence[Pending]) -> None:
        """Look up the owners of these events.

        An event without an owner is queued, one whose owner has left a failure gets that, and any other waits. For a
        job, this also reads whether it was cancelled, and whether it has a checkpoint, a resumable task's progress.
        """
        jobs = [one.item.event_id for one in events if one.item.delivery.event_type.startswith(TYPE_PREFIXES)]
        event_ids, unstored = [one.item.event_id for one in events], dict.fromkeys(self._failures)
        async with self._pool.connection() as connection:
            is_after_outage = self._pool.outage.is_within(LEASE_SECONDS)
            found = await owners.find(connection, self._key, event_ids, is_after_outage=is_after_outage)
            with_checkpoint = await owners.with_checkpoint(connection, jobs) if jobs else ()
            cancelled = await owners.cancelled(connection, jobs) if jobs else ()
        found = unstored | found  # an event whose failure is not stored yet waits, as if its function still ran
        for event in events:
            event.item.has_checkpoint |= event.item.event_id in with_checkpoint
            event.item.is_cancelled = event.item.event_id in cancelled  # perhaps only after its last attempt had ended
            if event.state in (EventState.RETURNED, EventState.ANSWERED):
                continue
            if event.item.event_id not in found:
                event.requeue()
            elif (failure := found[event.item.event_id]) is not None:
                event.answer(failure)
            elif event.request.is_stopping():
                event.answer(RUNNING)
            else:
                self._watch(event)

    async def _maintain(self) -> None:
        """Renew this process's rows and poll those of other processes, until no event is left."""
        while self._open or self._written or self._failures:
            timer = asyncio.get_running_loop().call_later(TICK_SECONDS, self._has_news.set)
            await self._has_news.wait()
            timer.cancel()
            self._has_news.clear()
            written, self._next_write = self._next_write, asyncio.Event()
            await self._write()
            written.set()
            if watched := self.events(EventState.ELSEWHERE):
                try:
                    async with asyncio.timeout(STATEMENT_SECONDS_MAX):
                        await self._ask(watched)
                except Exception as error:  # noqa: BLE001 - logged; the events go on waiting
                    self._answers.unavailable(error)
                free = [event for event in watched if event.state is EventState.QUEUED]
                for request in {event.request for event in free}:
                    self._start([event for event in free if event.request is request])

    async def _write(self, abandoned: set[UUID] | None = None) -> None:
        """Store which functions run here and which have failed, if that has changed or a renewal is due."""
        now, failures = monotonic(), self._failures.copy()
        here = self.events(EventState.RUNNING, EventState.RETURNED)
        running = {one.item.event_id for one in here if one.request.is_closed or now - one.started_at >= SLOW_SECONDS}
        is_due = running and now - self._written_at >= LEASE_SECONDS / RENEWALS_PER_LEASE
        if not (is_due or failures or abandoned or running != self._written):
            return
        seconds = EXIT_SECONDS if abandoned else LEASE_SECONDS
        try:
            async with asyncio.timeout(STATEMENT_SECONDS_MAX), one_statement(self._pool) as connection:
                await self._renew(abandoned or running, failures, seconds, connection)
        except Exception as error:  # noqa: BLE001 - logged, and tried again in the next pass
            self._answers.unavailable(error)
            return
        self._failures = {key: one for key, one in self._failures.items() if failures.get(key) is not one}

    async def _renew(
        self, running: set[UUID], failures: dict[UUID, Failed], seconds: float, connection: AsyncConnection[Any]
    ) -> None:
        sent_at = monotonic()
        await owners.renew(connection, self._key, self._id, running, failures, lease_seconds=seconds)
        self._written, self._written_at = running, sent_at


def _location(caller: Caller) -> str | None:
    return "its own process" if caller.has_child else location_of_thread(caller.thread)


def _is_deferral(outcome: Outcome) -> bool:
    """Whether the function was not run to its end, unlike one that raised `Snooze` or `Retry(code="deferred")`."""
    if isinstance(outcome, Acknowledged) or outcome.code is not ErrorCode.DEFERRED:
        return False
    return outcome.failure.blame is not Blame.EVENT and outcome.failure.wants is not Want.DELAY


def _defer_followers(events: Sequence[Pending]) -> None:
    """Defer the events that must be applied after one that waits for its owner, so that none overtakes it.

    Those are the later events of the request with the same ordering key, which all have the same `run`.
    """
    waiting: set[UUID] = set()
    for event in events:
        if event.item.run is not None and event.state not in (EventState.QUEUED, EventState.ANSWERED):
            waiting.add(event.item.run)
        elif event.item.run in waiting:
            event.answer(DEFERRED)
