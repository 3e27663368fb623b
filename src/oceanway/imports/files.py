"""Splits CSV and JSON Lines into rows of named cells."""

from __future__ import annotations

import codecs
import csv
import io
import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from decimal import Decimal
from functools import lru_cache
from itertools import islice
from pathlib import Path
from typing import Any, Final, cast

from oceanway.imports.columns import Columns
from oceanway.imports.options import UnreadableFile

FILE_BYTES_MAX: Final = 64 * 2**20
TITLE_LINES_MAX: Final = 50
HEADER_LENGTH_MAX: Final = 65_536
DEFAULTED: Final = frozenset({"time", "price_book_version"})


@dataclass(frozen=True, slots=True)
class BadRow:
    """A row that was not billed."""

    line: int
    reason: str


Cells = tuple[int, dict[str, Any]]
"""A row's first line, and its values by field or unit."""


def read_text(path: Path, encoding: str | None) -> str:
    """The file's text, with every kind of line ending as a newline."""
    try:
        with path.open("rb") as file:
            content = file.read(FILE_BYTES_MAX + 1)
    except OSError as error:
        raise UnreadableFile(f"Cannot read {path}: {error.strerror}.") from None
    if len(content) > FILE_BYTES_MAX:
        raise UnreadableFile(f"The file must be at most {FILE_BYTES_MAX // 2**20} MiB; split it.")
    if content.startswith((b"PK\x03\x04", b"\xd0\xcf\x11\xe0", b"\x1f\x8b")):
        raise UnreadableFile("The file is a workbook or an archive; save or extract it as CSV.")
    encoding = encoding or ("utf-16" if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8")
    try:
        text = content.decode(encoding)
    except LookupError:
        raise UnreadableFile(f"--encoding: {encoding} is unknown.") from None
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        raise UnreadableFile(f"Line {line} is not {encoding}; pass --encoding, such as cp1252.") from None
    if "\0" in text:
        raise UnreadableFile("The file contains NUL characters; if it is text, pass --encoding, such as utf-16-le.")
    return text.replace("\ufeff", "").replace("\r\n", "\n").replace("\r", "\n").rstrip("\x1a")


def split(text: str, columns: Columns) -> Iterator[Cells | BadRow]:
    """The rows, in order. The content decides the format."""
    start = "".join(text[:HEADER_LENGTH_MAX].split())
    if start.startswith("[{"):
        raise UnreadableFile("The file is a JSON array; write one object per line.")
    is_json = re.search(r'^ *\{ *"[^"]', text[:HEADER_LENGTH_MAX], re.MULTILINE)  # CSV would double the quote
    return _json_lines(text, columns) if is_json else _csv(text, columns)


def _json_lines(text: str, columns: Columns) -> Iterator[Cells | BadRow]:
    match = lru_cache(columns.match)
    found, omitted, rest = set[str](), set[str](), set[str]()
    for line, content in enumerate(io.StringIO(text), start=1):
        if content.isspace():
            continue
        try:
            document = json.loads(content, parse_float=Decimal, object_pairs_hook=_without_repeats)
        except (ValueError, ArithmeticError, RecursionError):
            document = None
        if not isinstance(document, dict):
            yield BadRow(line, "must be one JSON object, without repeated keys")
            continue
        row = cast("dict[str, Any]", document)
        layout = match(tuple(row))
        found.update(layout.positions)
        rest.update(layout.rest)
        omitted.update(DEFAULTED.difference(layout.positions))
        yield line, dict.fromkeys(columns.required) | layout.cells(list(row.values()))
    columns.required = found & omitted
    columns.check(found, rest)
    columns.check_unknown()


def _without_repeats(pairs: list[tuple[str, object]]) -> dict[str, object]:
    found = dict(pairs)
    if len(found) < len(pairs):
        raise ValueError("repeated key")
    return found


def _csv(text: str, columns: Columns) -> Iterator[Cells | BadRow]:
    skipped, delimiter = _find_header(text, columns)
    rows = _csv_rows(text, skipped, delimiter)
    _, header = next(rows)
    layout = columns.match(header)
    columns.check(layout.positions, layout.rest)
    width = max(position for position, heading in enumerate(header, start=1) if heading)
    for line, cells in rows:
        if not any(cells) or cells == header:
            continue
        if len(cells) < width or any(cells[width:]):
            yield BadRow(line, f"has {len(cells)} cells, but the header has {width}")
        else:
            yield line, layout.cells(cells)
    columns.check_unknown()


def _find_header(text: str, columns: Columns) -> tuple[int, str]:
    """The number of title lines and the delimiter, from the first line with the most known headings."""
    scores = {
        (skipped, delimiter): columns.count_known(next(csv.reader([line], delimiter=delimiter), ()))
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
        for cells in reader:
            yield line, [cell.strip() for cell in cells]
            line = skipped + reader.line_num + 1
    except csv.Error as error:  # after a stray quote, the boundaries of the remaining rows are unknown
        raise UnreadableFile(f"Line {line} is not valid CSV: {error}.") from None
