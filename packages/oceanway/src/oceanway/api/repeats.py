"""Answers a usage record whose ID is taken: by an earlier record, or by a call that was admitted."""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Final

from oceanway.api import runs
from oceanway.api.prices import PriceBooks
from oceanway.api.problems import REJECTIONS, problem_of
from oceanway.api.store import Row, Session
from oceanway.contracts.errors import InvalidValue, OwnerConflict
from oceanway.usage import reading, tiers
from oceanway.usage.providers import notes, service_tier
from oceanway.wire import PriceBook, RecordResult, Usage, UsageRecord
from oceanway.wire.records import Metered

EXPIRED: Final = "/expired"
"""Follows the ID of an expired call in the ID of the record that bills it. Callers cannot send such an ID."""
_REASONS: Final[dict[Metered, str]] = {
    "billed": "id: names a metered call that is billed",
    "differs": "id: names a metered call with another account, price book or usage; correct the call if it is wrong",
    "open": "id: names a metered call that is still open; send the record again once it has ended",
    "failed": "id: names a metered call that has failed; to bill it, record it under a new ID",
    "expired": "id: names a metered call that expired unbilled; to bill it, pass --bill-expired (`bill_expired`)",
}


def fingerprint(one: UsageRecord, identity: dict[str, str]) -> bytes:
    """What a repetition of the record has in common with it."""
    content = "record", one.account, one.price_book, one.occurred_at and one.occurred_at.isoformat(), identity
    return runs.fingerprint(*content, one.tags) if one.tags else runs.fingerprint(*content)


def read(session: Session, records: Iterable[UsageRecord]) -> dict[str, Row]:
    """What has taken the records' IDs, by ID."""
    ids = {session.stored(one.id): one.id for one in records}
    return {ids[row["id"]]: row for row in session.call("record_read_v1", list(ids))} if ids else {}


def for_expired(session: Session, records: Sequence[UsageRecord]) -> list[UsageRecord]:
    """The records, with each one of an expired call moved to a free ID and to that call's time, prices and tags."""
    calls = read(session, records)
    return [
        one.model_copy(
            update={"id": one.id + EXPIRED, "price_book_version": call["version"], "occurred_at": call["occurred_at"]}
            | {"tags": call["tags"] or one.tags}
        )
        if (call := calls.get(one.id)) and call["metered"] == "expired" and _has_names(session, one, call)
        else one
        for one in records
    ]


def answer(session: Session, books: PriceBooks, one: UsageRecord, stored: Row) -> RecordResult:
    """The result for the record. It may have been billed by a version with other units, or by an earlier release."""
    versions = sorted(books.versions(one.price_book), key=lambda book: book.version != stored["version"])
    if stored["metered"] is not None:
        metered = _metered(session, one, stored, versions)
        problem = problem_of(OwnerConflict(_REASONS[metered]))
        return RecordResult(id=one.id, status="rejected", problem=problem, metered=metered)
    book = next((book for book in versions if _repeats(one, book, stored)), None)
    if book is None:
        version = stored["version"] if _has_names(session, one, stored) else None
        reason = runs.ID_REUSED
        if stored["price_book"] not in {None, session.stored(one.price_book)}:
            reason += f", billed with price book {session.shown(stored, 'price_book')['price_book']}"
        return rejected(one, OwnerConflict(reason)).model_copy(update={"price_book_version": version})
    if _was_in_another_tier(one, stored, versions):
        return rejected(one, OwnerConflict("id: already billed in another service tier; new usage needs its own id"))
    asked = (book for book in versions if book.version == one.price_book_version)
    if one.price_book_version not in {None, stored["version"]} and not any(_costs(one.usage, b, stored) for b in asked):
        billed = f"version {stored['version']}" if stored["version"] else "other prices"
        return rejected(one, OwnerConflict(f"price_book_version: already billed at {billed}; undo that import first"))
    return RecordResult(
        id=one.id,
        status="duplicate",
        run=session.shown(stored, "run")["run"],
        amount=stored["amount"],
        currency=book.currency,
        price_book_version=stored["version"],
        is_settled=stored["is_settled"],
    )


def rejected(one: UsageRecord, error: Exception) -> RecordResult:
    """The result for one of `REJECTIONS`."""
    return RecordResult(id=one.id, status="rejected", problem=problem_of(error))


def _repeats(one: UsageRecord, book: PriceBook, stored: Row) -> bool:
    with suppress(InvalidValue):
        return fingerprint(one, reading.identity(one.usage, book.prices)) == stored["fingerprint"]
    return False


def _was_in_another_tier(one: UsageRecord, stored: Row, versions: Sequence[PriceBook]) -> bool:
    """Fingerprints lack the service tier, but the stored amount shows it wherever it matters."""
    possible = [book for book in versions if stored["version"] in {None, book.version}]
    offered = [(book, {unit.service for unit in tiers.tiered_units(book.prices).values()}) for book in possible]
    if not any(any(services) for _, services in offered) or any(_costs(one.usage, book, stored) for book in possible):
        return False
    plain = service_tier.without(one.usage)
    return any(
        _costs(plain | {"service_tier": service}, book, stored)
        for book, services in offered
        for service in {"", *services}
    )


def _costs(reported: Usage, book: PriceBook, stored: Row) -> bool:
    with suppress(*REJECTIONS):
        return any(reading.cost(one, book.prices) == stored["amount"] for one in _readings(reported, book))
    return False


def _readings(reported: Usage, book: PriceBook) -> Iterator[reading.Quantities]:
    """What can have been billed for it. An earlier client, or an account's separate records, leave out the notes."""
    for one in (reported, notes.without(reported)):
        with suppress(*REJECTIONS):
            yield reading.read(one, book.prices, book.rules)


def _has_names(session: Session, one: UsageRecord, call: Row) -> bool:
    return (call["account"], call["price_book"]) == (session.stored(one.account), session.stored(one.price_book))


def _metered(session: Session, one: UsageRecord, call: Row, versions: Sequence[PriceBook]) -> Metered:
    """A log agrees with a call that has succeeded if it has any of the call's reports, since corrections come later."""
    if not _has_names(session, one, call):
        return "differs"
    if call["metered"] != "succeeded":
        return call["metered"]
    is_reported = any(reading.canonical(found) in call["reports"] for found in _readings(one.usage, versions[0]))
    return "billed" if is_reported else "differs"
