"""The workers of metering's eligibility and cost lanes (MTR-26 to MTR-39).

Owners are read outside any transaction, and the outcomes of a batch are written in one. A temporary failure releases
the lease and writes nothing.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any, Final

import psycopg

from oceanway.contracts.errors import OwnerConflict, Stale
from oceanway.pipeline.metering import store
from oceanway.pipeline.metering.committing import commit
from oceanway.pipeline.metering.documents import Sealed, read
from oceanway.pipeline.metering.evaluator import CostEvaluator, EligibilityEvaluator
from oceanway.pipeline.metering.lanes import COST, ELIGIBILITY, superseded
from oceanway.pipeline.metering.outcomes import Applied, LocalConflict, Outcome, Processed, Task, Unavailable, task_of
from oceanway.pipeline.metering.owners import Owners
from oceanway.pipeline.works.loop import LEASE, Backoff, Later, LeaseWorker
from seapost.internal import get_logger, write_timestamp

if TYPE_CHECKING:
    from oceanway.pipeline.reads.client import Reader
    from seapost.internal import SyncPool

Evaluated = tuple[Task, Outcome]

_log = get_logger("oceanway.pipeline.metering.worker")

_REPOSITORY_STAGES: Final[Mapping[str, Mapping[str, str]]] = {
    ELIGIBILITY: {
        "eligibility_decision": "eligibility_decision",
        "meter_event": "meter_event",
        "settlement_input": "settlement_input",
        "metering_availability_validation": "availability_validation_receipt",
    },
    COST: {
        "provider_cost_repository": "provider_cost_repository",
        "metering_availability_validation": "availability_validation_receipt",
        "metering_route_validation": "route_validation_receipt",
    },
}
"""The conflict stage for each detail that the SQL functions report with OW001."""

BACKOFF: Final = Backoff(timedelta(milliseconds=100), timedelta(seconds=30))


class Runner(LeaseWorker[Task, Evaluated]):
    """Processes the work items of one kind of lane.

    Args:
        lane_kind: `eligibility_and_settlement_input` or `provider_cost`.
        pool: connections to the metering database.
    """

    def __init__(
        self,
        lane_kind: str,
        pool: SyncPool,
        evaluator: EligibilityEvaluator | CostEvaluator,
        *,
        lease: timedelta = LEASE,
        backoff: Backoff = BACKOFF,
    ) -> None:
        super().__init__()
        self.lane_kind = lane_kind
        self._pool = pool
        self._evaluator = evaluator
        self._lease = lease
        self._backoff = backoff

    def claim(self, limit: int) -> list[Task]:
        """Lease the due work items of this kind of lane."""
        with self._pool.connection() as connection, connection.transaction():
            claims = store.claim(connection, lane_kind=self.lane_kind, owner=self.owner, limit=limit, lease=self._lease)
        return [task_of(claim) for claim in claims]

    def evaluate(self, works: Sequence[Task], now: str) -> list[Evaluated | Later[Task]]:
        """Read the owners and decide each work item."""
        return [
            Later(task, outcome.reason) if isinstance(outcome, Unavailable) else (task, outcome)
            for task, outcome in zip(works, self._evaluator.evaluate(works, now), strict=True)
        ]

    def write(self, outcomes: Sequence[Evaluated]) -> None:
        """Write the outcomes in one transaction."""
        # A pipeline reports errors too late to be translated, and `write_failed` needs the translated error.
        with (
            self._pool.connection() as connection,
            connection.pipeline() if len(outcomes) > 1 else nullcontext(),
            connection.transaction(),
        ):
            commit(connection, outcomes, now=_now(), backoff=self._backoff)

    def write_failed(self, outcome: Evaluated, error: Exception) -> Later[Task] | None:
        """Record an identity conflict, finish a superseded work item, or retry after a database error."""
        task, refused = outcome
        if isinstance(error, psycopg.Error):
            _log.warning("work_not_written", work=task.ref, exc_info=error)
            return Later(task, "the database refused the outcome")
        if isinstance(error, Stale):
            self._finish_superseded(task)
            return None
        stages = _REPOSITORY_STAGES[self.lane_kind]
        if not isinstance(error, OwnerConflict) or (stage := stages.get(error.detail or "")) is None:
            raise error
        try:
            self.write([(task, LocalConflict(stage, "other_candidate_for_identity", _refused(refused, stage)))])
        except Stale:
            self._finish_superseded(task)
        return None

    def retry(self, later: Sequence[Later[Task]]) -> None:
        """Release the leases with a backoff (MTR-39)."""
        for one in later:
            _log.info("work_retryable", work=one.work.ref, reason=one.reason)
        with self._pool.connection() as connection, connection.transaction():
            store.release(connection, leases=[(one.work.ref, one.work.token) for one in later], backoff=self._backoff)

    def _finish_superseded(self, task: Task) -> None:
        """Write the Finish of a superseded work item, unless the consumer has already written it (MTR-12)."""
        finish = superseded(task.work, task.attempt_number, task.token, _now())
        with self._pool.connection() as connection, connection.transaction():
            store.superseded(connection, finish=finish.data)


def build_runners(
    pool: SyncPool,
    reader: Reader,
    *,
    lease: timedelta = LEASE,
    backoff: Backoff = BACKOFF,
    charge_failed_attempts: bool = False,
) -> list[Runner]:
    """Return the runners of the eligibility lanes and of the cost lanes."""
    owners = Owners(reader)
    eligibility = EligibilityEvaluator(owners, charge_failed=charge_failed_attempts)
    return [
        Runner(ELIGIBILITY, pool, eligibility, lease=lease, backoff=backoff),
        Runner(COST, pool, CostEvaluator(owners), lease=lease, backoff=backoff),
    ]


def _refused(outcome: Outcome, stage: str) -> Any:  # noqa: ANN401 - any JSON value
    """Return the candidate that the database refused at this stage, for the digest in the conflict evidence."""
    match outcome:
        case Processed(fact=Sealed() as fact) if stage == "provider_cost_repository":
            return fact.document
        case Applied() if stage == "eligibility_decision":
            return outcome.decision.document
        case Applied() if stage == "meter_event":
            return [one.document for one in outcome.meter_events]
        case Applied() if stage == "settlement_input":
            return [one.document for one in outcome.snapshots]
        case Applied() | Processed():
            return [read(data) for data in outcome.receipts]
        case _:
            return stage


def _now() -> str:
    return write_timestamp(datetime.now(UTC))
