"""Expires calls, posts spending windows, and passes runs to core, gateway and execution in batches.

Each step is idempotent and follows from the stored run alone. After a crash the lease expires, and any forwarder
repeats the steps from the start.
"""

from collections.abc import Generator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import cached_property
from typing import Any, Final

import psycopg

from oceanway.api.runs import STEP, fingerprint
from oceanway.api.store import OUTAGES, call
from oceanway.api.windows import Poster
from oceanway.contracts import money
from oceanway.contracts.errors import Stale
from oceanway.contracts.facts.admission import RunAdmissionManifest
from oceanway.contracts.facts.execution import (
    AttemptExecutionManifest,
    ChargeDimension,
    ExecutionEligibilityFact,
    FailureFact,
    ResultFailed,
    ResultSucceeded,
)
from oceanway.contracts.facts.gateway import AttemptRouteBinding, GatewayRouteSnapshot
from oceanway.installation.layout import Database
from oceanway.pipeline.core import transactions as core
from oceanway.pipeline.execution import documents as attempts
from oceanway.pipeline.execution import transactions as execution
from oceanway.pipeline.gateway import documents as evidence
from oceanway.pipeline.gateway import transactions as gateway
from oceanway.pipeline.works.loop import Later, LeaseWorker
from seapost.internal import SyncPool, get_logger, write_timestamp

DATABASES: Final = (Database.BILLING, Database.CORE, Database.GATEWAY, Database.EXECUTION)
DEPLOYMENT: Final = "api"

_log = get_logger(__name__)


@dataclass(frozen=True)
class _Run:
    """A leased run and its documents. Its single attempt has the run's ID.

    Attributes:
        charges: price book, version and unit by charge key.
        reports: quantities by charge key. A window's also have the digest of its calls.
    """

    route: GatewayRouteSnapshot
    now: str
    id: str
    revision: int
    manifest: bytes
    reserved: Decimal
    currency: str
    charges: dict[str, list[str]]
    reports: list[dict[str, str]]
    outcome: str | None
    closed_at: datetime | None

    @cached_property
    def admission(self) -> RunAdmissionManifest:
        return RunAdmissionManifest.decode(self.manifest)

    @cached_property
    def binding(self) -> AttemptRouteBinding:
        return evidence.route_binding(
            self.route, execution_attempt_id=self.id, gateway_deployment_id=DEPLOYMENT, bound_at=self.now
        )

    @cached_property
    def attempt(self) -> AttemptExecutionManifest:
        charges = [
            ChargeDimension(
                charge_dimension_key=key,
                usage_dimension_key=key,
                quantity_unit=unit,
                currency=self.currency,
                price_book_ref=price_book,
                price_book_version=version,
            )
            for key, (price_book, version, unit) in sorted(self.charges.items())
        ]
        return attempts.attempt_manifest(
            self.admission,
            run_step_id=STEP,
            execution_attempt_id=self.id,
            binding=self.binding,
            charge_dimensions=charges,
            created_at=self.now,
        )

    def statements(self, key: str, *, after: int) -> list[tuple[int, evidence.Statement]]:
        """The reports that follow a version of the charge's chain. A run that closed without any used nothing."""
        reports: list[dict[str, str]] = self.reports or ([{}] if self.outcome else [])
        found: list[tuple[int, evidence.Statement]] = []
        for version, report in enumerate(reports[after:], start=after + 1):
            value = evidence.evidence(
                self.binding,
                "provider_usage",
                key,
                value=report.get(key, "0"),
                measure=self.charges[key][2],
                provider_record_digest=fingerprint(version, report).hex(),
                observed_at=self.now,
            )
            found.append((version, evidence.Statement(self.attempt, self.binding, "provider_usage", key, value)))
        return found

    def result(self, closed_at: datetime) -> ExecutionEligibilityFact:
        outcome: ResultSucceeded | ResultFailed = ResultSucceeded()
        if self.outcome != "succeeded":
            reason = "timed_out" if self.outcome == "expired" else "provider_failed"
            outcome = ResultFailed(failure_fact=FailureFact(reason_code=reason, failed_at=write_timestamp(closed_at)))
        return attempts.eligibility_fact(self.attempt, outcome, finalized_at=self.now)


class Forwarder(LeaseWorker[_Run, _Run]):
    """The API's background work. Any number of forwarders can run at once.

    Args:
        window_age: how long a spending window stays open.
    """

    def __init__(
        self,
        pools: Mapping[Database, SyncPool],
        *,
        lease: timedelta,
        window_age: timedelta = timedelta(days=1),
    ) -> None:
        super().__init__()
        self._pools = pools
        self._lease = lease
        self.poster = Poster(lambda: self._transaction(Database.BILLING), lease=lease, window_age=window_age)

    def step(self, limit: int) -> int:
        """Expire, post and forward up to `limit` items each, and return the largest of the three counts."""
        with self._transaction(Database.BILLING) as connection:
            expired: int = call(connection, "call_expire_v1", limit)[0]["value"]
        return max(expired, self.poster.step(limit), super().step(limit))

    def claim(self, limit: int) -> list[_Run]:
        """Lease the runs that are due."""
        with self._transaction(Database.BILLING) as connection:
            rows = call(connection, "forward_claim_v2", limit, self._lease)
        now = write_timestamp(datetime.now(UTC))
        route = evidence.route_snapshot(DEPLOYMENT, DEPLOYMENT, [], captured_at=now)
        return [_Run(route, now, **row) for row in rows]

    def evaluate(self, works: Sequence[_Run], now: str) -> Sequence[_Run]:
        """A run needs no reads: its documents follow from the stored row."""
        _ = now
        return works

    def write(self, outcomes: Sequence[_Run]) -> None:
        """Pass the runs to the services, and record that."""
        self._forward(outcomes)
        self._finish(outcomes, None)

    def write_failed(self, outcome: _Run, error: Exception) -> Later[_Run]:
        """Retry the run after any error."""
        _log.error("forward_failed", run_id=outcome.id, exc_info=error)
        return Later(outcome, type(error).__name__)

    def retry(self, later: Sequence[Later[_Run]]) -> None:
        """Store the errors. The leases stay, as the retry delay."""
        for one in later:
            self._finish([one.work], one.reason)

    def is_outage(self, error: Exception) -> bool:
        """Timeouts and deadlocks count too, because clients can see the error of a run."""
        return isinstance(error, OUTAGES)

    def purge(self, limit: int) -> int:
        """Delete up to `limit` expired idempotency keys, and return how many."""
        with self._transaction(Database.BILLING) as connection:
            count: int = call(connection, "request_purge_v1", limit)[0]["value"]
        return count

    def _finish(self, runs: Sequence[_Run], failure: str | None) -> None:
        with self._transaction(Database.BILLING) as connection:
            call(connection, "forward_finish_v1", [run.id for run in runs], [run.revision for run in runs], failure)

    def _forward(self, runs: Sequence[_Run]) -> None:
        admissions = [core.RunAdmission(run.admission, money.text(run.reserved), run.currency) for run in runs]
        with self._transaction(Database.CORE) as connection:
            core.admit_many(connection, admissions)
        with self._transaction(Database.EXECUTION) as connection:
            execution.open_runs(connection, [run.admission for run in runs])
            execution.register_attempts(connection, [run.attempt for run in runs])
            execution.start_attempts(connection, [run.id for run in runs])
        with self._transaction(Database.GATEWAY) as connection:
            gateway.bind_routes(connection, [(run.route, run.binding) for run in runs])
            _report(connection, runs)
        if results := [run.result(run.closed_at) for run in runs if run.closed_at is not None]:
            with self._transaction(Database.EXECUTION) as connection:
                execution.finalize_eligibility(connection, results)
                execution.close_runs(connection, [result.run_id for result in results], closed_at=runs[0].now)

    @contextmanager
    def _transaction(self, database: Database) -> Generator[psycopg.Connection[Any]]:
        with self._pools[database].connection() as connection, connection.transaction():
            yield connection


def _report(connection: psycopg.Connection[Any], runs: Sequence[_Run]) -> None:
    """Report n becomes version n of each chain, so a forwarder that lost its lease cannot undo a correction."""
    chains = [(run, key) for run in runs for key in sorted(run.charges)]
    heads = gateway.current_availability(connection, [(run.id, DEPLOYMENT, "provider_usage", k) for run, k in chains])
    due = [
        statement
        for (run, key), head in zip(chains, heads, strict=True)
        for statement in run.statements(key, after=0 if head is None else head.state_version)
    ]
    if due:
        written = gateway.advance_availability(connection, [one for _, one in due], recorded_at=runs[0].now)
        if [gateway.quint(snapshot).state_version for snapshot in written] != [version for version, _ in due]:
            raise Stale
