"""The transaction of a deciding inbox: `prepare` before it, and receipts that the handlers make.

A round may keep state in memory between handlers, so any handler that raises rolls the whole transaction back.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from types import MappingProxyType
from typing import cast

from typing_extensions import override

from seapost.contracts.identifiers import write_timestamp
from seapost.database.statement_monitor import Scope
from seapost.inbox.decided import Decided
from seapost.inbox.deciding import NOT_STARTED, Arrived, Deciding, DecidingInbox, Prepare, Round
from seapost.inbox.examine import Accepted
from seapost.inbox.guard import Guard
from seapost.inbox.transaction import HandlerTransaction, Open
from seapost.model.errors import InvalidSetting, Reject, Retry
from seapost.store.inbox import NewReceipt
from seapost.telemetry import tracing


class DecidingTransaction(HandlerTransaction):
    """Applies events that are already in the inbox's order; `prepare` runs at most once for each."""

    _round: Round | None = None
    _timestamp: str = ""

    @property
    def _deciding(self) -> DecidingInbox:
        return cast("DecidingInbox", self._inbox)

    @override
    async def run(self, open_transaction: Open) -> None:
        if self._deciding.prepares:
            self.is_waiting = False
            _prepare(self._deciding, [(item, arrived(item)) for item in self.items])
            self._step(None)
            self.is_waiting = True
        await super().run(open_transaction)

    @override
    async def _apply(self, guard: Guard) -> None:
        new = await self._begin(guard, short_locks=False)  # rounds take their locks in one order
        assert self.committed_at is not None  # noqa: S101 - set by `_begin`
        self._timestamp = write_timestamp(self.committed_at)
        if new:
            self._monitor.reset()
            items = [replace(arrived(self.items[position]), prepared=self.items[position].prepared) for position in new]
            self._round = self._deciding.begin(self._opened.handed, items)
            if self._monitor.scope > Scope.DATA:
                await guard.accept()
        results: list[object] = []
        receipts: list[NewReceipt] = []
        for position in new:
            item = self.items[position]
            verdict = None if self._round is None else self._round.verdict(len(results), results)
            refusal = NOT_STARTED if self._is_full else verdict or item.refusal
            result = await self._handle(position) if refusal is None else refusal
            results.append(result)
            if isinstance(result, Decided):
                self.results[position] = result.answer
                receipts.append(NewReceipt(item.event_id, item.delivery.digest, result.reference, result.candidate))
            elif result is not NOT_STARTED:
                self.results[position] = cast("Exception", result)
        self._step(None)
        if self.isolate is not None:
            await guard.restore(at_commit=self._round is None)
        if self._round is not None:
            self._round.close(results)
        await guard.finish(self._inbox.key, receipts)

    @override
    def _call(self, position: int) -> Decided | Retry:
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
        result = item.handler.function(self._opened.handed, item.event, context)
        if isinstance(result, Retry):
            tracing.fail_current(str(result.code))
            return result
        return receipts.check(result, common, item.envelope)


def arrived(item: Accepted) -> Arrived:
    """The event as a deciding inbox sees it before its handler runs."""
    return Arrived(item.event, item.received, item.delivery.envelope, item.subject.digest)


def _prepare(inbox: DecidingInbox, items: Sequence[tuple[Accepted, Arrived]]) -> None:
    """Call each handler's `prepare` for those of its events that have not been prepared; no connection is held."""
    waiting: dict[Prepare, list[tuple[Accepted, Arrived]]] = {}
    for item, event in items:
        prepare = inbox.prepares.get(item.handler.event)
        if prepare is not None and not item.is_prepared:
            waiting.setdefault(prepare, []).append((item, event))
    for prepare, group in waiting.items():
        _prepare_group(prepare, group)


def _prepare_group(prepare: Prepare, group: Sequence[tuple[Accepted, Arrived]]) -> None:
    """Keep what `prepare` makes of a group; where it raises, its halves are tried, down to the event it fails on."""
    try:
        results = prepare([event for _, event in group])
        if len(results) != len(group):
            raise InvalidSetting("`prepare` must return one result for each event.")
    except Exception as error:  # noqa: BLE001 - it may raise anything
        if len(group) > 1 and not isinstance(error, Retry):
            middle = len(group) // 2
            _prepare_group(prepare, group[:middle])
            _prepare_group(prepare, group[middle:])
            return
        for item, _ in group:
            item.refuse(error)
        return
    for (item, _), result in zip(group, results, strict=True):
        if isinstance(result, Retry | Reject):
            item.refuse(result)
        else:
            item.prepare(result)
