"""Gauges that expire unless they are refreshed.

Expiry is checked when Prometheus scrapes, so it works even if the code that refreshes them hangs.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable
from typing import TYPE_CHECKING, Final

from seapost.telemetry import catalog
from seapost.telemetry.catalog import Metric
from seapost.telemetry.labels import LabelGuard

if TYPE_CHECKING:
    from prometheus_client.core import GaugeMetricFamily

Series = tuple[Metric, tuple[str, ...]]

_FLAGS: Final = frozenset({catalog.HEALTHY, catalog.LISTENER, catalog.REFRESHED})
_COUNTS: Final = frozenset(
    {
        catalog.PENDING,
        catalog.LEASED,
        catalog.QUARANTINED,
        catalog.LEGACY_QUARANTINED,
        catalog.NOT_APPLIED,
        catalog.RETENTION_EVENTS,
        catalog.TASK_UNFINISHED,
        catalog.TASK_ENDED,
    }
)


class Gauges:
    """Gauge values by metric and labels."""

    def __init__(self) -> None:
        self.values: dict[Series, float] = {}

    def set(self, metric: Metric, value: float, *labels: str) -> None:
        """Set one series; `labels` are in the order of `metric.labels`."""
        self.values[metric, labels] = float(value)

    def backlog(
        self,
        destination: str,
        *,
        pending: int,
        oldest_seconds: float,
        leased: int,
        unacknowledged: int,
        starved_seconds: float = 0.0,
    ) -> None:
        """Set the state of a destination's queue (MET-01)."""
        self.set(catalog.PENDING, pending, destination)
        self.set(catalog.OLDEST_PENDING, max(0.0, oldest_seconds), destination)
        self.set(catalog.STARVED, max(0.0, starved_seconds), destination)
        self.set(catalog.LEASED, leased, destination)
        self.set(catalog.QUARANTINED, unacknowledged, destination)

    def set_aside(self, source: str, number: int) -> None:
        """Set the number of quarantined rows of a legacy outbox (MET-02)."""
        self.set(catalog.LEGACY_QUARANTINED, number, source)

    def backpressure(self, destination: str, *, closed: bool) -> None:
        """Set whether a destination has reached its backlog limit."""
        self.set(catalog.BACKPRESSURE, closed, destination)

    def retention(self, source: str, *, events: int, seconds: float, ahead: int, partitions: int) -> None:
        """Set the retention lag and partition counts of a source."""
        self.set(catalog.RETENTION_EVENTS, events, source)
        self.set(catalog.RETENTION_SECONDS, seconds, source)
        self.set(catalog.PARTITIONS_AHEAD, ahead, source)
        self.set(catalog.PARTITIONS, partitions, source)

    def receipts_missing(self, consumer: str, number: int) -> None:
        """Set the number of events without a receipt from this consumer (MET-04)."""
        self.set(catalog.NOT_APPLIED, number, consumer)

    def revision_gaps(self, consumer: str, number: int) -> None:
        """Set the number of open revision gaps (MET-04)."""
        self.set(catalog.REVISION_GAPS, number, consumer)

    def listener(self, connected: bool) -> None:  # noqa: FBT001 - a released signature
        """Set whether the LISTEN connection is up."""
        self.set(catalog.LISTENER, connected)

    def breaker(self, destination: str, state: str) -> None:
        """Set the state of a destination's circuit breaker: `closed`, `open` or `half_open`."""
        for candidate in catalog.BREAKER_STATES:
            self.set(catalog.BREAKER, candidate == state, destination, candidate)

    def healthy(self, part: str, progressing: bool) -> None:  # noqa: FBT001 - a released signature
        """Set whether a component can do its work (MET-05)."""
        self.set(catalog.HEALTHY, progressing, part)


class Reading:
    """The latest gauges of one component. Once they expire, health flags are 0 and other values are NaN.

    Readings with the same `scope` describe the same database, so their counts are not added up.
    """

    def __init__(self, clock: Callable[[], float], scope: Hashable = None) -> None:
        self.scope = scope
        self._clock = clock
        self._latest = Gauges(), -math.inf  # replaced as a whole, because other threads read it

    def publish(self, gauges: Gauges, valid_seconds: float) -> None:
        """Replace all values. Series that `gauges` lacks disappear."""
        self._latest = gauges, self._clock() + valid_seconds

    def healthy(self, part: str, *, working: bool, valid_seconds: float) -> None:
        """Publish only the health of a component."""
        gauges = Gauges()
        gauges.healthy(part, working)
        self.publish(gauges, valid_seconds)

    def expire(self) -> None:
        """Invalidate the values now."""
        self._latest = self._latest[0], -math.inf

    def values(self) -> dict[Series, float]:
        """The values to export at this moment."""
        gauges, expires_at = self._latest
        if self._clock() < expires_at:
            return gauges.values
        return {series: 0.0 if series[0] in _FLAGS else math.nan for series in gauges.values}


def families(direct: Gauges, readings: Iterable[Reading], guard: LabelGuard) -> Iterable[GaugeMetricFamily]:
    """Merge all gauges of a process. Readings take precedence over values that were set directly."""
    from prometheus_client.core import GaugeMetricFamily  # noqa: PLC0415 - see `series`

    scoped: defaultdict[tuple[Hashable, Series], list[float]] = defaultdict(list)
    for reading in readings:
        for series, value in reading.values().items():
            scoped[reading.scope, series].append(value)
    shown: defaultdict[Series, list[float]] = defaultdict(list)
    for (_, (metric, labels)), values in scoped.items():
        shown[metric, guard.admit_all(metric.labels, labels)].append(_worst(metric, values))
    for series, value in direct.values.copy().items():
        shown.setdefault(series, [value])
    found: dict[Metric, GaugeMetricFamily] = {}
    for (metric, labels), values in shown.items():
        if metric not in found:
            found[metric] = GaugeMetricFamily(metric.name, metric.help, labels=metric.labels)
        found[metric].add_metric(labels, sum(values) if metric in _COUNTS else _worst(metric, values))
    return found.values()


def _worst(metric: Metric, values: list[float]) -> float:
    if any(map(math.isnan, values)):
        return math.nan
    return min(values) if metric in _FLAGS or metric == catalog.PARTITIONS_AHEAD else max(values)
