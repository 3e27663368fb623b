"""Finds the rows without IDs that were billed before one of their counts had a price.

A generated ID covers the counts that are priced, so it changes when a further one gets a price. Each version of a price
book therefore gives a row a former ID, and so do all versions up to it together. If the server knows that ID, the row
is sent as it was then.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from http import HTTPStatus
from itertools import count
from typing import NamedTuple

from oceanway.client import Client, RecordResult
from oceanway.client.models import PriceBook
from oceanway.contracts.usage import SYNONYMS
from oceanway.imports import importer
from oceanway.imports.export import Export, Row
from oceanway.imports.files import BadRow

_Versions = Mapping[str, Mapping[str, frozenset[str]]]
"""The units of each version, by price book, in order of publication."""


class _Former(NamedTuple):
    """A row, and what was sent for it while the units `unpriced` had no price."""

    row: Row
    then: Row
    unpriced: frozenset[str]


def restore(client: Client, export: Export, books: Sequence[PriceBook], *, is_book_given: bool) -> None:
    """Give each such row the ID under which it is billed. With --price-book, any book may have billed it."""
    versions: dict[str, dict[str, frozenset[str]]] = defaultdict(dict)
    for book in books:
        versions[book.name][book.version] = frozenset({*book.prices, *SYNONYMS.values()})
    formers = list(_formers(export, versions, is_book_given=is_book_given))
    billed: dict[str, list[tuple[Row, bool]]] = defaultdict(list)
    for former, result in _billed(client, formers, versions):
        own = versions.get(former.then.price_book, {})
        if known := own.get(result.price_book_version or ""):
            possible = [known]
        else:  # a later version can replace the one in effect at the row's time, so that time proves nothing
            named = [own] if result.status == "duplicate" or not is_book_given else versions.values()
            possible = [units for book in named for units in book.values()]
        # If the version priced the count, the stored row is another call, which used none of it.
        is_same = [former.unpriced.isdisjoint(units) for units in possible]
        if any(is_same):
            billed[_stem(former.then)].append((former.then, all(is_same)))
    formers = [one for one in formers if _stem(one.then) in billed]
    done = {formers[place].row.line for place, one in _tried(client, [one.row for one in formers]) if _is_taken(one)}
    restored: list[Row | BadRow] = []
    for row, then, unpriced in formers:
        if row.line not in done and (free := billed[_stem(then)]):
            done.add(row.line)
            stored, is_certain = free.pop()
            restored.append(
                replace(then, id=stored.id, quantities=stored.quantities, price_version=row.price_version)
                if is_certain
                else BadRow(row.line, _doubt(stored, unpriced))
            )
    export.substitute(restored)


def _doubt(stored: Row, unpriced: frozenset[str]) -> str:
    return (
        f"id: may repeat {stored.id}, which was billed without {', '.join(sorted(unpriced))} at prices that are no "
        "longer known or in another price book; if the row is new usage, give it an id"
    )


def _stem(row: Row) -> str:
    return row.id.rpartition("-")[0]


def _formers(export: Export, versions: _Versions, *, is_book_given: bool) -> Iterator[_Former]:
    """Identical rows are numbered after those whose present ID has the same stem."""
    readings: dict[str | None, set[frozenset[str]]] = defaultdict(set)
    for name, book in versions.items():
        # An ID covers the units of all published versions; in release 0.2.0, only those of a named one.
        units = list(book.values())
        unions = (frozenset[str]().union(*units[:end]) for end in range(2, len(units) + 1))
        readings[None if is_book_given else name].update(units, unions)
    gaps = {name: {frozenset[str]().union(*sets) - units for units in sets} for name, sets in readings.items()}
    if not any(any(sets) for sets in gaps.values()):
        return
    numbers: dict[str, Iterator[int]] = defaultdict(lambda: count(1))
    for row in export:
        if not isinstance(row, Row) or row.identity is None:
            continue
        counted = frozenset(row.identity)
        choices = {gap & counted for gap in gaps.get(None if is_book_given else row.price_book, ())}
        for unpriced in sorted(choices - {frozenset[str](), counted}, key=lambda units: (len(units), sorted(units))):
            identity = {unit: quantity for unit, quantity in row.identity.items() if unit not in unpriced}
            stem = export.id_stem(row.account, row.price_book, row.time, identity)
            name = next(name for number in numbers[stem] if (name := f"{stem}-{number}") not in export.ids)
            yield _Former(row, replace(row, id=name, quantities=identity, price_version=None), unpriced)


def _billed(client: Client, formers: Sequence[_Former], versions: _Versions) -> list[tuple[_Former, RecordResult]]:
    """Those whose ID is taken. The server may have kept fewer counts than the ID has: those of a single version."""
    found: dict[int, tuple[_Former, RecordResult]] = {}
    untried = {place: _contents(one.then, versions) for place, one in enumerate(formers)}
    while untried:
        asked = [(place, replace(formers[place].then, quantities=left.pop(0))) for place, left in untried.items()]
        for position, result in _tried(client, [then for _, then in asked]):
            place, then = asked[position]
            if result.status == "duplicate" or (_is_taken(result) and place not in found):
                found[place] = formers[place]._replace(then=then), result
            if result.status != "rejected":
                untried[place].clear()
        untried = {place: left for place, left in untried.items() if left}
    return list(found.values())


def _contents(then: Row, versions: _Versions) -> list[dict[str, str]]:
    found = [then.quantities]
    for units in versions.get(then.price_book, {}).values():
        if (kept := {unit: one for unit, one in then.quantities.items() if unit in units}) and kept not in found:
            found.append(kept)
    return found


def _is_taken(result: RecordResult) -> bool:
    return result.status == "duplicate" or (result.problem is not None and result.problem.status == HTTPStatus.CONFLICT)


def _tried(client: Client, rows: Sequence[Row]) -> Iterator[tuple[int, RecordResult]]:
    """The position of each valid row, and its result in a dry run."""
    numbered = (replace(row, line=place) for place, row in enumerate(rows))
    for batch in importer.batches(numbered, None, [], combine=True, own_run=False):
        yield from zip(batch, client.record(list(batch.values()), combine=True, dry_run=True), strict=True)
