"""Describes a row as the file has it, whichever columns are billed and as which units."""

from collections.abc import Iterable, Iterator
from decimal import Decimal
from typing import Final, cast
from zlib import crc32

from oceanway.imports import values
from oceanway.imports.options import DecimalMark

_NUMBER_LENGTH_MAX: Final = 40


def of_row(cells: Iterable[tuple[str, object]], mark: DecimalMark | None) -> str:
    """A checksum of the numbers, which a spreadsheet keeps, and one of the text. They are stored: keep the format."""
    texts = sorted(_flat(cells))
    numbers = [(key, number) for key, text in texts if (number := _number(text, mark))]
    return f"{crc32(ascii(numbers).encode()):08x}{crc32(ascii(texts).encode()):08x}"


def _flat(cells: Iterable[tuple[str, object]]) -> Iterator[tuple[str, str]]:
    remaining = list(cells)
    while remaining:
        key, value = remaining.pop()
        if isinstance(value, dict):
            remaining += [(f"{key}.{name}", one) for name, one in cast("dict[str, object]", value).items()]
        elif isinstance(value, str | int | Decimal) and value != "":
            yield key, str(value)


def _number(text: str, mark: DecimalMark | None) -> str:
    """One spelling of a number other than 0, or nothing. A spreadsheet rounds fractions, such as costs."""
    if text.isdigit():
        return text.lstrip("0")
    if len(text) > _NUMBER_LENGTH_MAX or not text[0].isdigit() or ":" in text:
        return ""
    try:
        number = float(values.number(text, mark))
    except ValueError, values.Ambiguous:
        return ""
    return f"{number:.0f}".lstrip("0") if number.is_integer() else f"{number:.6g}"
