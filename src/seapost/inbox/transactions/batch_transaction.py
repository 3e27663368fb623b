"""The transaction of a batch handler: one call for all new events, then their receipts.

A batch handler takes a list of events. `Scheduler` starts this transaction for it, and the base class does everything
but the call (`transaction.py`). An exception does not say which event caused it, so it always rolls back.
`RunningTransaction` then halves the batch, until the failing event is alone.

A transaction of several events holds many locks, and could deadlock with another. So it runs with a `lock_timeout` of
50 ms (`short_locks`), after which it fails and is split. But a handler might catch that error, for example around a
savepoint, and go on without a write. Its event would then get a receipt although our timeout had cost it that write.

So if a call took at least 50 ms and could have caught an error, the transaction is rolled back with `LockWaitHidden`.
The handler's event class is noted in `hide_lock_waits`, and its later batches run without the short timeout.
"""

from collections.abc import Sequence
from contextlib import AbstractContextManager
from typing import override

from seapost.inbox.failures import HandlerFailed, LockWaitHidden
from seapost.inbox.handlers.batches import BatchMetadata
from seapost.inbox.receiving.examine import Accepted
from seapost.inbox.transactions.guard import Guard
from seapost.inbox.transactions.transaction import HandlerTransaction, new_receipt
from seapost.telemetry import tracing


class BatchTransaction(HandlerTransaction):
    """Applies events that have the same batch handler. The call is recorded under position 0."""

    is_batch = True
    _new: Sequence[Accepted] = ()
    _batch = BatchMetadata(())

    @override
    async def _apply(self, guard: Guard) -> None:
        kind = self.items[0].handler.event
        short_locks = len(self.items) > 1 and kind not in self._traits.hide_lock_waits
        positions = await self._begin(guard, short_locks=short_locks)
        self._new = [self.items[position] for position in positions]
        self._batch = BatchMetadata(self._new)
        if positions:
            await self._handle(0)
            # The handler appended an event without naming a tenant, and the batch has several to inherit from.
            # It may have caught that error, but the batch must still be split.
            if self._batch.refusal is not None:
                raise HandlerFailed(0) from self._batch.refusal
            if short_locks and self._may_have_caught_lock_timeout(0):
                self._traits.hide_lock_waits.add(kind)
                raise HandlerFailed(0) from LockWaitHidden()
        self.results = dict.fromkeys(positions)
        await self._finish(guard, [new_receipt(self._inbox, item) for item in self._new])

    @override
    def _call(self, position: int) -> object:
        handler = self.items[position].handler
        call = handler.call_async if handler.is_async else handler.call_in_context
        return call(self._opened.handed, [item.take_event() for item in self._new], self._batch)

    @override
    def _span(self, item: Accepted) -> AbstractContextManager[object]:
        events = [(one.opened.traceparent, one.opened.event_id) for one in self._new]
        return tracing.handling_batch(self._inbox.name, events, {"seapost.event_type": item.subject.event_type})
