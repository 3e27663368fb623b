"""Runs the functions that get no transaction: effects, non-atomic tasks and `prepare` functions.

A `prepare` function does a handler's slow work before its transaction begins. `receiving/receive.py` passes in the
events, each as a `Pending`. To *answer* one is to give it its outcome for the dispatcher. Each takes these steps:

1. `_admit` looks for its receipt. If it has one, it is a duplicate, and nothing runs.
2. It waits in its function's `FunctionQueue` until `_pump` finds a free slot, one of the calls that may run at once.
3. `_start` runs the function in a thread or an asyncio task, through `Workers`. Its `Caller` holds the deadline.
4. `_ended` passes an effect's receipt to the `Recorder`, which writes it. The result of `prepare` goes to the
   `Scheduler`, which runs the handler. A failure is answered at once.

There are three special cases:

- A thread cannot be stopped at its timeout, so it becomes *overdue*, and its result still counts when it comes.
  `Ownership` keeps other deliveries from starting the event meanwhile (`effects/ownership.py`).
- With `max_attempts=1`, an event has a `single_start`. Before step 3, it commits a *start record*, which counts the
  attempt as failed in advance, so that no worker repeats the function after a crash (`model/single_start.py`). Such an
  event has a `reserved` slot while that record or its receipt is being written.
- An inbox with `Sharing` performs several waiting events in one call (`effects/sharing.py`).

`DEFERRED` and `BUSY` return an event to the dispatcher without having started it.
"""

import asyncio
from collections import deque
from collections.abc import Collection, Coroutine, Sequence
from functools import partial
from threading import get_ident
from time import monotonic
from typing import Any, cast
from uuid import UUID

from seapost.database.pool import AsyncPool
from seapost.inbox.effects.caller import Caller
from seapost.inbox.effects.ownership import Ownership
from seapost.inbox.effects.recorder import RECORD_AGAIN_SECONDS, UNWRITTEN_BYTES_MAX, Recorder
from seapost.inbox.effects.sharing import Sharing
from seapost.inbox.failures import Cancelled, HandlerTimedOut, has_lost_database, may_restart
from seapost.inbox.handlers.selecting import timeout_of
from seapost.inbox.inbox import Inbox
from seapost.inbox.processes.children import Children
from seapost.inbox.scheduling.answers import DEFERRED, INTERRUPTED, Answers, uncounted
from seapost.inbox.scheduling.backlog import EventState, OpenRequest, Pending
from seapost.inbox.scheduling.function_queue import FunctionQueue, FunctionRun
from seapost.inbox.scheduling.pacing import EVENTS_MAX
from seapost.inbox.scheduling.scheduler import Scheduler
from seapost.inbox.scheduling.starvation import Usage
from seapost.inbox.scheduling.workers import Ended, Workers, error_of
from seapost.inbox.transactions.transaction import call_outside, new_receipt, span
from seapost.model.durations import Durations
from seapost.model.reference_labels import NO_RESULTS
from seapost.model.single_start import SingleStart
from seapost.telemetry import metrics, sentry, tracing
from seapost.transport.deadline import BUSY


class Effects:
    """The effects and `prepare` functions of one inbox; all methods run on the event loop."""

    def __init__(self, inbox: Inbox, pool: AsyncPool, scheduler: Scheduler, ownership: Ownership) -> None:
        self._inbox = inbox
        self._pool = pool
        self._scheduler = scheduler
        self._ownership = ownership
        self._workers = Workers(inbox)
        self._answers = Answers(inbox)
        self.queues = {
            handler.event: FunctionQueue(inbox.name, handler, limits, self._time_up)
            for handler in inbox.handlers.values()
            if (limits := (handler.prepare or handler).effect) is not None
        }
        self._recorder = Recorder(inbox, pool, self._answers, self.queues, self._pump_all)
        self._sharing: Sharing | None = getattr(inbox, "sharing", None)  # only a `TaskQueue` has these
        self._durations: Durations | None = getattr(inbox, "durations", None)
        self._children: Children | None = None
        self._unended: set[FunctionRun] = set()  # the calls that still run, even past their timeout
        self._admitting: set[asyncio.Task[None]] = set()
        self._probe: asyncio.Task[None] | None = None  # runs `_await_database` during an outage
        self._is_closed = self._is_traced = False
        scheduler.on_progress = self._pump_all

    @property
    def is_busy(self) -> bool:
        """Whether a function is running, or its receipt is being written."""
        return bool(self._recorder.unwritten or self._ownership.overdue) or any(
            one.taken for one in self.queues.values()
        )

    def ready(self) -> None:
        """Raise while no effect could run."""
        self._workers.ready()

    def add(self, events: Sequence[Pending]) -> None:
        """Run the functions of those events of a request that have no receipt."""
        self._is_traced = tracing.is_recording()
        if self._children is None and (spawning := getattr(self._inbox, "spawning", None)):  # of a `TaskQueue`
            self._children = Children(self._inbox, spawning, self._pool)
        self._spawn(self._admit(events))

    def _spawn(self, step: Coroutine[Any, Any, None]) -> None:
        self._admitting.add(task := asyncio.create_task(step))
        task.add_done_callback(self._admitting.discard)

    def release_waiting(self, request: OpenRequest) -> None:
        """Return to the dispatcher a request's events that still wait for a slot, so another process may run them."""
        for queue in self.queues.values():
            for event in queue.waiting:
                if event.request is request:
                    event.release()
            queue.waiting = deque(event for event in queue.waiting if not event.is_answered)

    @property
    def in_threads(self) -> set[UUID]:
        """The events whose functions still run in threads, which nothing can stop."""
        return {run.event.item.event_id for run in self._unended if run.caller.thread and not run.caller.has_child}

    async def aclose(self) -> None:
        """Abandon the running functions, and receipts that are not written yet."""
        self._is_closed = True
        if self._children:
            await self._children.aclose()
        for queue in self.queues.values():
            queue.stop_looking()
            while queue.running:
                ended, run = queue.running.popitem()
                self._workers.abandon(ended, run.event.item.event_id)
                self._ended(queue, run, ended)
        tasks = [
            task for task in (*self._admitting, self._recorder.task, self._probe) if task is not None and task.cancel()
        ]
        await asyncio.gather(self._workers.aclose(), *tasks, return_exceptions=True)

    async def _admit(self, events: Sequence[Pending]) -> None:
        """Answer the events that have a receipt, and queue the others."""
        for start in range(0, len(events), EVENTS_MAX):
            part = events[start : start + EVENTS_MAX]
            try:
                async with asyncio.timeout(part[0].request.seconds_left):
                    known, _ = await self._recorder.transact(part, ())
                for event in part:
                    queue, single = self.queues[event.item.handler.event], event.single_start
                    if known and event.item.event_id in known:
                        event.answer(self._answers.known(event.item, known[event.item.event_id]))
                    elif event.item.is_cancelled:
                        event.answer(Cancelled.outcome)
                    elif single and single.is_spent:  # an earlier attempt has started, and left no receipt
                        event.answer(INTERRUPTED)
                    else:
                        if single and (queue.waiting or queue.is_full):
                            await single.postpone()
                        queue.add(event)
            except Exception as error:  # noqa: BLE001 - whatever the database raises, no effect has run
                outcome = self._answers.unavailable(error)
                for event in events[start:]:
                    event.answer(uncounted(outcome) if event.single_start else outcome)
                return
            self._pump_all()

    def _pump_all(self) -> None:
        for queue in self.queues.values():
            self._pump(queue)

    def _pump(self, queue: FunctionQueue) -> None:
        """Start waiting events while the function has free slots.

        `prepare` also waits while the handlers are behind, because its results would only pile up.
        """
        now = monotonic()
        must_wait = self._is_closed or self._probe or (queue.handler.prepare and self._scheduler.is_behind)
        while queue.waiting and not (must_wait or queue.is_full) and self._capacity():
            if (event := queue.waiting.popleft()).state is not EventState.QUEUED:
                continue
            if event.request.is_stopping():
                event.answer(DEFERRED)
            elif self._workers.refuses(event.item.event_id):  # too many earlier calls still hang
                event.answer(self._answers.failed(event.item.delivery, HandlerTimedOut()))
            elif single := event.single_start:
                event.start(now)
                queue.reserved.add(event)
                self._spawn(self._start_once(queue, event, single))
            else:
                self._start(queue, event, now)
        # The recorder waits briefly for more receipts, but none can come now. If a test has frozen the clock, that wait
        # would never end.
        if not self._unended:
            self._recorder.write_now.set()

    def _capacity(self) -> int:
        """How many events the next call may start. It is 0 while too many values or receipts wait to be written."""
        if self._recorder.unwritten_bytes >= UNWRITTEN_BYTES_MAX:
            return 0
        if self._sharing is None:
            return 1
        unrecorded = len(self._recorder.unwritten) + sum(len(run.shared) or 1 for run in self._unended)
        return max(0, min(self._sharing.size_max, self._sharing.unrecorded_max - unrecorded))

    def _share(self, queue: FunctionQueue, first: Pending, now: float) -> list[Pending]:
        """Take the events that `Sharing` will perform in one call. There are none while each needs a tracing span.

        An event whose `size_max` is 1 must run alone, as after a shared call has skipped it.
        """
        if self._sharing is None or first.size_max == 1 or self._is_traced or not self._sharing.is_ready():
            return []
        events, capacity = [first], self._capacity()
        while queue.waiting and len(events) < capacity:
            if (event := queue.waiting[0]).state is not EventState.QUEUED or event.size_max == 1:
                break
            queue.waiting.popleft().start(now)
            events.append(event)
        return events

    async def _start_once(self, queue: FunctionQueue, event: Pending, single: SingleStart) -> None:
        """Commit the start record of an event with one attempt, then start it. Its timeout begins afterwards."""
        try:
            refusal = None if await single.record() else BUSY
        except Exception as error:  # noqa: BLE001 - whatever the database raises, the function has not run
            refusal = uncounted(self._answers.unavailable(error))
        finally:
            queue.reserved.discard(event)
        if refusal is not None:
            event.answer(refusal)
        elif event.state is EventState.RUNNING:
            self._start(queue, event, monotonic())
        self._pump(queue)

    def _start(self, queue: FunctionQueue, event: Pending, now: float) -> None:
        event.start(now)
        calls = queue.taken + 1
        handler = event.item.handler.prepare or event.item.handler
        seconds, is_default = timeout_of(self._inbox, handler), handler.timeout_seconds is None
        on_earlier = partial(asyncio.get_running_loop().call_soon_threadsafe, queue.look_by)
        event.item.caller = caller = Caller(seconds, is_default, now + seconds, event.request.is_stopping, on_earlier)
        caller.in_child = self._children.run if self._children else None
        shared = self._share(queue, event, now) if self._sharing else ()
        # The ramp finds the best number of slots by trial, and must know of each call (`scheduling/ramp.py`).
        self._unended.add(
            run := FunctionRun(event, caller, calls, queue.ramp.started(calls, now) if queue.ramp else 0, shared)
        )
        ended = self._workers.start(partial(self._perform, queue, run, caller), is_async=handler.is_async)
        queue.look_by(now + seconds)  # sets the timer that calls `_time_up`
        queue.running[ended] = run
        ended.add_done_callback(partial(self._ended, queue, run))
        if queue.sampling is None and queue.is_full:
            queue.sample()

    async def _perform(self, queue: FunctionQueue, run: FunctionRun, caller: Caller) -> None:
        """Call the function, and measure what it uses. A synchronous one runs in a thread, where this never awaits."""
        if self._sharing and run.shared:
            caller.thread = get_ident()
            run.result = self._sharing.function([one.item.take_event() for one in run.shared])
            return
        item, usage = run.event.item, Usage()
        handler = item.handler.prepare or item.handler
        item.scope = sentry.enter(item.delivery)
        try:
            with span(self._inbox, item) if self._is_traced or item.opened.traceparent else tracing.NOTHING:
                if handler.is_async:
                    call = handler.call_async(None, item.take_event(), item)
                    run.result = await queue.starvation.timed(call, usage)
                else:
                    run.result = call_outside(self._inbox, handler, item, caller)
        finally:
            usage.stop()
            run.usage = usage

    def _time_up(self, queue: FunctionQueue, run: FunctionRun, ended: Ended) -> None:
        """A coroutine is cancelled. A thread cannot be stopped, so it only becomes overdue (DLV-32)."""
        if isinstance(ended, asyncio.Task):
            ended.add_done_callback(partial(self._answers.ended_late, run.event.item))
        else:
            self._ownership.mark_overdue(run.event, run.caller)
            queue.mark_overdue(run)
        self._ended(queue, run, ended)

    def _ended(self, queue: FunctionQueue, run: FunctionRun, ended: Ended) -> None:
        """The function has ended or its time is up. After a timeout, this is called again when the function ends."""
        event, now = run.event, monotonic()
        if ended.done():
            self._unended.discard(run)
            queue.overdue.discard(run)
            event.item.caller = None  # or the garbage collector would visit it until the batch has ended
            if run.shared:
                self._shared_call_ended(queue, run, ended, now)
                return
        error = error_of(ended) if ended.done() else HandlerTimedOut()
        if error is None and self._durations:
            self._durations.add(event.item.delivery.envelope, now - run.started_at)
        if queue.running.pop(ended, None) is None:  # its time was up earlier, or the inbox has closed
            self._ownership.overdue.pop(event, None)
            if error is not None:
                self._failed(event, error)
            elif not (self._is_closed or isinstance(ended, asyncio.Task)):  # a coroutine was cancelled
                self._succeeded(event, run.result)
            self._pump(queue)
            return
        if not queue.handler.prepare:
            metrics.apply_seconds(self._inbox.name, now - event.started_at)
        queue.measure(run, error, now)
        if error is None:
            self._succeeded(event, run.result)
        else:
            self._workers.abandon(ended, event.item.event_id)
            if event not in self._ownership.overdue:
                self._failed(event, error)
        self._pump(queue)

    def _shared_call_ended(self, queue: FunctionQueue, run: FunctionRun, ended: Ended, now: float) -> None:
        """Record the events that a call of `Sharing` has performed. The others run next, each alone."""
        self._ownership.overdue.pop(run.event, None)
        if queue.running.pop(ended, None):
            queue.measure(run, None, now)
        for position, event in enumerate(run.shared):
            if position in cast("Collection[int]", run.result or ()):
                metrics.apply_seconds(self._inbox.name, (now - event.started_at) / len(run.shared))
                self._succeeded(event, None)
            elif event.state is EventState.RUNNING:
                event.requeue()
                event.size_max = 1
                event.release() if event.request.is_closed else queue.waiting.appendleft(event)
        self._pump(queue)

    def _failed(self, event: Pending, error: BaseException) -> None:
        if event.state is EventState.RUNNING:
            if event.single_start and may_restart(error):
                event.single_start.revoke()
            outcome = self._answers.failed(event.item, error, is_effect=not event.item.handler.prepare)
            # A failure during a stop uses no attempt. systemd and Heroku signal every process, so the stop itself may
            # have killed a subprocess of the function.
            event.answer(uncounted(outcome) if event.request.is_stopping() and not event.single_start else outcome)
        if not (self._probe or self._is_closed) and has_lost_database(error):
            self._probe = asyncio.create_task(self._await_database(event))

    async def _await_database(self, event: Pending) -> None:
        """After a function has lost a database connection, start no other until the inbox's own database answers."""
        while self._probe:
            try:
                await self._recorder.transact([event], ())
                self._probe = None
            except Exception as error:  # noqa: BLE001 - whatever the database raises
                self._answers.unavailable(error)
                await asyncio.sleep(RECORD_AGAIN_SECONDS)
        self._pump_all()

    def _succeeded(self, event: Pending, result: object) -> None:
        if event.state in (EventState.RETURNED, EventState.ANSWERED):
            return
        event.returned()
        if event.item.handler.prepare is not None:
            event.item.prepare(result)
            self._scheduler.prepared(event)
            return
        try:
            self._recorder.add(event, new_receipt(self._inbox, event.item, result))
            if event.single_start:
                self.queues[event.item.handler.event].reserved.add(event)
                self._recorder.write_now.set()
        except Exception as error:  # noqa: BLE001 - a custom receipt writer may raise
            event.answer(self._answers.unavailable(error, label=NO_RESULTS))
        if self._sharing or not self.queues[event.item.handler.event].waiting:  # shared calls wait for receipts
            self._recorder.write_now.set()
        self._recorder.start()
