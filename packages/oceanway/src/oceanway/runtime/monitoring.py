"""Metrics and health checks of dispatchers and workers (MET-01 to MET-05)."""

from __future__ import annotations

import math
import os
import socket
from collections.abc import Callable, Generator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from threading import Event, Thread
from typing import TYPE_CHECKING, Final

from oceanway.installation.keys import load_signer
from oceanway.installation.layout import Process
from oceanway.pipeline.reads.errors import OwnerUnreadable
from oceanway.pipeline.reads.http import HttpReader, ReadLimits
from oceanway.runtime import relay
from seapost.internal import metrics, monitoring

if TYPE_CHECKING:
    from oceanway.installation.settings import Settings
    from seapost.internal import LoopStatus

RETRY_SECONDS: Final = 0.25
REPORT_SECONDS_MAX: Final = 15.0
REPORTS_MISSED_MAX: Final = 3


@contextmanager
def exported(
    settings: Settings,
    process: Process,
    port: int | None,
    progress: Callable[[], Sequence[LoopStatus]],
    obstacles: Callable[[], Sequence[str]],
) -> Generator[None]:
    """Export this process's metrics while the block runs: on `port`, or else through its database's server."""
    stop, interval = Event(), settings.monitor.interval_seconds
    replica = f"{socket.gethostname()[:48]}:{os.getpid()}"
    signer = load_signer(settings.trust.source, process.workload, issuer=settings.trust.issuer)
    metrics.worker(process.workload, region=settings.monitor.region)

    def report(reader: HttpReader) -> None:
        pause = 0.0
        while not stop.wait(pause):
            working = not obstacles() and not any(loop.overdue for loop in progress())
            reading.healthy(process.workload, working=working, valid_seconds=interval + REPORT_SECONDS_MAX)
            pause = RETRY_SECONDS
            with suppress(OwnerUnreadable):  # the failed scrape of that server reports its outage
                if port is None:
                    relay.send(reader, process.database, replica, math.ceil(interval * REPORTS_MISSED_MAX))
                pause = interval

    with ExitStack() as stack:
        reading = stack.enter_context(metrics.PROCESS.reading())
        if port is not None:
            served = monitoring(settings.monitor.host, port, progress, obstacles, setting="--metrics-port")
            stack.enter_context(served)
        reader = stack.enter_context(HttpReader(settings.owners, signer=signer, limits=ReadLimits(seconds_max=2.0)))
        thread = Thread(target=report, args=(reader,), name="oceanway-metrics", daemon=True)
        thread.start()
        stack.callback(thread.join)
        stack.callback(stop.set)
        yield
