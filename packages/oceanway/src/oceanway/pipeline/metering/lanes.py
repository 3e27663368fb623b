"""Decides how an event changes its lane, from the state read under the fence's lock. Pure (A.3, A.4).

| The watermark of the event's source | Decision |
|---|---|
| lower, or none | `advanced`: next generation, from any state; a started work item is finished as superseded |
| higher | `already_observed`: no change; the receipt records the lane's state |
| equal, same event | `already_observed` |
| equal, other event or digest | conflict (MTR-07) |
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, Literal

from oceanway.contracts.errors import OwnerConflict
from oceanway.contracts.identity import ALGORITHM, det, digest_of
from oceanway.contracts.works.metering import MeteringInputWork, MeteringInputWorkAttemptFinished
from oceanway.pipeline.metering.documents import QUAD, TENANT, Document, Sealed, part, quad, read, seal

ELIGIBILITY: Final = "eligibility_and_settlement_input"
COST: Final = "provider_cost"

ELIGIBILITY_SOURCE: Final = "execution_eligibility"
USAGE_SOURCE: Final = "provider_usage"
COST_SOURCE: Final = "provider_cost"

NO_WORK: Final[Document] = {"state": "none"}

Outcome = Literal["advanced", "already_observed"]


@dataclass(frozen=True, slots=True)
class Source:
    """The latest version of one source of an attempt.

    Attributes:
        kind: `execution_eligibility`, `provider_usage` or `provider_cost`.
        gateway_deployment_id, dimension_key: empty for execution.
        identity: schema version, algorithm, digest and reference, by the last part of their wire names.
    """

    kind: str
    gateway_deployment_id: str
    dimension_key: str
    state_version: int
    identity: tuple[str, ...]
    event_id: str

    @property
    def key(self) -> tuple[str, str, str]:
        """The key of this source within its attempt."""
        return self.kind, self.gateway_deployment_id, self.dimension_key

    def fields(self, prefix: str) -> Document:
        """The quad under this prefix, by wire names."""
        return {f"{prefix}{name}": value for name, value in zip(QUAD, self.identity, strict=True)}


@dataclass(frozen=True, slots=True)
class Advance:
    """The documents to write when an event advances its lane."""

    work: Sealed
    state: Document
    superseded: Sealed | None
    expected_revision: int


def source_of(envelope: Mapping[str, Any]) -> Source:
    """The source of an accepted event."""
    payload = envelope["payload"]
    event_id = str(envelope["eventId"])
    if envelope["eventType"] == "execution.attempt-eligibility.finalized@1":
        identity = tuple(payload[f"executionEligibilityFact{name}"] for name in QUAD)
        return Source(ELIGIBILITY_SOURCE, "", "", envelope["aggregate"]["revision"], identity, event_id)
    return Source(
        payload["providerEvidenceKind"],
        payload["gatewayDeploymentId"],
        payload["evidenceDimensionKey"],
        payload["currentAvailabilityStateVersion"],
        tuple(payload[f"currentAvailability{name}"] for name in QUAD),
        event_id,
    )


def watermark_of(row: Mapping[str, Any]) -> Source:
    """Parse a stored watermark."""
    return Source(
        row["source_kind"],
        row["gateway_deployment_id"],
        row["dimension_key"],
        row["state_version"],
        (row["ref"], row["schema_version"], row["digest_algorithm_version"], row["digest"]),
        row["event_id"],
    )


def lane_of(source: Source) -> Document:
    """Return a source's lane: a cost lane for cost, and otherwise the eligibility lane (RCP-15 to RCP-17)."""
    if source.kind != COST_SOURCE:
        return {"kind": ELIGIBILITY}
    return {
        "kind": COST,
        "gatewayDeploymentId": source.gateway_deployment_id,
        "sourceEvidenceDimensionKey": source.dimension_key,
    }


def observe(source: Source, watermarks: Sequence[Source]) -> Outcome:
    """Compare an event with the watermark of its source (AMB-36).

    Raises:
        OwnerConflict: the watermark has the same version from another event or with another digest.
    """
    known = next((watermark for watermark in watermarks if watermark.key == source.key), None)
    if known is None or known.state_version < source.state_version:
        return "advanced"
    if known.state_version == source.state_version and known != source:
        raise OwnerConflict("Another event reported different content for this source version.")
    return "already_observed"


def trigger_of(lane: Mapping[str, Any], sources: Sequence[Source]) -> Document:
    """Build the trigger of a lane's work item from all its watermarks (REF-28, AMB-46)."""
    if lane["kind"] == COST:
        [cost] = sources
        return {
            **part(lane, ("gatewayDeploymentId", "sourceEvidenceDimensionKey")),
            **cost.fields("costAvailability"),
            "costAvailabilityStateVersion": cost.state_version,
            "sourceEventId": cost.event_id,
        }
    eligibility = next((one for one in sources if one.kind == ELIGIBILITY_SOURCE), None)
    usage = sorted((one for one in sources if one.kind == USAGE_SOURCE), key=lambda one: one.key)
    return {
        "eligibility": {"state": "none"}
        if eligibility is None
        else {
            "state": "present",
            **eligibility.fields("executionEligibilityFact"),
            "sourceEventId": eligibility.event_id,
        },
        "usage": [
            {
                "gatewayDeploymentId": one.gateway_deployment_id,
                "evidenceDimensionKey": one.dimension_key,
                **one.fields("currentAvailability"),
                "currentAvailabilityStateVersion": one.state_version,
            }
            for one in usage
        ],
    }


def advance(
    source: Source,
    watermarks: Sequence[Source],
    lane: Mapping[str, Any] | None,
    active_work: bytes | None,
    *,
    manifest: Mapping[str, Any],
    now: str,
) -> Advance:
    """Build the next generation of a lane for this event."""
    generation = 1 if lane is None else lane["latest_work_generation"] + 1
    sources = [*(watermark for watermark in watermarks if watermark.key != source.key), source]
    lane_fields, attempt = lane_of(source), manifest["executionAttemptId"]
    trigger = trigger_of(lane_fields, sources)
    digest = digest_of(trigger)
    work = seal(
        MeteringInputWork,
        {
            **part(manifest, TENANT),
            "meteringInputWorkRef": det("metering_work", attempt, lane_fields, generation),
            "meteringInputWorkOperationId": det("metering_input_work", attempt, lane_fields, generation, digest),
            "executionAttemptId": attempt,
            "workGeneration": generation,
            "lane": lane_fields,
            "laneTrigger": trigger,
            "laneTriggerDigestAlgorithmVersion": ALGORITHM,
            "laneTriggerDigest": digest,
            "createdAt": now,
        },
    )
    replaced = None
    if lane is not None and active_work is not None and lane["attempt_number"] > 0:
        replaced = superseded(read(active_work), lane["attempt_number"], lane["fencing_token"], now)
    return Advance(work, pending(work.document), replaced, generation - 1)


def work_fields(work: Mapping[str, Any]) -> Document:
    """Return the generation, operation and quad of a work item, as lane states name them."""
    return {**part(work, ("workGeneration", "meteringInputWorkOperationId")), **quad("meteringInputWork", work)}


def active(work: Mapping[str, Any]) -> Document:
    """Return the `activeWork` value for a work item."""
    return {"state": "pending", **work_fields(work)}


def pending(work: Mapping[str, Any]) -> Document:
    """Return the state of a lane whose newest work item is pending (RCP-23)."""
    return {"state": "pending", "activeWork": active(work)}


def superseded(work: Mapping[str, Any], attempt_number: int, token: int, now: str) -> Sealed:
    """Build the Finish of a superseded work item. Consumer and worker build the same one (MTR-11 to MTR-13)."""
    outcome = {
        "kind": work["lane"]["kind"],
        "state": "superseded",
        "supersededByWorkGeneration": work["workGeneration"] + 1,
    }
    return finish(work, attempt_number, token, outcome, now)


def finish(work: Mapping[str, Any], attempt_number: int, token: int, outcome: Document, now: str) -> Sealed:
    """Build a work item's only Finish (MTR-10)."""
    fields = {
        "meteringInputWorkAttemptFinishedRef": det("metering_work_finish", work["meteringInputWorkRef"]),
        **attempt_fields(work, attempt_number, token),
        "outcome": outcome,
        "finishedAt": now,
    }
    return seal(MeteringInputWorkAttemptFinished, fields)


def attempt_fields(work: Mapping[str, Any], attempt_number: int, token: int) -> Document:
    """Return the fields that Finish and Blocked records share."""
    return {
        **work_fields(work),
        "executionAttemptId": work["executionAttemptId"],
        "lane": work["lane"],
        **part(work, ("laneTriggerDigestAlgorithmVersion", "laneTriggerDigest")),
        "attemptNumber": attempt_number,
        "fencingToken": str(token),
    }
