"""Which measurements make a run, and how they are carried out (P6-05)."""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass, replace
from itertools import groupby
from typing import Final

import psycopg

from orbit.bench import deliveries, result_stream
from orbit.bench.deliveries import DeliverySettings
from orbit.bench.hosting import bench_database, bench_server
from orbit.bench.result_stream import StreamSettings
from orbit.bench.tables import OrbitFigures, described
from orbit.tasks.fence import CommitMode

LATENCY_PER_SECOND: Final = 100.0
COMMIT_DELAY_MICROSECONDS: Final = 2000
DRAIN_SECONDS_MAX: Final = 300.0
BATCHES: Final = (16, 64)
LARGE_RESULTS: Final = (102_400, 1_048_576)


@dataclass(frozen=True, slots=True)
class OrbitSizes:
    """Sizes of one run.

    Attributes:
        seconds: of each measurement of the stream, and of latency.
        writers: numbers of writers.
        deliveries: of each subscription.
        churn: deliveries made and acknowledged behind an old snapshot.
    """

    seconds: float
    writers: tuple[int, ...]
    deliveries: int
    churn: int


FULL: Final = OrbitSizes(seconds=5.0, writers=(1, 2, 4, 8, 16, 32), deliveries=20_000, churn=100_000)
QUICK: Final = OrbitSizes(seconds=0.5, writers=(1, 8), deliveries=1_000, churn=20_000)


def streams(sizes: OrbitSizes) -> Iterator[StreamSettings]:
    """Every measurement of the result stream, in the order of the report."""
    plain = StreamSettings(seconds=sizes.seconds)
    for number in sizes.writers:
        yield replace(plain, writers=number)
        yield replace(plain, writers=number, commit=CommitMode.FENCED)
        yield replace(plain, writers=number, commit_delay=COMMIT_DELAY_MICROSECONDS)
        yield replace(plain, writers=number, commit=CommitMode.FENCED, commit_delay=COMMIT_DELAY_MICROSECONDS)
    for batch in BATCHES:
        yield replace(plain, writers=2, batch=batch)
    several = replace(plain, writers=sizes.writers[-1])
    for commit in CommitMode:
        yield replace(several, commit=commit, queues=8)
        yield replace(several, commit=commit, namespaces=4)
    yield replace(several, hold_snapshot=True)
    for size in LARGE_RESULTS:
        yield replace(several, result_bytes=size)
    yield replace(several, submits=True)


def backlogs(sizes: OrbitSizes) -> Iterator[DeliverySettings]:
    """Every measurement of deliveries."""
    yield DeliverySettings(1, sizes.deliveries)
    yield DeliverySettings(1, sizes.deliveries, connections=2)
    yield DeliverySettings(4, sizes.deliveries)
    for is_held in (False, True):
        yield DeliverySettings(1, sizes.churn, hold_snapshot=is_held)


def measure(sizes: OrbitSizes, dsn: str | None, say: Callable[[str], None]) -> OrbitFigures:
    """Carry a run out on a server of its own, or on the one of `dsn`."""
    with ExitStack() as stack:
        server = stack.enter_context(bench_server(dsn))
        found_streams: list[result_stream.StreamFigures] = []
        for stream in streams(sizes):
            say(f"orbit: {stream.writers} writers, {described(stream)}")
            with bench_database(server) as database:
                found_streams.append(asyncio.run(result_stream.measure(database, stream)))
        found_deliveries: list[deliveries.DeliveryFigures] = []
        for _, group in groupby(backlogs(sizes), lambda backlog: backlog.deliveries):
            with bench_database(server) as database:
                found_deliveries += _drains(database, list(group), say)
        say("orbit: latency from commit to handler")
        with bench_database(server) as database:
            took = asyncio.run(latency(database, sizes.seconds))
    return OrbitFigures(found_streams, found_deliveries, [took])


async def latency(dsn: str, seconds: float) -> deliveries.LatencyFigures:
    """From commit to handler, at a steady rate."""
    return await deliveries.measure_latency(dsn, per_second=LATENCY_PER_SECOND, seconds=max(2.0, seconds))


def _drains(
    dsn: str, planned: list[DeliverySettings], say: Callable[[str], None]
) -> Iterator[deliveries.DeliveryFigures]:
    """Backlogs of one size share a journal, which takes longer to fill than to drain."""
    tenant = asyncio.run(deliveries.produce(dsn, planned[0]))
    for backlog in planned:
        say(f"orbit: {backlog.subscriptions} subscriptions, {backlog.deliveries:,} deliveries each")
        yield asyncio.run(asyncio.wait_for(deliveries.consume(dsn, tenant, backlog), DRAIN_SECONDS_MAX))
        with psycopg.connect(dsn, autocommit=True) as connection:
            connection.execute("vacuum analyze")
