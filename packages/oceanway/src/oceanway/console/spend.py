"""Charts of the charges for calls and runs. Only the bars' heights and the axis use floating point."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any, Final

from psycopg import Connection

from oceanway.console import store
from oceanway.contracts import money
from seapost.console import Chart
from seapost.errors import InvalidSetting

ENTRIES_MAX: Final = 100_000
_PERIODS: Final = {
    "day": (timedelta(hours=1), 24, "%H:%M"),
    "hour": (timedelta(minutes=1), 60, "%H:%M"),
    "month": (timedelta(days=1), 30, "%b %d"),
}


def exact(amount: Decimal | str) -> str:
    """An amount with every digit, thousands separators, and at least two decimals."""
    whole, _, fraction = f"{Decimal(money.text(Decimal(amount))):,f}".partition(".")
    return f"{whole}.{fraction:0<2}"


def aligned(column: Iterable[Decimal]) -> dict[Decimal, str]:
    """The text of each amount, padded with figure spaces so that the decimal points line up."""
    parts = {amount: exact(amount).split(".") for amount in column}
    places = max((len(fraction) for _, fraction in parts.values()), default=0)
    return {amount: f"{whole}." + fraction.ljust(places, "\u2007") for amount, (whole, fraction) in parts.items()}


@dataclass(frozen=True)
class SpendChart(Chart):
    """A chart whose tooltips are given as text."""

    tooltips: Sequence[str]

    def describe(self, index: int) -> str:
        """The exact amount of one interval."""
        return f"{self.labels[index]}: {self.tooltips[index]}"


@dataclass(frozen=True, slots=True)
class Spend:
    """One chart per currency. `limit` is set if the period has more charges than that, and older ones were not read."""

    charts: list[SpendChart]
    limit: int | None


def read_spend(billing: Connection[Any], period: str | None, account: str | None = None) -> Spend:
    """The spend of one account or of all, in intervals aligned to UTC."""
    try:
        step, count, pattern = _PERIODS[period or "day"]
    except KeyError:
        raise InvalidSetting(f"period: must be one of {', '.join(_PERIODS)}.") from None
    now = store.now(billing).astimezone(UTC)
    current = now - (now - datetime.fromtimestamp(0, UTC)) % step
    starts = [current - step * back for back in reversed(range(count))]
    buckets = store.spend(billing, account, starts[0], step, ENTRIES_MAX)
    cutoff = min(one.start for one in buckets) if sum(one.entries for one in buckets) >= ENTRIES_MAX else None
    charts: list[SpendChart] = []
    for currency in sorted({one.currency for one in buckets}):
        sums = {one.start: one.amount for one in buckets if one.currency == currency}
        amounts = [sums.get(start, Decimal(0)) for start in starts]
        charts.append(
            SpendChart(
                f"{exact(money.total(amounts))} {currency}{' (incomplete)' if cutoff else ''}",
                [start.strftime(pattern) for start in starts],
                {"Charged": [float(amount) for amount in amounts]},
                [
                    "incomplete" if cutoff and start <= cutoff else f"{exact(amount)} {currency}"
                    for start, amount in zip(starts, amounts, strict=True)
                ],
                bars=True,
                format=lambda value: exact(f"{value:.3g}"),
            )
        )
    return Spend(charts, ENTRIES_MAX if cutoff else None)
