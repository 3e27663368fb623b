"""The catch-up worker (CAT-12 to CAT-22).

A work item that was replaced by its successor or a newer generation writes nothing. If its dimension or account changed
meanwhile, it is retried from the new state, with a new validation operation (CASE-33).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from datetime import timedelta
from typing import TYPE_CHECKING, Final

import psycopg

from oceanway.contracts.errors import NotCovered, OceanWayError, Stale
from oceanway.pipeline.billing import store_settlement as store
from oceanway.pipeline.billing.catch_up.evaluator import (
    Blocked,
    CaughtUp,
    Ending,
    Evaluator,
    LeasedWork,
    Outcome,
    Rebased,
)
from oceanway.pipeline.works.loop import LEASE, Backoff, Later, LeaseWorker
from seapost.internal import get_logger

if TYPE_CHECKING:
    from oceanway.pipeline.reads.client import Reader
    from seapost.internal import SyncPool

BACKOFF: Final = Backoff(timedelta(milliseconds=100), timedelta(seconds=60))

_log = get_logger("oceanway.pipeline.billing.catch_up.worker")


class CatchUpRunner(LeaseWorker[LeasedWork, Outcome]):
    """Processes catch-up work items."""

    def __init__(self, pool: SyncPool, reader: Reader, *, lease: timedelta = LEASE, backoff: Backoff = BACKOFF) -> None:
        super().__init__()
        self._pool = pool
        self._lease = lease
        self._backoff = backoff
        self._evaluator = Evaluator(reader)

    def claim(self, limit: int) -> list[LeasedWork]:
        """Lease the due catch-ups."""
        with self._pool.connection() as connection:
            rows = store.claim_works(connection, self.owner, limit, self._lease)
        return [LeasedWork.of(row) for row in rows]

    def evaluate(self, works: Sequence[LeasedWork], now: str) -> list[Ending]:
        """Read metering and decide each catch-up."""
        return self._evaluator.evaluate(works, now)

    def batches(self, outcomes: Sequence[Outcome]) -> list[Sequence[Outcome]]:
        """Caught-up work items share a transaction; every other outcome has its own."""
        caught_up = [one for one in outcomes if isinstance(one, CaughtUp)]
        return [caught_up, *([one] for one in outcomes if not isinstance(one, CaughtUp))]

    def write(self, outcomes: Sequence[Outcome]) -> None:
        """Write the outcomes in one transaction."""
        with self._pool.connection() as connection:
            if caught_up := [one for one in outcomes if isinstance(one, CaughtUp)]:
                store.finish_works(connection, caught_up)
            for one in outcomes:
                if isinstance(one, Rebased):
                    store.commit_evaluation(connection, one.evaluated)
                elif isinstance(one, Blocked):
                    store.block_work(
                        connection,
                        conflict=one.conflict,
                        blocked=one.blocked,
                        fencing_token=one.work.attempt.fencing_token,
                        expected_revision=one.work.fence_revision,
                        base=self._backoff.base,
                        longest=self._backoff.longest,
                    )
                    self.waiting["input_conflicting"] += 1

    def write_failed(self, outcome: Outcome, error: Exception) -> Later[LeasedWork]:
        """Retry the work item. A concurrent change of its dimension or account is expected, and not logged."""
        if not isinstance(error, OceanWayError | psycopg.Error):
            raise error
        if not isinstance(error, Stale | NotCovered):
            event = "catch_up_not_finished" if isinstance(outcome, CaughtUp) else "catch_up_not_written"
            _log.error(event, work=outcome.work.work_ref, exc_info=error)
        return Later(outcome.work, type(error).__name__)

    def retry(self, later: Sequence[Later[LeasedWork]]) -> None:
        """Release the leases with a backoff, and store the reasons."""
        for reason, count in Counter(one.reason for one in later).items():
            _log.info("catch_up_waits", reason=reason, works=count)
        with self._pool.connection() as connection:
            store.retry_works(
                connection,
                [(one.work.work_ref, one.work.attempt.fencing_token) for one in later],
                reasons=[one.reason for one in later],
                base=self._backoff.base,
                longest=self._backoff.longest,
            )
