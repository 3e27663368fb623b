"""Metering's reads of execution and the gateway (MTR-26 to MTR-29).

The body of a gateway event is read with the accepted event's fields only (`metering_source_event_bootstrap`). A second
read, bound to one operation, validates that the record is still current. The digest of every object is recomputed
before use, and a plain answer never counts as a validation receipt.

| Answer | Result for the work item |
|---|---|
| found, correct digest | the document |
| found, wrong digest or schema | `LocalConflict` |
| conflicting | `OwnerConflicting` |
| not found, superseded, unreadable | `Unavailable`: retry, until a newer event arrives or the owner has committed |
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final

from oceanway.contracts.reads_execution import (
    READ_EXECUTION_ELIGIBILITY_FACT,
    READ_MANIFEST_FOR_AVAILABILITY,
    READ_MANIFEST_FOR_ELIGIBILITY,
    EligibilityFactQuestion,
    ManifestForAvailability,
    ManifestForEligibility,
    ManifestFound,
)
from oceanway.contracts.reads_gateway import (
    READ_GATEWAY_SOURCE_EVENT,
    VALIDATE_GATEWAY_AVAILABILITY_CURRENT,
    VALIDATE_GATEWAY_ROUTE_CURRENT,
    AvailabilityValidation,
    RouteValidation,
    SourceEventQuestion,
)
from oceanway.pipeline.metering.documents import ATTEMPT, QUAD, QUINT, Document, Sealed, part, quad
from oceanway.pipeline.metering.outcomes import LocalConflict, OwnerConflicting, Task, Unavailable, Validation
from oceanway.pipeline.metering.provider_cost import ROUTE
from seapost.contracts import ContentAddressed
from seapost.errors import DigestMismatch, Reject, Retry
from seapost.internal import ALGORITHM, encode, sha256_hex
from seapost.model import ErrorCode

if TYPE_CHECKING:
    from oceanway.pipeline.reads.client import Reader
    from seapost import Arrived

Refused = Unavailable | LocalConflict | OwnerConflicting

_MANIFEST: Final = tuple(f"attemptExecutionManifest{name}" for name in QUAD)
_FACT: Final = tuple(f"executionEligibilityFact{name}" for name in QUAD)
_AVAILABILITY: Final = tuple(f"currentAvailability{name}" for name in QUINT)
_BINDING: Final = tuple(f"attemptRouteBinding{name}" for name in QUAD)
_ROUTE: Final = tuple(f"gatewayRouteSnapshot{name}" for name in QUAD)
_CHAIN: Final = ("executionAttemptId", "gatewayDeploymentId", "providerEvidenceKind", "evidenceDimensionKey")


class Owners:
    """Reads in batches. If an owner cannot be read, the whole batch raises `OwnerUnreadable`."""

    def __init__(self, reader: Reader) -> None:
        self._reader = reader

    def manifests_for_eligibility(self, items: Sequence[Arrived]) -> list[Document | Retry | Reject]:
        """The manifests of eligibility events."""
        names = (*ATTEMPT, *_MANIFEST, *_FACT)
        questions = [
            ManifestForEligibility.decode({**_event(item), **part(item.event.to_json(), names)}) for item in items
        ]
        return [_manifest(one.answer) for one in self._reader.call(READ_MANIFEST_FOR_ELIGIBILITY, questions)]

    def manifests_for_availability(self, items: Sequence[Arrived]) -> list[Document | Retry | Reject]:
        """The manifests of availability events."""
        names = (*_CHAIN, *_MANIFEST, *_AVAILABILITY)
        questions = [
            ManifestForAvailability.decode({**_event(item), **part(item.event.to_json(), names)}) for item in items
        ]
        return [_manifest(one.answer) for one in self._reader.call(READ_MANIFEST_FOR_AVAILABILITY, questions)]

    def eligibility_facts(self, tasks: Sequence[Task]) -> list[Document | Refused]:
        """The eligibility facts that the triggers of these work items name."""
        questions = [
            EligibilityFactQuestion.decode(
                {
                    "executionAttemptId": task.work["executionAttemptId"],
                    **quad("attemptExecutionManifest", task.manifest),
                    **quad("executionEligibilityFact", task.work["laneTrigger"]["eligibility"]),
                }
            )
            for task in tasks
        ]
        found: list[Document | Refused] = []
        for one in self._reader.call(READ_EXECUTION_ELIGIBILITY_FACT, questions):
            answer: Any = one.answer
            match answer.result:
                case "found":
                    found.append(_verified(answer.fact, "eligibility_basis", "eligibility_basis"))
                case "conflicting":
                    found.append(OwnerConflicting(quad("executionEligibilityConflictFact", answer.to_json())))
                case _:
                    found.append(Unavailable("the eligibility fact is not yet visible in the execution service"))
        return found

    def source_events(self, envelopes: Sequence[Document], stages: tuple[str, str]) -> list[Document | Refused]:
        """The bodies of accepted gateway events, keyed by the answer's field names.

        Args:
            envelopes: the accepted events.
            stages: the conflict stages for an unknown schema and for a wrong digest.
        """
        questions = [_source_question(envelope) for envelope in envelopes]
        found: list[Document | Refused] = []
        for one in self._reader.call(READ_GATEWAY_SOURCE_EVENT, questions):
            answer: Any = one.answer
            match answer.result:
                case "found":
                    found.append(_body(answer, stages))
                case "conflicting":
                    found.append(_gateway_conflict(answer))
                case _:
                    found.append(Unavailable("the event's source record is not yet visible in the gateway"))
        return found

    def validate(self, validations: Sequence[Validation]) -> list[Sealed | Refused]:
        """Return a validation receipt for each request, in order, with one call for each of the two purposes."""
        found: dict[int, Sealed | Refused] = {}
        for is_route in (False, True):
            positions = [at for at, one in enumerate(validations) if (one.purpose == ROUTE) is is_route]
            if not positions:
                continue
            asked = [validations[at] for at in positions]
            for at, answer in zip(positions, self._validated(asked, is_route=is_route), strict=True):
                found[at] = _receipt(validations[at], answer)
        return [found[at] for at in range(len(validations))]

    def _validated(self, asked: Sequence[Validation], *, is_route: bool) -> list[Any]:
        answers: list[Any] = []
        if is_route:
            routes = [RouteValidation.decode(_validation(one, (*_BINDING, *_ROUTE))) for one in asked]
            answers.extend(self._reader.call(VALIDATE_GATEWAY_ROUTE_CURRENT, routes))
        else:
            chains = [AvailabilityValidation.decode(_validation(one, _AVAILABILITY)) for one in asked]
            answers.extend(self._reader.call(VALIDATE_GATEWAY_AVAILABILITY_CURRENT, chains))
        return [one.answer for one in answers]


def _event(item: Arrived) -> Document:
    received = item.received
    return {
        "eventId": str(received.event_id),
        "eventType": received.event_type,
        "eventSchemaVersion": received.schema_version,
        "eventEnvelopeDigestAlgorithmVersion": ALGORITHM,
        "eventEnvelopeSha256": item.envelope_sha256,
    }


def _source_question(envelope: Document) -> SourceEventQuestion:
    aggregate = envelope["aggregate"]
    return SourceEventQuestion.decode(
        {
            **part(envelope, ("eventId", "eventType", "eventSchemaVersion")),
            "eventEnvelopeDigestAlgorithmVersion": ALGORITHM,
            "eventEnvelopeSha256": sha256_hex(encode(envelope)),
            "aggregateKind": aggregate["kind"],
            "aggregateId": aggregate["id"],
            "aggregateRevision": aggregate["revision"],
            **part(envelope["payload"], (*_CHAIN, *_MANIFEST, *_BINDING, *_ROUTE, *_AVAILABILITY)),
        }
    )


def _validation(one: Validation, names: Sequence[str]) -> Document:
    return {
        "validationOperationId": one.operation_id,
        "subject": one.subject,
        **part(one.event["payload"], names),
    }


def _manifest(answer: Any) -> Document | Retry | Reject:  # noqa: ANN401 - a union by `result`
    if isinstance(answer, ManifestFound):
        try:
            answer.manifest.verify()
        except DigestMismatch as error:
            return Reject(str(error), code=ErrorCode.DIGEST_CONFLICT)
        return answer.manifest.to_json()
    if answer.result == "conflicting":
        return Reject("The manifest does not match the execution service's record", code=ErrorCode.IDENTITY_CONFLICT)
    return Retry("The manifest is not yet visible in the execution service", code=ErrorCode.OWNER_UNREADABLE)


def _body(answer: Any, stages: tuple[str, str]) -> Document | Refused:  # noqa: ANN401 - the branch `found`
    body: Document = {}
    snapshot = _verified(answer.availability_snapshot, *stages)
    if not isinstance(snapshot, dict):
        return snapshot
    body["availabilitySnapshot"] = snapshot
    if answer.evidence is not None:
        evidence = _verified(answer.evidence, *stages)
        if not isinstance(evidence, dict):
            return evidence
        body["evidence"] = evidence
    if answer.route_cost_binding is not None:
        body["routeCostBinding"] = answer.route_cost_binding.to_json()
    return body


def _verified(value: ContentAddressed, schema_stage: str, digest_stage: str) -> Document | LocalConflict:
    """Return an object's document if its schema is known and its digest matches, or else a conflict."""
    document: Document = value.to_json()
    addressing = value.addressing
    if (document[addressing.schema_version], document[addressing.algorithm]) != (value.schema_version, ALGORITHM):
        return LocalConflict(schema_stage, "schema_unknown", document)
    covered = {name: item for name, item in document.items() if name not in addressing.outside}
    if document[addressing.digest] != sha256_hex(encode(covered)):
        return LocalConflict(digest_stage, "digest_differs", document)
    return document


def _gateway_conflict(answer: Any) -> OwnerConflicting:  # noqa: ANN401 - the branch `conflicting`
    document: Document = answer.conflict.to_json()
    is_binding = document.pop("kind") == "gateway_binding"
    return OwnerConflicting(
        quad("gatewayBindingConflictFact" if is_binding else "gatewayEvidenceConflictFact", document)
    )


def _receipt(asked: Validation, answer: Any) -> Sealed | Refused:  # noqa: ANN401 - a union by `result`
    """Return the receipt if it matches the request exactly."""
    match answer.result:
        case "current":
            document = _verified(answer.receipt, asked.stage, asked.stage)
            if not isinstance(document, dict):
                return document
            stated = (document["purpose"], document["validationOperationId"], document["subject"])
            if (
                stated != (asked.purpose, asked.operation_id, asked.subject)
                or document["validatedQuint"] != asked.validated
            ):
                return LocalConflict(asked.stage, "receipt_differs", document)
            return Sealed(document, encode(document), answer.receipt.quad())
        case "superseded":
            return Unavailable("waiting for a newer event from the source")
        case "conflicting":
            return _gateway_conflict(answer)
        case _:
            return Unavailable("the record to validate is not yet visible in the gateway")
