"""One handler transaction: lock the events, run their handlers, write the receipts, commit (F32).

`Scheduler` chooses the events, and calls `run`. Receipts are written last, and only for handlers that returned. The
transaction ends early, leaving its other events unstarted, when time is up or a handler did more than read and write
rows. A handler that raises before it has sent anything needs no rollback; any other failure rolls everything back.

For example, a transaction has the events A, B, C and D. A has a receipt already, and is skipped. B's handler inserts a
row. C's handler sets a session parameter, which D's handler must not see. So B and C commit with their receipts, and D
waits for the next transaction.

The same coroutine serves every driver. Blocking drivers run it in a thread, where it never suspends. It uses these:

- The `Link` is the driver's connection, under whatever session or connection the handler is `handed` (`link.py`).
- The `StatementMonitor` reads the statements that a handler sends. Its `scope` says whether they touched nothing, only
  rows, or the state of the transaction or session (`database/statement_monitor.py`).
- The `Guard` locks the events, writes the receipts, and keeps a handler from committing (`guard.py`).
- The `WriteWatch` fails a handler whose writes would not commit with its receipt (`stray_writes.py`).
- An event's `run` is set if other events of its ordering key came in the same request. None may overtake another.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager, nullcontext
from contextvars import Context, copy_context
from datetime import datetime
from inspect import isawaitable
from threading import get_ident
from time import monotonic
from typing import Any, Final
from uuid import UUID

from seapost.database.sqlstates import DatabaseReadOnly
from seapost.database.statement_monitor import ChangeScope, StatementMonitor
from seapost.inbox.drivers import Transactions
from seapost.inbox.effects.caller import CALLER, Caller
from seapost.inbox.failures import (
    UNREACHABLE,
    HandlerFailed,
    HandlerTimedOut,
    LockWaitHidden,
    NotOpened,
    TransactionLost,
)
from seapost.inbox.handlers.handler import Handler
from seapost.inbox.inbox import Inbox
from seapost.inbox.link import Link, required_link
from seapost.inbox.receiving.examine import Accepted
from seapost.inbox.scheduling.pacing import CHANGED_PARAMETER, SLOW_SECONDS
from seapost.inbox.scheduling.stepping import stepped
from seapost.inbox.transactions.guard import LOCK_TIMEOUT_MILLISECONDS, DatabaseTraits, Guard
from seapost.inbox.transactions.stray_writes import WriteWatch
from seapost.model.durations import Durations
from seapost.model.outcome import Acknowledged
from seapost.store.handler_transaction import take_idle_lock
from seapost.store.inbox import KnownReceipt, NewReceipt, ReceiptWithValue, Returned
from seapost.telemetry import metrics, sentry, tracing

WRITERS_MAX: Final = 16
"""Handlers per transaction where functions may open subtransactions; PostgreSQL keeps only 64 of those in memory."""

Open = Callable[[], AbstractContextManager[Any] | AbstractAsyncContextManager[Any]]

_NOTHING: Final = nullcontext()
_UNUSED, _DATA = ChangeScope.NOTHING, ChangeScope.DATA


class HandlerTransaction:
    """Applies distinct events. The scheduler reads its attributes while it runs, possibly from another thread.

    Attributes:
        position: of the event whose handler is running.
        since: when the present step began.
        is_waiting: it has no connection yet.
        is_committing: only the commit is left.
        is_aborted: no further step starts. The scheduler sets it, and interrupts the step in progress.
        known: receipts of the events that were applied before.
        results: by position: None if applied, the acknowledgement if the handler built its receipt, else the error.
        durations: seconds that each handler took, by position.
        unshared_position: position of a handler that needs a transaction of its own, and `unshared_reason` why.
        callback_error: what a commit callback raised.
        has_idle_lock: it takes an advisory lock, which tells `seapost status` that idle handlers exhaust the pool.
        is_batch: one call handles all its events (`batch_transaction.py`).
        is_round: its handlers build their own receipts (`deciding/transaction.py`).
    """

    is_batch = is_round = False

    def __init__(
        self, inbox: Inbox, items: Sequence[Accepted], traits: DatabaseTraits, *, seconds: float, deadline: float
    ) -> None:
        self.items = items
        self.link: Link | None = None
        self.position: int | None = None
        self.since = monotonic()
        self.is_waiting = True
        self.is_committing = self.is_aborted = False
        self.known: Mapping[UUID, KnownReceipt] = {}
        self.committed_at: datetime | None = None
        self.results: dict[int, Acknowledged | BaseException | None] = {}
        self.durations: dict[int, float] = {}
        self.unshared_position: int | None = None
        self.unshared_reason = CHANGED_PARAMETER
        self.callback_error: BaseException | None = None
        self.has_idle_lock = False
        self._inbox = inbox
        self._task_durations: Durations | None = getattr(inbox, "durations", None)  # only a `TaskQueue` has them
        self._traits = traits
        self._seconds = seconds
        self._stop_at = deadline
        self._is_full = self._is_finished = False  # full: no further handler may start in it
        self._writers = 0
        self._is_traced = tracing.is_recording()
        self._monitor = StatementMonitor()
        self._opened: Any = None
        self._context = Context()  # of the last handler

    async def run(self, open_transaction: Open) -> None:
        """Run to the commit.

        Raises:
            HandlerFailed: a handler raised or ended the transaction; nothing was committed.
            NotOpened: no transaction could be opened.
            Exception: the database refused or was lost.
        """
        await stepped(self._run(open_transaction), copy_context().run)  # no context variable outlasts the transaction

    async def _run(self, open_transaction: Open) -> None:
        if self.items and (enter := self.items[0].handler.enter):  # such a handler shares no transaction
            enter(self.items[0])
        try:
            block = open_transaction()
            if isinstance(block, AbstractAsyncContextManager):
                async with block as opened:
                    await self._run_in(opened)
            else:
                with block as opened:
                    await self._run_in(opened)
        except BaseException as error:
            if (
                self.is_waiting
                and isinstance(error, Exception)
                and not isinstance(error, (*UNREACHABLE, HandlerFailed))
            ):
                raise NotOpened from error
            if not (self._is_finished and self.link is not None and self.link.is_committed):
                raise
            self.callback_error = error

    async def _run_in(self, opened: object) -> None:
        self._opened, self.link = opened, required_link(opened)
        self._monitor = self.link.monitor
        self.is_waiting = False
        self._stop_at = min(self._stop_at, self._step(None) + self._seconds)
        is_shared = len(self.items) > 1 and not self.is_batch
        guard = Guard(self.link.connection, self._monitor, self._traits, is_shared=is_shared)
        await self._apply(guard)
        if guard.found_change and self.unshared_position is None:
            self.unshared_position = 0
        for variable, value in self._context.items():  # only the last handler can have commit callbacks
            variable.set(value)
        self.is_committing = True
        self._step(None)
        self._is_finished = True

    async def _begin(self, guard: Guard, *, short_locks: bool) -> list[int]:
        """Lock the events; the positions of the new ones."""
        events = [(item.delivery.event_id, item.delivery.digest) for item in self.items]
        try:
            known, self.committed_at = await guard.begin(self._inbox.key, events, short_locks=short_locks)
        except DatabaseReadOnly:
            self._monitor.discard = True  # the session would stay read-only when the database takes writes again
            raise
        self.known = known
        if self.has_idle_lock and self.link is not None:
            await take_idle_lock(self.link.connection, self._inbox.destination)
        return self._new_positions() if known else list(range(len(events)))

    def _new_positions(self) -> list[int]:
        """The events without a receipt, except those behind a conflicting receipt of the same ordering key."""
        positions: list[int] = []
        cut_runs: set[UUID] = set()
        for position, item in enumerate(self.items):
            if (receipt := self.known.get(item.event_id)) is None:
                if item.run not in cut_runs:
                    positions.append(position)
            elif receipt.result != "duplicate" and item.run is not None:
                cut_runs.add(item.run)
        return positions

    async def _apply(self, guard: Guard) -> None:
        is_shared = len(self.items) > 1
        receipts: list[NewReceipt] = []
        for position in await self._begin(guard, short_locks=is_shared):
            try:
                result = await self._handle(position)
            except HandlerFailed as failure:
                if self._monitor.scope is not _UNUSED or not isinstance(failure.__cause__, Exception):
                    raise
                self.results[position] = failure.__cause__
                self._is_full |= self.items[position].run is not None  # later events of its key must not start
            else:
                self.results[position] = None
                receipts.append(new_receipt(self._inbox, self.items[position], result))
            if self._is_full:
                if is_shared and self._may_have_caught_lock_timeout(position):
                    raise HandlerFailed(position) from LockWaitHidden()
                break
        await self._finish(guard, receipts)

    async def _finish(self, guard: Guard, receipts: Sequence[NewReceipt]) -> None:
        self._step(None)
        if self.unshared_position is not None:
            await guard.restore(at_commit=True)
        elif len(self.items) == 1 and self.link and self.link.may_commit and not self._traits.hides_changes:
            self.is_committing = True
            await guard.commit(self._inbox.key, receipts)
            return
        await guard.finish(self._inbox.key, receipts)

    def _may_have_caught_lock_timeout(self, position: int) -> bool:
        """Whether the handler ran long enough to hit the short lock timeout, and could have hidden that error.

        A transaction of several events waits only 50 ms for a lock, to avoid deadlocks. A handler that catches that
        error may skip a write that it would otherwise have made, so its transaction must not commit.
        """
        monitor = self._monitor
        can_catch = monitor.may_hide_errors or (self._traits.has_subtransactions and monitor.scope is not _UNUSED)
        return can_catch and self.durations[position] * 1000 >= LOCK_TIMEOUT_MILLISECONDS

    async def _handle(self, position: int) -> object:
        """Give one handler and its flush context variables of their own."""
        self._context = copy_context()
        return await stepped(self._handle_in_context(position), self._context.run)

    async def _handle_in_context(self, position: int) -> object:
        """Run one handler, and decide whether another may follow it."""
        item, monitor = self.items[position], self._monitor
        item.scope = sentry.enter(item.delivery)
        monitor.reset()
        started, reason = self._step(position), None
        try:
            traced = self._span(item) if self._is_traced or item.opened.traceparent else _NOTHING
            with traced, WriteWatch(self._opened.handed):
                try:
                    result = self._call(position)
                    if item.handler.is_async:
                        result = await result
                except Exception:
                    if monitor.scope is _UNUSED:  # the library may hold work that it has not sent
                        await resolved(getattr(self._opened, "note_unsent", self._opened.flush)())
                    raise
                if (flushing := self._opened.flush()) is not None:
                    await flushing
        except BaseException as error:
            if isinstance(error, TransactionLost | asyncio.CancelledError):
                monitor.widen(ChangeScope.SESSION)
                reason = "it ended its transaction, left it aborted or was cancelled"
            raise HandlerFailed(position, has_left_transaction=monitor.has_left_transaction) from error
        finally:
            ended = monotonic()
            self.durations[position] = seconds = ended - started
            metrics.apply_seconds(self._inbox.name, seconds)
            if monitor.scope is _DATA:
                self._writers += self._traits.has_subtransactions
            elif monitor.scope is not _UNUSED:
                self.unshared_position, self.unshared_reason = position, reason or f"it uses {monitor.cause}"
            self._is_full = (
                self.unshared_position is not None
                or seconds >= SLOW_SECONDS
                or ended >= self._stop_at
                or self._writers >= WRITERS_MAX
            )
        if self._task_durations:
            self._task_durations.add(item.delivery.envelope, seconds)
        return result

    def _call(self, position: int) -> Any:  # noqa: ANN401 - an awaitable if the handler is asynchronous
        item = self.items[position]
        call = item.handler.call_async if item.handler.is_async else item.handler.call_in_context
        return call(self._opened.handed, item.take_event(), item)

    def _span(self, item: Accepted) -> AbstractContextManager[object]:
        return span(self._inbox, item)

    def _step(self, position: int | None) -> float:
        """Tell the watchdog that a step begins: the handler at `position`, or with None a statement of the inbox."""
        if self.is_aborted:
            raise HandlerTimedOut
        self.since = now = monotonic()
        self.position = position
        return now


async def resolved(value: Any) -> Any:  # noqa: ANN401 - each adapter has its own types
    """The result of a blocking or an asynchronous call."""
    return await value if isawaitable(value) else value


def new_receipt(inbox: Inbox, item: Accepted, result: object = None) -> NewReceipt:
    """The receipt to write once the handler has returned `result`."""
    fields = item.delivery.event_id, item.delivery.digest, inbox.receipts.reference(item.subject), item.candidate
    if not isinstance(result, Returned):
        return NewReceipt(*fields)
    receipt = ReceiptWithValue(*fields)
    receipt.value = result
    return receipt


def span(inbox: Inbox, item: Accepted) -> AbstractContextManager[object]:
    """The trace context that a handler runs in."""
    attributes = {"seapost.event_type": item.subject.event_type, "seapost.attempt_number": item.delivery.attempt_number}
    attributes[tracing.MESSAGE_ID] = item.opened.event_id
    return tracing.handling(inbox.name, item.opened.traceparent, attributes)


def call_outside(inbox: Inbox, handler: Handler, item: Accepted, caller: Caller) -> object:
    """Call a synchronous effect, or the `prepare` function that precedes a handler, in this thread.

    No transaction is open. `caller` holds the call's deadline, and the code inside finds it in `CALLER`.
    """
    caller.thread, adapter = get_ident(), inbox.transactions
    CALLER.set(caller)
    with adapter.outside() if isinstance(adapter, Transactions) else tracing.NOTHING:
        return handler.call(None, item.take_event(), item)
