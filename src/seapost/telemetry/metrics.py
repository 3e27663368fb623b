"""The metrics of a process, under the names in the catalog.

Every call is cheap and thread-safe, and never raises for an invalid label. The module-level functions update
one process-wide set, which `exposition` renders in the Prometheus text format. Functions that take `event_type`
export only a bounded number of distinct values (see `labels`).
"""

from __future__ import annotations

import time
from collections.abc import Callable, Generator, Hashable, Iterable
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final, override

from seapost.model.outcome import NON_RETRYABLE_CODES, RETRYABLE_CODES, ErrorCode
from seapost.telemetry import catalog
from seapost.telemetry.catalog import Metric
from seapost.telemetry.gauges import Gauges, Reading, families
from seapost.telemetry.labels import DISTINCT_MAX, LabelGuard
from seapost.telemetry.series import Labelled
from seapost.telemetry.version import release

if TYPE_CHECKING:
    from prometheus_client import Metric as Family

CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"
FULL_ROUTES_MAX: Final = 100

_FAILURES: Final = (
    *(("retryable", code) for code in sorted(RETRYABLE_CODES)),
    *(("non_retryable", code) for code in sorted(NON_RETRYABLE_CODES)),
)
_COMMON_FAILURES: Final = (
    ("retryable", ErrorCode.DEPENDENCY_UNAVAILABLE),
    ("non_retryable", ErrorCode.HANDLER_REJECTED),
)


class Metrics(Gauges):
    """One set of counters, so that tests and embedded uses never share one.

    `distinct_max` bounds the distinct values of each open label (destination, consumer, event type …).
    """

    def __init__(self, distinct_max: int = DISTINCT_MAX, *, clock: Callable[[], float] = time.monotonic) -> None:
        super().__init__()
        self._clock = clock
        self._readings: list[Reading] = []
        self._routes = set[tuple[str, str, str]]()
        self._registered: dict[Metric, Labelled] = {}
        self._guard = LabelGuard(distinct_max)
        self._claimed = self.counter(catalog.CLAIMED)
        self._settled = self.counter(catalog.SETTLED)
        self._recovered = self.counter(catalog.RECOVERED)
        self._retired = self.counter(catalog.RETIRED)
        self._stale = self.counter(catalog.STALE)
        self._refused = self.counter(catalog.REFUSED)
        self._delivery_seconds = self.counter(catalog.DELIVERY_SECONDS)
        self._apply_seconds = self.counter(catalog.APPLY_SECONDS)
        self._received = self.counter(catalog.RECEIVED)
        self._schema_rejects = self.counter(catalog.SCHEMA_REJECTS)

    def counter(self, metric: Metric) -> Labelled:
        """Register a counter or a histogram. The caller bounds its label values."""
        return self._registered.setdefault(metric, Labelled(metric))

    @override
    def set(self, metric: Metric, value: float, *labels: str) -> None:
        """Set a gauge that never expires. Use `reading` for values that need refreshing."""
        super().set(metric, value, *self._guard.admit_all(metric.labels, labels))

    @contextmanager
    def reading(self, scope: Hashable = None) -> Generator[Reading]:
        """Export expiring gauges while the block runs."""
        reading = Reading(self._clock, scope)
        self._readings.append(reading)
        try:
            yield reading
        finally:
            self._readings.remove(reading)

    def declare_destination(self, destination: str) -> None:
        """Start a destination's counters at zero; `increase()` misses the first increment of a new series."""
        for metric in (self._claimed, self._recovered, self._stale, self._refused, self._delivery_seconds):
            metric.labels(self._guard.admit("destination", destination))
        for reason in ("seapost.Retire", "retire_after_seconds"):
            self.retired(destination, reason, 0)

    def declare_route(self, destination: str, event_type: str, schema_version: str) -> None:
        """Start a route's counters at zero: for every error code, or the common ones once there are many routes."""
        route = destination, event_type, schema_version
        if route not in self._routes:
            self._routes.add(route)
            failures = _FAILURES if len(self._routes) <= FULL_ROUTES_MAX else _COMMON_FAILURES
            for outcome, code in (("acknowledged", None), ("non_retryable", ErrorCode.POLICY_MAX_ATTEMPTS), *failures):
                self.settled(*route, outcome, code, 0)

    def declare_consumer(self, consumer: str, events: Iterable[tuple[str, str]]) -> None:
        """Start the counters of a consumer at zero, given its event types and schema versions."""
        self._apply_seconds.labels(self._guard.admit("consumer", consumer))
        for outcome, code in (("applied", None), ("duplicate", None), *_FAILURES):
            self.received(consumer, outcome, code, 0)
        for event_type, schema_version in events:
            for code in (ErrorCode.SCHEMA_INVALID, ErrorCode.VERSION_UNSUPPORTED):
                self.schema_reject(consumer, event_type, schema_version, code, 0)

    def claimed(self, destination: str, number: int) -> None:
        """Count deliveries claimed (MET-02)."""
        self._claimed.labels(self._guard.admit("destination", destination)).inc(number)

    def settled(
        self,
        destination: str,
        event_type: str,
        schema_version: str,
        outcome: str,
        code: str | None = None,
        number: int = 1,
    ) -> None:
        """Count attempts finished: `acknowledged`, `retryable` or `non_retryable` with its code (MET-02, MET-03)."""
        guard = self._guard
        self._settled.labels(
            guard.admit("destination", destination),
            guard.admit("event_type", event_type),
            guard.admit("schema_version", schema_version),
            guard.outcome(outcome),
            guard.code(code),
        ).inc(number)

    def recovered(self, destination: str, number: int) -> None:
        """Count leases that expired and were recovered (MET-02)."""
        self._recovered.labels(self._guard.admit("destination", destination)).inc(number)

    def retired(self, destination: str, reason: str, number: int) -> None:
        """Count deliveries that the application or the destination's age has ended (RTY-06)."""
        self._retired.labels(self._guard.admit("destination", destination), reason).inc(number)

    def stale(self, destination: str, number: int) -> None:
        """Count results dropped because their fencing token was stale (CLM-09)."""
        self._stale.labels(self._guard.admit("destination", destination)).inc(number)

    def refused(self, destination: str, number: int) -> None:
        """Count acknowledgements that the database refused as invalid (PUB-03)."""
        self._refused.labels(self._guard.admit("destination", destination)).inc(number)

    def delivery_seconds(self, destination: str, seconds: float) -> None:
        """Record how long one request to a consumer took."""
        self._delivery_seconds.labels(self._guard.admit("destination", destination)).observe(seconds)

    def apply_seconds(self, consumer: str, seconds: float) -> None:
        """Record how long one handler call took (MET-04)."""
        self._apply_seconds.labels(self._guard.admit("consumer", consumer)).observe(seconds)

    def received(self, consumer: str, outcome: str, code: str | None = None, number: int = 1) -> None:
        """Count a consumer's outcomes (MET-04)."""
        labels = self._guard.admit("consumer", consumer), self._guard.outcome(outcome), self._guard.code(code)
        self._received.labels(*labels).inc(number)

    def schema_reject(self, consumer: str, event_type: str, schema_version: str, code: str, number: int = 1) -> None:
        """Count an event that this consumer cannot read (MET-04)."""
        guard = self._guard
        self._schema_rejects.labels(
            guard.admit("consumer", consumer),
            guard.admit("event_type", event_type),
            guard.admit("schema_version", schema_version),
            guard.code(code),
        ).inc(number)

    def worker(self, part: str, *, version: str | None = None, region: str = "") -> None:
        """Export this process's component and version (MET-05); by default the installed version."""
        self.set(catalog.WORKER, 1, release() if version is None else version, region, part)

    def collect(self) -> Iterable[Family]:
        """The metrics that have samples in this process, as a `prometheus_client` collector."""
        yield from families(self, self._readings.copy(), self._guard)
        yield from (family for one in self._registered.copy().values() if (family := one.family()).samples)

    def exposition(self) -> bytes:
        """All metrics, in the Prometheus text format."""
        from prometheus_client import generate_latest  # noqa: PLC0415 - see `series`

        return generate_latest(self)


PROCESS: Final = Metrics()
"""The process-wide set that this module's functions update."""

apply_seconds = PROCESS.apply_seconds
received = PROCESS.received
schema_reject = PROCESS.schema_reject
receipts_missing = PROCESS.receipts_missing
revision_gaps = PROCESS.revision_gaps
worker = PROCESS.worker
exposition = PROCESS.exposition
