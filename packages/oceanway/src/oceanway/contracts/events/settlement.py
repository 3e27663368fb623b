"""The payloads of billing about one dimension after the finalization (annex B, 4 to 7; CASE-28)."""

from typing import Annotated, Literal, Self

from pydantic import Field, model_validator

from oceanway.contracts.events.base import OwnerEvent
from oceanway.contracts.facts.transitions import (
    LateAction,
    RevisionStep,
    TransitionFields,
    late_settlement_case_ref,
)
from oceanway.contracts.fields import Amount, UnsignedAmount
from oceanway.contracts.order import require_equal
from oceanway.contracts.quads_billing import (
    LateSettlementCommandResultQuad,
    LateSettlementExposureQuad,
    SettlementTransitionQuad,
)
from seapost.contracts import EventId, Identifier


class SettlementTransitionCommitted(
    TransitionFields,
    SettlementTransitionQuad,
    OwnerEvent,
    type="billing.settlement-transition.committed@1",
    producer="billing",
    aggregate="settlement_dimension",
):
    """A newer settlement input changed the state of a charge dimension."""

    def source_fact_key(self) -> str:
        """The transition."""
        return self.settlement_transition_ref


class LateSettlementCaseRequested(
    RevisionStep,
    SettlementTransitionQuad,
    LateSettlementExposureQuad,
    OwnerEvent,
    type="billing.late-settlement-exposure.case-requested@1",
    producer="billing",
    aggregate="late_case_request",
):
    """An account could not cover a late charge, so the exposure needs operator review."""

    case_ref: Identifier
    exposure_amount: UnsignedAmount
    causation_event_id: EventId

    @model_validator(mode="after")
    def _one_case(self) -> Self:
        expected = late_settlement_case_ref(self.dimension_id, self.to_revision)
        require_equal(self.case_ref, expected, "/caseRef", "deterministic_id")
        return self

    def source_fact_key(self) -> str:
        """The exposure record at the opening revision."""
        return self.late_settlement_exposure_ref


class OwnerTransition(SettlementTransitionQuad):
    """A transition brought the exposure to zero."""

    kind: Literal["settlement_transition"] = "settlement_transition"


class OwnerLateCommandResult(LateSettlementCommandResultQuad):
    """An operator's late settlement command closed the exposure."""

    kind: Literal["late_settlement_command_result"] = "late_settlement_command_result"


class CaseResolutionApplied(
    RevisionStep,
    LateSettlementExposureQuad,
    OwnerEvent,
    type="billing.case-resolution.applied@1",
    producer="billing",
    aggregate="late_case_resolution",
):
    """A case's exposure was closed at the given revision."""

    case_ref: Identifier
    owner: Annotated[OwnerTransition | OwnerLateCommandResult, Field(discriminator="kind")]
    causation_event_id: EventId

    def source_fact_key(self) -> str:
        """The exposure record at the closing revision."""
        return self.late_settlement_exposure_ref


class LateSettlementCommandResultCommitted(
    RevisionStep,
    LateSettlementCommandResultQuad,
    LateSettlementExposureQuad,
    OwnerEvent,
    type="billing.late-settlement-command-result.committed@1",
    producer="billing",
    aggregate="settlement_dimension",
):
    """An operator's charge or waiver was applied to a charge dimension."""

    logical_operation_id: Identifier
    case_ref: Identifier
    action: LateAction
    actor_workforce_principal_id: Identifier
    ledger_delta: Amount
    waived_delta: Amount
    causation_event_id: EventId

    def source_fact_key(self) -> str:
        """The command's result."""
        return self.late_settlement_command_result_ref
