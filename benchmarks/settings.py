"""The sizes of the full, the quick and the smoke run, some of them from the environment."""

import os
from dataclasses import dataclass, replace
from typing import Final

from benchmarks.rounds import Budget

ROWS: Final = range(1_000, 20_000_001)


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    """Sizes of one run.

    Attributes:
        name: `full`, `quick` or `smoke`.
        goal: the budget of a figure that has a goal.
        survey: the budget of any other figure.
        scale: multiplies the length of every turn.
        churn: deliveries that Seapost finishes behind an old snapshot; Orbit finishes half as many.
        rows: events finished, and events waiting, in the large tables (`BENCH_ROWS`).
        dsn: a server to measure on (`BENCH_DSN`); absent, an embedded one with fsync on.
    """

    name: str
    goal: Budget
    survey: Budget
    scale: float
    churn: int
    rows: int
    dsn: str | None = None

    @classmethod
    def from_environment(cls, *, quick: bool) -> Settings:
        """The sizes of a run; raise ValueError for a number beyond its limits."""
        chosen = QUICK if quick else FULL
        if (rows := int(os.environ.get("BENCH_ROWS", chosen.rows))) not in ROWS:
            raise ValueError(f"BENCH_ROWS must be from {ROWS[0]} to {ROWS[-1]}, not {rows}")
        return replace(chosen, rows=rows, dsn=os.environ.get("BENCH_DSN"))

    def scaled(self, events: int, events_min: int = 20) -> int:
        """The events of one turn."""
        return max(events_min, round(events * self.scale))


_TWO_ROUNDS: Final = Budget(2, 0, 2, 0)
FULL: Final = Settings(
    name="full", goal=Budget(8, 12, 48, 120), survey=Budget(8, 0, 24, 90), scale=1.0, churn=200_000, rows=250_000
)
QUICK: Final = Settings(
    name="quick", goal=Budget(4, 4, 24, 12), survey=_TWO_ROUNDS, scale=0.5, churn=30_000, rows=50_000
)
SMOKE: Final = Settings(name="smoke", goal=_TWO_ROUNDS, survey=_TWO_ROUNDS, scale=0.01, churn=200, rows=2_400)
