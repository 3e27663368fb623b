"""Billing's catch-up work items for one dimension, and their outcomes (CAT-13 to CAT-20, REF-46, REF-47)."""

from typing import Annotated, Literal, Self

from pydantic import Field, model_validator

from oceanway.contracts.base import Contract
from oceanway.contracts.facts.settlement import SettlementDimensionFields, settlement_dimension_id
from oceanway.contracts.fields import AttemptNumber, FencingToken, StateVersion
from oceanway.contracts.identity import det, digest_of
from oceanway.contracts.order import require, require_equal
from oceanway.contracts.quads import CurrentValidationReceiptQuad, SettlementInputConflictFactQuad
from oceanway.contracts.quads_billing import (
    BillingSettlementCatchUpWorkAttemptBlockedQuad,
    BillingSettlementCatchUpWorkAttemptFinishedQuad,
    BillingSettlementCatchUpWorkQuad,
    SuccessorBillingSettlementCatchUpWorkQuad,
)
from oceanway.contracts.quints import OptionalSettlementInput, SettlementInputQuint
from oceanway.contracts.subject import AccountFields
from seapost.contracts import Algorithm, ContentAddressed, Digest, Identifier, Revision, Timestamp


class CatchUpBasis(Contract):
    """The starting point and the target of a catch-up."""

    settlement_dimension_id: Identifier
    last_evaluated_input: OptionalSettlementInput
    target_input: SettlementInputQuint
    dimension_state_revision: StateVersion

    def basis_digest(self) -> str:
        """The digest that identifies this basis in the work item and its operation ID."""
        return digest_of(self.to_json())


def billing_catch_up_validation_operation_id(dimension_id: str, work_generation: int, basis_digest: str) -> str:
    """The operation ID of a catch-up work item (REF-47)."""
    return det("billing_catch_up", dimension_id, work_generation, basis_digest)


class BillingSettlementCatchUpWork(
    BillingSettlementCatchUpWorkQuad,
    SettlementDimensionFields,
    ContentAddressed,
    prefix="billingSettlementCatchUpWork",
    outside=("createdAt",),
):
    """One immutable generation of one dimension's catch-up."""

    billing_catch_up_validation_operation_id: Identifier
    work_generation: Revision
    basis: CatchUpBasis
    basis_digest_algorithm_version: Algorithm
    basis_digest: Digest
    created_at: Timestamp

    @model_validator(mode="after")
    def _one_operation(self) -> Self:
        pointer = "/basis/settlementDimensionId"
        require_equal(self.basis.settlement_dimension_id, self.settlement_dimension_id, pointer, "dimension")
        expected = billing_catch_up_validation_operation_id(
            self.settlement_dimension_id, self.work_generation, self.basis_digest
        )
        pointer = "/billingCatchUpValidationOperationId"
        require_equal(self.billing_catch_up_validation_operation_id, expected, pointer, "deterministic_id")
        return self


class CatchUpAttempt(AccountFields, BillingSettlementCatchUpWorkQuad):
    """One started attempt at a catch-up work item."""

    billing_catch_up_validation_operation_id: Identifier
    run_id: Identifier
    run_step_id: Identifier
    execution_attempt_id: Identifier
    charge_dimension_key: Identifier
    work_generation: Revision
    attempt_number: AttemptNumber
    fencing_token: FencingToken

    @property
    def dimension_id(self) -> str:
        """The ID of the work item's settlement dimension."""
        return settlement_dimension_id(
            self.billing_reservation_id, self.run_step_id, self.execution_attempt_id, self.charge_dimension_key
        )


class OutcomeCaughtUp(CurrentValidationReceiptQuad):
    """Metering confirmed to this operation that there is no newer input."""

    state: Literal["caught_up"] = "caught_up"


class OutcomeRebased(SuccessorBillingSettlementCatchUpWorkQuad):
    """The target was evaluated, with or without a transition; the successor must verify it (CAT-19)."""

    state: Literal["transition_applied", "already_evaluated"]
    result_pointer: SettlementInputQuint
    successor_work_generation: Revision
    successor_billing_catch_up_validation_operation_id: Identifier


class OutcomeSuperseded(Contract):
    """A later generation superseded the work item."""

    state: Literal["superseded"] = "superseded"
    superseded_by_work_generation: Revision


CatchUpOutcome = Annotated[OutcomeCaughtUp | OutcomeRebased | OutcomeSuperseded, Field(discriminator="state")]


class BillingSettlementCatchUpWorkAttemptFinished(
    BillingSettlementCatchUpWorkAttemptFinishedQuad,
    CatchUpAttempt,
    ContentAddressed,
    prefix="billingSettlementCatchUpWorkAttemptFinished",
    outside=("finishedAt",),
):
    """The outcome of a catch-up work item. Each item has at most one."""

    outcome: CatchUpOutcome
    finished_at: Timestamp

    @model_validator(mode="after")
    def _later_generation(self) -> Self:
        outcome = self.outcome
        if isinstance(outcome, OutcomeRebased):
            is_next = outcome.successor_work_generation == self.work_generation + 1
            require(is_next, "The successor must be the next generation", "/outcome/successorWorkGeneration", "range")
        if isinstance(outcome, OutcomeSuperseded):
            is_later = outcome.superseded_by_work_generation > self.work_generation
            require(
                is_later,
                "The superseding work item must have a later generation",
                "/outcome/supersededByWorkGeneration",
                "range",
            )
        return self


class CauseSettlementInputOwnerConflict(SettlementInputConflictFactQuad):
    """Metering answered `conflicting`."""

    kind: Literal["settlement_input_owner_conflict"] = "settlement_input_owner_conflict"


class BillingSettlementCatchUpWorkAttemptBlocked(
    BillingSettlementCatchUpWorkAttemptBlockedQuad,
    CatchUpAttempt,
    ContentAddressed,
    prefix="billingSettlementCatchUpWorkAttemptBlocked",
    outside=("blockedAt",),
):
    """Why an attempt was blocked. The work item stays pending; this is not a Finish record (CAT-16)."""

    blocking_cause: CauseSettlementInputOwnerConflict
    blocked_at: Timestamp
