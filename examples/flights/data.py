"""Selects the flights that a run uses."""

import csv
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from seapost.harness import FLIGHTS_MAX, open_flights

JANUARY: Final = "january"
YEAR: Final = "all"

Row = dict[str, str]


@dataclass(frozen=True, slots=True)
class Selection:
    """Which lines of the file a run uses: all, those of January, or the first so many.

    Attributes:
        month: only this month; None is every month.
        count_max: stop after so many flights; None is no end.
    """

    month: int | None = 1
    count_max: int | None = None

    @classmethod
    def parse(cls, text: str) -> Selection:
        """Read `january`, `all` or a number.

        Raises:
            ValueError: it is none of these; the message says what may stand there.
        """
        if text == JANUARY:
            return cls(month=1)
        if text == YEAR:
            return cls(month=None)
        if text.isascii() and text.isdecimal() and 1 <= int(text) <= FLIGHTS_MAX:
            return cls(month=None, count_max=int(text))
        message = f"FLIGHTS must be january, all, or a number from 1 to {FLIGHTS_MAX}, not {text!r}"
        raise ValueError(message)

    def __str__(self) -> str:
        """The text that `parse` reads."""
        if self.count_max is not None:
            return str(self.count_max)
        return YEAR if self.month is None else JANUARY


def read_rows(selection: Selection) -> Iterator[Row]:
    """Yield the chosen lines in the order of the file, as they stand there: text by column name."""
    taken = 0
    with open_flights() as text:
        for row in csv.DictReader(text):
            if selection.month is not None and int(row["month"]) != selection.month:
                continue
            if taken == selection.count_max:
                return
            taken += 1
            yield row
