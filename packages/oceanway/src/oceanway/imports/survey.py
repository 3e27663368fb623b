"""Looks at a file's cells before they are read: which rows are no usage, and how dates and numbers are written."""

import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, time, tzinfo
from typing import Any, Final

from oceanway.contracts.errors import InvalidValue
from oceanway.imports import batch_results, providers, responses, values
from oceanway.imports.columns import REST, SOURCE, UNBILLED, is_quantity
from oceanway.imports.files import BadRow, Cells
from oceanway.imports.options import DateOrder, DecimalMark, Options, UnreadableFile
from oceanway.imports.workbooks import NO_RESULT

_DATED_TOTALS: Final = re.compile(r"(grand |daily |day |sub-?)?totals?:?", re.IGNORECASE)
_MARGIN: Final = "All"
"""pandas' label for the totals of a pivot table."""
_COUNT: Final = re.compile(r"([1-9]\d*)(\.0)?")


def skipped_as(cells: Mapping[str, Any], zone: tzinfo) -> str | None:
    """`totals` or `idle` for a row that is no usage. An ID, or a model and a time of day, show a call."""
    if batch_results.FAILED in cells:
        return "idle"
    name, when = (str(cells.get(field) or "").strip() for field in ("id", "time"))
    if values.TOTALS.fullmatch(name) or values.SUBTOTALS.fullmatch(when) or when == _MARGIN:
        return "totals"
    if not name and not when:
        index = (one for heading, one in cells[SOURCE] if not heading)
        labels = (cells.get("account"), cells.get("price_book"), *cells[REST].values(), *index)
        is_total = _MARGIN in labels[:2] or any(values.SUBTOTALS.fullmatch(str(one)) for one in labels)
        return "totals" if is_total else None
    if name or any(one not in (None, "") for field, one in cells.items() if is_quantity(field)):
        return None
    if not cells.get("price_book", True):
        return "idle"
    with suppress(ValueError, values.Ambiguous):
        start = values.instant(when, values.date_order(when) or DateOrder.DMY, zone)
        return "idle" if time() in {start.time(), start.astimezone(zone).time()} else None
    return None


def require_no_total(source: Iterable[tuple[str, object]], labels: Mapping[str, str], account: str) -> None:
    """For a row with a time and no ID. It is rejected instead of skipped, because a user can be called `Total`."""
    for key, value in source:
        is_label = key in labels and isinstance(value, str) and _DATED_TOTALS.fullmatch(value)
        if is_label and str(value).casefold() != account.casefold():
            rule = f"{value!r} marks a row of totals, which is not billed; remove the row, or if it is usage, the label"
            raise InvalidValue(labels[key] or "a column without a heading", rule)


def require_true_start(line: int, start: datetime, iso_start: object) -> None:
    """Refuse Unix times that were added up, which lie decades after the same row's ISO time."""
    if (year := re.match(r"(\d{4})-", str(iso_start))) and start.year > int(year[1]) + 1:
        raise UnreadableFile(f"Line {line}, time: comes from adding up rows; pass --column time=start_time_iso.")


def require_batch_flag(line: int, cells: Mapping[str, Any], odd_end: object) -> None:
    """Refuse flags that were added up. A 1 is such a sum if the row has a Unix time that cannot end its period."""
    count = _COUNT.fullmatch(str(cells.get(providers.BATCH)))
    if count and (count[1] != "1" or _COUNT.fullmatch(str(odd_end))):
        raise UnreadableFile(
            f"Line {line}, batch: {count[0]} comes from adding up rows, so it does not show which tokens have the "
            "batch price. Import the original export, or group it by batch and service_tier too, as true and false."
        )


def require_ascii(line: int, cells: Mapping[str, Any]) -> None:
    """Other code pages agree with cp1252 in ASCII, and in the no-break space that groups digits."""
    totals = {name: cells[REST].get(name) for name in (responses.TOTAL, responses.LOOSE_TOTAL)}
    for name, value in {**cells, **totals}.items():
        space = " " if is_quantity(name) or name in totals else "\xa0"
        if isinstance(value, str) and not value.replace("\xa0", space).isascii():
            raise UnreadableFile(f"Line {line}, {name}: cannot decode the text; pass --encoding, such as cp1252.")


def require_results(cells: Mapping[str, Any]) -> None:
    """Reject a row of a workbook if a cell that is read has no value."""
    for name, value in cells.items():
        if value == NO_RESULT and not name.startswith(UNBILLED):
            raise InvalidValue(name, "is a formula without a stored result; open the file in Excel and save it")


def settle(rows: Iterable[Cells | BadRow], options: Options) -> Options:
    """The options, with the date order and the decimal mark that the rows prove. Raises with all that is left open."""
    orders, marks, problems = {options.date_order}, {options.decimal}, list[str]()
    doubts: dict[tuple[str, bool], tuple[int, object]] = {}
    try:
        for line, cells in (row for row in rows if not isinstance(row, BadRow)):
            orders.add(options.date_order or values.date_order(str(cells.get("time")).strip()))
            for name, value in cells.items():
                if is_quantity(name) and isinstance(value, str):
                    marks.add(options.decimal or values.decimal_mark(value))
                if _doubt(name, value, options):
                    doubts.setdefault((name, "," in str(value)), (line, value))
    except UnreadableFile as error:
        problems.append(str(error))
    orders, marks = orders - {None}, marks - {None}
    proven = replace(
        options, date_order=orders.pop() if len(orders) == 1 else None, decimal=marks.pop() if len(marks) == 1 else None
    )
    for (name, has_comma), (line, value) in doubts.items():
        is_fraction = "tokens" in name and has_comma == (proven.decimal is DecimalMark.COMMA)  # tokens are whole
        if doubt := _doubt(name, value, options if is_fraction else proven):
            problems.append(f"Line {line}, {name}: {value!r} {doubt}.")
    if problems:
        raise UnreadableFile("\n".join(problems))
    return proven


def _doubt(name: str, value: object, options: Options) -> values.Ambiguous | None:
    try:
        if name == "time" and len(text := str(value).strip()) <= values.CELL_LENGTH_MAX:
            values.instant(text, options.date_order, UTC)
        elif is_quantity(name) and isinstance(value, str) and len(value) <= values.CELL_LENGTH_MAX:
            values.number(value, options.decimal)
    except ValueError:
        return None
    except values.Ambiguous as error:
        return error
    return None
