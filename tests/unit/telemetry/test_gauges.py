"""A gauge that was not refreshed never looks healthy."""

import asyncio
import math

import pytest

from seapost.telemetry.gauges import Gauges
from seapost.telemetry.metrics import Metrics
from seapost.telemetry.sampler import Sampler, deferred_sampling
from tests.kit.eventually import eventually_async
from tests.kit.monotonic import ManualClock
from tests.kit.telemetry import values

pytestmark = pytest.mark.req("MET-01", "MET-05")

PENDING, OLDEST = "seapost_deliveries_pending", "seapost_delivery_oldest_pending_seconds"
REFRESHED, HEALTHY = "seapost_metrics_refresh_success", "seapost_worker_healthy"


def queues(**pending):
    """Queues whose age in seconds equals their length."""
    gauges = Gauges()
    for name, number in pending.items():
        gauges.backlog(name, pending=number, oldest_seconds=number, leased=0, unacknowledged=0)
    return gauges


async def test_gauges_expire_while_the_event_loop_is_blocked():
    """The scrape itself notices, without any help from the sampler."""

    async def read(gauges):
        gauges.values.update(queues(billing=0).values)

    clock = ManualClock()
    metrics = Metrics(clock=clock)
    async with Sampler({"backlog": read}, part="test", metrics=metrics):
        assert [values(metrics.exposition(), name) for name in (OLDEST, REFRESHED, HEALTHY)] == [[0], [1], [1]]
        clock.advance(16)
        assert math.isnan(*values(metrics.exposition(), OLDEST))
        assert [values(metrics.exposition(), name) for name in (REFRESHED, HEALTHY)] == [[0], [0]]
    assert metrics.exposition() == b""


async def test_a_deferred_sampler_reads_nothing_until_the_first_scrape_which_has_its_values():
    """Later scrapes cause no reads, and a sampler that was closed before stays closed."""
    reads = []

    async def read(gauges):
        reads.append(gauges)
        gauges.values.update(queues(billing=3).values)

    metrics = Metrics(clock=ManualClock())
    with deferred_sampling() as before_scrape:
        sampler, closed = (Sampler({"backlog": read}, every_seconds=3_600, metrics=metrics) for _ in range(2))
    await closed.aclose()
    async with sampler:
        assert not reads
        for _ in range(2):
            await asyncio.gather(before_scrape(), before_scrape())
            assert (len(reads), values(metrics.exposition(), PENDING)) == (1, [3])
    async with Sampler({"backlog": read}, metrics=metrics):
        assert len(reads) == 2


async def test_a_collector_that_never_answers_is_reported_alone(monkeypatch):
    """Its partial results are not exported, and the next collector still runs."""

    async def hang(gauges):
        gauges.revision_gaps("view", 0)
        await asyncio.Event().wait()

    async def read(gauges):
        gauges.values.update(queues(billing=3).values)

    monkeypatch.setattr("seapost.telemetry.sampler.READ_SECONDS_MAX", 0.01)
    metrics = Metrics(clock=ManualClock())
    async with Sampler({"hung": hang, "backlog": read}, metrics=metrics):
        await eventually_async(lambda: values(metrics.exposition(), PENDING) == [3])
        assert values(metrics.exposition(), REFRESHED, collector="hung") == [0]
        assert b"revision_gaps" not in metrics.exposition()


async def test_closing_does_not_wait_for_a_silent_database(monkeypatch):
    """The collector behaves like psycopg, which answers a cancellation by waiting for the server."""
    started = asyncio.Event()

    async def hang(_gauges):
        started.set()
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.Event().wait()

    for name, seconds in (("READ_SECONDS_MAX", 3_600), ("FIRST_SECONDS_MAX", 0), ("CANCEL_SECONDS", 0.01)):
        monkeypatch.setattr(f"seapost.telemetry.sampler.{name}", seconds)
    metrics = Metrics()
    async with asyncio.timeout(20), Sampler({"hung": hang}, metrics=metrics):
        await started.wait()
    assert metrics.exposition() == b""


def test_databases_add_up_and_none_hides_the_outage_of_another():
    """Two workers on one database count it once."""
    metrics = Metrics(clock=ManualClock())
    with metrics.reading("a") as first, metrics.reading("a") as twin, metrics.reading("b") as other:
        for reading, number in ((first, 5), (twin, 5), (other, 2)):
            reading.publish(queues(billing=number), 10)
        assert (values(metrics.exposition(), PENDING), values(metrics.exposition(), OLDEST)) == ([7], [5])
        other.expire()
        assert all(math.isnan(*values(metrics.exposition(), name)) for name in (PENDING, OLDEST))


def test_excess_labels_keep_the_worst_value_and_removed_series_vanish():
    """An empty queue does not overwrite a late one under `other`."""
    metrics = Metrics(distinct_max=1, clock=ManualClock())
    with metrics.reading() as reading:
        reading.publish(queues(first=1, late=900, empty=0), 10)
        assert values(metrics.exposition(), OLDEST, destination="other") == [900]
        reading.publish(queues(first=1), 10)
        assert values(metrics.exposition(), OLDEST) == [1]
