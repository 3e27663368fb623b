"""Posts spending windows: gives each a run, and turns the funds reserved for it into that run's reservation (REF-59).

A call is posted in the same way when its window cannot bill all of its usage.
"""

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from datetime import UTC, datetime, timedelta
from typing import Any

from psycopg import Connection

from oceanway.api.runs import run_manifest
from oceanway.api.store import OUTAGES, call
from oceanway.pipeline.billing.finalization.schedule import first_generation
from oceanway.pipeline.works.loop import Later, LeaseWorker
from seapost.internal import get_logger, write_timestamp

_log = get_logger(__name__)


class Poster(LeaseWorker[str, str]):
    """Creates or corrects the runs of windows and calls. A work item is a run's ID, and repeating it changes nothing.

    Args:
        transaction: begins a transaction in billing's database.
        window_age: how long a window stays open.
    """

    def __init__(
        self,
        transaction: Callable[[], AbstractContextManager[Connection[Any]]],
        *,
        lease: timedelta,
        window_age: timedelta,
    ) -> None:
        super().__init__()
        self._transaction = transaction
        self._lease = lease
        self._window_age = window_age

    def claim(self, limit: int) -> list[str]:
        """Close the windows that are due, and lease them and the calls that need a run."""
        with self._transaction() as connection:
            return [row["value"] for row in call(connection, "post_claim_v1", limit, self._lease, self._window_age)]

    def evaluate(self, works: Sequence[str], now: str) -> Sequence[str]:
        """Nothing is read in advance: the sums are computed under the account's lock."""
        _ = now
        return works

    def batches(self, outcomes: Sequence[str]) -> list[Sequence[str]]:
        """One transaction each, so that admissions wait only briefly for the account."""
        return [[run_id] for run_id in outcomes]

    def write(self, outcomes: Sequence[str]) -> None:
        """Post the runs. A new one gets its reservation in the same transaction."""
        with self._transaction() as connection:
            for run_id in outcomes:
                for new in call(connection, "post_begin_v1", run_id):
                    now = write_timestamp(datetime.now(UTC))
                    manifest = run_manifest(new["tenant"], new["account"], new["id"], new["units"], now)
                    first = first_generation(manifest, created_at=now)
                    reservation = manifest.canonical(), new["amount"], new["currency"]
                    call(connection, "post_reserve_v1", *reservation, first.trigger.canonical(), first.work.canonical())

    def write_failed(self, outcome: str, error: Exception) -> Later[str]:
        """Retry after any error."""
        _log.error("post_failed", run_id=outcome, exc_info=error)
        return Later(outcome, type(error).__name__)

    def retry(self, later: Sequence[Later[str]]) -> None:
        """The leases stay, as the retry delay."""

    def is_outage(self, error: Exception) -> bool:
        """Timeouts and deadlocks count too."""
        return isinstance(error, OUTAGES)
