"""Splits CSV, JSON and workbooks into rows of named cells."""

import csv
import io
import json
import re
import threading
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from decimal import Decimal
from functools import lru_cache
from itertools import islice
from pathlib import Path
from typing import Any, Final, NamedTuple, cast

from oceanway.imports import batch_results, values, workbooks
from oceanway.imports.columns import REST, TITLE_LINES_MAX, UNBILLED, Columns, is_quantity
from oceanway.imports.options import UnreadableFile
from oceanway.usage.providers import batches

FILE_BYTES_MAX: Final = 64 * 2**20
HEADER_LENGTH_MAX: Final = 65_536
DEFAULTED: Final = frozenset({"time", "price_book_version"})
_ONE_OBJECT: Final = (
    "The file is one JSON object, such as a page of an API's response. Rows must be an array of flat objects, an "
    "object on each line, or CSV; download the export as CSV, or save only its list of rows."
)
_CELL_LIMIT_LOCK: Final = threading.Lock()


@dataclass(frozen=True, slots=True)
class BadRow:
    """A row that was not billed."""

    line: int
    reason: str


Cells = tuple[int, dict[str, Any]]
"""A row's first line, and its values by field or unit."""


class Text(NamedTuple):
    """A file's content. If it `is_guessed` to be cp1252, only its ASCII is certain."""

    content: str
    is_guessed: bool = False
    sheet: workbooks.Sheet | None = None


def read_text(path: Path, encoding: str | None, columns: Columns) -> Text:
    """The file's text, with every kind of line ending as a newline."""
    try:
        with path.open("rb") as file:
            content = file.read(FILE_BYTES_MAX + 1)
    except OSError as error:
        raise UnreadableFile(f"Cannot read {path}: {error.strerror}.") from None
    if len(content) > FILE_BYTES_MAX:
        raise UnreadableFile(f"The file must be at most {FILE_BYTES_MAX // 2**20} MiB; split it.")
    if content.startswith(b"PK\x03\x04"):
        text, sheet = workbooks.as_csv(content, FILE_BYTES_MAX, columns)
        return Text(text, sheet=sheet)
    if content.startswith((b"\xd0\xcf\x11\xe0", b"\x1f\x8b")):
        raise UnreadableFile("The file is an archive, or an old or encrypted workbook; extract or save it as CSV.")
    return _decoded(content, encoding)


def _decoded(content: bytes, named: str | None) -> Text:
    encoding, is_guessed = named or json.detect_encoding(content), False
    try:
        text = content.decode(encoding)
    except LookupError:
        raise UnreadableFile(f"--encoding: {encoding} is unknown.") from None
    except UnicodeDecodeError as error:
        if named or encoding != "utf-8":
            line = content.count(b"\n", 0, error.start) + 1
            raise UnreadableFile(f"Line {line} is not {encoding}; pass --encoding, such as cp1252.") from None
        # Stored checksums cover the headings in this reading. Without its letters, a heading could pass for another.
        text, is_guessed = content.decode("cp1252", errors="replace"), True
    if "\0" in text:
        raise UnreadableFile("The file contains NUL characters; if it is text, pass --encoding, such as utf-16-le.")
    return Text(text.replace("\ufeff", "").replace("\r\n", "\n").replace("\r", "\n").rstrip("\x1a"), is_guessed)


def split(file: Text, columns: Columns) -> Iterator[Cells | BadRow]:
    """The rows, in order. The content decides the format."""
    text = file.content
    start = "".join(text[:HEADER_LENGTH_MAX].split())
    if start.startswith("[{"):
        return _objects(_array(text), columns)
    if re.match(r'\s*\{ *\n\s*"', text):
        raise UnreadableFile(_ONE_OBJECT)
    is_json = re.search(r'^ *\{ *"[^"]', text[:HEADER_LENGTH_MAX], re.MULTILINE)  # CSV would double the quote
    return _objects(_lines(text), columns) if is_json else _csv(text, columns, file.sheet.merged if file.sheet else {})


def _array(text: str) -> Iterator[tuple[int, object]]:
    """The elements, numbered from 1 because they can share a line."""
    try:
        return enumerate(cast("list[object]", _JSON.decode(text)), start=1)
    except json.JSONDecodeError as error:
        raise UnreadableFile(f"The array must be valid JSON. {error}.") from None
    except ValueError, ArithmeticError, RecursionError:
        raise UnreadableFile("The array must be valid JSON, without repeated keys.") from None


def _lines(text: str) -> Iterator[tuple[int, object]]:
    for line, content in enumerate(io.StringIO(text), start=1):
        if content.isspace():
            continue
        try:
            document = _JSON.decode(content)
        except ValueError, ArithmeticError, RecursionError:
            document = None
        yield line, document


def _objects(documents: Iterable[tuple[int, object]], columns: Columns) -> Iterator[Cells | BadRow]:
    match = lru_cache(columns.match)
    found, omitted, rest, has_failures = set[str](), set[str](), set[str](), False
    for line, document in documents:
        if not isinstance(document, dict):
            yield BadRow(line, "must be one JSON object, without repeated keys")
            continue
        row = cast("dict[str, Any]", document)
        result = batches.result_of(row)
        if result and batch_results.has_failed(row, result, columns):
            has_failures = True
            yield line, {batch_results.FAILED: True}
            continue
        if result:
            cells = batch_results.cells(row, result, columns, match)
            columns.batch_labels[line] = str(result.label)
        else:
            cells = match(tuple(row)).cells(list(row.values()))
        found.update(cells)
        rest.update(cells[REST])
        omitted.update(DEFAULTED.difference(cells))
        yield line, dict.fromkeys(columns.required) | cells
    if has_failures and not found:
        return
    if not any(map(is_quantity, found)) and not rest.isdisjoint({"data", "results", "rows"}):
        raise UnreadableFile(_ONE_OBJECT)
    columns.required = found & omitted
    columns.check(found, rest)
    columns.require_settled()


def _without_repeats(pairs: list[tuple[str, object]]) -> dict[str, object]:
    found = dict(pairs)
    if len(found) < len(pairs):
        raise ValueError("repeated key")
    return found


_JSON: Final = json.JSONDecoder(parse_float=Decimal, object_pairs_hook=_without_repeats)


def _csv(text: str, columns: Columns, merged: Mapping[int, Mapping[int, str]]) -> Iterator[Cells | BadRow]:
    skipped, delimiter = _find_header(text, columns)
    rows = _csv_rows(text, skipped, delimiter)
    _, header = next(rows)
    layout = columns.match(header)
    columns.check(layout.positions, layout.rest)
    width = max(position for position, heading in enumerate(header, start=1) if heading)
    for line, cells in rows:
        if not any(cells) or cells == header:
            continue
        if line in merged:
            _fill(
                cells,
                {column_index: one for column_index, one in merged[line].items() if column_index < width},
                layout.positions,
            )
        if len(cells) < width or any(cells[width:]):
            advice = "; if it has a note beside the table, give that column a heading" if len(cells) > width else ""
            yield BadRow(line, f"has {len(cells)} cells, but the header has {width}{advice}")
        else:
            yield line, layout.cells(cells)
    columns.require_settled()


def _fill(cells: list[str], merged: Mapping[int, str], positions: Mapping[str, int]) -> None:
    """A merged ID or quantity counts once, and a row of totals gets no time, which would make it usage."""
    labels = (one for column_index, one in enumerate(cells) if column_index != positions.get("account"))
    fields = {"id", "time"} if any(map(values.SUBTOTALS.fullmatch, labels)) else {"id"}
    kept = {
        column_index
        for name, column_index in positions.items()
        if name in fields or is_quantity(name.removeprefix(UNBILLED))
    }
    for position in merged.keys() - kept:
        cells[position] = merged[position]


def _find_header(text: str, columns: Columns) -> tuple[int, str]:
    """The number of title lines and the delimiter, from the first line with the most known headings."""
    scores = {
        (skipped, delimiter): len(columns.known(_next_row(csv.reader([line], delimiter=delimiter)) or ()))
        for skipped, line in enumerate(text[:HEADER_LENGTH_MAX].split("\n")[:TITLE_LINES_MAX])
        for delimiter in ",;\t|"
    }
    best = max(scores, key=scores.__getitem__)
    if not scores[best]:
        raise UnreadableFile("No header row found; name the columns, such as with --column input_tokens=HEADING.")
    return best


def _csv_rows(text: str, skipped: int, delimiter: str) -> Iterator[tuple[int, list[str]]]:
    lines = (line.rstrip(" \n") + "\n" for line in islice(io.StringIO(text), skipped, None))
    reader = csv.reader(lines, delimiter=delimiter, skipinitialspace=True, strict=True)
    line = skipped + 1
    try:
        while (cells := _next_row(reader)) is not None:
            yield line, [cell.strip() for cell in cells]
            line = skipped + reader.line_num + 1
    except csv.Error as error:  # after a stray quote, the boundaries of the remaining rows are unknown
        raise UnreadableFile(f"Line {line} is not valid CSV: {error}.") from None


def _next_row(reader: Iterator[list[str]]) -> list[str] | None:
    """A cell can have any length. The limit is that of the whole process, so it is lifted for one row at a time."""
    with _CELL_LIMIT_LOCK:
        limit = csv.field_size_limit(FILE_BYTES_MAX)
        try:
            return next(reader, None)
        finally:
            csv.field_size_limit(limit)
