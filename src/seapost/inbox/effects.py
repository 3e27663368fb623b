"""Runs effects and `prepare` functions: look for a receipt, then call the function without a connection.

Delivery is at least once, because a crash between the call and its receipt repeats the call. Without a fault it runs
once: an effect that outlives its request still gets its receipt, and a redelivery to this process waits for it.
Effects that finish together share the transaction that writes their receipts. The result of `prepare` goes to the
scheduler instead; if its request has ended, the result is kept for the redelivery.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from time import monotonic
from typing import Final
from uuid import UUID

from seapost.database.pool import AsyncPool
from seapost.inbox.drivers import Transactions
from seapost.inbox.examine import Accepted
from seapost.inbox.failures import HandlerTimedOut
from seapost.inbox.handler import EffectLimits, Handler
from seapost.inbox.inbox import Inbox
from seapost.inbox.link import require_committed
from seapost.inbox.scheduling.answers import DEFERRED, Answers
from seapost.inbox.scheduling.backlog import Call, Pending, tenant_of
from seapost.inbox.scheduling.pacing import EVENTS_MAX
from seapost.inbox.scheduling.workers import CLOSE_SECONDS, Ended, Workers, error_of
from seapost.inbox.transaction import new_receipt, span
from seapost.model.causes import NO_RESULTS
from seapost.model.outcome import Outcome
from seapost.model.turns import Turns
from seapost.store import handler_transaction as store
from seapost.store.inbox import KnownReceipt
from seapost.telemetry import metrics
from seapost.transport.deadline import UNFINISHED

UNRECORDED_MAX: Final = 100_000
KEEP_PREPARED_SECONDS: Final = 60.0
SMOOTHING: Final = 32


@dataclass(slots=True, eq=False)
class _Effect:
    """One event, from its arrival to its outcome, which is None if `prepare` has returned its `result`."""

    item: Accepted
    call: Call
    outcome: asyncio.Future[Outcome | None]
    started_at: float | None = None
    result: object = None
    expiry: asyncio.TimerHandle | None = None

    @property
    def unfinished(self) -> Outcome:
        """Its outcome if the request ends now."""
        return DEFERRED if self.started_at is None or self.item.handler.prepare is not None else UNFINISHED


@dataclass(slots=True)
class _Queue:
    """The calls of one handler; `seconds` follows the slowest recent one, so that few outlive their request."""

    limits: EffectLimits
    waiting: Turns[_Effect] = field(default_factory=Turns[_Effect])
    running: dict[Ended, tuple[_Effect, asyncio.TimerHandle]] = field(
        default_factory=dict[Ended, tuple[_Effect, asyncio.TimerHandle]]
    )
    seconds: float = 0.0


class Effects:
    """The external effects of one inbox; all methods run on the event loop.

    Attributes:
        abandoned: calls that a shutdown cut off, or left without a receipt.
    """

    def __init__(self, inbox: Inbox, pool: AsyncPool, workers: Workers) -> None:
        self.abandoned = 0
        self._inbox = inbox
        self._pool = pool
        self._workers = workers
        self._answers = Answers(inbox)
        functions = [handler.prepare or handler for handler in inbox.handlers.values()]
        self._queues = {one.event: _Queue(one.effect) for one in functions if one.effect is not None}
        self._open: dict[int, _Effect] = {}
        self._performed: list[_Effect] = []
        self._unrecorded: set[bytes] = set()  # digests of events whose effect is done but whose receipt failed
        self._recorder: asyncio.Task[None] | None = None

    @property
    def is_busy(self) -> bool:
        """Whether a call is running, or its receipt is being written."""
        return not all(effect.outcome.done() for effect in self._open.values())

    def ready(self) -> None:
        """Raise while no effect could run."""
        self._workers.ready()

    async def apply(self, call: Call, items: Mapping[int, Accepted]) -> None:
        """Find the outcomes of distinct events, by position, until the call's deadline."""

        def record(position: int, outcome: asyncio.Future[Outcome | None]) -> None:
            call.record(position, outcome.result() or DEFERRED)

        effects = self._join(call, items)
        for position, effect in effects.items():
            effect.outcome.add_done_callback(partial(record, position))  # for progress reports
        await self._run(call, effects)
        for position, effect in effects.items():
            call.outcomes[position] = (effect.outcome.done() and effect.outcome.result()) or effect.unfinished

    async def prepare(self, call: Call, events: Sequence[Pending], ready: Callable[[Pending], None]) -> None:
        """Pass each event to `ready` as soon as its `prepare` has returned, and answer the others."""

        def hand_over(event: Pending, effect: _Effect, _: object) -> None:
            if (outcome := effect.outcome.result()) is not None:
                event.answer(outcome)
            elif not event.is_answered:
                event.item.prepare(effect.result)
                ready(event)

        effects = self._join(call, {event.position: event.item for event in events})
        for event in events:
            if (effect := effects.get(event.position)) is None:
                event.answer(DEFERRED)
            else:
                effect.outcome.add_done_callback(partial(hand_over, event, effect))
        await self._run(call, effects)

    def running(self, event_ids: Iterable[UUID]) -> dict[UUID, float]:
        """When the function started, for those of the events that are in one."""
        effects = filter(None, (self._open.get(event_id.int) for event_id in event_ids))
        return {one.item.event_id: one.started_at for one in effects if one.started_at and not one.outcome.done()}

    def forget(self, event_id: UUID) -> None:
        """Drop the result of `prepare`, if there is one; the next attempt calls it again."""
        effect = self._open.get(event_id.int)
        if effect is not None and effect.expiry is not None:
            effect.expiry.cancel()
            del self._open[event_id.int]

    async def aclose(self) -> None:
        """Wait briefly for running effects and their receipts, and abandon the rest."""
        for queue in self._queues.values():
            while queue.waiting:
                self._answer(queue.waiting.take(), DEFERRED)
        if self._open:
            await asyncio.wait([effect.outcome for effect in self._open.values()], timeout=CLOSE_SECONDS)
        self.abandoned += sum(one.started_at is not None and not one.outcome.done() for one in self._open.values())
        for queue in self._queues.values():
            for ended in list(queue.running):
                self._ended(queue, ended)
        if self._recorder is not None:
            self._recorder.cancel()
            await asyncio.wait([self._recorder], timeout=CLOSE_SECONDS)
        for effect in list(self._open.values()):
            self._answer(effect, effect.unfinished)
            self.forget(effect.item.event_id)
        await self._workers.aclose()

    def _join(self, call: Call, items: Mapping[int, Accepted]) -> dict[int, _Effect]:
        """The effect of each event: a new one, or the one that an earlier call started."""
        loop = asyncio.get_running_loop()
        effects: dict[int, _Effect] = {}
        for position, item in items.items():
            effect = self._open.setdefault(item.event_id.int, _Effect(item, call, loop.create_future()))
            if effect.item.delivery.digest == item.delivery.digest:  # other content waits for the receipt
                effects[position] = effect
        return effects

    async def _run(self, call: Call, effects: Mapping[int, _Effect]) -> None:
        """Start the call's own effects, and wait for all of them until its deadline."""
        own = [effect for effect in effects.values() if effect.call is call and effect.started_at is None]
        try:
            for start in range(0, len(own), EVENTS_MAX):
                await self._admit(call, own[start : start + EVENTS_MAX])
            if effects:
                await asyncio.wait([effect.outcome for effect in effects.values()], timeout=call.seconds_left)
        finally:
            for effect in own:
                if effect.started_at is None:
                    self._answer(effect, DEFERRED)

    async def _admit(self, call: Call, effects: Sequence[_Effect]) -> None:
        """Answer the events that have a receipt, and queue the others."""
        try:
            async with asyncio.timeout(call.seconds_left):
                known, _ = await self._transact(effects, write=False)
        except Exception as error:  # noqa: BLE001 - whatever the database raises, no effect has run
            self._fail(effects, error)
            return
        for effect in effects:
            item = effect.item
            if known and item.event_id in known:
                self._unrecorded.discard(item.delivery.digest)
                self._answer(effect, self._answers.known(item, known[item.event_id]))
            elif item.delivery.digest in self._unrecorded:
                effect.started_at = monotonic()
                self._record(effect)
            else:
                self._queues[item.handler.event].waiting.add(tenant_of(item), effect)
        for queue in self._queues.values():
            self._pump(queue)

    def _pump(self, queue: _Queue) -> None:
        while queue.waiting and len(queue.running) < queue.limits.concurrency:
            effect = queue.waiting.take()
            item = effect.item
            if effect.outcome.done() or effect.call.is_stopping() or not effect.call.has_time_for(queue.seconds):
                self._answer(effect, DEFERRED)
            elif self._workers.refuses(item.event_id):
                self._answer(effect, self._answers.failed(item.delivery, HandlerTimedOut()))
            else:
                effect.started_at = monotonic()
                handler = item.handler.prepare or item.handler
                ended = self._workers.start(partial(self._perform, effect, handler), is_async=handler.is_async)
                timer = ended.get_loop().call_later(queue.limits.timeout_seconds, self._ended, queue, ended)
                queue.running[ended] = effect, timer
                ended.add_done_callback(partial(self._ended, queue))

    async def _perform(self, effect: _Effect, handler: Handler) -> None:
        item = effect.item
        with span(self._inbox, item):
            if handler.is_async:
                effect.result = await handler.call_async(None, item.take_event(), item)
            else:
                adapter = self._inbox.transactions
                with adapter.outside() if isinstance(adapter, Transactions) else nullcontext():
                    effect.result = handler.call(None, item.take_event(), item)

    def _ended(self, queue: _Queue, ended: Ended) -> None:
        """The handler returned or its time is up, whichever came first."""
        if ended not in queue.running:
            return
        effect, timer = queue.running.pop(ended)
        timer.cancel()
        seconds = monotonic() - (effect.started_at or 0.0)
        is_prepare = effect.item.handler.prepare is not None
        if not is_prepare:
            metrics.apply_seconds(self._inbox.name, seconds)
        error = error_of(ended) if ended.done() else HandlerTimedOut()
        queue.seconds += (seconds - queue.seconds) / (1 if error is None and seconds > queue.seconds else SMOOTHING)
        if error is None and is_prepare:
            effect.expiry = ended.get_loop().call_later(KEEP_PREPARED_SECONDS, self.forget, effect.item.event_id)
            effect.outcome.set_result(None)
        elif error is None:
            self._record(effect)
        else:
            self._workers.abandon(ended, effect.item.event_id)
            self._answer(effect, self._answers.failed(effect.item.delivery, error, is_effect=not is_prepare))
        self._pump(queue)

    def _record(self, effect: _Effect) -> None:
        self._performed.append(effect)
        if self._recorder is None or self._recorder.done():
            self._recorder = asyncio.create_task(self._write_receipts())

    async def _write_receipts(self) -> None:
        while effects := self._performed[:EVENTS_MAX]:
            del self._performed[:EVENTS_MAX]
            digests = {effect.item.delivery.digest for effect in effects}
            try:
                known, committed_at = await self._transact(effects, write=True)
                self._unrecorded -= digests
                metrics.received(self._inbox.name, "applied", number=len(effects) - len(known))
                for effect in effects:
                    item = effect.item
                    if known and item.event_id in known:
                        self._answer(effect, self._answers.known(item, known[item.event_id]))
                    else:
                        self._answer(effect, self._answers.applied(item, committed_at))
            except Exception as error:  # noqa: BLE001 - the redelivery writes the receipt without repeating the effect
                if len(self._unrecorded) < UNRECORDED_MAX:
                    self._unrecorded |= digests
                self.abandoned += sum(effect.call.is_stopping() for effect in effects)
                self._fail(effects, error, NO_RESULTS)

    async def _transact(self, effects: Sequence[_Effect], *, write: bool) -> tuple[dict[UUID, KnownReceipt], datetime]:
        """Read the receipts of these events and, with `write`, add the missing ones."""
        inbox, items = self._inbox, [effect.item for effect in effects]
        events = [(item.event_id, item.delivery.digest) for item in items]
        async with self._pool.connection() as connection:
            async with connection.transaction() as block:
                known, committed_at, _ = await store.begin(
                    connection, consumer=inbox.key, events=events, lock_timeout=None, parameters=()
                )
                receipts = [new_receipt(inbox, item) for item in items if write and item.event_id not in known]
                await store.finish(connection, consumer=inbox.key, receipts=receipts, parameters=())
            require_committed(block)
        return known, committed_at

    def _fail(self, effects: Sequence[_Effect], error: Exception, label: str = "database") -> None:
        outcome = self._answers.unavailable(error, label=label)
        for effect in effects:
            self._answer(effect, outcome)

    def _answer(self, effect: _Effect, outcome: Outcome) -> None:
        if not effect.outcome.done():
            effect.outcome.set_result(outcome)
            del self._open[effect.item.event_id.int]
