"""The operations projector: applies nine event types, in any order, to one version (OPS-13, OPS-14, CASE-26).

Within an aggregate, `seapost.projections` keeps the order and records gaps. Events of different aggregates never wait
for each other: the second to arrive checks the link between them, and a mismatch is an `identity_conflict`. Reads from
other services happen before the transaction. If one fails, the event is retried and nothing is written (CASE-30).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from psycopg import Connection

from oceanway.contracts.events import (
    BillingFinalizationCommitted,
    CaseResolutionApplied,
    FinalizationReconciliationCaseRequested,
    FinalizationReconciliationResolutionAppliedEvent,
    LateSettlementCaseRequested,
    LateSettlementCommandResultCommitted,
    RunCreated,
    SettlementTransitionCommitted,
    WalletReserved,
)
from oceanway.contracts.facts.settlement import settlement_dimension_id
from oceanway.contracts.facts.transitions import ExposureOpen, ExposureResolved
from oceanway.contracts.receipts.operations import OperationsProjectionAppliedReceipt
from oceanway.contracts.receipts.registry import RECEIPTS
from oceanway.contracts.release import PROJECTION
from oceanway.pipeline.operations import store_projection as store
from oceanway.pipeline.operations import store_queries
from oceanway.pipeline.operations.projector_cases import CaseHandlers
from oceanway.pipeline.operations.refusals import refuse, refusing
from seapost import Projection
from seapost.projections import CheckResult

if TYPE_CHECKING:
    from oceanway.pipeline.reads.client import Reader
    from seapost import Deciding
    from seapost.projections import SemanticCheck

CONSUMER: Final = "operations_projector"
DESTINATION: Final = "core_operations"


def build_projection(reader: Reader, *, version: str = PROJECTION[1]) -> Projection:
    """The projection with a handler for each event type that operations receives.

    Args:
        reader: reads from billing; a rebuild uses `KeptAnswers`, which makes no calls.
        version: the projection version; each has its own rows.
    """
    projection = new_projection(version)
    plain = Handlers(version)
    projection.on(RunCreated)(plain.run_created)
    projection.on(WalletReserved)(plain.wallet_reserved)
    projection.on(BillingFinalizationCommitted)(plain.finalization_committed)
    projection.on(SettlementTransitionCommitted)(plain.transition_committed)
    projection.on(LateSettlementCaseRequested)(plain.late_case_requested)
    projection.on(LateSettlementCommandResultCommitted)(plain.late_result_committed)
    cases = CaseHandlers(version, reader)
    projection.on(CaseResolutionApplied, prepare=cases.read_chains)(cases.late_case_resolved)
    projection.on(FinalizationReconciliationCaseRequested, prepare=cases.read_decisions)(cases.case_requested)
    projection.on(FinalizationReconciliationResolutionAppliedEvent, prepare=cases.read_resolutions)(cases.case_resolved)
    return projection


def new_projection(version: str) -> Projection:
    """One version of the projection, with its target and receipt type but no handlers."""
    return Projection(
        PROJECTION[0],
        version,
        consumer=CONSUMER,
        destination=DESTINATION,
        receipt=OperationsProjectionAppliedReceipt,
        moment="applied_at",
        receipts=RECEIPTS,
        semantic_check=sense_of(version),
        concurrent=True,  # a wallet's event may be projected before its run's (ORD-03)
    )


def sense_of(version: str) -> SemanticCheck:
    """The semantic check of a view version, which finds errors that counting receipts cannot (ORD-05).

    All versions share the same tables, so a completeness proof cannot use digests of whole tables.
    """

    def check(connection: Connection[Any], /) -> CheckResult:
        return CheckResult(*store_queries.check_view(connection, version=version))

    # Stored proofs identify the check by this module and name.
    check.__module__, check.__qualname__ = "oceanway.operations.projector", "sense_of"
    return check


class Handlers:
    """Handles the events that need no read from another service, with one SQL call each."""

    def __init__(self, version: str) -> None:
        self._version = version

    def run_created(self, transaction: Connection[Any], _event: RunCreated, context: Deciding) -> None:
        """Create the run's summary (OPS-13)."""
        with refusing():
            store.run_created(transaction, version=self._version, envelope=context.envelope)

    def wallet_reserved(self, transaction: Connection[Any], _event: WalletReserved, context: Deciding) -> None:
        """Add the reservation to the run's summary, or store it until the run's event arrives (OPS-14)."""
        with refusing():
            store.wallet_reserved(transaction, version=self._version, envelope=context.envelope)

    def finalization_committed(
        self, transaction: Connection[Any], event: BillingFinalizationCommitted, context: Deciding
    ) -> None:
        """Record a run's finalization, which starts the causal chain of its transitions (CASE-31)."""
        for one in event.dimensions:
            dimension_key = (
                event.billing_reservation_id,
                one.run_step_id,
                one.execution_attempt_id,
                one.charge_dimension_key,
            )
            if one.settlement_dimension_id != settlement_dimension_id(*dimension_key):
                raise refuse("the dimension ID does not match the one derived from its key fields")
        with refusing():
            store.finalization_committed(transaction, version=self._version, envelope=context.envelope)

    def transition_committed(
        self, transaction: Connection[Any], event: SettlementTransitionCommitted, context: Deciding
    ) -> None:
        """Apply a transition of a dimension. It must name the event that directly precedes it (CASE-31, CASE-32).

        The payload's validator checks that the validation operation ID is derived from this step (CASE-33).
        """
        require_cause(event.causation_event_id, context)
        exposure = event.exposure
        is_open = isinstance(exposure, ExposureOpen)
        change = {
            "dimensionId": event.dimension_id,
            "kind": event.kind,
            "fromRevision": event.from_revision,
            "toRevision": event.to_revision,
            "factRef": event.settlement_transition_ref,
            "factDigest": event.settlement_transition_digest,
            "caseRef": exposure.case_ref if isinstance(exposure, ExposureOpen | ExposureResolved) else None,
            "ledgerDelta": event.ledger_delta,
            "waivedDelta": event.waived_delta,
            "exposureAmount": exposure.amount if is_open else "0",
            "validationOperationId": event.validation_operation_id,
        }
        with refusing():
            store.settlement_advance(transaction, version=self._version, envelope=context.envelope, change=change)

    def late_result_committed(
        self, transaction: Connection[Any], event: LateSettlementCommandResultCommitted, context: Deciding
    ) -> None:
        """Apply an operator's charge or waiver as a step of its dimension, like a transition."""
        require_cause(event.causation_event_id, context)
        change = {
            "dimensionId": event.dimension_id,
            "kind": event.action,
            "fromRevision": event.from_revision,
            "toRevision": event.to_revision,
            "factRef": event.late_settlement_command_result_ref,
            "factDigest": event.late_settlement_command_result_digest,
            "caseRef": event.case_ref,
            "ledgerDelta": event.ledger_delta,
            "waivedDelta": event.waived_delta,
            "exposureAmount": "0",
            "actorWorkforcePrincipalId": event.actor_workforce_principal_id,
        }
        with refusing():
            store.settlement_advance(transaction, version=self._version, envelope=context.envelope, change=change)

    def late_case_requested(
        self, transaction: Connection[Any], event: LateSettlementCaseRequested, context: Deciding
    ) -> None:
        """Record the late case that a transition requested when it opened an exposure (CASE-27)."""
        require_cause(event.causation_event_id, context)
        case = {
            "caseRef": event.case_ref,
            "dimensionId": event.dimension_id,
            "revision": event.to_revision,
            "exposureAmount": event.exposure_amount,
            "factRef": event.settlement_transition_ref,
            "factDigest": event.settlement_transition_digest,
        }
        with refusing():
            store.late_requested(transaction, version=self._version, envelope=context.envelope, case=case)


def require_cause(stated: str, context: Deciding) -> None:
    """Require the payload and the envelope to name the same cause (TST-05).

    Raises:
        Reject: they differ.
    """
    if context.received.correlation.causation_id != stated:
        raise refuse("payload and envelope name different causes")
