"""Reads a usage export as rows with stable IDs."""

from __future__ import annotations

import json
import re
import unicodedata
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from hashlib import sha256
from pathlib import Path
from typing import Any, Final, TypeVar, cast
from zoneinfo import ZoneInfo

from oceanway.contracts import usage
from oceanway.contracts.errors import InvalidValue
from oceanway.contracts.providers.counts import TOKEN_UNITS
from oceanway.contracts.tiers import UnpricedTier
from oceanway.imports import files, values
from oceanway.imports.columns import CACHED_SUBSET, HEADINGS, NESTED, TAG, TIER, Columns
from oceanway.imports.files import BadRow
from oceanway.imports.options import DateOrder, Options, UnreadableFile

CELL_LENGTH_MAX: Final = 200
USAGE_LENGTH_MAX: Final = 50_000
ROWS_KEPT_MAX: Final = 200_000
"""A longer file is parsed again instead of being kept in memory."""
SAMPLE_MAX: Final = 500
_COUNT: Final = re.compile(r"[0-9]{1,18}")
_SURROGATE: Final = re.compile(r"[\ud800-\udfff]")
_SUMMARY: Final = re.compile(r"((grand |sub-?)?totals?|sum):?", re.IGNORECASE)
_ROUNDED_ID: Final = re.compile(r"\d([.,]\d+)?E\+\d+")

ValueT = TypeVar("ValueT")


@dataclass(slots=True)
class Row:
    """A row that can be sent for billing. `quantities` is the provider's object if the server must read it.

    Attributes:
        identity: the counts that a generated ID is made from; None if the file has IDs.
    """

    line: int
    id: str
    account: str
    price_book: str
    time: datetime | None
    quantities: dict[str, Any]
    price_version: str | None = None
    tags: dict[str, str] | None = None
    identity: dict[str, str] | None = None


class Export:
    """A file's rows. Construction reads all of them, so `UnreadableFile` is raised before any is billed.

    Args:
        units: the units that have a price, or those of each price book.

    Attributes:
        ids: the first line and a hash of the content of each ID.
        sample: evenly spaced rows.
    """

    def __init__(
        self,
        path: Path,
        options: Options,
        units: Collection[str] | Mapping[str, Collection[str]],
        id_units: Mapping[str, Collection[str]] | None = None,
    ) -> None:
        try:
            self._zone = UTC if options.timezone == "UTC" else ZoneInfo(options.timezone)
        except (KeyError, ValueError, OSError):
            raise UnreadableFile("--timezone: must be an IANA name, such as Europe/Berlin.") from None
        self._options = options
        self._id_units = id_units or {}  # of all versions of each book, so that naming a version changes no ID
        self._book_units = cast("Mapping[str, Collection[str]]", units if isinstance(units, Mapping) else {})
        self._units = {unit for book in self._book_units.values() for unit in book} or set(
            cast("Collection[str]", units)
        )
        self.columns = Columns(options, self._units)
        self._text = files.read_text(path, options.encoding)
        self._order = options.date_order
        self.ids: dict[str, tuple[int, int]] = {}
        self._replaced: dict[int, Row | BadRow] = {}
        try:
            self.row_count, self._kept, self.sample = self._scan()
        except UnreadableFile:
            if self._order is not None or (order := self._proven_order()) is None:
                raise
            self._order = order
            self.row_count, self._kept, self.sample = self._scan()
        if self.columns.required:
            self.row_count, self._kept, self.sample = self._scan()

    @property
    def digest(self) -> str:
        """Identifies the file together with the options that it is read with."""
        return sha256(ascii(self._options).encode() + self._text.encode(errors="replace")).hexdigest()

    def __iter__(self) -> Iterator[Row | BadRow]:
        rows = iter(self._kept) if len(self._kept) == self.row_count else self._parse()
        return (self._replaced.get(row.line, row) for row in rows) if self._replaced else rows

    def substitute(self, rows: Collection[Row | BadRow]) -> None:
        """Send or reject these rows in place of those with the same lines."""
        self._replaced |= {row.line: row for row in rows}
        self.ids |= {row.id: (row.line, 0) for row in rows if isinstance(row, Row)}
        self.sample = [new for row in self.sample if isinstance(new := self._replaced.get(row.line, row), Row)]

    def id_stem(self, account: str, book: str, time: datetime | None, identity: dict[str, str]) -> str:
        """A generated ID without its last part, which numbers the identical rows of a file."""
        # IDs are stored, so changing this format would bill old files again. --price-book is left out so that
        # importing a file again at other prices is a conflict instead of a second charge.
        content = [account, None if self._options.price_book else book, time and time.isoformat(), identity]
        return f"row-{sha256(json.dumps(content).encode()).hexdigest()[:32]}"

    def _scan(self) -> tuple[int, list[Row | BadRow], list[Row]]:
        self.ids.clear()
        count, kept, sample, step = 0, list[Row | BadRow](), list[Row](), 1
        for count, row in enumerate(self._parse(), start=1):
            if count <= ROWS_KEPT_MAX:
                kept.append(row)
            if count % step == 0 and isinstance(row, Row):
                sample.append(row)
                if len(sample) > SAMPLE_MAX:
                    sample, step = sample[::2], step * 2
        return count, kept if count <= ROWS_KEPT_MAX else [], sample

    def _parse(self) -> Iterator[Row | BadRow]:
        occurrences: Counter[str] = Counter()
        for row in files.split(self._text, self.columns):
            if isinstance(row, BadRow):
                yield row
                continue
            line, cells = row
            try:
                yield self._row(line, cells, occurrences)
            except InvalidValue as error:
                yield BadRow(line, str(error))
            except values.Ambiguous as error:
                raise UnreadableFile(f"Line {line}, {error}.") from None

    def _proven_order(self) -> DateOrder | None:
        rows = (row for row in files.split(self._text, self.columns) if not isinstance(row, BadRow))
        orders = {values.date_order(str(cells.get("time")).strip()) for _, cells in rows} - {None}
        return orders.pop() if len(orders) == 1 else None

    def _row(self, line: int, cells: dict[str, Any], occurrences: Counter[str]) -> Row:
        account = self._options.account or _cell(cells, "account", str)
        book = self._options.price_book or _cell(cells, "price_book", str)
        version = _cell(cells, "price_book_version", str) if "price_book_version" in cells else None
        tags = {name: text for name in self._options.tags if (text := _tag(cells.pop(TAG + name, None), name))} or None
        time = None
        if "time" in cells or "id" not in cells:
            time = _cell(cells, "time", self._instant)
        units = self._book_units.get(book, self._units)
        id_units = self._id_units.get(book, units)
        quantities, identity = _plain_counts(cells, units) or _read(self._usage(cells), units, id_units)
        if "id" in cells:
            name = _cell(cells, "id", _given_id)
        else:
            stem = self.id_stem(account, book, time, identity)
            occurrences[stem] += 1
            name = f"{stem}-{occurrences[stem]}"
        # Batches overlap, so the server cannot tell which of two rows with one ID came first.
        content_hash = hash((account, book, version, time, *identity.items(), *(tags or {}).items()))
        first_line, first_hash = self.ids.setdefault(name, (line, content_hash))
        if first_hash != content_hash:
            raise InvalidValue("id", f"already used with different content in line {first_line}")
        return Row(line, name, account, book, time, quantities, version, tags, None if "id" in cells else identity)

    def _instant(self, text: str) -> datetime:
        return values.instant(text, self._order, self._zone)

    def _usage(self, cells: dict[str, Any]) -> dict[str, Any]:
        usage.require_input(cells)
        found = {name: value for name, value in cells.items() if name not in HEADINGS and value not in (None, "")}
        tier = {TIER: found.pop(TIER)} if TIER in found else {}
        if NESTED in found:
            if len(found) > 1 or not isinstance(found[NESTED], dict):
                raise InvalidValue(NESTED, "must be a JSON object that holds all quantities of the row")
            nested = cast("dict[str, Any]", found[NESTED])
            return nested if nested.get(TIER) else nested | tier
        for name, value in found.items():
            if isinstance(value, str):
                found[name] = _cell(cells, name, lambda text: values.number(text, self._options.decimal))
        if CACHED_SUBSET in found:
            found["input_tokens_details"] = {CACHED_SUBSET: found.pop(CACHED_SUBSET)}
        return found | tier


def _plain_counts(cells: dict[str, Any], units: Collection[str]) -> tuple[dict[str, Any], dict[str, str]] | None:
    """As `_read`, but faster, for a row whose usage is only whole numbers of priced tokens."""
    counts: dict[str, int] = {}
    for name, value in cells.items():
        if name in HEADINGS:
            continue
        if name not in units or name not in TOKEN_UNITS or type(value) is not str or not _COUNT.fullmatch(value):
            return None
        counts[name] = int(value)
    return (counts, {name: str(count) for name, count in sorted(counts.items()) if count}) if counts else None


def _read(
    reported: dict[str, Any], units: Collection[str], id_units: Collection[str]
) -> tuple[dict[str, Any], dict[str, str]]:
    """What to send for a row's usage, and its identity."""
    try:
        quantities = usage.parse(reported, units)
    except InvalidValue as error:
        if not isinstance(error, UnpricedTier) and usage.billed_by_0_2(reported, units) is None:
            raise
        quantities = None  # the server knows the row's version, and whether the row is billed already
    identity = usage.identity(reported, id_units)
    if quantities is not None and usage.canonical(quantities) == identity:
        return quantities, identity
    text = json.dumps(reported, default=str, ensure_ascii=False)
    if len(text) > USAGE_LENGTH_MAX or _SURROGATE.search(text):
        raise InvalidValue(NESTED, f"must be valid Unicode of at most {USAGE_LENGTH_MAX:,} characters")
    return reported, identity


def _tag(value: object, name: str) -> str:
    if isinstance(value, dict | list):
        raise InvalidValue(f"tags.{name}", "must be text or a number")
    return "" if value is None else str(value).strip()


def _cell(cells: dict[str, Any], name: str, parse: Callable[[str], ValueT]) -> ValueT:
    value = cells.get(name)
    text = unicodedata.normalize("NFC", str(value)).strip() if type(value) in {str, int, Decimal} else ""
    if not text:
        raise InvalidValue(name, "is missing")
    if len(text) > CELL_LENGTH_MAX:
        raise InvalidValue(name, f"must have at most {CELL_LENGTH_MAX} characters")
    try:
        return parse(text)
    except ValueError as error:
        raise InvalidValue(name, f"{text!r} {error}") from None
    except values.Ambiguous as error:
        raise values.Ambiguous(f"{name}: {text!r} {error}") from None


def _given_id(text: str) -> str:
    if _SUMMARY.fullmatch(text):
        raise ValueError("marks a summary row")
    if _ROUNDED_ID.fullmatch(text):
        raise ValueError("was rounded by a spreadsheet")
    return text
