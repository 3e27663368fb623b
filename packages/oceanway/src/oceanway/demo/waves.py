"""The calls that the applications of core, execution and gateway make for a batch of runs, in stages called waves.

A wave is one transaction in each service that it uses. It is idempotent: existing facts are reused, and a report is
made only if its chain does not have it yet. An interrupted driver can therefore start again from the beginning.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from datetime import timedelta
from hashlib import sha256
from typing import Any, Final

from psycopg import Connection

from oceanway.contracts.errors import NotFound, OwnerConflict
from oceanway.contracts.facts.execution import ExecutionEligibilityFact, FailureFact, NotDispatchedFact, ResultFailed
from oceanway.contracts.facts.execution import ResultSucceeded as Succeeded
from oceanway.contracts.facts.gateway import (
    AvailabilityNotReported,
    AvailabilityPending,
    AvailabilityUnavailable,
)
from oceanway.demo.plan import CURRENCY, PlannedChain, Statement, text
from oceanway.demo.staging import DAWN, DAY_SECONDS, Staged, StagedRun, now
from oceanway.pipeline.billing import admission as billing
from oceanway.pipeline.core import transactions as core
from oceanway.pipeline.execution import documents as attempts_of
from oceanway.pipeline.execution import transactions as execution
from oceanway.pipeline.gateway import documents as reports_of
from oceanway.pipeline.gateway import transactions as gateway
from oceanway.pipeline.metering import conflicts as metering
from seapost.internal import write_timestamp


@dataclass(slots=True)
class Sessions:
    """One connection for each service that a wave writes to."""

    billing: Connection[Any]
    core: Connection[Any]
    execution: Connection[Any]
    gateway: Connection[Any]
    metering: Connection[Any]


def admit(sessions: Sessions, runs: Sequence[StagedRun]) -> None:
    """Reserve the funds in billing, create the runs in core, and register them in execution."""
    with sessions.billing.transaction():
        billing.admit_many(
            sessions.billing, [billing.ReservationAdmission(run.manifest, run.plan.reserved, CURRENCY) for run in runs]
        )
    with sessions.core.transaction():
        core.admit_many(
            sessions.core, [core.RunAdmission(run.manifest, text(run.plan.reserved), CURRENCY) for run in runs]
        )
    with sessions.execution.transaction():
        execution.open_runs(sessions.execution, [run.manifest for run in runs])


def register(sessions: Sessions, runs: Sequence[StagedRun]) -> None:
    """Bind, register and start the attempts, and record the planned conflicts of runs and bindings."""
    staged = [attempt for run in runs for attempt in run.attempts]
    routes = [(one.route, one.binding) for one in staged if one.route is not None and one.binding is not None]
    with sessions.gateway.transaction():
        gateway.bind_routes(sessions.gateway, routes)
        for run in runs:
            if run.plan.trouble == "binding" and (binding := run.attempts[0].binding) is not None:
                fact = reports_of.binding_conflict(binding, candidate_digest=_digest(run.run_id), detected_at=now())
                _declare(gateway.declare_binding_conflict, sessions.gateway, fact)
    with sessions.execution.transaction():
        execution.register_attempts(sessions.execution, [one.manifest for one in staged])
        execution.start_attempts(sessions.execution, [one.plan.id for one in staged if one.binding is not None])
        for run in runs:
            if run.plan.trouble == "execution":
                conflict = attempts_of.closure_conflict(
                    run.manifest, candidate_digest=_digest(run.run_id), detected_at=now()
                )
                _declare(execution.declare_finalization_conflict, sessions.execution, conflict)


def first_words(sessions: Sessions, runs: Sequence[StagedRun]) -> None:
    """End half of the attempts, send the first report for the others, and close some runs early."""
    _end(sessions, [one for run in runs for one in run.attempts if one.plan.is_eager])
    _report(sessions, _statements(runs, number=1, eager=False))
    _trouble_usage(sessions, runs)
    _close(sessions, [run for run in runs if run.plan.closes_early and not run.plan.is_held])


def second_words(sessions: Sessions, runs: Sequence[StagedRun]) -> None:
    """Send the end or the first report, whichever an attempt still lacks."""
    _report(sessions, _statements(runs, number=1, eager=True))
    _trouble_usage(sessions, runs)
    _end(sessions, [one for run in runs for one in run.attempts if not one.plan.is_eager])


def last_words(sessions: Sessions, runs: Sequence[StagedRun]) -> None:
    """Report pending and corrected usage, and close every run that is not held."""
    _report(sessions, _statements(runs, number=2, eager=True) + _statements(runs, number=2, eager=False))
    _close(sessions, [run for run in runs if not run.plan.closes_early and not run.plan.is_held])


def repair(sessions: Sessions, runs: Sequence[StagedRun]) -> None:
    """Resolve the gateway's conflicts."""
    with sessions.gateway.transaction():
        for run in runs:
            binding = run.attempts[0].binding
            if binding is None:
                continue
            if run.plan.trouble == "binding":
                gateway.repair_binding(
                    sessions.gateway,
                    execution_attempt_id=binding.execution_attempt_id,
                    gateway_deployment_id=binding.gateway_deployment_id,
                )
            elif run.plan.trouble == "usage":
                chain = run.attempts[0].plan.chains[0]
                gateway.repair_evidence(
                    sessions.gateway,
                    (binding.execution_attempt_id, binding.gateway_deployment_id, chain.kind, chain.dimension),
                )


def contradict(sessions: Sessions, held: Sequence[StagedRun]) -> list[StagedRun]:
    """Record a metering conflict for held runs and close them; return those whose input has not arrived yet."""
    waiting: list[StagedRun] = []
    for run in held:
        if _contradict(sessions, run, "early"):
            _close(sessions, [run])
        else:
            waiting.append(run)
    return waiting


def dispute(sessions: Sessions, runs: Sequence[StagedRun]) -> list[StagedRun]:
    """Record a metering conflict for billed runs whose usage is about to be corrected; return those runs."""
    disputed = [run for run in runs if run.plan.is_disputed]
    for run in disputed:
        _contradict(sessions, run, "late")
    return disputed


def concede(sessions: Sessions, runs: Sequence[StagedRun]) -> None:
    """Resolve metering's conflicts."""
    with sessions.metering.transaction():
        for run in runs:
            metering.repair(sessions.metering, run.first_dimension)


def _contradict(sessions: Sessions, run: StagedRun, label: str) -> bool:
    """Declare a conflict about a run's first dimension, once per label; return whether its input has arrived."""
    candidate = _digest(f"{label} {run.run_id}")
    try:
        with sessions.metering.transaction():
            metering.declare_settlement_conflict(sessions.metering, run.first_dimension, candidate_digest=candidate)
    except NotFound:
        return False
    except OwnerConflict:
        return True  # declared, and perhaps repaired, before the driver was restarted
    return True


def revise(sessions: Sessions, runs: Sequence[StagedRun]) -> None:
    """Report the providers' corrections after the bill."""
    late: list[tuple[int, reports_of.Statement]] = []
    for run in runs:
        for attempt in run.attempts:
            for chain in attempt.plan.chains:
                late += [
                    (len(chain.early) + position, statement_of(attempt, chain, said, len(chain.early) + position))
                    for position, said in enumerate(chain.late, start=1)
                ]
    _report(sessions, late)


WAVES: Final[tuple[Callable[[Sessions, Sequence[StagedRun]], None], ...]] = (
    admit,
    register,
    first_words,
    second_words,
    last_words,
    repair,
)


def statement_of(attempt: Staged, chain: PlannedChain, said: Statement, number: int) -> reports_of.Statement:
    """The gateway's document for a planned report; `number` is its position in the chain, from 1."""
    binding = attempt.binding
    assert binding is not None  # noqa: S101 - only bound attempts have chains
    record = _digest(f"{attempt.plan.id}:{chain.dimension}:{number}")
    report: reports_of.Report
    match said.state:
        case "available":
            report = reports_of.evidence(
                binding,
                chain.kind,
                chain.dimension,
                value=said.value or "0",
                measure=chain.measure,
                provider_record_digest=record,
                observed_at=now(),
            )
        case "pending":
            report = AvailabilityPending()
        case "not_reported":
            report = AvailabilityNotReported()
        case "unavailable":
            report = AvailabilityUnavailable(state_reason_code="provider_record_missing")
        case "conflicting":
            report = reports_of.evidence_conflict(
                binding, chain.kind, chain.dimension, candidate_digest=record, detected_at=now()
            )
    return reports_of.Statement(attempt.manifest, binding, chain.kind, chain.dimension, report)


def _statements(runs: Iterable[StagedRun], *, number: int, eager: bool) -> list[tuple[int, reports_of.Statement]]:
    """The n-th report before the bill of each chain that has one, for either the eager or the other attempts."""
    return [
        (number, statement_of(attempt, chain, chain.early[number - 1], number))
        for run in runs
        for attempt in run.attempts
        if attempt.plan.is_eager is eager
        for chain in attempt.plan.chains
        if len(chain.early) >= number
    ]


def _report(sessions: Sessions, statements: Sequence[tuple[int, reports_of.Statement]]) -> None:
    """Send the reports that their chains do not have yet."""
    if not statements:
        return
    with sessions.gateway.transaction():
        current = gateway.current_availability(sessions.gateway, [one.chain for _, one in statements])
        due = [
            one
            for (number, one), known in zip(statements, current, strict=True)
            if (0 if known is None else known.state_version) == number - 1
        ]
        if due:
            gateway.advance_availability(sessions.gateway, due, recorded_at=now())


def _end(sessions: Sessions, attempts: Sequence[Staged]) -> None:
    if not attempts:
        return
    with sessions.execution.transaction():
        execution.finalize_eligibility(sessions.execution, [_eligibility(one) for one in attempts])


def _eligibility(attempt: Staged) -> ExecutionEligibilityFact:
    moment = now()
    observed = write_timestamp(DAWN + timedelta(seconds=int(_digest(attempt.plan.id)[:6], 16) % DAY_SECONDS))
    outcome: Succeeded | ResultFailed | NotDispatchedFact
    match attempt.plan.outcome:
        case "succeeded":
            outcome = Succeeded()
        case "failed":
            outcome = ResultFailed(failure_fact=FailureFact(reason_code="provider_failed", failed_at=observed))
        case "not_dispatched":
            outcome = NotDispatchedFact(reason_code="no_route", decided_at=observed)
    return attempts_of.eligibility_fact(attempt.manifest, outcome, finalized_at=moment)


def _close(sessions: Sessions, runs: Sequence[StagedRun]) -> None:
    if not runs:
        return
    with sessions.execution.transaction():
        execution.close_runs(sessions.execution, [run.run_id for run in runs], closed_at=now())


def _trouble_usage(sessions: Sessions, runs: Sequence[StagedRun]) -> None:
    """Record conflicting reports of the same usage in the gateway, for some runs."""
    with sessions.gateway.transaction():
        for run in runs:
            attempt = run.attempts[0]
            if run.plan.trouble != "usage" or attempt.binding is None:
                continue
            chain = attempt.plan.chains[0]
            fact = reports_of.evidence_conflict(
                attempt.binding, chain.kind, chain.dimension, candidate_digest=_digest(run.run_id), detected_at=now()
            )
            _declare(gateway.declare_evidence_conflict, sessions.gateway, fact)


def _declare[FactT](
    declare: Callable[[Connection[Any], FactT], None], connection: Connection[Any], fact: FactT
) -> None:
    """Declare a conflict, unless it cannot be declared yet or has been repaired."""
    try:
        with connection.transaction():
            declare(connection, fact)
    except NotFound, OwnerConflict:
        return


def _digest(label: str) -> str:
    return sha256(label.encode()).hexdigest()
