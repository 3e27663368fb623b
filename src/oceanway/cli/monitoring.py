"""Metrics and health checks of dispatchers and workers (MET-01 to MET-05)."""

from __future__ import annotations

import asyncio
import math
import os
import socket
from contextlib import ExitStack, contextmanager, suppress
from threading import Event, Thread
from typing import TYPE_CHECKING, Final

import psycopg

from oceanway.cli import relay
from oceanway.cli.composition import events_of, release
from oceanway.installation.keys import load_signer
from oceanway.installation.layout import DISPATCHED, Database, Process
from oceanway.reads.errors import OwnerUnreadable
from oceanway.reads.http import HttpReader, ReadLimits
from seapost.runtime.monitor import monitoring
from seapost.store import status
from seapost.telemetry import metrics

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Sequence

    from oceanway.installation.settings import Settings
    from seapost.database import AsyncPool
    from seapost.dispatcher import Turn

RETRY_SECONDS: Final = 0.25
REPORTS_MISSED_MAX: Final = 3

_backlogs: dict[str, dict[Database, status.DestinationRecord]] = {}
"""By destination. The gauges belong to the process, which may dispatch to one destination from several databases."""


@contextmanager
def exported(
    settings: Settings,
    process: Process,
    port: int | None,
    progress: Callable[[], Sequence[Turn]],
    obstacles: Callable[[], Sequence[str]],
) -> Generator[None]:
    """Export this process's metrics while the block runs: on `port`, or else through its database's server."""
    stop, interval = Event(), settings.monitor.interval_seconds
    replica = f"{socket.gethostname()[:48]}:{os.getpid()}"
    signer = load_signer(settings.trust.folder, process.workload, issuer=settings.trust.issuer)
    metrics.worker(process.workload, region=settings.monitor.region)

    def report(reader: HttpReader) -> None:
        pause = 0.0
        while not stop.wait(pause):
            metrics.healthy(process.workload, not obstacles() and not any(turn.overdue for turn in progress()))
            pause = RETRY_SECONDS
            with suppress(OwnerUnreadable):  # the failed scrape of that server reports its outage
                if port is None:
                    relay.send(reader, process.database, replica, math.ceil(interval * REPORTS_MISSED_MAX))
                pause = interval

    with ExitStack() as stack:
        if port is not None:
            _ = stack.enter_context(monitoring(settings.monitor.host, port, progress, obstacles))
        reader = stack.enter_context(HttpReader(settings.owners, signer=signer, limits=ReadLimits(seconds_max=2.0)))
        thread = Thread(target=report, args=(reader,), name="oceanway-metrics", daemon=True)
        thread.start()
        _ = stack.callback(thread.join)
        _ = stack.callback(stop.set)
        yield


class Backlog:
    """Samples the queues of one database."""

    def __init__(self, pool: AsyncPool, database: Database, interval_seconds: float) -> None:
        self._pool = pool
        self._database = database
        self._interval_seconds = interval_seconds
        written = {event.event_type for event in events_of(database)}
        routes = [route for route in release() if route.event_type in written]
        self._consumers = {route.destination: route.consumer_name for route in routes}
        for route in routes:  # counters start at 0, or `rate()` would miss their first increase
            metrics.claimed(route.destination, 0)
            metrics.recovered(route.destination, 0)
            metrics.settled(route.destination, route.event_type, route.event_schema_version, "acknowledged", number=0)

    async def follow(self) -> None:
        """Sample until cancelled."""
        while True:
            await asyncio.sleep(self._interval_seconds)
            await self.sample()

    async def sample(self) -> None:
        """Update the gauges; a lost database, which the dispatcher reports, leaves the last values."""
        with suppress(psycopg.Error, OSError):
            async with self._pool.connection(timeout=self._interval_seconds) as connection:
                for record in await status.destinations(connection):
                    if record.destination in DISPATCHED[self._database]:
                        self._show(record)

    def _show(self, record: status.DestinationRecord) -> None:
        _backlogs.setdefault(record.destination, {})[self._database] = record
        records = _backlogs[record.destination].values()
        metrics.backlog(
            record.destination,
            pending=sum(one.pending for one in records),
            oldest_seconds=max(one.oldest_seconds for one in records),
            leased=sum(one.leased for one in records),
            unacknowledged=sum(one.quarantined_unacknowledged for one in records),
            starved_seconds=max(one.starved_seconds for one in records),
        )
        missing = sum(one.pending + one.leased + one.quarantined for one in records)
        metrics.receipts_missing(self._consumers[record.destination], missing)
