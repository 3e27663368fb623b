"""Closes abandoned runs by making the calls that their application left out.

Billing then settles them from the normal events. Every call is idempotent or a compare-and-set, so the worker may be
killed, run twice, or race with an application that comes back.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from psycopg import Connection

from oceanway.contracts.errors import OwnerConflict, Stale
from oceanway.contracts.facts.admission import RunAdmissionManifest
from oceanway.contracts.facts.execution import (
    AttemptExecutionManifest,
    FailureFact,
    GatewayBindingBound,
    NotDispatchedFact,
    ResultFailed,
    ResultSucceeded,
)
from oceanway.contracts.facts.gateway import AttemptRouteBinding, AvailabilityNotReported
from oceanway.installation.layout import Database, Kind
from oceanway.pipeline.core import transactions as core
from oceanway.pipeline.execution import transactions as execution
from oceanway.pipeline.execution.documents import eligibility_fact
from oceanway.pipeline.gateway import transactions as gateway
from oceanway.pipeline.gateway.documents import Statement
from oceanway.pipeline.works.isolation import is_connection_lost
from oceanway.upkeep import store
from seapost.internal import get_logger, write_timestamp

if TYPE_CHECKING:
    from oceanway.installation.settings import Settings

API_WORKSPACE: Final = "oceanway.api"
"""The HTTP API expires its own runs, because it may hold usage that it has not forwarded yet."""

_log = get_logger("oceanway.upkeep.expiry")


class _Sessions(NamedTuple):
    core: Connection[Any]
    execution: Connection[Any]
    gateway: Connection[Any]


class Expiry:
    """Pages through the reservations older than `policy.abandon_after_seconds`; `step` is what a work loop calls."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._after: store.Overdue | None = None

    def step(self, limit: int) -> int:
        """Finish the runs of the next page; how many it had. After 0 it starts over."""
        settings = self._settings
        with store.session(settings, Kind.DRIVE, Database.BILLING) as billing:
            page = store.overdue(billing, timedelta(seconds=settings.policy.abandon_after_seconds), self._after, limit)
        if page:
            with (
                store.session(settings, Kind.DRIVE, Database.CORE) as in_core,
                store.session(settings, Kind.DRIVE, Database.EXECUTION) as in_execution,
                store.session(settings, Kind.DRIVE, Database.GATEWAY) as in_gateway,
            ):
                for run in page:
                    try:
                        _finish(_Sessions(in_core, in_execution, in_gateway), run)
                    except Exception as error:
                        if is_connection_lost(error):
                            raise
                        _log.warning("run_not_expired", run=run.run_id, exc_info=error)
        self._after = page[-1] if page else None
        return len(page)


def _finish(sessions: _Sessions, run: store.Overdue) -> None:
    manifest, now = RunAdmissionManifest.decode(run.manifest), write_timestamp(datetime.now(UTC))
    if manifest.workspace_id == API_WORKSPACE:
        return
    with suppress(OwnerConflict):  # the application told core another amount; billing's is the one to release
        core.admit(sessions.core, core.RunAdmission(manifest, run.amount, run.currency))
    execution.open_runs(sessions.execution, [manifest])
    [closed] = execution.close_runs(sessions.execution, [run.run_id], closed_at=now)  # first: it fixes the attempts
    if closed.is_new:
        _log.warning("run_abandoned", run=run.run_id)
    for document, is_started, outcome in store.attempts(sessions.execution, run.run_id):
        attempt = AttemptExecutionManifest.decode(document)
        usage = _usage(sessions.gateway, attempt) if is_started else []
        if outcome is None:
            fact = eligibility_fact(attempt, _outcome(usage, now, is_started=is_started), finalized_at=now)
            execution.finalize_eligibility(sessions.execution, [fact])
        _stop_waiting(sessions.gateway, attempt, [one for one in usage if one.state == "pending"], now)


def _usage(connection: Connection[Any], attempt: AttemptExecutionManifest) -> list[store.Usage]:
    binding = attempt.gateway_binding
    if not isinstance(binding, GatewayBindingBound):
        return []
    dimensions = sorted({one.usage_dimension_key for one in attempt.charge_dimensions})
    return store.usage(connection, attempt.execution_attempt_id, binding.gateway_deployment_id, dimensions)


def _outcome(
    usage: list[store.Usage], now: str, *, is_started: bool
) -> ResultSucceeded | ResultFailed | NotDispatchedFact:
    if not is_started:
        return NotDispatchedFact(reason_code="run_closed", decided_at=now)
    if any(one.state == "available" for one in usage):
        return ResultSucceeded()
    return ResultFailed(failure_fact=FailureFact(reason_code="timed_out", failed_at=now))


def _stop_waiting(
    connection: Connection[Any], attempt: AttemptExecutionManifest, pending: list[store.Usage], now: str
) -> None:
    """Mark dimensions as not reported, unless a report has arrived since they were read."""
    for one in pending:
        binding = AttemptRouteBinding.decode(one.binding)
        statement = Statement(attempt, binding, "provider_usage", one.dimension, AvailabilityNotReported())
        with suppress(Stale), connection.transaction():
            [snapshot] = gateway.advance_availability(connection, [statement], recorded_at=now)
            if gateway.quint(snapshot).state_version != one.version + 1:
                raise Stale
