"""Bills batches of past usage.

Every record's ID is stored, so batches can overlap in any way. The ledger is exact, so records cost the same whether
they are billed one by one or combined into a run.
"""

from __future__ import annotations

import secrets
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from zlib import crc32

from psycopg.errors import SerializationFailure
from psycopg.types.json import Json, Jsonb

from oceanway.api import imports, repeats, runs
from oceanway.api.prices import PriceBooks
from oceanway.api.problems import REJECTIONS
from oceanway.api.store import Row, Session
from oceanway.client.models import PriceBook, RecordResult, UsageBatch, UsageRecord
from oceanway.client.models.records import EarlierRecord, SimilarRecords
from oceanway.contracts import money, usage
from oceanway.contracts.errors import InvalidValue, OwnerConflict


@dataclass(slots=True)
class _Item:
    record: UsageRecord
    book: PriceBook
    quantities: usage.Quantities
    amount: Decimal
    occurred_at: datetime
    identity: dict[str, str]
    run: str = ""
    result: RecordResult | None = None
    """None while the record is on its way to being billed."""


def record(session: Session, batch: UsageBatch) -> list[RecordResult]:
    """Bill the records that are new. Records that share a run are rejected together if funds do not cover it."""
    if batch.dry_run:
        with session.connection.transaction(force_rollback=True):
            return record(session, batch.model_copy(update={"dry_run": False}))
    ordinal = None if batch.import_id is None else imports.join(session, batch.import_id)
    records = repeats.for_expired(session, batch.records) if batch.bill_expired else batch.records
    books, now = PriceBooks(session), datetime.now(UTC)
    priced = [_price(one, books, now) for one in records]
    first = {item.record.id: item for item in reversed(priced) if isinstance(item, _Item)}
    if first:
        _bill(session, books, list(first.values())[::-1], batch, ordinal)
    # What is left are invalid records and repeated IDs. Either may repeat a record that is stored by now.
    others = [one for one, item in zip(records, priced, strict=True) if item is not first.get(one.id)]
    stored = repeats.read(session, others)
    results: list[RecordResult] = []
    for one, item in zip(records, priced, strict=True):
        if isinstance(item, _Item) and item.result is not None:
            result = item.result
        elif one.id in stored:
            result = repeats.answer(session, books, one, stored[one.id])
            if isinstance(item, Exception) and result.problem and not result.metered:
                result = repeats.rejected(one, item)
        elif isinstance(item, Exception):
            result = repeats.rejected(one, item)
        else:
            result = first[one.id].result or repeats.rejected(one, OwnerConflict(runs.ID_REUSED))
        if one.id.endswith(repeats.EXPIRED):
            result = result.model_copy(update={"id": one.id.removesuffix(repeats.EXPIRED), "metered": "expired"})
        results.append(result)
    if ordinal is not None:
        imports.count(session, ordinal, results)
    return results


def similar(session: Session, records: Sequence[UsageRecord]) -> list[SimilarRecords]:
    """For each valid record whose ID is free, the nearest imported records with its account and quantities."""
    books, given = PriceBooks(session), dict[str, Row]()
    for one in records:
        with suppress(*REJECTIONS):
            likeness = _likeness(session, one, usage.identity(one.usage, books.find(one).prices))
            given[one.id] = {"record_id": session.stored(one.id), "occurred_at": _time(one), "likeness": likeness}
    found: dict[str, list[EarlierRecord]] = {}
    for row in session.call("record_similar_v1", Json(list(given.values()))):
        earlier = found.setdefault(session.shown(row, "id")["id"], [])
        if row["earlier"] is not None:
            name = session.shown(row, "earlier")["earlier"]
            earlier.append(EarlierRecord(id=name, occurred_at=row["occurred_at"], import_id=row["import_id"]))
    return [SimilarRecords(id=name, earlier=earlier) for name, earlier in found.items()]


def _price(one: UsageRecord, books: PriceBooks, now: datetime) -> _Item | Exception:
    try:
        book = books.find(one)
        quantities = usage.priced(usage.parse(one.usage, book.prices), book.prices)
        is_plain = quantities == one.usage  # then a second reading would find the same
        identity = usage.canonical(quantities) if is_plain else usage.identity(one.usage, book.prices)
        return _Item(one, book, quantities, usage.cost(quantities, book.prices), one.occurred_at or now, identity)
    except REJECTIONS as error:
        return error


def _time(one: UsageRecord) -> str | None:
    return one.occurred_at and one.occurred_at.isoformat()


def _likeness(session: Session, one: UsageRecord, identity: dict[str, str]) -> int:
    """What a record keeps when a spreadsheet alters its ID or time. It is stored: keep the format."""
    return crc32(f"{session.stored(one.account)} {identity!a}".encode()) - 2**31


def _bill(session: Session, books: PriceBooks, items: list[_Item], batch: UsageBatch, ordinal: int | None) -> None:
    """Give each item its result."""
    items.sort(key=lambda item: item.record.account)  # the order in which billing locks accounts
    _name_runs(items, combine=batch.combine)
    _claim(session, books, items, ordinal)
    groups: dict[str, list[_Item]] = {}
    for item in items:
        if item.result is None:
            groups.setdefault(item.run, []).append(item)
    refused = _store(session, list(groups.values()), own_run=batch.own_run) if groups else {}
    for run, group in groups.items():
        for item in group:
            item.result = (
                repeats.rejected(item.record, refused[run])
                if run in refused
                else RecordResult(
                    id=item.record.id,
                    status="accepted",
                    run=run,
                    amount=item.amount,
                    currency=item.book.currency,
                    is_settled=not batch.own_run,
                )
            )
    if refused:
        session.call("record_release_v1", [session.stored(item.record.id) for run in refused for item in groups[run]])


def _name_runs(items: Sequence[_Item], *, combine: bool) -> None:
    names: dict[object, str] = {}
    for item in items:
        one = item.record
        if combine:
            minute = item.occurred_at.timestamp() // 60
            key = one.account, item.book.name, item.book.version, minute, one.tags and frozenset(one.tags.items())
            item.run = names.get(key) or names.setdefault(key, f"combined-{secrets.token_urlsafe(15)}")
        else:
            item.run = f"expired-{secrets.token_urlsafe(15)}" if one.id.endswith(repeats.EXPIRED) else one.id


def _claim(session: Session, books: PriceBooks, items: Sequence[_Item], ordinal: int | None) -> None:
    """Store the items' IDs, and give a result to those that are not new."""
    by_id = {session.stored(item.record.id): item for item in items}
    rows = [
        {
            "record_id": record_id,
            "fingerprint": "\\x" + repeats.fingerprint(item.record, item.identity).hex(),
            "run_id": session.stored(item.run),
            "amount": str(item.amount),
            "occurred_at": _time(item.record),
            "likeness": None if ordinal is None else _likeness(session, item.record, item.identity),
        }
        for record_id, item in by_id.items()
    ]
    taken: list[_Item] = []
    for row in session.call("record_claim_v2", ordinal, Json(rows)):
        item = by_id[row["id"]]
        if row["run"] is not None:
            item.run = session.shown(row, "run")["run"]
        elif row["horizon"] is not None:
            horizon = row["horizon"].astimezone(UTC).isoformat()
            rule = f"is before {horizon}, and the IDs of such usage have expired, so it may be billed already"
            item.result = repeats.rejected(item.record, InvalidValue("occurred_at", rule))
        else:
            taken.append(item)
    stored = repeats.read(session, (item.record for item in taken))
    for item in taken:
        if item.record.id not in stored:
            raise SerializationFailure("an ID was freed while the request ran")  # answered with 503, and retried
        item.result = repeats.answer(session, books, item.record, stored[item.record.id])


def _store(session: Session, groups: Sequence[Sequence[_Item]], *, own_run: bool) -> dict[str, Exception]:
    """Create a run for each group, and return why the others were refused, by run."""
    try:
        with session.connection.transaction():
            new = {session.stored(group[0].run): _run(group) for group in groups}
            if own_run:
                runs.create(session, list(new.values()))
                return {}
            rows = session.call("call_record_v1", Jsonb([runs.to_row(session, run) for run in new.values()]))
            return {new[row["value"]].id: runs.not_covered([new[row["value"]]]) for row in rows}
    except REJECTIONS as error:
        if len(groups) == 1:
            return {groups[0][0].run: error}
        return {run: why for group in groups for run, why in _store(session, [group], own_run=own_run).items()}


def _run(items: Sequence[_Item]) -> runs.NewRun:
    first = items[0]
    quantities, amount, start = first.quantities, first.amount, first.occurred_at
    if len(items) > 1:
        quantities = {
            unit: money.parse_quantity(
                money.total(one.quantities.get(unit, Decimal(0)) for one in items), f"usage.{unit}"
            )
            for unit in {unit for item in items for unit in item.quantities}
        }
        amount, start = money.total(item.amount for item in items), min(item.occurred_at for item in items)
    return runs.NewRun(first.run, first.record.account, first.book, amount, start, quantities, tags=first.record.tags)
