"""Finds the rows without IDs that were billed before one of their counts had a price.

A generated ID covers the counts that are priced, so it changes when a further one gets a price. Each version of a price
book therefore gives a row a former ID. If the server knows that ID, the row is sent as it was then.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from http import HTTPStatus
from itertools import count
from typing import NamedTuple

from oceanway.client import Client, RecordResult
from oceanway.client.models import PriceBook
from oceanway.contracts.usage import SYNONYMS
from oceanway.imports import importer
from oceanway.imports.export import Export, Row


class _Former(NamedTuple):
    """A row, and what was sent for it while the units `unpriced` had no price."""

    row: Row
    then: Row
    unpriced: frozenset[str]


def restore(client: Client, export: Export, books: Sequence[PriceBook], *, is_book_given: bool) -> None:
    """Give each such row the ID under which it is billed. With --price-book, any book may have billed it."""
    prices = {(book.name, book.version): book.prices for book in books}
    formers = list(_formers(export, books, is_book_given=is_book_given))
    billed: dict[str, list[Row]] = defaultdict(list)
    for place, result in _known(client, [one.then for one in formers]):
        _, then, unpriced = formers[place]
        # If the version priced the count, the stored row is another call, which used none of it.
        if unpriced.isdisjoint(prices.get((then.price_book, result.price_book_version or ""), ())):
            billed[_stem(then)].append(then)
    formers = [one for one in formers if _stem(one.then) in billed]
    done = {formers[place].row.line for place, _ in _known(client, [one.row for one in formers])}
    restored: list[Row] = []
    for row, then, _ in formers:
        if row.line not in done and (free := billed[_stem(then)]):
            done.add(row.line)
            restored.append(replace(then, id=free.pop().id, price_version=row.price_version))
    export.substitute(restored)


def _stem(row: Row) -> str:
    return row.id.rpartition("-")[0]


def _formers(export: Export, books: Sequence[PriceBook], *, is_book_given: bool) -> Iterator[_Former]:
    """Identical rows are numbered after those whose present ID has the same stem."""
    versions: dict[str | None, set[frozenset[str]]] = defaultdict(set)
    for book in books:
        versions[None if is_book_given else book.name].add(frozenset({*book.prices, *SYNONYMS.values()}))
    gaps = {name: {frozenset[str]().union(*sets) - units for units in sets} for name, sets in versions.items()}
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


def _known(client: Client, rows: Sequence[Row]) -> Iterator[tuple[int, RecordResult]]:
    """The position and result of each row whose ID is taken."""
    numbered = (replace(row, line=place) for place, row in enumerate(rows))
    for batch in importer.batches(numbered, None, [], combine=True, own_run=False):
        for place, result in zip(batch, client.record(list(batch.values()), combine=True, dry_run=True), strict=True):
            if result.status == "duplicate" or (result.problem and result.problem.status == HTTPStatus.CONFLICT):
                yield place, result
