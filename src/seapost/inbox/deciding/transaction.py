"""The transaction of a deciding inbox: `prepare` before it, and receipts that the handlers make.

A deciding inbox is one whose handlers return their own receipts, to record what they decided (`inbox.py`). `Scheduler`
starts this transaction in a thread, and the base class opens and commits it (`transactions/transaction.py`). In order:

- `prepare`, an optional function of the application, does the slow work for all the events, before a connection is
  taken.
- The events are locked, and those that have a receipt are left out.
- The inbox's `begin` may return a `Round`, which keeps state in memory from one handler to the next.
- Each handler runs, unless the round's `verdict` or `prepare` has already decided the event's outcome.
- The round is closed, and the receipts are written.

A round's state cannot be undone for one event, so any handler that raises rolls the whole transaction back. For
example, the third of ten handlers raises, and the other nine events run again. They keep their results of `prepare` if
those are immutable. Otherwise `prepare` is called again, because the rolled-back code may have changed them.
"""

from collections.abc import Iterable, Sequence
from dataclasses import fields, is_dataclass
from datetime import date, time, timedelta
from decimal import Decimal
from enum import Enum
from types import MappingProxyType, NoneType
from typing import Any, Final, cast, override
from uuid import UUID

from pydantic import BaseModel

from seapost.contracts.identifiers import write_timestamp
from seapost.database.statement_monitor import ChangeScope
from seapost.inbox.deciding.inbox import NOT_STARTED, Arrived, Deciding, DecidingInbox, LazyArrived, Prepare, Round
from seapost.inbox.deciding.receipts import DecidedReceipt
from seapost.inbox.receiving.examine import Accepted
from seapost.inbox.transactions.guard import Guard
from seapost.inbox.transactions.transaction import HandlerTransaction, Open
from seapost.model.errors import InvalidSetting, Reject, Retry
from seapost.store.inbox import NewReceipt
from seapost.telemetry import tracing

_SCALARS: Final = (NoneType, int, float, str, bytes, Decimal, UUID, date, time, timedelta, Enum)


class DecidingTransaction(HandlerTransaction):
    """Applies events that are already in the inbox's order."""

    is_round = True
    _round: Round | None = None
    _timestamp: str = ""

    @property
    def _deciding(self) -> DecidingInbox:
        return cast("DecidingInbox", self._inbox)

    @override
    async def run(self, open_transaction: Open) -> None:
        if self._deciding.prepares:
            self.is_waiting = False
            _prepare(self._deciding, self.items)
            self._step(None)
            self.is_waiting = True
        await super().run(open_transaction)

    @override
    async def _apply(self, guard: Guard) -> None:
        new = await self._begin(guard, short_locks=False)  # no short lock timeout: they all lock in one order
        assert self.committed_at is not None  # noqa: S101 - set by `_begin`
        self._timestamp = write_timestamp(self.committed_at)
        if new:
            self._monitor.reset()
            for position in new:
                self.items[position].is_prepared_used = True
            items = [arrived(self.items[position], self.items[position].prepared) for position in new]
            self._round = self._deciding.begin(self._opened.handed, items)
            if self._monitor.scope > ChangeScope.DATA:  # `begin` may have set parameters for all the handlers
                await guard.accept()
        results: list[object] = []
        receipts: list[NewReceipt] = []
        for position in new:
            item = self.items[position]
            verdict = None if self._round is None else self._round.verdict(len(results), results)
            refusal = NOT_STARTED if self._is_full else verdict or item.refusal
            result = await self._handle(position) if refusal is None else refusal
            results.append(result)
            if isinstance(result, DecidedReceipt):
                self.results[position] = result.answer
                receipts.append(NewReceipt(item.event_id, item.delivery.digest, result.reference, result.candidate))
            elif result is not NOT_STARTED:
                self.results[position] = cast("Exception", result)
                self._is_full |= self._inbox.is_in_line and not isinstance(result, Retry)
        self._step(None)
        if self.unshared_position is not None:
            await guard.restore(at_commit=self._round is None)
        if self._round is not None:
            self._round.close(results)
        await guard.finish(self._inbox.key, receipts)

    @override
    def _call(self, position: int) -> DecidedReceipt | Retry:
        item, receipts = self.items[position], self._deciding.decisions
        common = MappingProxyType(receipts.common(item.subject, self._timestamp))
        context = Deciding(
            item.received,
            item.delivery.envelope,
            item.subject.digest,
            self._timestamp,
            item.prepared,
            common,
            self._round,
        )
        result = item.handler.function(self._opened.handed, item.take_event(), context)
        if isinstance(result, Retry):
            tracing.fail_current(str(result.code))
            return result
        return receipts.check(result, common, item.take_envelope())


def arrived(item: Accepted, prepared: object = None) -> Arrived:
    """The event as `prepare`, `order`, `partition` and `begin` get it. Each call gets an instance of its own."""
    return LazyArrived.of(
        item.take_event,
        received=item.received,
        envelope=item.delivery.envelope,
        envelope_sha256=item.subject.digest,
        prepared=prepared,
    )


def _is_immutable(value: object) -> bool:
    """Whether the value is immutable at every depth, so that no rolled-back handler can have changed it."""
    if isinstance(value, tuple | frozenset):
        return all(map(_is_immutable, cast("Iterable[object]", value)))
    if isinstance(value, BaseModel):
        is_closed = bool(value.model_config.get("frozen")) and not value.__pydantic_private__
        return is_closed and all(_is_immutable(part) for _, part in value)
    if is_dataclass(value):
        is_frozen: bool = cast("Any", value).__dataclass_params__.frozen
        return is_frozen and all(_is_immutable(getattr(value, field.name, None)) for field in fields(value))
    return isinstance(value, _SCALARS)


def _prepare(inbox: DecidingInbox, items: Sequence[Accepted]) -> None:
    """Call `prepare` for the events without a result, or with one that a rolled-back call may have changed."""
    waiting: dict[Prepare, list[Accepted]] = {}
    for item in items:
        prepare = inbox.prepares.get(item.handler.event)
        if prepare is not None and (
            not item.is_prepared or (item.is_prepared_used and not _is_immutable(item.prepared))
        ):
            waiting.setdefault(prepare, []).append(item)
    for prepare, group in waiting.items():
        _prepare_group(prepare, group)


def _prepare_group(prepare: Prepare, group: Sequence[Accepted]) -> None:
    """Store the results of `prepare`. If it raises, halve the group until the failing event is alone."""
    try:
        results = prepare([arrived(item) for item in group])
        if len(results) != len(group):
            raise InvalidSetting("`prepare` must return one result for each event.")
    except Exception as error:  # noqa: BLE001 - it may raise anything
        if len(group) > 1 and not isinstance(error, Retry):
            middle = len(group) // 2
            _prepare_group(prepare, group[:middle])
            _prepare_group(prepare, group[middle:])
            return
        for item in group:
            item.refuse(error)
        return
    for item, result in zip(group, results, strict=True):
        if isinstance(result, Retry | Reject):
            item.refuse(result)
        else:
            item.prepare(result)
