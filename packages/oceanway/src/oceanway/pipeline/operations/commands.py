"""The approval chain that resolves a finalization case (ADR-031; CASE-25, REF-41, REF-42).

The steps are request, preview, approval by a second operator, candidate, decision and signed grant. None carries an
amount, a ledger entry or an instruction to ignore the conflict: the only action is to re-evaluate the services' state
(CASE-22). Billing applies the grant, and operations closes the case when it receives billing's event.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, Final, Literal
from uuid import uuid4

from oceanway.contracts.errors import Incomplete, InvalidArgument, NotFound, Stale
from oceanway.contracts.events import FinalizationReconciliationCaseRequested
from oceanway.contracts.facts.resolution import (
    CommandFields,
    FinalizationReconciliationApproval,
    FinalizationReconciliationCandidate,
    FinalizationReconciliationDecision,
    FinalizationReconciliationGrant,
    FinalizationReconciliationRequest,
    InvestigationEvidenceReference,
    references_digest,
    resolution_operation_id,
)
from oceanway.contracts.identity import Quad, det, quad_fields, quad_of
from oceanway.pipeline.operations import chain as chains
from oceanway.pipeline.operations import store_decisions, store_queries
from oceanway.pipeline.operations.chain import Chain, time_or_now
from seapost.internal import barrier, check_canonical, write_timestamp

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
    from psycopg import Connection

APPROVAL_LIFETIME: Final = timedelta(hours=1)
GRANT_LIFETIME_SECONDS_MAX: Final = 300
GRANT_LIFETIME_SECONDS: Final = 60

_COMMAND: Final = tuple(CommandFields.model_fields)
_REQUEST: Final = "finalization_reconciliation_request"
_CANDIDATE: Final = "finalization_reconciliation_candidate"
_DECISION: Final = "finalization_reconciliation_decision"
_BILLING_DECISION: Final = "billing_finalization_decision"


@dataclass(frozen=True, slots=True)
class Preview:
    """The effect of resolving a case: one re-evaluation of the services' current state.

    Attributes:
        decision: billing's decision that requested the case, and that would be made again.
        reason: why it could not settle the run.
        work_generation: the generation of the work item that made the decision; a resolution schedules a later one.
    """

    case_ref: str
    state: str
    run_id: str
    billing_reservation_id: str
    billing_finalization_fence_id: str
    generation: int
    decision: Quad
    reason: str
    work_generation: int
    action: Literal["reevaluate_current_owner_state"] = "reevaluate_current_owner_state"


def preview(connection: Connection[Any], case_ref: str, *, version: str | None = None) -> Preview:
    """Show the effect of resolving this case.

    Raises:
        NotFound: there is no such case.
    """
    state, event = _case(connection, case_ref, version)
    return Preview(
        case_ref=case_ref,
        state=state,
        run_id=event.run_id,
        billing_reservation_id=event.billing_reservation_id,
        billing_finalization_fence_id=event.billing_finalization_fence_id,
        generation=event.reconciliation_generation,
        decision=quad_of(event, _BILLING_DECISION),
        reason=event.reason,
        work_generation=event.triggering_billing_finalization_work_generation,
    )


def request_resolution(
    connection: Connection[Any],
    case_ref: str,
    *,
    actor: str,
    references: Sequence[InvestigationEvidenceReference],
    version: str | None = None,
    now: datetime | None = None,
) -> FinalizationReconciliationRequest:
    """Request the re-evaluation of an open case.

    Raises:
        NotFound: there is no such case.
        Stale: it is not open any more.
        OwnerConflict: a different request is still in progress.
        ContractError: the references are empty, unsorted, repeated or of an unknown type.
    """
    _, event = _open_case(connection, case_ref, version)
    current_time = time_or_now(now)
    operation_id = resolution_operation_id(case_ref, event.reconciliation_generation)
    chain = _chain(connection, operation_id, current_time)
    identity = "finalization_case_identity_reservation"
    names = set(_COMMAND) & FinalizationReconciliationCaseRequested.model_fields.keys()
    request = FinalizationReconciliationRequest.assemble(
        finalization_reconciliation_request_ref=det(_REQUEST, chain.chain_id),
        **{name: getattr(event, name) for name in names - quad_fields(identity, quad_of(event, identity)).keys()},
        **quad_fields(identity, quad_of(event, identity)),
        resolution_revision=1,
        resolution_operation_id=operation_id,
        action="reevaluate_current_owner_state",
        actor_workforce_principal_id=actor,
        investigation_evidence_references=list(references),
        requested_at=write_timestamp(current_time),
    )
    return chains.record(connection, chain, (1, "request"), request, after=None, actor=actor)


def approve(
    connection: Connection[Any],
    case_ref: str,
    *,
    approver: str,
    seen: Quad,
    version: str | None = None,
    now: datetime | None = None,
) -> FinalizationReconciliationApproval:
    """Approve the request of a case for a limited time, after its preview.

    Args:
        approver: an operator other than the requester.
        seen: the decision that the preview showed.

    Raises:
        InvalidArgument: the approver is the requester.
        Stale: the case is not open, or the preview showed another decision.
        Incomplete: there is no request.
    """
    current_time = time_or_now(now)
    chain, event = _running(connection, case_ref, version, current_time)
    request = chain.step("request", FinalizationReconciliationRequest)
    if approver == request.actor_workforce_principal_id:
        raise InvalidArgument("The approver must be different from the requester.")
    if seen != quad_of(event, _BILLING_DECISION):
        raise Stale("The approved decision must match the case's current decision; preview the case again.")
    approval = FinalizationReconciliationApproval.assemble(
        finalization_reconciliation_approval_ref=det("finalization_reconciliation_approval", chain.chain_id),
        **quad_fields(_REQUEST, request.quad()),
        **quad_fields(_BILLING_DECISION, seen),
        approver_workforce_principal_id=approver,
        approved_at=write_timestamp(current_time),
        expires_at=write_timestamp(current_time + APPROVAL_LIFETIME),
    )
    if chain.has("approval"):
        first = chain.step("approval", FinalizationReconciliationApproval)
        if first.approver_workforce_principal_id == approver:
            barrier(connection)
            return first
    return chains.record(connection, chain, (2, "approval"), approval, after=request, actor=approver)


def prepare_candidate(
    connection: Connection[Any], case_ref: str, *, version: str | None = None, now: datetime | None = None
) -> FinalizationReconciliationCandidate:
    """Record the candidate: the resolution as it would be applied.

    Raises:
        Incomplete: the request or its approval is missing.
        Stale: the case is not open.
    """
    current_time = time_or_now(now)
    chain, _ = _running(connection, case_ref, version, current_time)
    request = chain.step("request", FinalizationReconciliationRequest)
    approval = chain.step("approval", FinalizationReconciliationApproval)
    candidate = FinalizationReconciliationCandidate.assemble(
        finalization_reconciliation_candidate_ref=det(_CANDIDATE, chain.chain_id),
        **{name: getattr(request, name) for name in _COMMAND},
        **quad_fields(_REQUEST, request.quad()),
        **quad_fields("finalization_reconciliation_approval", approval.quad()),
        prepared_at=write_timestamp(current_time),
    )
    actor = request.actor_workforce_principal_id
    return chains.record(connection, chain, (3, "candidate"), candidate, after=approval, actor=actor)


def decide(
    connection: Connection[Any],
    case_ref: str,
    *,
    verdict: Literal["granted", "refused"],
    version: str | None = None,
    now: datetime | None = None,
) -> FinalizationReconciliationDecision:
    """Grant or refuse the candidate.

    Raises:
        Incomplete: there is no candidate.
        Stale: the case is not open.
        OwnerConflict: a different decision is recorded.
    """
    current_time = time_or_now(now)
    chain, _ = _running(connection, case_ref, version, current_time)
    request = chain.step("request", FinalizationReconciliationRequest)
    candidate = chain.step("candidate", FinalizationReconciliationCandidate)
    decision = FinalizationReconciliationDecision.assemble(
        finalization_reconciliation_decision_ref=det(_DECISION, chain.chain_id),
        **{name: getattr(candidate, name) for name in _COMMAND},
        **quad_fields(_REQUEST, request.quad()),
        **quad_fields(_CANDIDATE, candidate.quad()),
        verdict=verdict,
        decided_at=write_timestamp(current_time),
    )
    actor = candidate.actor_workforce_principal_id
    return chains.record(connection, chain, (4, "decision"), decision, after=candidate, actor=actor)


@dataclass(frozen=True, slots=True)
class Granted:
    """Everything that the admin command gateway presents to billing. `repr` omits the token."""

    request: FinalizationReconciliationRequest
    candidate: FinalizationReconciliationCandidate
    decision: FinalizationReconciliationDecision
    grant: FinalizationReconciliationGrant
    token: str

    def __repr__(self) -> str:
        return f"Granted(grant={self.grant.finalization_reconciliation_grant_ref!r})"


def mint_grant(
    connection: Connection[Any],
    case_ref: str,
    *,
    key: Ed25519PrivateKey,
    bound_workload: str,
    lifetime_seconds: int = GRANT_LIFETIME_SECONDS,
    version: str | None = None,
    now: datetime | None = None,
) -> Granted:
    """Sign the grant of a granted decision. Repeating the call returns the same grant until it expires.

    Args:
        key: the signing key of operations.
        bound_workload: the workload that will present the command to billing, `sub` of its own token (SEC-14).
        lifetime_seconds: 1 to 300.

    Raises:
        Incomplete: there is no decision, or the candidate was refused.
        InvalidArgument: the lifetime is out of range.
        Stale: the case is not open.
        OwnerConflict: the grant is bound to another workload.
    """
    if not 1 <= lifetime_seconds <= GRANT_LIFETIME_SECONDS_MAX:
        raise InvalidArgument(f"The grant lifetime must be 1 to {GRANT_LIFETIME_SECONDS_MAX} seconds.")
    current_time = time_or_now(now)
    chain, event = _running(connection, case_ref, version, current_time)
    request = chain.step("request", FinalizationReconciliationRequest)
    candidate = chain.step("candidate", FinalizationReconciliationCandidate)
    decision = chain.step("decision", FinalizationReconciliationDecision)
    if decision.verdict != "granted":
        raise Incomplete("The decision refused the candidate.")
    first = chain.step("grant", FinalizationReconciliationGrant) if chain.has("grant") else None
    issued_at = int(current_time.timestamp()) if first is None else first.iat
    grant = FinalizationReconciliationGrant.assemble(
        finalization_reconciliation_grant_ref=det("finalization_reconciliation_grant", chain.chain_id),
        jti=uuid4().hex if first is None else first.jti,
        iss="operations",
        aud="billing",
        sub=bound_workload,
        actor_workforce_principal_id=candidate.actor_workforce_principal_id,
        action=candidate.action,
        request_digest=request.quad().digest,
        candidate_digest=candidate.quad().digest,
        decision_digest=decision.quad().digest,
        case_ref=case_ref,
        generation=event.reconciliation_generation,
        resolution_revision=1,
        investigation_evidence_references_digest=references_digest(candidate.investigation_evidence_references),
        iat=issued_at,
        exp=issued_at + lifetime_seconds if first is None else first.exp,
    )
    actor = candidate.actor_workforce_principal_id
    stored = chains.record(connection, chain, (5, "grant"), grant, after=decision, actor=actor)
    store_decisions.issue_grant(
        connection,
        chain_id=chain.chain_id,
        grant_jti=stored.jti,
        grant_digest=stored.quad().digest,
        expires_at=datetime.fromtimestamp(stored.exp, tz=current_time.tzinfo),
    )
    return Granted(request, candidate, decision, stored, chains.sign_grant(stored, key))


def _case(
    connection: Connection[Any], case_ref: str, version: str | None
) -> tuple[str, FinalizationReconciliationCaseRequested]:
    stored = store_queries.case(connection, version=version, case_ref=case_ref)
    if stored is None:
        raise NotFound("The case does not exist.")
    envelope: Any = check_canonical(stored.request_envelope)
    return stored.state, FinalizationReconciliationCaseRequested.decode(envelope["payload"])


def _open_case(
    connection: Connection[Any], case_ref: str, version: str | None
) -> tuple[str, FinalizationReconciliationCaseRequested]:
    state, event = _case(connection, case_ref, version)
    if state != "open":
        raise Stale("The case is not open any more.")
    return state, event


def _running(
    connection: Connection[Any], case_ref: str, version: str | None, current_time: datetime
) -> tuple[Chain, FinalizationReconciliationCaseRequested]:
    _, event = _open_case(connection, case_ref, version)
    operation_id = resolution_operation_id(case_ref, event.reconciliation_generation)
    return _chain(connection, operation_id, current_time), event


def _chain(connection: Connection[Any], operation_id: str, current_time: datetime) -> Chain:
    def is_over(chain: Chain) -> bool:
        if chain.has("grant"):
            return chain.step("grant", FinalizationReconciliationGrant).exp <= current_time.timestamp()
        if chain.has("decision") and _is_refused(chain):
            return True
        if chain.has("approval"):
            approval = chain.step("approval", FinalizationReconciliationApproval)
            return datetime.fromisoformat(approval.expires_at) <= current_time
        return False

    return chains.current(connection, operation_id, is_over)


def _is_refused(chain: Chain) -> bool:
    return chain.step("decision", FinalizationReconciliationDecision).verdict == "refused"
