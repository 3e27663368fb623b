"""Reads a usage export as rows with stable IDs."""

from __future__ import annotations

import json
import re
import unicodedata
from collections import Counter
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from hashlib import sha256
from pathlib import Path
from typing import Any, Final, TypeVar, cast
from zoneinfo import ZoneInfo

from oceanway.contracts import usage
from oceanway.contracts.errors import InvalidValue
from oceanway.imports import files, values
from oceanway.imports.columns import CACHED_SUBSET, HEADINGS, NESTED, Columns
from oceanway.imports.files import BadRow
from oceanway.imports.options import DateOrder, Options, UnreadableFile

CELL_LENGTH_MAX: Final = 200
USAGE_LENGTH_MAX: Final = 50_000
_SURROGATE: Final = re.compile(r"[\ud800-\udfff]")
_SUMMARY: Final = re.compile(r"((grand |sub-?)?totals?|sum):?", re.IGNORECASE)
_ROUNDED_ID: Final = re.compile(r"\d([.,]\d+)?E\+\d+")

ValueT = TypeVar("ValueT")


@dataclass(frozen=True, slots=True)
class Row:
    """A row that can be sent for billing. `quantities` is the provider's object if the server must read it."""

    line: int
    id: str
    account: str
    price_book: str
    time: datetime | None
    quantities: dict[str, Any]


class Export:
    """A file's rows. Construction reads all of them, so `UnreadableFile` is raised before any is billed.

    Args:
        units: the units that have a price.
    """

    def __init__(self, path: Path, options: Options, units: Collection[str]) -> None:
        try:
            self._zone = UTC if options.timezone == "UTC" else ZoneInfo(options.timezone)
        except (KeyError, ValueError, OSError):
            raise UnreadableFile("--timezone: must be an IANA name, such as Europe/Berlin.") from None
        self._options = options
        self._units = units
        self.columns = Columns(options, units)
        self._text = files.read_text(path, options.encoding)
        self._order = options.date_order or self._proven_order()
        self.row_count = sum(1 for _ in self)

    def __iter__(self) -> Iterator[Row | BadRow]:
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
        time = None
        if "time" in cells or "id" not in cells:
            time = _cell(cells, "time", lambda text: values.instant(text, self._order, self._zone))
        quantities, identity = self._read(self._usage(cells))
        if "id" in cells:
            return Row(line, _cell(cells, "id", _given_id), account, book, time, quantities)
        # IDs are stored, so changing this format would bill old files again. --price-book is left out so that
        # importing a file again at other prices is a conflict instead of a second charge.
        own_book = None if self._options.price_book else book
        content = [account, own_book, time and time.isoformat(), identity]
        digest = sha256(json.dumps(content).encode()).hexdigest()[:32]
        occurrences[digest] += 1
        return Row(line, f"row-{digest}-{occurrences[digest]}", account, book, time, quantities)

    def _read(self, reported: dict[str, Any]) -> tuple[dict[str, Any], dict[str, str]]:
        """What to send for a row's usage, and its identity."""
        try:
            quantities = usage.parse(reported, self._units)
        except InvalidValue:
            if usage.billed_by_0_2(reported, self._units) is None:
                raise
            quantities = None  # the server knows whether that release has billed the row
        identity = usage.identity(reported, self._units)
        if quantities is not None and usage.canonical(quantities) == identity:
            return quantities, identity
        text = json.dumps(reported, default=str, ensure_ascii=False)
        if len(text) > USAGE_LENGTH_MAX or _SURROGATE.search(text):
            raise InvalidValue(NESTED, f"must be valid Unicode of at most {USAGE_LENGTH_MAX:,} characters")
        return reported, identity

    def _usage(self, cells: dict[str, Any]) -> dict[str, Any]:
        usage.require_input(cells)
        found = {name: value for name, value in cells.items() if name not in HEADINGS and value not in (None, "")}
        if NESTED in found:
            if len(found) > 1 or not isinstance(found[NESTED], dict):
                raise InvalidValue(NESTED, "must be a JSON object that holds all quantities of the row")
            return cast("dict[str, Any]", found[NESTED])
        for name, value in found.items():
            if isinstance(value, str):
                found[name] = _cell(cells, name, lambda text: values.number(text, self._options.decimal))
        if CACHED_SUBSET in found:
            found["input_tokens_details"] = {CACHED_SUBSET: found.pop(CACHED_SUBSET)}
        return found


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
