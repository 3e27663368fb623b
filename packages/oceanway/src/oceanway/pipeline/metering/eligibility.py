"""Decides whether an attempt is billable, and for which quantities. Pure (RCP-32, REF-29, REF-32, AMB-21, AMB-49).

| Execution result | Usage reports | Outcome |
|---|---|---|
| none yet | – | waiting for execution |
| not dispatched, or failed | not read | not billable, quantity `0` |
| succeeded | one is missing or pending | waiting for usage |
| succeeded | one is conflicting | blocked |
| succeeded | one is not reported or unavailable | not billable, quantity `0` |
| succeeded | all available | billable with these quantities |

A conflict takes precedence over waiting, and waiting over a decision. With `policy.charge_failed_attempts`, a failed
attempt that has a report for every usage dimension is treated as successful.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from oceanway.contracts.identity import det, digest_of
from oceanway.pipeline.metering.documents import QUAD, Document, part, quad, quint
from oceanway.pipeline.metering.lanes import USAGE_SOURCE
from oceanway.pipeline.metering.outcomes import (
    LocalConflict,
    OwnerConflicting,
    Task,
    Validation,
    Waiting,
    same_identity,
)

VALIDATION: Final = "metering_availability_validation"

_ABSENT: Final = {"not_reported": "usage_not_reported", "unavailable": "usage_unavailable"}
_FACT_IDENTITY: Final = (
    "tenantKind",
    "tenantId",
    "workspaceId",
    "projectId",
    "billingAccountId",
    "billingReservationId",
    "runId",
    "runStepId",
    "executionAttemptId",
    *(f"attemptExecutionManifest{name}" for name in QUAD),
)


@dataclass(frozen=True, slots=True)
class Basis:
    """The inputs of a decision, taken only from decoded event bodies (MTR-28).

    Attributes:
        decision: the resulting branch of the decision document, by wire name.
        usage: quantity and unit by usage dimension; empty unless billable.
        validations: the records that the gateway must confirm as current.
    """

    document: Document
    digest: str
    decision: Document
    usage: Mapping[str, tuple[str, str]]
    validations: Sequence[Validation]


def is_known(task: Task) -> bool:
    """Whether the trigger names an eligibility fact."""
    return bool(task.work["laneTrigger"]["eligibility"]["state"] == "present")


def decide_from_fact(
    task: Task, fact: Document, *, charge_failed: bool = False
) -> LocalConflict | Waiting | Basis | None:
    """Decide from the eligibility fact alone. Return None if usage must be read."""
    eligibility = task.work["laneTrigger"]["eligibility"]
    if quad("executionEligibilityFact", fact) != quad("executionEligibilityFact", eligibility):
        return LocalConflict("eligibility_basis", "digest_differs", fact)
    if part(fact, _FACT_IDENTITY) != part(task.manifest, _FACT_IDENTITY):
        return LocalConflict("eligibility_basis", "identity_differs", fact)
    disposition = fact["disposition"]
    if disposition["kind"] == "not_dispatched":
        return _basis(task, [], "not_dispatched", {})
    binding = task.manifest["gatewayBinding"]
    names = ("gatewayDeploymentId", *(f"attemptRouteBinding{name}" for name in QUAD))
    if part(disposition, names) != part(binding, names):
        return LocalConflict("eligibility_basis", "manifest_differs", fact)
    is_reported = all(source_key in task.envelopes for source_key in needed(task))
    if disposition["result"]["state"] == "failed" and not (charge_failed and is_reported):
        return _basis(task, [], "attempt_failed", {})
    if not is_reported:
        return Waiting("gateway_usage")
    return None


def needed(task: Task) -> list[tuple[str, str, str]]:
    """Return the usage sources that the attempt's charges need, sorted."""
    deployment = task.manifest["gatewayBinding"].get("gatewayDeploymentId", "")
    keys = {item["usageDimensionKey"] for item in task.manifest["chargeDimensions"]}
    return [(USAGE_SOURCE, deployment, key) for key in sorted(keys)]


def decide_from_usage(task: Task, bodies: Sequence[Document]) -> LocalConflict | OwnerConflicting | Waiting | Basis:
    """Decide a successful attempt from the bodies of its usage sources."""
    states: list[str] = []
    for source_key, body in zip(needed(task), bodies, strict=True):
        problem = _check_body(task.envelopes[source_key]["payload"], body)
        if problem is not None:
            return problem
        states.append(body["availabilitySnapshot"]["availability"]["state"])
    if "pending" in states:
        return Waiting("gateway_usage")
    reason = next((_ABSENT[state] for state in _ABSENT if state in states), None)
    usage = {
        source_key[2]: (body["evidence"]["value"], body["evidence"]["unit"])
        for source_key, body in zip(needed(task), bodies, strict=True)
        if reason is None
    }
    return _basis(task, bodies, reason, usage)


def _check_body(payload: Document, body: Document) -> LocalConflict | OwnerConflicting | None:
    snapshot = body["availabilitySnapshot"]
    if not same_identity(payload, snapshot):
        return LocalConflict("eligibility_basis", "identity_differs", snapshot)
    availability = snapshot["availability"]
    if availability["state"] == "conflicting":
        return OwnerConflicting(quad("gatewayEvidenceConflictFact", availability))
    if availability["state"] != "available":
        return None
    evidence = body.get("evidence")
    if evidence is None:
        return LocalConflict("eligibility_basis", "evidence_missing", snapshot)
    if (
        quad("gatewayEvidence", evidence) != quad("gatewayEvidence", availability)
        or evidence["kind"] != payload["providerEvidenceKind"]
        or evidence["dimension"] != payload["evidenceDimensionKey"]
    ):
        return LocalConflict("eligibility_basis", "identity_differs", evidence)
    return None


def _basis(task: Task, bodies: Sequence[Document], reason: str | None, usage: Mapping[str, tuple[str, str]]) -> Basis:
    payloads = [task.envelopes[source_key]["payload"] for source_key in needed(task)] if bodies else []
    document: Document = {
        **quad("executionEligibilityFact", task.work["laneTrigger"]["eligibility"]),
        **quad("attemptExecutionManifest", task.manifest),
        "usage": [_usage_item(payload, body) for payload, body in zip(payloads, bodies, strict=True)],
    }
    digest = digest_of(document)
    decision = {"state": "billable"} if reason is None else {"state": "not_billable", "reasonCode": reason}
    source_keys = needed(task) if bodies else []
    return Basis(
        document,
        digest,
        decision,
        usage,
        [_validation(task.envelopes[source_key], digest) for source_key in source_keys],
    )


def _usage_item(payload: Document, body: Document) -> Document:
    availability = body["availabilitySnapshot"]["availability"]
    evidence: Document = {"state": "none"}
    if availability["state"] == "available":
        evidence = {"state": "present", **quad("gatewayEvidence", availability)}
    return {
        **part(payload, ("gatewayDeploymentId", "evidenceDimensionKey")),
        **quint("currentAvailability", payload),
        "evidence": evidence,
    }


def _validation(envelope: Document, basis_digest: str) -> Validation:
    payload: Document = envelope["payload"]
    subject = chain_subject(payload)
    return Validation(
        VALIDATION,
        "availability_validation_receipt",
        det("validation", VALIDATION, subject, basis_digest),
        envelope,
        subject,
        validated_of("currentAvailability", payload),
    )


def chain_subject(payload: Document) -> Document:
    """Return an availability chain as the subject of a validation."""
    names = ("executionAttemptId", "gatewayDeploymentId", "providerEvidenceKind", "evidenceDimensionKey")
    return {"kind": "gateway_availability", **part(payload, names)}


def validated_of(prefix: str, document: Mapping[str, Any]) -> Document:
    """Return a quad or quint in the form that validation receipts use."""
    fields = {
        "ref": document[f"{prefix}Ref"],
        "schemaVersion": document[f"{prefix}SchemaVersion"],
        "digestAlgorithmVersion": document[f"{prefix}DigestAlgorithmVersion"],
        "digest": document[f"{prefix}Digest"],
    }
    version = document.get(f"{prefix}StateVersion")
    return fields if version is None else {**fields, "stateVersion": version}
