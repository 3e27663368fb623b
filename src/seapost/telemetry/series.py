"""Counters and histograms. Importing any part of `prometheus_client` loads its HTTP server, so only a scrape does."""

from __future__ import annotations

from bisect import bisect_left
from itertools import accumulate
from threading import Lock
from typing import TYPE_CHECKING

from seapost.telemetry.catalog import SECONDS_BUCKETS, Kind, Metric

if TYPE_CHECKING:
    from prometheus_client import Metric as Family


class Series:
    """The sum for one combination of labels, and for a histogram the observations in each bucket. Thread-safe."""

    __slots__ = ("_buckets", "_lock", "_total")

    def __init__(self) -> None:
        self._lock, self._total, self._buckets = Lock(), 0.0, [0] * (len(SECONDS_BUCKETS) + 1)

    def inc(self, number: float = 1) -> None:
        """Add to a counter."""
        with self._lock:
            self._total += number

    def observe(self, seconds: float) -> None:
        """Add to a histogram."""
        bucket = bisect_left(SECONDS_BUCKETS, seconds)
        with self._lock:
            self._total += seconds
            self._buckets[bucket] += 1

    def read(self) -> tuple[float, list[int]]:
        """The sum, and the observations in each bucket."""
        with self._lock:
            return self._total, self._buckets.copy()


class Labelled:
    """All series of one counter or histogram."""

    def __init__(self, metric: Metric) -> None:
        self._metric, self._series = metric, dict[tuple[str, ...], Series]()

    def labels(self, *values: str) -> Series:
        """The series with these label values. A new one starts at zero."""
        return self._series.get(values) or self._series.setdefault(values, Series())

    def family(self) -> Family:
        """Its samples, for a `prometheus_client` collector."""
        from prometheus_client.core import CounterMetricFamily, HistogramMetricFamily  # noqa: PLC0415

        metric, found = self._metric, {values: one.read() for values, one in self._series.copy().items()}
        if metric.kind is Kind.COUNTER:
            counter = CounterMetricFamily(metric.name, metric.help, labels=metric.labels)
            for values, (total, _) in found.items():
                counter.add_metric(values, total)
            return counter
        histogram = HistogramMetricFamily(metric.name, metric.help, labels=metric.labels)
        bounds = [*map(str, SECONDS_BUCKETS), "+Inf"]
        for values, (total, buckets) in found.items():
            histogram.add_metric(values, list(zip(bounds, accumulate(buckets), strict=True)), total)
        return histogram
