"""Evaluates leased finalization work items with batched owner reads. Writes nothing (REF-37, REF-38).

If an owner is down, all items that need it are retried. Other errors are raised, and the worker splits the batch.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import TYPE_CHECKING, Any, Final

from oceanway.contracts.envelopes import envelope_of
from oceanway.contracts.facts.cases import FinalizationReconciliationCaseIdentityReservation
from oceanway.contracts.facts.finalization import (
    BillingFinalizationDecision,
    BillingFinalizationFact,
    ReasonExecutionConflict,
    ReasonSettlementConflict,
)
from oceanway.contracts.facts.settlement import SettlementInputSnapshot, settlement_dimension_id
from oceanway.contracts.identity import Quad, quad_fields, quad_of
from oceanway.contracts.reads_execution import (
    READ_RUN_EXECUTION_FINALIZATION_FOR_BILLING,
    RunFinalizationConflicting,
    RunFinalizationFound,
    RunFinalizationQuestion,
)
from oceanway.contracts.reads_metering import READ_SETTLEMENT_INPUT_FOR_BILLING, SettlementInputQuestion
from oceanway.contracts.reads_operations import (
    RESERVE_FINALIZATION_RECONCILIATION_CASE_IDENTITY,
    CaseIdentityReservationQuestion,
)
from oceanway.contracts.works.finalization import (
    BillingFinalizationWorkAttemptFinished,
    OutcomeClosureEventNotApplied,
    OutcomeFinalized,
    OutcomeReconciliationRequired,
    OutcomeSettlementInputNotApplied,
)
from oceanway.pipeline.billing.catch_up.documents import OpenedDimension, Opening, opening_works
from oceanway.pipeline.billing.finalization.claimed import ClaimedWork
from oceanway.pipeline.billing.finalization.decision import (
    DimensionIds,
    Undecidable,
    case_identity,
    case_requested_event,
    committed_event,
    decide,
    fact_of,
    finalized_dimensions,
    is_refused,
    missing_keys,
    price_key,
    required_dimensions,
    watermarks,
)
from oceanway.pipeline.billing.finalization.schedule import dimension, watermark_item
from oceanway.pipeline.billing.store_finalization import PriceKey
from oceanway.pipeline.reads.errors import OwnerUnreadable
from oceanway.pipeline.works.loop import Later
from seapost.internal import get_logger

if TYPE_CHECKING:
    from oceanway.pipeline.reads.client import Reader

CONFLICT_GATE_CLOSED: Final = "conflict_gate_closed"

_log = get_logger(__name__)

Conflict = ReasonExecutionConflict | ReasonSettlementConflict


@dataclass(frozen=True, slots=True)
class AwaitingEvent:
    """The work item finishes, and the fence waits for another event (TX-24)."""

    work: ClaimedWork
    finish: BillingFinalizationWorkAttemptFinished


@dataclass(frozen=True, slots=True)
class Finalized:
    """The reservation is finalized (TX-10)."""

    work: ClaimedWork
    decision: BillingFinalizationDecision
    fact: BillingFinalizationFact
    finish: BillingFinalizationWorkAttemptFinished
    envelope: bytes
    opening: Opening


@dataclass(frozen=True, slots=True)
class CaseRequired:
    """The fence needs reconciliation, and a case is opened (TX-26)."""

    work: ClaimedWork
    decision: BillingFinalizationDecision
    identity: FinalizationReconciliationCaseIdentityReservation
    finish: BillingFinalizationWorkAttemptFinished
    envelope: bytes


Outcome = AwaitingEvent | Finalized | CaseRequired
Ending = Outcome | Later[ClaimedWork]

PricesOf = Callable[[Sequence["PriceKey"]], Mapping["PriceKey", Decimal]]


class Evaluator:
    """Evaluates finalization work items.

    Args:
        prices: looks up unit prices in billing's price books, omitting unknown keys.
        is_gate_open: reads whether a conflict may become a case (REF-43).
    """

    def __init__(self, reader: Reader, prices: PricesOf, *, is_gate_open: Callable[[], bool]) -> None:
        self._reader = reader
        self._prices = prices
        self._is_gate_open = is_gate_open

    def evaluate(self, works: Sequence[ClaimedWork], now: str) -> list[Ending]:
        """Return one result for each work item, in any order."""
        endings: list[Ending] = []
        closed: list[ClaimedWork] = []
        for work in works:
            if work.closure is None:  # no owner is read before the closure event (FIN-03)
                endings.append(AwaitingEvent(work, work.finish(OutcomeClosureEventNotApplied(), now)))
            else:
                closed.append(work)
        try:
            return [*endings, *self._decide_closed(closed, now)]
        except OwnerUnreadable as error:
            if not error.is_outage:
                raise
            return [*endings, *(Later(work, "owner_unreadable") for work in closed)]

    def _decide_closed(self, works: Sequence[ClaimedWork], now: str) -> list[Ending]:
        endings: list[Ending] = []
        conflicts: list[tuple[ClaimedWork, Conflict]] = []
        complete: list[tuple[ClaimedWork, list[DimensionIds]]] = []
        answers = self._reader.call(READ_RUN_EXECUTION_FINALIZATION_FOR_BILLING, list(map(_run_question, works)))
        for work, one in zip(works, answers, strict=True):
            match one.answer:
                case RunFinalizationFound() as found:
                    endings += _require_inputs(work, found, complete, now)
                case RunFinalizationConflicting() as conflicting:
                    quad = quad_of(conflicting, "run_execution_finalization_conflict_fact")
                    fields = quad_fields("run_execution_finalization_conflict_fact", quad)
                    conflicts.append((work, ReasonExecutionConflict(**fields)))
                case _:
                    endings.append(Later(work, "execution_not_found"))
        endings += self._settle(complete, conflicts, now)
        return [*endings, *self._reconcile(conflicts, now)]

    def _settle(
        self,
        works: Sequence[tuple[ClaimedWork, list[DimensionIds]]],
        conflicts: list[tuple[ClaimedWork, Conflict]],
        now: str,
    ) -> list[Ending]:
        """Read the settlement inputs of complete work items and finalize them. Appends to `conflicts`."""
        questions = [
            _input_question(work, watermarks(work)[dimension_ids])
            for work, dimensions in works
            for dimension_ids in dimensions
        ]
        answers = iter(self._reader.call(READ_SETTLEMENT_INPUT_FOR_BILLING, questions))
        endings: list[Ending] = []
        inputs: list[tuple[ClaimedWork, list[SettlementInputSnapshot]]] = []
        for work, dimensions in works:
            snapshots = _snapshots(work, dimensions, [next(answers).answer for _ in dimensions])
            match snapshots:
                case list():
                    inputs.append((work, snapshots))
                case Later():
                    endings.append(snapshots)
                case _:
                    conflicts.append((work, snapshots))
        prices = self._prices([price_key(one) for _, snapshots in inputs for one in snapshots])
        return [*endings, *(_finalize(work, snapshots, prices.get, now) for work, snapshots in inputs)]

    def _reconcile(self, conflicts: Sequence[tuple[ClaimedWork, Conflict]], now: str) -> list[Ending]:
        """Reserve case identities and request the cases. While the gate is closed, retry instead (AMB-51)."""
        if not conflicts:
            return []
        if not self._is_gate_open():
            return [Later(work, CONFLICT_GATE_CLOSED) for work, _ in conflicts]
        candidates = [case_identity(work, now) for work, _ in conflicts]
        questions = [CaseIdentityReservationQuestion(candidate=one) for one in candidates]
        answers = self._reader.call(RESERVE_FINALIZATION_RECONCILIATION_CASE_IDENTITY, questions)
        endings: list[Ending] = []
        for (work, conflict), one in zip(conflicts, answers, strict=True):
            if one.answer.result == "conflicting":
                endings.append(Later(work, "case_identity_conflict"))
            else:
                endings.append(_require(work, conflict, one.answer.reservation, now))
        return endings


def _run_question(work: ClaimedWork) -> RunFinalizationQuestion:
    closure = work.closure or {}
    prefix = "runExecutionFinalization"
    return RunFinalizationQuestion(
        **work.subject_fields(),
        run_execution_finalization_ref=closure[f"{prefix}Ref"],
        run_execution_finalization_schema_version=closure[f"{prefix}SchemaVersion"],
        run_execution_finalization_digest_algorithm_version=closure[f"{prefix}DigestAlgorithmVersion"],
        run_execution_finalization_digest=closure[f"{prefix}Digest"],
        operation_id=work.operation_id,
    )


def _input_question(work: ClaimedWork, watermark: Mapping[str, Any]) -> SettlementInputQuestion:
    dimension_ids = (watermark["runStepId"], watermark["executionAttemptId"], watermark["chargeDimensionKey"])
    return SettlementInputQuestion(
        **work.subject_fields(),
        run_step_id=dimension_ids[0],
        execution_attempt_id=dimension_ids[1],
        charge_dimension_key=dimension_ids[2],
        settlement_dimension_id=settlement_dimension_id(work.subject["billingReservationId"], *dimension_ids),
        settlement_input_snapshot_ref=watermark["ref"],
        settlement_input_snapshot_schema_version=watermark["schemaVersion"],
        settlement_input_snapshot_digest_algorithm_version=watermark["digestAlgorithmVersion"],
        settlement_input_snapshot_digest=watermark["digest"],
        settlement_input_state_version=watermark["stateVersion"],
        operation_id=work.operation_id,
    )


def _require_inputs(
    work: ClaimedWork,
    found: RunFinalizationFound,
    complete: list[tuple[ClaimedWork, list[DimensionIds]]],
    now: str,
) -> list[Ending]:
    """Append a work item to `complete` if it has all its inputs; otherwise return its outcome."""
    fact, attempts = found.fact, found.attempt_set_manifest
    question = _run_question(work)
    if (
        fact.quad() != quad_of(question, "run_execution_finalization")
        or quad_of(fact, "run_admission_manifest") != work.admission
        or attempts.quad() != quad_of(fact, "attempt_set_manifest")
        or attempts.run_id != fact.run_id
        or any(getattr(fact, name) != value for name, value in work.subject_fields().items())
    ):
        return [Later(work, "closure_differs")]
    try:
        required = required_dimensions(work, attempts)
    except Undecidable as error:
        return [Later(work, error.reason)]
    missing = missing_keys(required, watermarks(work))
    if missing:
        return [AwaitingEvent(work, work.finish(OutcomeSettlementInputNotApplied(missing=missing), now))]
    complete.append((work, required))
    return []


def _snapshots(
    work: ClaimedWork, dimensions: Sequence[DimensionIds], answers: Sequence[Any]
) -> list[SettlementInputSnapshot] | Later[ClaimedWork] | Conflict:
    """Return a work item's settlement inputs, or the first reason why one is unusable."""
    for one in answers:
        if one.result == "conflicting":
            quad = quad_of(one, "settlement_input_conflict_fact")
            return ReasonSettlementConflict(**quad_fields("settlement_input_conflict_fact", quad))
    if any(one.result != "found" for one in answers):
        return Later(work, "settlement_input_not_found")
    by_dimension = watermarks(work)
    snapshots: list[SettlementInputSnapshot] = [one.snapshot for one in answers]
    for dimension_ids, snapshot in zip(dimensions, snapshots, strict=True):
        version = snapshot.settlement_input_state_version
        stated = (snapshot.billing_reservation_id, dimension(snapshot), snapshot.quad(), version)
        watermark = watermark_item(by_dimension[dimension_ids])
        asked = Quad(watermark.ref, watermark.schema_version, watermark.digest_algorithm_version, watermark.digest)
        if stated != (work.subject["billingReservationId"], dimension_ids, asked, watermark.state_version):
            return Later(work, "settlement_input_differs")
    return snapshots


def _finalize(
    work: ClaimedWork,
    snapshots: Sequence[SettlementInputSnapshot],
    price: Callable[[PriceKey], Decimal | None],
    now: str,
) -> Finalized | Later[ClaimedWork]:
    try:
        dimensions = finalized_dimensions(work, snapshots, price)
    except Undecidable as error:
        return Later(work, error.reason)
    decision = decide(work, dimensions, now)
    fact = fact_of(work, decision, now)
    event = envelope_of(
        committed_event(fact),
        causation_id=fact.closure_event_id,
        operation_id=work.operation_id,
        correlation_id=fact.run_id,
    )
    # A refused input stays unevaluated, so its catch-up work item is listed as stuck until the usage is withdrawn.
    costs = {
        (one.run_step_id, one.execution_attempt_id, one.charge_dimension_key): Decimal(one.amount)
        for one, snapshot in zip(dimensions, snapshots, strict=True)
        if not is_refused(work, snapshot)
    }
    if len(costs) < len(dimensions):
        _log.error("usage_refused", reason="currency_differs", run=fact.run_id, currency=work.currency)
    opened = [
        OpenedDimension(
            run_step_id=dimension_ids[0],
            execution_attempt_id=dimension_ids[1],
            charge_dimension_key=dimension_ids[2],
            input=watermark_item(watermark),
            amount=costs.get(dimension_ids),
        )
        for dimension_ids, watermark in watermarks(work).items()
    ]
    return Finalized(
        work=work,
        decision=decision,
        fact=fact,
        finish=work.finish(OutcomeFinalized(**quad_fields("billing_finalization_decision", decision.quad())), now),
        envelope=event.envelope,
        opening=opening_works(work.subject, opened, created_at=now),
    )


def _require(
    work: ClaimedWork,
    conflict: Conflict,
    identity: FinalizationReconciliationCaseIdentityReservation,
    now: str,
) -> CaseRequired:
    decision = decide(work, conflict, now)
    event = envelope_of(
        case_requested_event(work, decision, identity),
        causation_id=(work.closure or {}).get("closureEventId"),
        operation_id=identity.case_request_operation_id,
        correlation_id=identity.run_id,
    )
    outcome = OutcomeReconciliationRequired(**quad_fields("billing_finalization_decision", decision.quad()))
    return CaseRequired(work, decision, identity, work.finish(outcome, now), event.envelope)
