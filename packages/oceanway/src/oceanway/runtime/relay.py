"""Exports the metrics of dispatchers and workers through the server of their database.

A process without `--metrics-port` sends its samples there, signed with its own key, so five scrape targets cover an
installation. The server keeps the newest report of each process until it expires.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from threading import Lock
from typing import TYPE_CHECKING, Annotated, Final

from prometheus_client import CollectorRegistry, Metric, generate_latest
from prometheus_client.parser import text_string_to_metric_families
from prometheus_client.registry import Collector
from pydantic import Field

from oceanway.contracts.base import Contract
from oceanway.contracts.reads import ReadOperation
from oceanway.installation.layout import OWNERS, PROCESSES, Database
from seapost.contracts import Identifier
from seapost.internal import metrics

if TYPE_CHECKING:
    from oceanway.pipeline.reads.call import Caller
    from oceanway.pipeline.reads.client import Reader

PROCESSES_MAX: Final = 256
PART_LENGTH: Final = 16_000


class MetricsPart(Contract):
    """A piece of a process's metrics in the Prometheus text format; one call carries all pieces."""

    replica: Identifier
    keep_seconds: Annotated[int, Field(ge=1, le=86_400)]
    text: str


class MetricsKept(Contract):
    """The empty answer."""


def operation(database: Database) -> ReadOperation[MetricsPart, MetricsKept]:
    """The call with which the processes of a database report to its server."""
    callers = frozenset(one.workload for one in PROCESSES if one.database is database)
    return ReadOperation("reportMetrics", OWNERS[database][-1], "monitoring", MetricsPart, MetricsKept, callers)


def send(reader: Reader, database: Database, replica: str, keep_seconds: int) -> None:
    """Report this process's metrics; raises `OwnerUnreadable`."""
    text = metrics.exposition().decode()
    pieces = (text[start : start + PART_LENGTH] for start in range(0, len(text), PART_LENGTH))
    reader.call(
        operation(database), [MetricsPart(replica=replica, keep_seconds=keep_seconds, text=one) for one in pieces]
    )


class Relay(Collector):
    """The server's own metrics, and the reported ones with the labels `process` and `replica`."""

    def __init__(self) -> None:
        self._lock = Lock()
        self._reports: dict[tuple[str, str], tuple[float, list[Metric]]] = {}
        self._registry = CollectorRegistry()
        self._registry.register(self)

    def keep(self, caller: Caller, parts: Sequence[MetricsPart]) -> list[MetricsKept]:
        """Replace the report of one process."""
        families = list(text_string_to_metric_families("".join(part.text for part in parts)))
        for family in families:
            for sample in family.samples:
                sample.labels.update(process=caller.workload, replica=parts[0].replica)
        with self._lock:
            self._reports[caller.workload, parts[0].replica] = time.monotonic() + parts[0].keep_seconds, families
            if len(self._reports) > PROCESSES_MAX:
                del self._reports[min(self._reports, key=lambda key: self._reports[key][0])]
        return [MetricsKept()] * len(parts)

    def collect(self) -> Iterable[Metric]:
        """Each metric family once, with the samples of all processes."""
        with self._lock:
            self._reports = {key: one for key, one in self._reports.items() if one[0] > time.monotonic()}
            reported = [family for _, families in self._reports.values() for family in families]
        merged: dict[str, Metric] = {}
        for one in (*text_string_to_metric_families(metrics.exposition().decode()), *reported):
            merged.setdefault(one.name, Metric(one.name, one.documentation, one.type)).samples.extend(one.samples)
        return merged.values()

    def exposition(self) -> bytes:
        """The body of `/metrics`."""
        return generate_latest(self._registry)
