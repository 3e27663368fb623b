"""Turns the first visible sheet of an Excel workbook into CSV, with a line for each of its rows."""

import csv
import io
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from itertools import islice
from typing import Any, Final, NamedTuple
from zipfile import ZipFile

from oceanway.contracts.extras import needs
from oceanway.imports.columns import TITLE_LINES_MAX, Columns
from oceanway.imports.options import UnreadableFile

NO_RESULT: Final = "=?"
"""Stands for a formula that was never computed."""
_NOT_COMPUTED: Final = re.compile(rb'fullCalcOnLoad="(1|true)"')
_MERGED: Final = re.compile(rb'mergeCell ref="([A-Z]+)(\d+):[A-Z]+(\d+)"')


class Sheet(NamedTuple):
    """What CSV cannot say about a sheet.

    Attributes:
        merged: by line and position, the value of a cell that is merged with one above it.
        unread: the titles of the other visible sheets.
    """

    title: str
    merged: Mapping[int, Mapping[int, str]]
    unread: Sequence[str]


def as_csv(content: bytes, size_max: int, columns: Columns) -> tuple[str, Sheet]:
    """Neither the unpacked workbook nor the result may exceed `size_max`."""
    too_large = UnreadableFile(f"The workbook must be at most {size_max // 2**20} MiB once unpacked; split it.")
    rows, size, width = list[list[str]](), 0, 1
    try:
        archive = ZipFile(io.BytesIO(content))
        if sum(one.file_size for one in archive.infolist()) > size_max:
            raise too_large
        books = (archive.read(name) for name in archive.namelist() if name.endswith("workbook.xml"))
        is_computed = not any(map(_NOT_COMPUTED.search, books))  # openpyxl reports this flag even if it is absent
        with closing(_open(content, data_only=False)) as formulas, closing(_open(content, data_only=True)) as results:
            sheet, *others = _visible(results)
            _require_one_table(sheet, others, columns)
            for written, computed in zip(next(_visible(formulas)).iter_rows(), sheet.iter_rows(), strict=True):
                rows.append([_text(*cell, is_computed=is_computed) for cell in zip(written, computed, strict=True)])
                size, width = size + sum(map(len, rows[-1])), max(width, len(written))
                if size + 8 * len(rows) * width > 8 * size_max or size > size_max:  # an empty cell takes memory too
                    raise too_large
        merged = _merged(archive.read(_path(content, sheet.title)), rows)
    except UnreadableFile:
        raise
    except ModuleNotFoundError:
        raise UnreadableFile(needs("A workbook", "xlsx")) from None
    except Exception as error:  # the library passes on whatever a damaged file causes
        raise UnreadableFile("The file is an archive or a damaged workbook; extract or save it as CSV.") from error
    csv.writer(text := io.StringIO(), lineterminator="\n").writerows(row + [""] * (width - len(row)) for row in rows)
    return text.getvalue(), Sheet(sheet.title, merged, [one.title for one in others])


def _open(content: bytes, *, data_only: bool) -> Any:  # noqa: ANN401
    from openpyxl import load_workbook  # noqa: PLC0415

    return load_workbook(io.BytesIO(content), read_only=True, data_only=data_only, keep_links=False)


def _visible(book: Any) -> Iterator[Any]:  # noqa: ANN401
    for sheet in book.worksheets:
        if sheet.sheet_state == "visible":
            sheet.reset_dimensions()  # some programs state too few rows
            yield sheet


def _require_one_table(sheet: Any, others: Iterable[Any], columns: Columns) -> None:  # noqa: ANN401
    known = _known_headings(sheet, columns)
    if same := [repr(one.title) for one in others if known and _known_headings(one, columns) == known]:
        raise UnreadableFile(
            f"Only the first visible sheet, {sheet.title!r}, is read, but its headings are also in {', '.join(same)}; "
            "put all rows on one sheet, save each sheet as a file, or hide those that must not be billed."
        )


def _known_headings(sheet: Any, columns: Columns) -> set[str]:  # noqa: ANN401
    """The meanings in the row that has the most of them, among the rows that have another below."""
    rows = islice(sheet.iter_rows(values_only=True), TITLE_LINES_MAX + 1)
    filled = [cells for row in rows if (cells := [str(one) for one in row if one is not None])]
    return max((set(columns.known(row)) for row in filled[:-1]), key=len, default=set[str]())


def _path(content: bytes, title: str) -> str:
    """Of the sheet's XML, because a read-only sheet does not show its merged cells."""
    from openpyxl.reader.excel import ExcelReader  # noqa: PLC0415

    reader: Any = ExcelReader(io.BytesIO(content), read_only=True, keep_links=False)
    reader.read_manifest()
    reader.read_workbook()
    return next(part.target for sheet, part in reader.parser.find_sheets() if sheet.name == title)


def _merged(xml: bytes, rows: Sequence[Sequence[str]]) -> dict[int, dict[int, str]]:
    from openpyxl.utils import column_index_from_string  # noqa: PLC0415

    merged: dict[int, dict[int, str]] = {}
    for column, first, last in _MERGED.findall(xml):
        position, top = column_index_from_string(column.decode()) - 1, int(first)
        for line in range(top + 1, min(int(last), len(rows)) + 1):
            if position >= len(rows[top - 1]) or position in merged.setdefault(line, {}):  # empty, or overlapping
                break
            merged[line][position] = rows[top - 1][position].strip()
    return merged


def _text(written: Any, computed: Any, *, is_computed: bool) -> str:  # noqa: ANN401
    value = computed.value
    if written.data_type == "f" and value == 0 and not is_computed:  # XlsxWriter stores 0 in place of a result
        return NO_RESULT
    if value is None:
        return NO_RESULT if written.data_type == "f" and computed.data_type == "n" else ""
    if isinstance(value, float):  # with an exponent, its point cannot be taken for a thousands separator
        return re.sub(r"^\d{1,3}\.\d{3}$", r"\g<0>E0", repr(value).upper())
    return re.sub(r"[\r\n]", " ", str(value))
