"""Numbers and tables as the reports print them."""

from __future__ import annotations

import statistics
from collections.abc import Iterable, Sequence
from decimal import Decimal
from typing import Final

DIGITS: Final = 3


def quantity(value: float | None, unit: str = "") -> str:
    """Three significant digits or the whole number, never an exponent: `31,091/s`, `2.92 ms`, `0.0622`."""
    if value is None:
        return "–"
    number = f"{value:,.0f}" if abs(value) >= 10 ** (DIGITS - 1) else f"{Decimal(f'{value:.{DIGITS}g}'):f}"
    return number + unit if unit.startswith("/") else f"{number} {unit}".strip()


def ratio(value: float | None, reference: float | None = 1) -> str:
    """A quotient to two significant digits, because repetitions vary by more than a third digit would show."""
    return quantity(float(f"{value / reference:.2g}") if value and reference else None, "×")


def spread(values: Sequence[float], unit: str = "") -> str:
    """The median and, of several values, the range: `1,200/s (1,100–1,250)`."""
    return quantity(statistics.median(values) if values else None, unit) + extremes(values)


def extremes(values: Sequence[float]) -> str:
    """The range of several values, to follow a figure; nothing for a single value."""
    return f" ({quantity(min(values))}–{quantity(max(values))})" if len(values) > 1 else ""


def table(heads: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """A Markdown table; each cell is kept on one line."""
    lines = [heads, ["---"] * len(heads), *rows]
    return "\n".join(
        "| " + " | ".join(" ".join(cell.replace("|", "/").split()) for cell in line) + " |" for line in lines
    )
