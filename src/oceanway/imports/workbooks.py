"""Turns the first sheet of an Excel workbook into CSV, with a line for each of its rows."""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Iterator
from contextlib import closing
from typing import Any, cast
from zipfile import ZipFile

from oceanway.imports.options import UnreadableFile


def as_csv(content: bytes, size_max: int) -> str:
    """Neither the unpacked workbook nor the result may exceed `size_max`."""
    too_large = UnreadableFile(f"The workbook must be at most {size_max // 2**20} MiB once unpacked; split it.")
    rows, size, width = list[list[str]](), 0, 1
    try:
        if sum(one.file_size for one in ZipFile(io.BytesIO(content)).infolist()) > size_max:
            raise too_large
        for written, computed in zip(_cells(content, data_only=False), _cells(content, data_only=True), strict=True):
            rows.append(list(map(_text, written, computed)))
            size, width = size + sum(map(len, rows[-1])), max(width, len(written))
            if size + 8 * len(rows) * width > 8 * size_max or size > size_max:  # an empty cell takes memory too
                raise too_large
    except UnreadableFile:
        raise
    except ModuleNotFoundError:
        raise UnreadableFile("A workbook needs the `xlsx` extra: pip install 'seapost[xlsx]'") from None
    except Exception as error:  # the library passes on whatever a damaged file causes
        raise UnreadableFile("The file is an archive or a damaged workbook; extract or save it as CSV.") from error
    csv.writer(text := io.StringIO(), lineterminator="\n").writerows(row + [""] * (width - len(row)) for row in rows)
    return text.getvalue()


def _cells(content: bytes, *, data_only: bool) -> Iterator[tuple[Any, ...]]:
    from openpyxl import load_workbook  # noqa: PLC0415

    with closing(load_workbook(io.BytesIO(content), read_only=True, data_only=data_only, keep_links=False)) as book:
        sheet = cast("Any", book.worksheets[0])
        sheet.reset_dimensions()  # some programs state too few rows
        yield from sheet.iter_rows()


def _text(written: Any, computed: Any) -> str:  # noqa: ANN401
    value = computed.value
    if value is None:  # a formula that was never computed must not count as 0
        return "=?" if written.data_type == "f" and computed.data_type == "n" else ""
    if isinstance(value, float):  # with an exponent, its point cannot be taken for a thousands separator
        return re.sub(r"^\d{1,3}\.\d{3}$", r"\g<0>E0", repr(value).upper())
    return re.sub(r"[\r\n]", " ", str(value))
