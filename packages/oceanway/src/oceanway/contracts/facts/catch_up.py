"""The catch-up fence of one dimension, as billing reports it (REF-46)."""

from typing import Annotated, Literal

from pydantic import Field

from oceanway.contracts.base import Contract
from oceanway.contracts.facts.settlement import SettlementDimensionFields
from oceanway.contracts.fields import Generation
from oceanway.contracts.quads import CurrentValidationReceiptQuad
from oceanway.contracts.quads_billing import (
    BillingSettlementCatchUpWorkAttemptBlockedQuad,
    BillingSettlementCatchUpWorkQuad,
)
from oceanway.contracts.quints import Absent, OptionalSettlementInput
from seapost.contracts import Identifier, Revision


class CatchUpActiveWork(BillingSettlementCatchUpWorkQuad):
    """The next work item to process."""

    state: Literal["pending"] = "pending"
    work_generation: Revision
    billing_catch_up_validation_operation_id: Identifier


class CatchUpAwaitingFinalization(Contract):
    """The reservation is not finalized, so catch-up has not started."""

    state: Literal["awaiting_finalization"] = "awaiting_finalization"
    active_work: Absent


class CatchUpPendingVerification(Contract):
    """A work item is pending."""

    state: Literal["pending_verification"] = "pending_verification"
    active_work: CatchUpActiveWork


class CatchUpBlockedOnOwnerConflict(BillingSettlementCatchUpWorkAttemptBlockedQuad):
    """The work item is blocked by conflicting records in metering."""

    state: Literal["blocked_on_owner_conflict"] = "blocked_on_owner_conflict"
    active_work: CatchUpActiveWork


class CatchUpCaughtUp(CurrentValidationReceiptQuad):
    """Metering confirmed that there was no newer settlement input."""

    state: Literal["caught_up"] = "caught_up"
    active_work: Absent


class BillingSettlementCatchUpFence(SettlementDimensionFields):
    """The state of one dimension's catch-up. It is mutable, so it has no digest."""

    settlement_catch_up_fence_revision: Revision
    latest_work_generation: Generation
    highest_observed_input: OptionalSettlementInput
    last_evaluated_input: OptionalSettlementInput
    coordination_state: Annotated[
        CatchUpAwaitingFinalization | CatchUpPendingVerification | CatchUpBlockedOnOwnerConflict | CatchUpCaughtUp,
        Field(discriminator="state"),
    ]
