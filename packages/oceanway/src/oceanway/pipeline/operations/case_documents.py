"""Builds the read requests, checks and documents for finalization case events (CASE-06, CASE-09, CASE-22)."""

from typing import Any, Final

from oceanway.contracts.events import (
    FinalizationReconciliationCaseRequested,
    FinalizationReconciliationResolutionAppliedEvent,
)
from oceanway.contracts.facts.cases import CaseCauseFields, CaseRequestFields, PendingFinalizationCaseSuccessor
from oceanway.contracts.facts.finalization import BillingFinalizationDecision, DecisionReconciliationRequired
from oceanway.contracts.facts.resolution import FinalizationReconciliationResolutionApplied
from oceanway.contracts.identity import ALGORITHM, Quad, det, quad_fields, quad_of
from oceanway.contracts.reads_billing import DecisionForOperations, ResolutionForOperations
from oceanway.pipeline.operations.cases import Case, Request, Resolution
from oceanway.pipeline.operations.refusals import refuse
from oceanway.pipeline.operations.store_projection import KnownGeneration

_REQUEST: Final = tuple(CaseRequestFields.model_fields)
_CAUSE: Final = tuple(CaseCauseFields.model_fields)
_IDENTITY: Final = "finalization_case_identity_reservation"
_RESOLUTION: Final = "finalization_reconciliation_resolution_applied"


def decision_question(event: FinalizationReconciliationCaseRequested) -> DecisionForOperations:
    """The read request for a case's decision, with all the identifiers in the event."""
    return DecisionForOperations(**{name: getattr(event, name) for name in DecisionForOperations.model_fields})


def verify_decision(event: FinalizationReconciliationCaseRequested, decision: BillingFinalizationDecision) -> None:
    """Require billing's decision to match the case request, field by field (CASE-06).

    Raises:
        Reject: an identifier, the work item, the operation or the reason differs.
    """
    outcome = decision.outcome
    fits = (
        decision.quad() == quad_of(event, "billing_finalization_decision")
        and decision.billing_finalization_operation_id == event.billing_finalization_operation_id
        and quad_of(decision, "billing_finalization_work") == quad_of(event, "triggering_billing_finalization_work")
        and decision.work_generation == event.triggering_billing_finalization_work_generation
        and isinstance(outcome, DecisionReconciliationRequired)
        and outcome.reason.kind == event.reason
    )
    if not fits:
        raise refuse("the billing decision does not request this case")


def resolution_question(event: FinalizationReconciliationResolutionAppliedEvent) -> ResolutionForOperations:
    """The read request for a resolution, with all the identifiers in the event."""
    return ResolutionForOperations(**{name: getattr(event, name) for name in ResolutionForOperations.model_fields})


def verify_resolution(
    event: FinalizationReconciliationResolutionAppliedEvent, fact: FinalizationReconciliationResolutionApplied
) -> None:
    """Require billing's fact to match the event, field by field.

    Raises:
        Reject: a field differs.
    """
    stated = ResolutionForOperations.model_fields.keys() - quad_fields(_RESOLUTION, fact.quad()).keys()
    fits = fact.quad() == quad_of(event, _RESOLUTION) and all(
        getattr(fact, name) == getattr(event, name) for name in stated
    )
    if not fits:
        raise refuse("the billing resolution does not match this event")


def known_requests(known: list[KnownGeneration]) -> dict[int, Request]:
    """The requests of a fence by generation."""
    return {
        one.generation: Request(one.request_event_id, one.case_ref)
        for one in known
        if one.request_event_id is not None and one.case_ref is not None
    }


def known_resolutions(known: list[KnownGeneration]) -> dict[int, Resolution]:
    """The resolutions of a fence by generation."""
    return {
        one.generation: Resolution(one.resolution_event_id, one.fact_ref, one.fact_digest)
        for one in known
        if one.resolution_event_id is not None and one.fact_ref is not None and one.fact_digest is not None
    }


def pending_successor(
    event: FinalizationReconciliationCaseRequested,
    predecessor: Quad,
    *,
    event_id: str,
    envelope: bytes,
    envelope_sha256: str,
    recorded_at: str,
) -> PendingFinalizationCaseSuccessor:
    """The pending successor that represents this request until its predecessor is resolved (CASE-09)."""
    return PendingFinalizationCaseSuccessor.assemble(
        pending_finalization_case_successor_ref=det("pending_finalization_case_successor", event_id),
        **{name: getattr(event, name) for name in (*_REQUEST, *_CAUSE)},
        **quad_fields(_IDENTITY, quad_of(event, _IDENTITY)),
        **quad_fields("predecessor_finalization_case_identity_reservation", predecessor),
        case_requested_event_id=event_id,
        case_requested_envelope_digest_algorithm_version=ALGORITHM,
        case_requested_envelope_sha256=envelope_sha256,
        case_requested_envelope=envelope.decode(),
        recorded_at=recorded_at,
    )


def row_of(case: Case) -> dict[str, Any]:
    """A case in the form that `case_materialise` takes."""
    ended, follows = case.ended_by, case.follows
    return {
        "generation": case.generation,
        "state": case.state,
        "case_ref": case.request.case_ref,
        "request_event_id": str(case.request.event_id),
        "resolution_event_id": None if ended is None else str(ended.event_id),
        "fact_ref": None if ended is None else ended.fact_ref,
        "fact_digest": None if ended is None else ended.fact_digest,
        "consumed_by_event_id": None if follows is None else str(follows.event_id),
        "consumed_by_fact_ref": None if follows is None else follows.fact_ref,
        "consumed_by_fact_digest": None if follows is None else follows.fact_digest,
    }
