"""Writes the receipts of effects that have returned, and then gives their events the outcome for the dispatcher.

`effects/runner.py` adds a receipt when a function returns, even if its request has ended by then. Effects that finish
together, or while others wait, share one transaction. For example, if 200 quick jobs wait, their receipts are written
every 10 ms, and not in 200 commits. A lone job's receipt is written at once.

An event here is a `Pending` (`scheduling/backlog.py`), and `Answers` builds its outcome. A "known" receipt is one that
the database already had. After each write, `on_written` lets the runner start more functions. An effect with
`max_attempts=1` keeps its slot until its receipt is written, by being `reserved` in its function's queue.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from itertools import islice
from sys import getsizeof
from typing import Final
from uuid import UUID

from seapost.contracts.events import Event
from seapost.database.pool import AsyncPool
from seapost.inbox.inbox import Inbox
from seapost.inbox.link import one_statement
from seapost.inbox.scheduling.answers import Answers
from seapost.inbox.scheduling.backlog import Pending
from seapost.inbox.scheduling.function_queue import FunctionQueue
from seapost.inbox.scheduling.pacing import EVENTS_MAX
from seapost.model.reference_labels import NO_RESULTS
from seapost.store import handler_transaction as store
from seapost.store.inbox import KnownReceipt, NewReceipt, ReceiptWithValue
from seapost.telemetry import metrics

RECORD_AGAIN_SECONDS: Final = 1.0
RECORD_EVERY_SECONDS: Final = 0.01
"""While more events wait, receipts are collected for this long, because a commit costs more than a quick call."""
UNWRITTEN_BYTES_MAX: Final = 8 * 2**20
"""No function starts while return values of this size wait to be stored. It also bounds one statement's size."""


class Recorder:
    """The unwritten receipts of one inbox; all methods run on the event loop.

    Attributes:
        unwritten_bytes: the size of the values in those receipts.
        write_now: set it to write at once, without waiting for further receipts.
    """

    def __init__(
        self,
        inbox: Inbox,
        pool: AsyncPool,
        answers: Answers,
        queues: Mapping[type[Event], FunctionQueue],
        on_written: Callable[[], None],
    ) -> None:
        self._inbox = inbox
        self._pool = pool
        self._answers = answers
        self._queues = queues
        self._on_written = on_written
        self.unwritten: dict[Pending, NewReceipt] = {}
        self.unwritten_bytes = 0
        self.write_now = asyncio.Event()
        self.task: asyncio.Task[None] | None = None

    def add(self, event: Pending, receipt: NewReceipt) -> None:
        """Keep a receipt for the next write."""
        self.unwritten[event] = receipt
        self.unwritten_bytes += _value_bytes(receipt)

    def start(self) -> None:
        """Begin to write, unless that is under way."""
        if self.task is None or self.task.done():
            self.task = asyncio.create_task(self._write_receipts())

    async def _write_receipts(self) -> None:
        """Keep trying while the database fails. The deliveries stay with this process, so no effect is repeated."""
        while events := self._next_receipts():
            if len(events) == len(self.unwritten):
                self.write_now.clear()
            try:
                known, committed_at = await self.transact(events, [self.unwritten[event] for event in events])
            except Exception as error:  # noqa: BLE001 - see above
                self._answers.unavailable(error, label=NO_RESULTS)
                await asyncio.sleep(RECORD_AGAIN_SECONDS)
                continue
            metrics.received(self._inbox.name, "applied", number=len(events) - len(known))
            for event in events:
                self.unwritten_bytes -= _value_bytes(self.unwritten.pop(event))
                self._queues[event.item.handler.event].reserved.discard(event)
                try:
                    if known and event.item.event_id in known:
                        event.answer(self._answers.known(event.item, known[event.item.event_id]))
                    else:
                        event.answer(self._answers.applied(event.item, committed_at))
                except Exception as error:  # noqa: BLE001 - a custom receipt writer may raise
                    event.answer(self._answers.unavailable(error, label=NO_RESULTS))
            self._on_written()
            with suppress(TimeoutError):
                async with asyncio.timeout(RECORD_EVERY_SECONDS):
                    await self.write_now.wait()

    def _next_receipts(self) -> list[Pending]:
        """The events whose receipts fit one statement."""
        events, size = list[Pending](), 0
        for event, receipt in islice(self.unwritten.items(), EVENTS_MAX):
            events.append(event)
            if (size := size + _value_bytes(receipt)) >= UNWRITTEN_BYTES_MAX:
                break
        return events

    async def transact(
        self, events: Sequence[Pending], receipts: Sequence[NewReceipt]
    ) -> tuple[dict[UUID, KnownReceipt], datetime]:
        """Write those of `receipts` that are missing. Return the events' earlier receipts, and the time of new ones.

        With no `receipts`, this only looks them up.
        """
        key, digests = self._inbox.key, [(event.item.event_id, event.item.delivery.digest) for event in events]
        async with one_statement(self._pool) as connection:
            return await store.meet_and_record(connection, consumer=key, events=digests, receipts=receipts)


def _value_bytes(receipt: NewReceipt) -> int:
    """The memory that the receipt's value takes."""
    return getsizeof(receipt.value) if isinstance(receipt, ReceiptWithValue) else 0
