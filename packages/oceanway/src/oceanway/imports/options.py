"""How to read a usage export."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from seapost.errors import SeapostError


class UnreadableFile(SeapostError):
    """The file is malformed or ambiguous, so nothing was imported."""


class DateOrder(StrEnum):
    """The meaning of 01/02/2026."""

    DMY = "dmy"
    MDY = "mdy"


class DecimalMark(StrEnum):
    """The character before the fraction."""

    POINT = "point"
    COMMA = "comma"


@dataclass(frozen=True, slots=True)
class Options:
    """What the file itself does not say.

    Attributes:
        account: for a file without an account column.
        price_book: for a file without a price book column.
        columns: the heading for a field or a unit.
        ignore: headings to leave out.
        timezone: of times without an offset.
        price_version: for a file without a price version column.
        tags: the heading for each tag.
        service_tier: of the rows that show no other tier than the standard one.
    """

    account: str | None = None
    price_book: str | None = None
    columns: Mapping[str, str] = field(default_factory=dict[str, str])
    ignore: Sequence[str] = ()
    date_order: DateOrder | None = None
    decimal: DecimalMark | None = None
    timezone: str = "UTC"
    encoding: str | None = None
    price_version: str | None = None
    tags: Mapping[str, str] = field(default_factory=dict[str, str])
    service_tier: str | None = None
