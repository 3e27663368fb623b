"""Finds the rows without IDs that are billed under another ID than they get now.

Releases 0.2.0 and 0.3.0 made the ID from the top-level counts that the price book had, so each version gives a row a
former ID, and so do all versions up to it together. Besides, a column is known to hold a count only once some price
book has its unit. If the server knows a former ID, the row is sent under it.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache
from itertools import accumulate, groupby, islice
from typing import NamedTuple

from oceanway.client import Client, RecordResult
from oceanway.contracts.errors import InvalidValue
from oceanway.imports import importer
from oceanway.imports.columns import TIER
from oceanway.imports.export import Content, Export, Row
from oceanway.imports.files import BadRow
from oceanway.usage import reading
from oceanway.usage.providers.counts import TOKEN_UNITS
from oceanway.wire import BATCH_MAX, PriceBook

_Units = frozenset[str]


class _Former(NamedTuple):
    """A row, and the stem of the ID that it had while its counts `unpriced` had no price."""

    row: Row
    content: Content
    stem: str
    unpriced: tuple[str, ...]


class _History:
    """The units that earlier imports may have known. With --price-book, any book may have billed a row."""

    def __init__(self, books: Sequence[PriceBook], *, is_book_given: bool) -> None:
        self._is_book_given = is_book_given
        self._versions: dict[str, dict[str, _Units]] = defaultdict(dict)
        for book in books:
            self._versions[book.name][book.version] = frozenset(book.prices).difference(TOKEN_UNITS)
        self._known = _unions(self._versions[book.name][book.version] for book in books)
        self._units = max(self._known, key=len)
        self._readings = cache(self._find_readings)

    def _find_readings(self, name: str | None, present: _Units) -> set[_Units]:
        books = self._versions.values() if name is None else [self._versions.get(name, {})]
        return {units & present for book in books for units in (*book.values(), *_unions(book.values()))}

    def formers(self, export: Export) -> Iterator[_Former]:
        """Each former ID of each row."""
        for row in export:
            if isinstance(row, Row) and (content := row.content):
                stems = {export.id_stem(row, content.top_level, is_former=True): ()}
                if present := self._units.intersection(content.cells):
                    for stem, kept in self._stems(export, row, content, present):
                        stems.setdefault(stem, tuple(sorted(content.top_level.keys() & present - kept)))
                yield from (_Former(row, content, stem, unpriced) for stem, unpriced in stems.items())

    def _stems(self, export: Export, row: Row, content: Content, present: _Units) -> Iterator[tuple[str, _Units]]:
        for kept in self._readings(None if self._is_book_given else row.price_book, present):
            cells = {name: one for name, one in content.cells.items() if name in kept or name not in content.columns}
            with suppress(InvalidValue):
                if identity := reading.identity(cells, kept):
                    yield export.id_stem(row, identity, is_former=True), kept
        for unknown in {content.columns - units for units in self._known}:
            counts = {name: one for name, one in content.counts.items() if name not in unknown}
            if counts and counts != content.counts:
                yield export.id_stem(row, counts), present - unknown

    def is_same(self, former: _Former, result: RecordResult) -> bool | None:
        """Whether the stored record is this row, or None if that cannot be told.

        If the version that billed it priced a count that it lacks, it is another call, which used none of that unit.
        """
        own = self._versions.get(former.row.price_book, {})
        if result.price_book_version in own:
            possible = [own[result.price_book_version]]
        else:  # a later version can replace the one in effect at the row's time, so that time proves nothing
            named = [own] if result.status == "duplicate" or not self._is_book_given else self._versions.values()
            possible = [units for book in named for units in book.values()]
        answers = {units.isdisjoint(former.unpriced) for units in possible}
        return answers.pop() if len(answers) == 1 else None


def _unions(versions: Iterable[_Units]) -> set[_Units]:
    return set(accumulate(versions, frozenset[str].union))


def restore(client: Client, export: Export, books: Sequence[PriceBook], *, is_book_given: bool) -> None:
    """Give each such row the ID under which it is billed, or reject it if that is in doubt."""
    history = _History(books, is_book_given=is_book_given)
    free: dict[str, list[str]] = defaultdict(list)
    for name in sorted(_taken(client, _ids(history.formers(export), export.ids)), key=_number, reverse=True):
        free[_stem(name)].append(name)
    if free:
        export.substitute(_match(client, history, [one for one in history.formers(export) if one.stem in free], free))


def _match(client: Client, history: _History, formers: list[_Former], free: dict[str, list[str]]) -> list[Row | BadRow]:
    """Give the taken IDs of each stem to its rows, first to those that lack the fewest counts in it."""
    done = set(_taken(client, {one.row.id for one in formers}))
    restored: list[Row | BadRow] = []
    conflicts: dict[str, str] = {}
    formers.sort(key=lambda one: (len(one.unpriced), one.unpriced))
    for _, group in groupby(formers, key=lambda one: one.unpriced):
        pairs: list[tuple[_Former, Row]] = []
        for one in group:
            if one.row.id not in done and free[one.stem]:
                done.add(one.row.id)
                pairs.append((one, replace(one.row, id=free[one.stem].pop(), quantities=_sent(one))))
        for position, result in _tried(client, [then for _, then in pairs]):
            one, then = pairs[position]
            is_same = history.is_same(one, result)
            if is_same is False:
                done.remove(one.row.id)
                free[one.stem].append(then.id)
                continue
            restored.append(then if is_same else _doubt(one, then.id))
            if result.status == "rejected":
                conflicts[one.stem] = then.id
    for one in formers:  # a record that did not match one row may be that of another with the same stem
        if one.stem in conflicts and one.row.id not in done:
            done.add(one.row.id)
            restored.append(_doubt(one, conflicts[one.stem]))
    return restored


def _sent(former: _Former) -> dict[str, object]:
    """The usage to repeat. With a tier it is a provider's object, which the server reads by each version's units."""
    if not former.unpriced:
        return former.row.quantities
    kept = {name: one for name, one in former.content.top_level.items() if name not in former.unpriced}
    return {**kept, TIER: former.content.counts.get(TIER, "standard")}


def _doubt(former: _Former, stored: str) -> BadRow:
    how = "with other content"
    if former.unpriced:
        how = f"without {', '.join(former.unpriced)} at prices that are no longer known or in another price book"
    reason = f"id: may repeat {stored}, which was billed {how}; if the row is new usage, give it an id"
    return BadRow(former.row.line, reason)


def _stem(name: str) -> str:
    return name.rpartition("-")[0]


def _number(name: str) -> int:
    return int(name.rpartition("-")[2])


def _ids(formers: Iterable[_Former], present: Mapping[str, object]) -> Iterator[str]:
    """Identical rows are numbered after those whose present ID has the same stem."""
    numbers: Counter[str] = Counter()
    for one in formers:
        numbers[one.stem] += 1
        while (name := f"{one.stem}-{numbers[one.stem]}") in present:
            numbers[one.stem] += 1
        yield name


def _taken(client: Client, ids: Iterable[str]) -> Iterator[str]:
    remaining = iter(ids)
    while batch := list(islice(remaining, BATCH_MAX)):
        yield from client.taken_ids(batch)


def _tried(client: Client, rows: Sequence[Row]) -> Iterator[tuple[int, RecordResult]]:
    """The position of each valid row, and its result in a dry run."""
    numbered = (replace(row, line=position, price_version=None) for position, row in enumerate(rows))
    for batch in importer.batches(numbered, None, [], combine=True, own_run=False):
        yield from zip(batch, client.record(list(batch.values()), combine=True, dry_run=True), strict=True)
