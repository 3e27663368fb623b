"""Exports the number of runs that are still unbilled after `policy.stuck_after_seconds`, or in review."""

from collections.abc import Generator
from contextlib import contextmanager
from datetime import timedelta
from typing import Final

from oceanway.installation.settings import Settings
from oceanway.pipeline.billing.store_metrics import count_overdue
from oceanway.pipeline.works.loop import Pace, WorkLoop
from seapost.internal import Gauges, Kind, Metric, SyncPool, metrics

UNBILLED: Final = Metric("oceanway_runs_overdue", Kind.GAUGE, "Runs still unbilled after policy.stuck_after_seconds.")
UNBOOKED: Final = Metric("oceanway_payments_unbooked", Kind.GAUGE, "Payments from Stripe that need an operator.")
IN_REVIEW: Final = Metric("oceanway_calls_in_review", Kind.GAUGE, "Calls served but not billed.", ("cause",))
UNANSWERED: Final = Metric("oceanway_calls_unanswered", Kind.GAUGE, "Listed calls whose caller received nothing.")
CAUSES: Final = ("no_count", "unpriced", "other_model", "expired")
_REVIEWS: Final = "select cause, count(*) from api.review_select_v1(0, null) group by cause"
RUNS_MAX: Final = 10_000
QUERY_SECONDS_MAX: Final = 10.0


@contextmanager
def counting_unbilled(settings: Settings, billing: SyncPool) -> Generator[WorkLoop]:
    """A loop that refreshes the gauge, which is NaN while the query fails or hangs."""
    age, interval = timedelta(seconds=settings.policy.stuck_after_seconds), settings.monitor.interval_seconds
    with metrics.PROCESS.reading() as reading:

        def step(limit: int) -> int:
            gauges = Gauges()
            try:
                with billing.connection() as connection:
                    gauges.set(UNBILLED, count_overdue(connection, age, limit))
                    unbooked = connection.execute("select total from api.payment_unbooked_v1(null, 0, 1)").fetchone()
                    gauges.set(UNBOOKED, unbooked[0] if unbooked else 0)
                    counts = dict(connection.execute(_REVIEWS).fetchall())
                    gauges.set(UNANSWERED, counts.get("unanswered", 0))
                    for cause in CAUSES:
                        gauges.set(IN_REVIEW, counts.get(cause, 0), cause)
            except Exception:
                reading.expire()
                raise
            reading.publish(gauges, 2 * interval + QUERY_SECONDS_MAX)
            return 0

        yield WorkLoop("unbilled", step, Pace(RUNS_MAX, idle_seconds_min=interval, idle_seconds_max=interval))
