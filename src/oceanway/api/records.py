"""Bills batches of past usage.

Every record's ID is stored, so batches can overlap in any way. The ledger is exact, so records cost the same whether
they are billed one by one or combined into a run.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from uuid import uuid4

from psycopg.types.json import Jsonb

from oceanway.api import runs
from oceanway.api.prices import PriceBooks
from oceanway.api.problems import REJECTIONS, problem_of
from oceanway.api.store import Session
from oceanway.client.models import PriceBook, RecordResult, UsageBatch, UsageRecord
from oceanway.contracts import money, usage
from oceanway.contracts.errors import InvalidValue, OwnerConflict


@dataclass(frozen=True, slots=True)
class _Item:
    index: int
    id: str
    account: str
    book: PriceBook
    quantities: usage.Quantities
    amount: Decimal
    occurred_at: datetime
    fingerprint: bytes


_Group = tuple[str, list[_Item]]
"""A run's ID and its records."""


def record(session: Session, batch: UsageBatch) -> list[RecordResult]:
    """Bill the records that are new. Records that share a run are rejected together if funds do not cover it."""
    books = PriceBooks(session)
    now = datetime.now(UTC)
    results: dict[int, RecordResult] = {}
    first: dict[str, _Item] = {}
    repeats: list[_Item] = []
    for index, one in enumerate(batch.records):
        try:
            item = _price(index, one, books.find(one), now)
        except REJECTIONS as error:
            is_unreadable = isinstance(error, InvalidValue) and error.field.startswith("usage")
            earlier = is_unreadable and _billed_by_0_2(session, one, books.find(one))
            results[index] = earlier or _rejected(one.id, error)
            continue
        if first.setdefault(one.id, item) is not item:
            repeats.append(item)
    if first:
        groups = _groups(list(first.values()), combine=batch.combine)
        results |= _store_or_split(session, groups, own_run=batch.own_run)
    for item in repeats:
        original = first[item.id]
        result = results[original.index]
        if item.fingerprint != original.fingerprint:
            result = _rejected(item.id, OwnerConflict(runs.ID_REUSED))
        results[item.index] = result if result.problem else result.model_copy(update={"status": "duplicate"})
    return [results[index] for index in range(len(batch.records))]


def _price(index: int, one: UsageRecord, book: PriceBook, now: datetime) -> _Item:
    quantities = usage.priced(usage.parse(one.usage, book.prices), book.prices)
    amount = usage.cost(quantities, book.prices)
    return _Item(index, one.id, one.account, book, quantities, amount, one.occurred_at or now, _fingerprint(one, book))


def _fingerprint(one: UsageRecord, book: PriceBook) -> bytes:
    time = one.occurred_at and one.occurred_at.isoformat()
    return runs.fingerprint("record", one.account, one.price_book, time, usage.identity(one.usage, book.prices))


def _billed_by_0_2(session: Session, one: UsageRecord, book: PriceBook) -> RecordResult | None:
    """The result for a record that is refused now, if release 0.2.0 has billed it."""
    if usage.billed_by_0_2(one.usage, book.prices) is None:
        return None
    item = _Item(0, one.id, one.account, book, {}, Decimal(0), datetime.now(UTC), _fingerprint(one, book))
    with session.connection.transaction(force_rollback=True):
        (result,) = _claim(session, [(one.id, [item])]).values()
    return result if result.status == "duplicate" else None


def _groups(items: list[_Item], *, combine: bool) -> list[_Group]:
    items.sort(key=lambda item: item.account)  # the order in which billing locks accounts
    if not combine:
        return [(item.id, [item]) for item in items]
    groups: dict[object, list[_Item]] = {}
    for item in items:
        minute = item.occurred_at.replace(second=0, microsecond=0)
        groups.setdefault((item.account, item.book.name, item.book.version, minute), []).append(item)
    return [(f"combined-{uuid4()}", group) for group in groups.values()]


def _store_or_split(session: Session, groups: Sequence[_Group], *, own_run: bool) -> dict[int, RecordResult]:
    try:
        with session.connection.transaction():
            return _store(session, groups, own_run=own_run)
    except REJECTIONS as error:
        if len(groups) > 1:
            parts = [_store_or_split(session, [group], own_run=own_run) for group in groups]
            return {index: result for part in parts for index, result in part.items()}
        with session.connection.transaction(force_rollback=True):
            results = _claim(session, groups)  # records that were billed earlier are still duplicates
        return {index: _rejected(one.id, error) if one.status == "accepted" else one for index, one in results.items()}


def _store(session: Session, groups: Sequence[_Group], *, own_run: bool) -> dict[int, RecordResult]:
    results = _claim(session, groups)
    accepted = ((run, [item for item in items if results[item.index].status == "accepted"]) for run, items in groups)
    new = {session.stored(run_id): (_run(run_id, items), items) for run_id, items in accepted if items}
    if own_run:
        runs.create(session, [run for run, _ in new.values()])
        return results
    calls = [
        runs.to_row(session, run) | {"records": [session.stored(item.id) for item in items]}
        for run, items in new.values()
    ]
    for refused in session.call("call_record_v1", Jsonb(calls)):
        run, items = new[refused["value"]]
        results |= {item.index: _rejected(item.id, runs.not_covered([run])) for item in items}
    return results


def _claim(session: Session, groups: Sequence[_Group]) -> dict[int, RecordResult]:
    items = {session.stored(item.id): item for _, group in groups for item in group}
    rows = session.call(
        "record_claim_v1",
        list(items),
        [item.fingerprint for item in items.values()],
        [session.stored(run_id) for run_id, group in groups for _ in group],
        [item.amount for item in items.values()],
    )
    results: dict[int, RecordResult] = {}
    for row in rows:
        item = items[row["id"]]
        if row["fingerprint"] != item.fingerprint:
            results[item.index] = _rejected(item.id, OwnerConflict(runs.ID_REUSED))
            continue
        results[item.index] = RecordResult(
            id=item.id,
            status="accepted" if row["is_new"] else "duplicate",
            run=session.shown(row, "run")["run"],
            amount=row["amount"],
            currency=item.book.currency,
        )
    return results


def _run(run_id: str, items: Sequence[_Item]) -> runs.NewRun:
    quantities = {
        unit: money.parse_quantity(money.total(one.quantities.get(unit, Decimal(0)) for one in items), f"usage.{unit}")
        for unit in {unit for item in items for unit in item.quantities}
    }
    amount, start = money.total(item.amount for item in items), min(item.occurred_at for item in items)
    return runs.NewRun(run_id, items[0].account, items[0].book, amount, start, quantities)


def _rejected(record_id: str, error: Exception) -> RecordResult:
    return RecordResult(id=record_id, status="rejected", problem=problem_of(error))
