"""Numbers and tables as the reports print them."""

import statistics
from collections.abc import Iterable, Sequence
from decimal import Decimal
from typing import Final

from benchmarks.rounds import Ratio

DIGITS: Final = 3
UNCONVERGED: Final = "†"


def quantity(value: float | None, unit: str = "") -> str:
    """Three significant digits or the whole number, never an exponent: `31,091/s`, `2.92 ms`, `0.0622`."""
    if value is None:
        return "–"
    number = f"{value:,.0f}" if abs(value) >= 10 ** (DIGITS - 1) else f"{Decimal(f'{value:.{DIGITS}g}'):f}"
    return number + unit if unit.startswith("/") else f"{number} {unit}".strip()


def rough(value: float | None, unit: str = "") -> str:
    """Two significant digits, because rates and times vary by more than a third digit would show."""
    return quantity(value and float(f"{value:.2g}"), unit)


def paired(ratio: Ratio | None) -> str:
    """A ratio of paired rounds, or only a mark if it did not converge."""
    return "–" if ratio is None else rough(ratio.value, "×") if ratio.is_converged else UNCONVERGED


def spread(values: Sequence[float], unit: str = "") -> str:
    """The median and, of several values, the range: `1,200/s (1,100–1,250)`."""
    extremes = f" ({quantity(min(values))}–{quantity(max(values))})" if len(values) > 1 else ""
    return quantity(statistics.median(values) if values else None, unit) + extremes


def table(heads: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """A Markdown table; each cell is kept on one line."""
    lines = [heads, ["---"] * len(heads), *rows]
    return "\n".join(
        "| " + " | ".join(" ".join(cell.replace("|", "/").split()) for cell in line) + " |" for line in lines
    )
