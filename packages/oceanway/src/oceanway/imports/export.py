"""Reads a usage export as rows with stable IDs."""

import json
import re
import unicodedata
from collections import Counter
from collections.abc import Callable, Collection, Generator, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from hashlib import sha256
from pathlib import Path
from typing import Any, Final, NamedTuple, cast
from zoneinfo import ZoneInfo

from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue
from oceanway.imports import checksums, files, providers, responses, survey, values
from oceanway.imports.columns import (
    CACHED_SUBSET,
    EXPORTED,
    HEADINGS,
    NESTED,
    REST,
    SOURCE,
    TAG,
    TIER,
    UNBILLED,
    Columns,
)
from oceanway.imports.files import BadRow
from oceanway.imports.options import Options, UnreadableFile
from oceanway.imports.values import CELL_LENGTH_MAX
from oceanway.usage import reading
from oceanway.usage.providers import service_tier
from oceanway.usage.providers.counts import CACHED, TOKEN_UNITS
from oceanway.usage.providers.responses import recorded
from oceanway.usage.tiers import Tiered, UnpricedTier
from oceanway.wire.fields import YEARS

USAGE_LENGTH_MAX: Final = 50_000
ROWS_KEPT_MAX: Final = 200_000
"""A longer file is parsed again instead of being kept in memory."""
_PERIOD_MAX: Final = timedelta(days=32)
_TIME_LENGTHS: Final = range(6, 50)
_COUNT: Final = re.compile(r"[0-9]{1,18}")
_SURROGATE: Final = re.compile(r"[\ud800-\udfff]")

_ALWAYS_KNOWN: Final = frozenset({*TOKEN_UNITS, *reading.SYNONYMS, *reading.DETAILS, TIER})


class Content(NamedTuple):
    """The usage of a row without an ID.

    Attributes:
        counts: what its ID is made from. They do not depend on the price book that bills it.
        top_level: the counts that release 0.3.0 would make the ID from.
        cells: the usage, with the columns that are not billed.
        columns: those of `cells` that are known only as the unit of some price book.
    """

    counts: dict[str, str]
    top_level: dict[str, str]
    cells: dict[str, Any]
    columns: frozenset[str] = frozenset()


@dataclass(slots=True)
class Row:
    """A row that can be sent for billing. `quantities` is the provider's object if the server must read it.

    Attributes:
        content: None if the file has IDs.
        checksum: of the row as the file has it; None if the file has IDs.
        texts: its cells that may hold a time; none if the file has IDs.
        end: of a sum's period, if the file states it, or gives only a day.
    """

    line: int
    id: str
    account: str
    price_book: str
    time: datetime | None
    quantities: dict[str, Any]
    price_version: str | None = None
    tags: dict[str, str] | None = None
    content: Content | None = None
    checksum: str | None = None
    texts: tuple[str, ...] = ()
    end: datetime | None = None


class Export:
    """A file's rows. Construction reads all of them, so `UnreadableFile` is raised before any is billed.

    Args:
        units: the units that have a price, or those of each price book.
        id_units: the units of all versions of every price book.

    Attributes:
        digest: identifies the file together with the options that it is read with.
        filled: the fields for the tier that some row of a provider's export has a value in.
        ids: the first line and a hash of the content of each ID.
        keys: by heading, the API keys, projects and the like of its sums. An empty cell counts as one.
        saved_at: when the file was last changed.
        sheet: None unless the file is a workbook.
        skipped: by line, why a row is no usage.
        standard_books: the price books of which a provider's export has a row in the standard tier.
    """

    def __init__(
        self,
        path: Path,
        options: Options,
        units: Collection[str] | Mapping[str, Collection[str]],
        id_units: Mapping[str, Collection[str]] | None = None,
    ) -> None:
        try:
            self.zone = UTC if options.timezone == "UTC" else ZoneInfo(options.timezone)
        except KeyError, ValueError, OSError:
            raise UnreadableFile("--timezone: must be an IANA name, such as Europe/Berlin.") from None
        self._options = options
        self._id_units = id_units or {}
        self._book_units = cast("Mapping[str, Collection[str]]", units if isinstance(units, Mapping) else {})
        self._units = {unit for book in self._book_units.values() for unit in book} or set(
            cast("Collection[str]", units)
        )
        self.columns = Columns(options, self._units, {unit for book in self._id_units.values() for unit in book})
        self._text = files.read_text(path, options.encoding, self.columns)
        self.sheet = self._text.sheet
        self.saved_at = min(datetime.now(UTC), datetime.fromtimestamp(path.stat().st_mtime, UTC))
        self.digest = sha256(ascii(options).encode() + self._text.content.encode(errors="replace")).hexdigest()
        self.skipped: dict[int, str] = {}
        self.filled, self.standard_books = set[str](), set[str]()
        self.keys = {name: set[str]() for name in providers.KEYS}
        self.ids: dict[str, tuple[int, int]] = {}
        self._replaced: dict[int, Row | BadRow] = {}
        try:
            self.row_count, self._kept = self._scan()
        except UnreadableFile:
            with self.naming_sheet():
                self._options = survey.settle(files.split(self._text, self.columns), options)
                self.row_count, self._kept = self._scan()
        if self.columns.required:
            self.row_count, self._kept = self._scan()

    def __iter__(self) -> Iterator[Row | BadRow]:
        rows = iter(self._kept) if len(self._kept) == self.row_count else self._parse()
        return (self._replaced.get(row.line, row) for row in rows) if self._replaced else rows

    @contextmanager
    def naming_sheet(self) -> Generator[None]:
        """Add to a refusal which sheet it is about."""
        try:
            yield
        except UnreadableFile as error:
            if self.sheet is None:
                raise
            raise UnreadableFile(f"{error}\nThe first visible sheet was read: {self.sheet.title!r}.") from None

    def substitute(self, rows: Collection[Row | BadRow]) -> None:
        """Send or reject these rows in place of those with the same lines."""
        self._replaced |= {row.line: row for row in rows}
        self.ids |= {row.id: (row.line, 0) for row in rows if isinstance(row, Row)}

    def id_stem(self, row: Row, counts: dict[str, str], *, is_former: bool = False) -> str:
        """A generated ID without its last part, which numbers the identical rows of a file.

        Args:
            is_former: as releases 0.2.0 and 0.3.0 made it. Such an ID says nothing about the tier or nested counts.
        """
        # IDs are stored, so changing this format would bill old files again. --price-book is left out so that
        # importing a file again at other prices is a conflict instead of a second charge.
        book = None if self._options.price_book else row.price_book
        content = [row.account, book, row.time and row.time.isoformat(), counts, *([] if is_former else ["all counts"])]
        return f"row-{sha256(json.dumps(content).encode()).hexdigest()[:32]}"

    def has_time(self, row: Row, time: datetime) -> bool:
        """Whether any column of the row has this time."""
        for text in row.texts:
            with suppress(ValueError, values.Ambiguous):
                if self._instant(text.strip()) == time:
                    return True
        return False

    def _scan(self) -> tuple[int, list[Row | BadRow]]:
        self.ids.clear()
        count, kept = 0, list[Row | BadRow]()
        for count, row in enumerate(self._parse(), start=1):
            if count <= ROWS_KEPT_MAX:
                kept.append(row)
        return count, kept if count <= ROWS_KEPT_MAX else []

    def _parse(self) -> Iterator[Row | BadRow]:
        occurrences: Counter[str] = Counter()
        for row in files.split(self._text, self.columns):
            if isinstance(row, BadRow):
                yield row
                continue
            line, cells = row
            if self.columns.problems:
                self.columns.require_settled()
            if kind := survey.skipped_as(cells, self.zone):
                self.skipped[line] = kind
                continue
            if self._text.is_guessed:
                survey.require_ascii(line, cells)
            try:
                yield self._row(line, cells, occurrences)
            except InvalidValue as error:
                yield BadRow(line, str(error))
            except values.Ambiguous as error:
                raise UnreadableFile(f"Line {line}, {error}.") from None

    def _row(self, line: int, cells: dict[str, Any], occurrences: Counter[str]) -> Row:
        source = cells.pop(SOURCE)
        if self.sheet:
            survey.require_results(cells)
        if cells.get("time") == "" and not any(map(cells.get, HEADINGS)):
            raise InvalidValue("time", "is missing; if the row has totals, remove it or label it Total")
        account = self._options.account or _cell(cells, "account", str)
        book = self._options.price_book or _cell(cells, "price_book", str)
        version = _cell(cells, "price_book_version", str) if "price_book_version" in cells else None
        tags = {name: text for name in self._options.tags if (text := _tag(cells.pop(TAG + name, None), name))} or None
        time = _cell(cells, "time", self._instant) if "time" in cells or "id" not in cells else None
        end = None
        if time and (self.columns.has_sums or not ("id" in cells or time.second)):  # it may be a sum
            found = dict(source := list(source))
            end, unix = self._end(found, time), {"endtime": found.get("endtime")}
            if self.columns.has_sums:
                survey.require_true_start(line, time, found.get("starttimeiso"))
                survey.require_batch_flag(line, cells, None if self._end(unix, time) else unix["endtime"])
            if end is None and time.year in YEARS and values.is_day(str(cells["time"])):
                end = (time.astimezone(self.zone) + timedelta(days=1)).astimezone(UTC)
            for name, seen in self.keys.items():
                seen.add(str(found.get(name) or ""))
        quantities, content = self._content(cells, book)
        row = Row(line, "", account, book, time, quantities, version, tags, end=end)
        if "id" in cells:
            row.id = _cell(cells, "id", values.identifier)
        else:
            stem = self.id_stem(row, content.counts)
            occurrences[stem] += 1
            row.id, row.content = f"{stem}-{occurrences[stem]}", content
            source = list(source)
            survey.require_no_total(source, self.columns.labels, account)  # after its number, which other IDs count on
            row.checksum = checksums.of_row(source, self._options.decimal)
            row.texts = tuple(text for _, one in source if len(text := str(one)) in _TIME_LENGTHS)
        # Batches overlap, so the server cannot tell which of two rows with one ID came first.
        counts = *content.counts.items(), *content.top_level.items()
        content_hash = hash((account, book, version, time, *counts, *(tags or {}).items()))
        first_line, first_hash = self.ids.setdefault(row.id, (line, content_hash))
        if first_hash != content_hash:
            raise InvalidValue("id", f"already used with different content in line {first_line}")
        return row

    def _end(self, source: Mapping[str, object], start: datetime) -> datetime | None:
        """A spreadsheet that groups rows may have added up their Unix times."""
        for key in filter(source.get, providers.ENDS):
            with suppress(ValueError, values.Ambiguous):
                if timedelta() < (end := self._instant(str(source[key]).strip())) - start < _PERIOD_MAX:
                    return end
        return None

    def _content(self, cells: dict[str, Any], book: str) -> tuple[dict[str, Any], Content]:
        """What to send for a row's usage, and what identifies it."""
        units = self._book_units.get(book, self._units)
        rest = cells.pop(REST)
        requests, window = cells.pop(providers.REQUESTS, None), cells.pop(providers.CONTEXT, None)
        is_export = cells.pop(EXPORTED)
        self._settle_tier(cells, book, is_export=is_export)
        is_nested = cells.get(NESTED) not in (None, "")
        if not is_nested:
            if cells.get(CACHED) and (total := rest.get(responses.TOTAL, rest.get(responses.LOOSE_TOTAL))):
                reading.require_additional_cache(self._numbers(cells | {responses.TOTAL: total}))
            rest = responses.beside_columns(rest, self._numbers)
        if (plain := _plain_counts(cells, units)) and not responses.adds_to(plain[0], rest):
            return plain[0], Content(plain[1], plain[1], plain[0])
        others = {name.removeprefix(UNBILLED): cells.pop(name) for name in list(cells) if name.startswith(UNBILLED)}
        reported = self._usage(cells)
        reading.require_additional_cache(reported)  # the server would call a row that it has overbilled a duplicate
        whole = responses.of_line(reported, rest) if is_nested else responses.of_columns(reported, rest)
        quantities, top_level = _read(whole, units, id_units := self._id_units.get(book, units))
        if is_export:
            count = self._numbers({"": requests}).get("")
            quantities = providers.as_sum(whole, count, window, units) or quantities
        if whole != reported:  # earlier releases made the ID from the usage alone
            top_level = reading.identity(reported, id_units)
        columns = frozenset[str]()
        if not is_nested:
            unbilled = self._numbers(others if "id" not in cells else {})
            reported, whole = unbilled | reported, unbilled | whole
            columns = frozenset(name for name, one in reported.items() if not isinstance(one, dict)) - _ALWAYS_KNOWN
        return quantities, Content(reading.all_counts(whole, columns), top_level, reported, columns)

    def _settle_tier(self, cells: dict[str, Any], book: str, *, is_export: bool) -> None:
        if self._options.service_tier and not service_tier.is_special(cells.get(TIER)):
            cells[TIER] = self._options.service_tier
        filled = [name for name in (TIER, providers.BATCH) if cells.get(name) not in (None, "")]
        if is_export:
            units = self._book_units.get(book, self._units)
            cells[TIER] = providers.tier(cells.get(TIER), cells.pop(providers.BATCH, None), units)
        if self.columns.tier_fields:
            self.filled.update(filled)
            self.standard_books.update(() if service_tier.is_special(cells.get(TIER)) else [book])

    def _numbers(self, cells: Mapping[str, Any]) -> dict[str, Decimal]:
        found: dict[str, Decimal] = {}
        for name, value in cells.items():
            with suppress(ValueError, InvalidValue, values.Ambiguous):
                number = values.number(value, self._options.decimal) if isinstance(value, str) else value
                found[name] = money.parse_quantity(number)
        return found

    def _instant(self, text: str) -> datetime:
        return values.instant(text, self._options.date_order, self.zone)

    def _usage(self, cells: dict[str, Any]) -> dict[str, Any]:
        reading.require_input(cells)
        found = {name: value for name, value in cells.items() if name not in HEADINGS and value not in (None, "")}
        tier = {TIER: found.pop(TIER)} if TIER in found else {}
        if NESTED in found:
            if others := sorted(found.keys() - {NESTED}):
                rule = f"must hold all quantities, but the row also has {', '.join(others)}"
                raise InvalidValue(NESTED, f"{rule}; pass --ignore for those columns, or for the object")
            if not isinstance(nested := recorded(found[NESTED]), dict):
                raise InvalidValue(NESTED, "must be a JSON object that holds all quantities of the row")
            return responses.in_tier(cast("dict[str, Any]", nested), tier.get(TIER))
        if found:  # without this 0, a sum would get the long-context price
            found |= {name: 0 for name in cells if name not in found and "__" in name and Tiered.of(name).above}
        for name, value in found.items():
            if isinstance(value, str):
                found[name] = _cell(cells, name, lambda text: values.number(text, self._options.decimal))
        if CACHED_SUBSET in found:
            found["input_tokens_details"] = {CACHED_SUBSET: found.pop(CACHED_SUBSET)}
        return providers.nest(found) | tier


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
        quantities = reading.parse(reported, units, reading.WHOLE_RESPONSE)
    except InvalidValue as error:
        if not isinstance(error, UnpricedTier) and not _has_older_reading(reported, units):
            raise
        quantities = None  # the server knows the row's version, and whether the row is billed already
    identity = reading.identity(reported, id_units)
    if quantities is not None and reading.canonical(quantities) == identity:
        return quantities, identity
    text = json.dumps(reported, default=str, ensure_ascii=False)
    if len(text) > USAGE_LENGTH_MAX or _SURROGATE.search(text):
        raise InvalidValue(NESTED, f"must be valid Unicode of at most {USAGE_LENGTH_MAX:,} characters")
    return reported, identity


def _has_older_reading(reported: dict[str, Any], units: Collection[str]) -> bool:
    with suppress(InvalidValue):
        return bool(reading.parse(reported, units, reading.ALL_COUNTS))
    return reading.billed_by_0_2(reported, units) is not None


def _tag(value: object, name: str) -> str:
    if isinstance(value, dict | list):
        raise InvalidValue(f"tags.{name}", "must be text or a number")
    return "" if value is None else str(value).strip()


def _cell[ValueT](cells: dict[str, Any], name: str, parse: Callable[[str], ValueT]) -> ValueT:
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
