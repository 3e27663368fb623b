"""Turns the per-minute reports of dispatchers into throughput and latency series."""

import math
from collections import defaultdict
from collections.abc import Collection
from datetime import UTC, datetime, timedelta
from typing import Final

from seapost.model.durations import quantile
from seapost.model.health import ActivityPoint
from seapost.runtime.databases import Session
from seapost.store import health, redelivery

MINUTES_MAX: Final = 1_440
POINTS_MAX: Final = 60
_REPORT_SECONDS: Final = 5.0  # a minute's first report covers this long, however early it arrives


async def read_activity(connection: Session, wanted: Collection[str], minutes: int) -> dict[str, list[ActivityPoint]]:
    """A series for each destination, oldest point first."""
    now = (await redelivery.now(connection)).astimezone(UTC)
    step = timedelta(minutes=math.ceil(minutes / POINTS_MAX))
    count = math.ceil(timedelta(minutes=minutes) / step)
    since = now.replace(second=0, microsecond=0) + timedelta(minutes=1) - count * step
    names = sorted(name for name in await health.routed(connection) if not wanted or name in wanted)
    periods = await health.periods(connection, names, since=since, step=step)
    found = {(one.destination, one.at.astimezone(UTC)): one for one in periods}
    starts = [since + number * step for number in range(count)]
    return {name: [_point(at, min(step, now - at), found.get((name, at))) for at in starts] for name in names}


def _point(at: datetime, length: timedelta, period: health.Period | None) -> ActivityPoint:
    histogram: defaultdict[str, float] = defaultdict(float)
    for latency in period.latencies if period else ():
        for bucket, number in latency.items():
            histogram[bucket] += number
    return ActivityPoint(
        at=at,
        seconds=max(length.total_seconds(), _REPORT_SECONDS),
        acknowledged=period.acknowledged if period else None,
        failed=period.failed if period else None,
        p50_seconds=quantile(histogram, 0.5),
        p95_seconds=quantile(histogram, 0.95),
    )
