"""Builds the decision, fact and events of a finalization from the owners' answers. Pure (REF-37).

The Finalization Input is the closure fact, its attempt set, and a settlement input for every charge dimension of every
attempt. A missing input finishes the work item, and an owner's conflict requires reconciliation. Otherwise the amounts
are computed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from decimal import Decimal
from typing import TYPE_CHECKING, Any

from oceanway.contracts.events.billing import BillingFinalizationCommitted, FinalizationReconciliationCaseRequested
from oceanway.contracts.facts.cases import (
    CasePredecessorDirect,
    FinalizationReconciliationCaseIdentityReservation,
    case_request_operation_id,
    finalization_case_ref,
)
from oceanway.contracts.facts.finalization import (
    BillingFinalizationDecision,
    BillingFinalizationFact,
    DecisionFinalize,
    DecisionReconciliationRequired,
    FinalizedDimension,
    ReasonExecutionConflict,
    ReasonSettlementConflict,
)
from oceanway.contracts.identity import det, quad_fields, quint_fields, quint_of
from oceanway.contracts.money import LIMIT, difference, total
from oceanway.contracts.quints import Absent, DimensionKey
from oceanway.pipeline.billing.ledger import price_of, text
from oceanway.pipeline.billing.store_finalization import PriceKey
from seapost.internal import ALGORITHM

if TYPE_CHECKING:
    from oceanway.contracts.facts.execution import RunAttemptSetManifest
    from oceanway.contracts.facts.settlement import SettlementInputSnapshot
    from oceanway.pipeline.billing.finalization.claimed import ClaimedWork

DimensionIds = tuple[str, str, str]
"""Run step, attempt and charge dimension: the sort key of a reservation's dimensions."""

Prices = Mapping[PriceKey, Decimal]


class Undecidable(Exception):
    """The owners' answers do not permit a decision yet. Nothing is written, and the work item is retried.

    Attributes:
        reason: a code from a fixed set, safe for logs and metrics.
    """

    def __init__(self, reason: str) -> None:
        self.reason = reason
        super().__init__(reason)


def required_dimensions(work: ClaimedWork, attempts: RunAttemptSetManifest) -> list[DimensionIds]:
    """Every dimension that must have a settlement input, sorted.

    Raises:
        Undecidable: an attempt belongs to a step that was not admitted.
    """
    found: list[DimensionIds] = []
    for attempt in attempts.attempts:
        keys = work.steps.get(attempt.run_step_id)
        if keys is None:
            raise Undecidable("step_not_admitted")
        found += [(attempt.run_step_id, attempt.execution_attempt_id, key) for key in keys]
    return sorted(found)


def watermarks(work: ClaimedWork) -> dict[DimensionIds, Mapping[str, Any]]:
    """The settlement inputs that the trigger records, by dimension."""
    return {
        (item["runStepId"], item["executionAttemptId"], item["chargeDimensionKey"]): item
        for item in work.trigger["settlementWatermarks"]
    }


def missing_keys(required: Iterable[DimensionIds], there: Mapping[DimensionIds, object]) -> list[DimensionKey]:
    """The dimensions without a settlement input, sorted."""
    return [
        DimensionKey(run_step_id=step, execution_attempt_id=attempt, charge_dimension_key=key)
        for step, attempt, key in required
        if (step, attempt, key) not in there
    ]


def price_key(snapshot: SettlementInputSnapshot) -> PriceKey:
    """The key of an input's unit price."""
    identity = snapshot.settlement_economic_identity
    return PriceKey(identity.price_book_ref, identity.price_book_version, identity.quantity_unit, identity.currency)


def finalized_dimensions(
    work: ClaimedWork, snapshots: Sequence[SettlementInputSnapshot], price: Callable[[PriceKey], Decimal | None]
) -> list[FinalizedDimension]:
    """What each dimension costs, sorted: quantity × unit price, exactly. A refused input costs nothing.

    Raises:
        Undecidable: an input has no price, or the sum is too large.
    """
    amounts = [_amount(work, snapshot, price(price_key(snapshot))) for snapshot in snapshots]
    if total(amounts) >= LIMIT:
        raise Undecidable("amount_out_of_range")
    return [_finalized(snapshot, amount) for snapshot, amount in zip(snapshots, amounts, strict=True)]


def is_refused(work: ClaimedWork, snapshot: SettlementInputSnapshot) -> bool:
    """Whether an input has usage in another currency than the reservation, which can never be billed."""
    return snapshot.settlement_economic_identity.currency != work.currency and Decimal(snapshot.quantity) != 0


def _amount(work: ClaimedWork, snapshot: SettlementInputSnapshot, unit_price: Decimal | None) -> Decimal:
    quantity = Decimal(snapshot.quantity)
    if not quantity or is_refused(work, snapshot):  # needs no price, so that the reservation can be released
        return Decimal(0)
    if unit_price is None:
        raise Undecidable("price_unknown")
    return price_of(quantity, unit_price)


def _finalized(snapshot: SettlementInputSnapshot, amount: Decimal) -> FinalizedDimension:
    quint = quint_of(snapshot, "settlement_input_snapshot", state_version="settlement_input_state_version")
    return FinalizedDimension(
        run_step_id=snapshot.run_step_id,
        execution_attempt_id=snapshot.execution_attempt_id,
        charge_dimension_key=snapshot.charge_dimension_key,
        settlement_dimension_id=snapshot.settlement_dimension_id,
        amount=text(amount),
        **quint_fields("settlement_input_snapshot", quint, state_version="settlement_input_state_version"),
    )


def decide(
    work: ClaimedWork,
    outcome: list[FinalizedDimension] | ReasonExecutionConflict | ReasonSettlementConflict,
    decided_at: str,
) -> BillingFinalizationDecision:
    """Build the decision of a work item: its amounts, or the conflict that prevents them."""
    return BillingFinalizationDecision.assemble(
        billing_finalization_decision_ref=det("billing_finalization_decision", work.operation_id),
        **quad_fields("billing_finalization_work", work.quad),
        **quad_fields("billing_finalization_trigger_snapshot", work.trigger_quad),
        billing_finalization_operation_id=work.operation_id,
        work_generation=work.work_generation,
        outcome=DecisionFinalize(dimensions=outcome)
        if isinstance(outcome, list)
        else DecisionReconciliationRequired(reason=outcome),
        decided_at=decided_at,
    )


def fact_of(work: ClaimedWork, decision: BillingFinalizationDecision, finalized_at: str) -> BillingFinalizationFact:
    """The owner fact of a finalization (FIN-05): fence revision, closure event, coordinator receipt and money."""
    closure = work.closure
    if closure is None or not isinstance(decision.outcome, DecisionFinalize):
        raise ValueError("Finalization requires a closure event and amounts.")
    dimensions = decision.outcome.dimensions
    settled = total(Decimal(one.amount) for one in dimensions)
    return BillingFinalizationFact.assemble(
        billing_finalization_fact_ref=det("billing_finalization_fact", work.fence_id),
        **work.subject_fields(),
        billing_finalization_fence_id=work.fence_id,
        finalization_fence_revision=work.fence_revision,
        **quad_fields("billing_finalization_work", work.quad),
        billing_finalization_operation_id=work.operation_id,
        work_generation=work.work_generation,
        **quad_fields("billing_finalization_decision", decision.quad()),
        closure_event_id=closure["closureEventId"],
        closure_event_envelope_digest_algorithm_version=ALGORITHM,
        closure_event_envelope_sha256=closure["eventEnvelopeSha256"],
        **work.coordinator_receipt,
        currency=work.currency,
        reserved_amount=work.reserved_amount,
        settled_amount=text(settled),
        released_amount=text(difference(Decimal(work.reserved_amount), settled)),
        dimensions=dimensions,
        finalized_at=finalized_at,
    )


def committed_event(fact: BillingFinalizationFact) -> BillingFinalizationCommitted:
    """Build the event of a finalization, which has all fields of the fact except the commit time."""
    fields = {name: getattr(fact, name) for name in type(fact).model_fields if name != "finalized_at"}
    return BillingFinalizationCommitted(**fields)


def case_identity(work: ClaimedWork, reserved_at: str) -> FinalizationReconciliationCaseIdentityReservation:
    """Build the identity of this fence's next case (CASE-02). It is independent of the work item (CASE-03)."""
    generation = work.generation + 1
    case_ref = finalization_case_ref(work.fence_id, generation)
    return FinalizationReconciliationCaseIdentityReservation.assemble(
        finalization_case_identity_reservation_ref=det("finalization_case_identity", work.fence_id, generation),
        **work.subject_fields(),
        billing_finalization_fence_id=work.fence_id,
        reconciliation_case_ref=case_ref,
        reconciliation_generation=generation,
        expected_resolution_revision=1,
        case_request_operation_id=case_request_operation_id(work.fence_id, generation),
        predecessor=_predecessor(work),
        reserved_at=reserved_at,
    )


def _predecessor(work: ClaimedWork) -> Absent | CasePredecessorDirect:
    if work.previous_identity is None:
        return Absent()
    before = FinalizationReconciliationCaseIdentityReservation.decode(work.previous_identity)
    return CasePredecessorDirect(
        reconciliation_case_ref=before.reconciliation_case_ref,
        reconciliation_generation=before.reconciliation_generation,
        **quad_fields("finalization_case_identity_reservation", before.quad()),
    )


def case_requested_event(
    work: ClaimedWork,
    decision: BillingFinalizationDecision,
    identity: FinalizationReconciliationCaseIdentityReservation,
) -> FinalizationReconciliationCaseRequested:
    """Build the self-contained event that requests a case from operations (CASE-05)."""
    if not isinstance(decision.outcome, DecisionReconciliationRequired):
        raise TypeError("Only a reconciliation decision can request a case.")
    names = ("reconciliation_case_ref", "reconciliation_generation", "expected_resolution_revision")
    return FinalizationReconciliationCaseRequested(
        **work.subject_fields(),
        billing_finalization_fence_id=work.fence_id,
        **{name: getattr(identity, name) for name in names},
        case_request_operation_id=identity.case_request_operation_id,
        **quad_fields("finalization_case_identity_reservation", identity.quad()),
        **quad_fields("billing_finalization_decision", decision.quad()),
        **quad_fields("triggering_billing_finalization_work", work.quad),
        triggering_billing_finalization_work_generation=work.work_generation,
        billing_finalization_operation_id=work.operation_id,
        reason=decision.outcome.reason.kind,
    )
