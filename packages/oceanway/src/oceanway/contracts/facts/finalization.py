"""Billing's finalization decision for a run, and the amounts it settles (REF-35, REF-37)."""

from decimal import Decimal
from typing import Annotated, Literal, Self

from pydantic import Field, model_validator

from oceanway.contracts import money
from oceanway.contracts.base import Contract
from oceanway.contracts.fields import Amount, Currency, Generation, UnitPrice, UnsignedAmount
from oceanway.contracts.order import ascending, require_equal
from oceanway.contracts.quads import (
    RunExecutionFinalizationConflictFactQuad,
    RunExecutionFinalizationQuad,
    SettlementInputConflictFactQuad,
)
from oceanway.contracts.quads_billing import (
    BillingFinalizationCoordinatorConsumerReceiptQuad,
    BillingFinalizationDecisionQuad,
    BillingFinalizationFactQuad,
    BillingFinalizationTriggerSnapshotQuad,
    BillingFinalizationWorkQuad,
    FinalizationCaseIdentityReservationQuad,
)
from oceanway.contracts.quints import Absent, DimensionKey, SettlementInputQuint, SettlementInputSnapshotItem
from oceanway.contracts.subject import FenceFields
from oceanway.contracts.works.finalization import ResolutionWatermark
from seapost.contracts import Algorithm, ContentAddressed, Digest, EventId, Identifier, Revision, Timestamp

Dimensions = ascending("run_step_id", "execution_attempt_id", "charge_dimension_key")


class Price(Contract):
    """What one unit of a quantity costs under one version of a price book."""

    price_book_ref: Identifier
    price_book_version: Identifier
    quantity_unit: Identifier
    currency: Currency
    unit_price: UnitPrice


class FinalizedDimension(DimensionKey, SettlementInputQuint):
    """One dimension of a settled run: its input and the resulting amount."""

    settlement_dimension_id: Identifier
    amount: UnsignedAmount


class DecisionFinalize(Contract):
    """All settlement inputs are present and priced."""

    state: Literal["finalize"] = "finalize"
    dimensions: Annotated[list[FinalizedDimension], Dimensions]


class ReasonExecutionConflict(RunExecutionFinalizationConflictFactQuad):
    """Execution has conflicting records of the closure."""

    kind: Literal["execution_conflict"] = "execution_conflict"


class ReasonSettlementConflict(SettlementInputConflictFactQuad):
    """Metering has conflicting records of a settlement input."""

    kind: Literal["settlement_conflict"] = "settlement_conflict"


class DecisionReconciliationRequired(Contract):
    """A service has conflicting records. The run cannot be settled until a case is resolved."""

    state: Literal["reconciliation_required"] = "reconciliation_required"
    reason: Annotated[ReasonExecutionConflict | ReasonSettlementConflict, Field(discriminator="kind")]


class BillingFinalizationDecision(
    BillingFinalizationDecisionQuad,
    BillingFinalizationWorkQuad,
    BillingFinalizationTriggerSnapshotQuad,
    ContentAddressed,
    prefix="billingFinalizationDecision",
    outside=("decidedAt",),
):
    """A work item's decision about its run."""

    billing_finalization_operation_id: Identifier
    work_generation: Revision
    outcome: Annotated[DecisionFinalize | DecisionReconciliationRequired, Field(discriminator="state")]
    decided_at: Timestamp


class ClosureEventFields(Contract):
    """The closure event that a finalization is based on (FIN-05)."""

    closure_event_id: EventId
    closure_event_envelope_digest_algorithm_version: Algorithm
    closure_event_envelope_sha256: Digest


class FinalizedMoney(Contract):
    """The reserved amount and how it was used. The settled amount may exceed it."""

    currency: Currency
    reserved_amount: UnsignedAmount
    settled_amount: UnsignedAmount
    released_amount: Amount
    dimensions: Annotated[list[FinalizedDimension], Dimensions]

    @model_validator(mode="after")
    def _balanced(self) -> Self:
        settled = Decimal(self.settled_amount)
        total = money.total(Decimal(one.amount) for one in self.dimensions)
        require_equal(settled, total, "/settledAmount", "sum")
        released = money.difference(Decimal(self.reserved_amount), settled)
        require_equal(Decimal(self.released_amount), released, "/releasedAmount", "sum")
        return self


class BillingFinalizationFact(
    BillingFinalizationFactQuad,
    FenceFields,
    BillingFinalizationWorkQuad,
    BillingFinalizationDecisionQuad,
    ClosureEventFields,
    BillingFinalizationCoordinatorConsumerReceiptQuad,
    FinalizedMoney,
    ContentAddressed,
    prefix="billingFinalizationFact",
    outside=("finalizedAt",),
):
    """A run is settled. `billing.finalization.committed@1` announces this fact."""

    finalization_fence_revision: Revision
    billing_finalization_operation_id: Identifier
    work_generation: Revision
    finalized_at: Timestamp


class FenceClosureApplied(RunExecutionFinalizationQuad, BillingFinalizationCoordinatorConsumerReceiptQuad):
    """The closure recorded on the fence, with the coordinator's receipt."""

    state: Literal["applied"] = "applied"
    closure_event_id: EventId
    event_envelope_digest_algorithm_version: Algorithm
    event_envelope_sha256: Digest


class FencePending(BillingFinalizationWorkQuad):
    """A work item is pending."""

    state: Literal["pending"] = "pending"
    work_generation: Revision
    billing_finalization_operation_id: Identifier


class FenceWaitingForClosure(Contract):
    """The run is still open."""

    state: Literal["waiting_for_closure"] = "waiting_for_closure"


class FenceWaitingForSettlementInput(Contract):
    """The run is closed, but a settlement input is missing."""

    state: Literal["waiting_for_settlement_input"] = "waiting_for_settlement_input"


class FenceReconciliationRequired(FinalizationCaseIdentityReservationQuad):
    """The fence has an open case, and stays in this state until the case is resolved."""

    state: Literal["reconciliation_required"] = "reconciliation_required"
    reconciliation_case_ref: Identifier
    reconciliation_generation: Revision
    expected_resolution_revision: Literal[1]


class FenceFinalized(BillingFinalizationFactQuad):
    """The run is settled."""

    state: Literal["finalized"] = "finalized"


class BillingFinalizationFence(FenceFields):
    """The state of a run's finalization, as billing reports it. It is mutable, so it has no digest."""

    finalization_fence_revision: Revision
    latest_work_generation: Generation
    closure_watermark: Annotated[Absent | FenceClosureApplied, Field(discriminator="state")]
    settlement_watermarks: Annotated[list[SettlementInputSnapshotItem], Dimensions]
    resolution_watermark: ResolutionWatermark
    coordination_state: Annotated[
        FencePending
        | FenceWaitingForClosure
        | FenceWaitingForSettlementInput
        | FenceReconciliationRequired
        | FenceFinalized,
        Field(discriminator="state"),
    ]
