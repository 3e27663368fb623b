"""Bills batches of past usage.

Every record's ID is stored, so batches can overlap in any way. The ledger is exact, so records cost the same whether
they are billed one by one or combined into a run.
"""

import secrets
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from zlib import crc32

from psycopg.errors import SerializationFailure
from psycopg.types.json import Json, Jsonb

from oceanway.api import imports, repeats, runs, sources
from oceanway.api.prices import PriceBooks
from oceanway.api.problems import REJECTIONS
from oceanway.api.store import Row, Session
from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue, NotCovered, OwnerConflict
from oceanway.usage import reading
from oceanway.wire import PriceBook, RecordResult, UsageBatch, UsageRecord
from oceanway.wire.records import EarlierRecord, PeriodRows, PeriodUsage, SimilarRecords


@dataclass(slots=True)
class _Item:
    record: UsageRecord
    book: PriceBook
    quantities: reading.Quantities
    amount: Decimal
    occurred_at: datetime
    identity: dict[str, str]
    is_long_context: bool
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
    _guard_langchain(session, books, priced, now)
    _bill_once(session, books, priced, now)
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
    """For each valid record whose ID is free, the nearest imported records with its account and quantities or row."""
    books, given = PriceBooks(session), dict[str, Row]()
    for one in records:
        with suppress(*REJECTIONS):
            likeness = _likeness(session, one, reading.identity(one.usage, books.find(one).prices))
            given[one.id] = {"record_id": session.stored(one.id), "occurred_at": _time(one), "likeness": likeness}
            given[one.id] |= _checksums(session, one) | {"account": session.stored(one.account)}
    found: dict[str, list[EarlierRecord]] = {}
    for row in session.call("record_similar_v2", Json(list(given.values()))):
        earlier = found.setdefault(session.shown(row, "id")["id"], [])
        if row["earlier"] is not None:
            name = session.shown(row, "earlier")["earlier"]
            earlier.append(EarlierRecord(**row | {"id": name}))
    return [SimilarRecords(id=name, earlier=found[name]) for name in given if name in found]


def in_periods(session: Session, sums: PeriodRows) -> list[PeriodUsage]:
    """The billed usage in the rows' periods."""
    given = [
        one.model_dump(mode="json")
        | {"id": one.id and session.stored(one.id), "account": session.stored(one.account)}
        | {"price_book": session.stored(one.price_book)}
        for one in sums.rows
    ]
    rows = session.call("record_periods_v2", session.tenant, Json(given), Jsonb(sums.keys or {}))
    return [PeriodUsage(**row) for row in rows]


def taken(session: Session, ids: Sequence[str]) -> list[str]:
    """Those of the IDs that a record or run has."""
    rows = session.call("record_find_v1", [session.stored(one) for one in ids])
    return [session.shown(row, "value")["value"] for row in rows]


def _price(one: UsageRecord, books: PriceBooks, now: datetime, rules: int | None = None) -> _Item | Exception:
    try:
        book = books.find(one)
        quantities = sources.read(one.usage, book.prices, rules or book.rules, is_assumed=book.is_rules_assumed)
        is_long = reading.is_long_context(quantities, one.usage, book.prices)
        if is_long and book.context_tokens:
            reading.require_one_request(quantities, book.prices, book.context_tokens)
        is_plain = quantities == one.usage  # then a second reading would find the same
        identity = reading.canonical(quantities) if is_plain else reading.identity(one.usage, book.prices)
        amount = reading.cost(quantities, book.prices)
        return _Item(one, book, quantities, amount, one.occurred_at or now, identity, is_long)
    except REJECTIONS as error:
        return error


def _guard_langchain(session: Session, books: PriceBooks, priced: list[_Item | Exception], now: datetime) -> None:
    """Replace the items that would bill a tool both from LangChain's messages and from a separate report."""
    found: dict[int, tuple[UsageRecord, set[sources.Source]]] = {}
    for position, item in enumerate(priced):
        if isinstance(item, _Item) and not item.quantities.keys() <= sources.TOKENS:
            terms = {"account": session.stored(item.record.account), "price_book": session.stored(item.book.name)}
            terms |= {"prices": item.book.prices, "rules": item.book.rules}
            billed = [unit for unit, quantity in item.quantities.items() if quantity]
            found[position] = item.record, sources.of_langchain(terms, item.record.usage, billed)
    refused = sources.refused(session, {one for _, some in found.values() for one in some})
    for position, (one, some) in found.items():
        try:
            if taken := refused & some:
                priced[position] = _price(
                    one.model_copy(update={"usage": sources.without(one.usage, taken)}), books, now
                )
        except InvalidValue as error:
            priced[position] = error


def _bill_once(session: Session, books: PriceBooks, priced: list[_Item | Exception], now: datetime) -> None:
    """Replace the items whose counts would be billed from two sources.

    A request whose separate reports repeat its nested counts exactly is from a program of older rules, and is read so.
    """
    found = {position: some for position, item in enumerate(priced) if (some := _sources(session, item))}
    counts: dict[sources.Source, list[Decimal]] = {}
    for some in found.values():
        for source, (quantity, _) in some.items():
            counts.setdefault(source, []).append(quantity)
    totals = {source: money.total(quantities) for source, quantities in counts.items()}
    paired = {one for one in totals if one.is_separate and totals[one] == totals.get(one._replace(is_separate=False))}
    repeated = {one._replace(is_separate=False) for one in paired - sources.refused(session, paired)}
    for position, some in found.items():
        if (older := [some[one][1] for one in repeated & some.keys()]) and isinstance(item := priced[position], _Item):
            priced[position] = _price(item.record, books, now, min(older))
            found[position] = _sources(session, priced[position])
    refused = sources.refused(session, {one for some in found.values() for one in some})
    for position, some in found.items():
        if own := refused & some.keys():
            priced[position] = sources.refusal(min(own))


def _sources(session: Session, item: _Item | Exception) -> dict[sources.Source, tuple[Decimal, int]]:
    """Each source to claim, with its quantity and the rules that leave it to a separate report."""
    if isinstance(item, Exception) or not item.book.is_rules_assumed or item.quantities.keys() <= sources.TOKENS:
        return {}
    book, reported = item.book, item.record.usage
    names = session.stored(item.record.account), session.stored(book.name)
    billed = [unit for unit, quantity in item.quantities.items() if quantity]
    own = dict.fromkeys(sources.separate(reported, billed, book.prices), book.rules)
    return {
        sources.Source(*names, unit, unit in own): (item.quantities[unit], rules)
        for unit, rules in (own | sources.nested(reported, billed, book.prices, book.rules)).items()
    }


def _time(one: UsageRecord) -> str | None:
    return one.occurred_at and one.occurred_at.isoformat()


def _likeness(session: Session, one: UsageRecord, identity: dict[str, str]) -> int:
    """What a record keeps when a spreadsheet alters its ID or time. It is stored: keep the format."""
    return crc32(f"{session.stored(one.account)} {identity!a}".encode()) - 2**31


def _checksums(session: Session, one: UsageRecord) -> Row:
    """What a record keeps when its row is read with other options. It is stored: keep the format."""
    if one.row_checksum is None:
        return {}
    numbers = crc32(f"{session.stored(one.account)} {one.row_checksum[:8]}".encode())
    return {"row_numbers": numbers - 2**31, "row_text": int(one.row_checksum[8:], 16) - 2**31}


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
                _refused(item, refused[run])
                if run in refused
                else RecordResult(
                    id=item.record.id,
                    status="accepted",
                    run=run,
                    amount=item.amount,
                    currency=item.book.currency,
                    is_settled=not batch.own_run,
                    is_long_context=item.is_long_context,
                )
            )
    if refused:
        session.call("record_release_v1", [session.stored(item.record.id) for run in refused for item in groups[run]])


def _refused(item: _Item, error: Exception) -> RecordResult:
    cost = {"uncovered": item.amount, "currency": item.book.currency, "is_long_context": item.is_long_context}
    return repeats.rejected(item.record, error).model_copy(update=cost if isinstance(error, NotCovered) else None)


def _name_runs(items: Sequence[_Item], *, combine: bool) -> None:
    names: dict[object, str] = {}
    for item in items:
        one = item.record
        if one.id.endswith(repeats.EXPIRED):  # never combined, because its run counts as the expired call
            item.run = f"expired-{secrets.token_urlsafe(15)}"
        elif combine:
            minute = item.occurred_at.timestamp() // 60
            key = one.account, item.book.name, item.book.version, minute, one.tags and frozenset(one.tags.items())
            item.run = names.get(key) or names.setdefault(key, f"combined-{secrets.token_urlsafe(15)}")
        else:
            item.run = one.id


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
            "ends_at": item.record.ends_at and item.record.ends_at.isoformat(),
            "likeness": None if ordinal is None else _likeness(session, item.record, item.identity),
        }
        | ({} if ordinal is None else _checksums(session, item.record))
        for record_id, item in by_id.items()
    ]
    repeated: list[_Item] = []
    for row in session.call("record_claim_v2", ordinal, Json(rows)):
        item = by_id[row["id"]]
        if row["run"] is not None:
            item.run = session.shown(row, "run")["run"]
        elif row["horizon"] is not None:
            horizon = row["horizon"].astimezone(UTC).isoformat()
            rule = f"is before {horizon}, and the IDs of such usage have expired, so it may be billed already"
            item.result = repeats.rejected(item.record, InvalidValue("occurred_at", rule))
        else:
            repeated.append(item)
    stored = repeats.read(session, (item.record for item in repeated))
    for item in repeated:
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
