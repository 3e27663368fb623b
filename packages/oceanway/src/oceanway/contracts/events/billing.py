"""Billing's payloads for run finalization and its reconciliation cases (annex B, 3, 10 and 11)."""

from oceanway.contracts.events.base import OwnerEvent
from oceanway.contracts.facts.cases import CaseCauseFields, CaseRequestFields
from oceanway.contracts.facts.finalization import ClosureEventFields, FinalizedMoney
from oceanway.contracts.facts.resolution import ResolutionFields
from oceanway.contracts.quads_billing import (
    BillingFinalizationCoordinatorConsumerReceiptQuad,
    BillingFinalizationDecisionQuad,
    BillingFinalizationFactQuad,
    BillingFinalizationWorkQuad,
    FinalizationCaseIdentityReservationQuad,
    FinalizationReconciliationResolutionAppliedQuad,
)
from oceanway.contracts.subject import FenceFields
from seapost.contracts import Identifier, Revision


class BillingFinalizationCommitted(
    FenceFields,
    BillingFinalizationFactQuad,
    BillingFinalizationDecisionQuad,
    BillingFinalizationWorkQuad,
    ClosureEventFields,
    BillingFinalizationCoordinatorConsumerReceiptQuad,
    FinalizedMoney,
    OwnerEvent,
    type="billing.finalization.committed@1",
    producer="billing",
    aggregate="finalization",
):
    """A run was billed. Every later settlement transition traces back to this event."""

    finalization_fence_revision: Revision
    billing_finalization_operation_id: Identifier
    work_generation: Revision

    def source_fact_key(self) -> str:
        """The finalization fact."""
        return self.billing_finalization_fact_ref


class FinalizationReconciliationCaseRequested(
    CaseRequestFields,
    FinalizationCaseIdentityReservationQuad,
    CaseCauseFields,
    OwnerEvent,
    type="billing.finalization-reconciliation.case-requested@1",
    producer="billing",
    aggregate="finalization_case_request",
):
    """Conflicting records block a run's finalization and require a reconciliation case."""

    def source_fact_key(self) -> str:
        """The decision that requires the case."""
        return self.billing_finalization_decision_ref


class FinalizationReconciliationResolutionAppliedEvent(
    ResolutionFields,
    FinalizationReconciliationResolutionAppliedQuad,
    OwnerEvent,
    type="billing.finalization-reconciliation-resolution.applied@1",
    producer="billing",
    aggregate="finalization_case_resolution",
):
    """A case was resolved. Billing re-evaluates the run and operations closes the case."""

    actor_workforce_principal_id: Identifier

    def source_fact_key(self) -> str:
        """The resolution fact."""
        return self.finalization_reconciliation_resolution_applied_ref
