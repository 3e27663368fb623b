"""Percentiles of measured times, in milliseconds."""

from collections.abc import Sequence
from dataclasses import dataclass

from seapost.internal import percentile

MILLISECONDS = 1000.0


@dataclass(frozen=True, slots=True)
class Spread:
    """Percentiles of `count` measured times, in milliseconds; all 0 when there is none."""

    count: int
    p50: float
    p95: float
    p99: float
    worst: float

    @classmethod
    def of(cls, seconds: Sequence[float]) -> Spread:
        """Compute the percentiles of times given in seconds."""
        ordered = sorted(seconds)
        if not ordered:
            return cls(0, 0.0, 0.0, 0.0, 0.0)
        p50, p95, p99 = (percentile(ordered, percent) * MILLISECONDS for percent in (50, 95, 99))
        return cls(len(ordered), p50, p95, p99, ordered[-1] * MILLISECONDS)
