"""A leased work item and the possible outcomes of evaluating it."""

from dataclasses import dataclass, field
from typing import Any, Literal

from oceanway.contracts.identity import digest_of
from oceanway.pipeline.metering.documents import Document, Sealed, part, read
from oceanway.pipeline.metering.store import Claim

WaitingFor = Literal["execution_eligibility", "gateway_usage"]


@dataclass(frozen=True, slots=True)
class Task:
    """A leased work item with its documents parsed.

    Attributes:
        envelopes: the accepted events of its trigger, by source kind, deployment and dimension.
        pointers: the current snapshots of its attempt with their decisions, by charge dimension.
    """

    work: Document
    manifest: Document
    envelopes: dict[tuple[str, str, str], Document]
    pointers: dict[str, Document]
    attempt_number: int
    token: int

    @property
    def ref(self) -> str:
        """The work item's reference."""
        return str(self.work["meteringInputWorkRef"])


def task_of(claim: Claim) -> Task:
    """Parse the documents of a claim."""
    envelopes: dict[tuple[str, str, str], Document] = {}
    for data in claim.envelopes:
        envelope = read(data)
        payload = envelope["payload"]
        kind = payload.get("providerEvidenceKind", "execution_eligibility")
        source_key = (kind, payload.get("gatewayDeploymentId", ""), payload.get("evidenceDimensionKey", ""))
        envelopes[source_key] = envelope
    pointers = {row["snapshot"]["chargeDimensionKey"]: row for row in claim.pointers}
    return Task(read(claim.work), read(claim.manifest), envelopes, pointers, claim.attempt_number, claim.fencing_token)


@dataclass(frozen=True, slots=True)
class Unavailable:
    """An owner cannot answer yet. The work item is retried, and nothing is written (MTR-39)."""

    reason: str


@dataclass(frozen=True, slots=True)
class Waiting:
    """The eligibility fact or a usage report is missing. Its event will create the next generation."""

    waiting_for: WaitingFor


@dataclass(frozen=True, slots=True)
class OwnerConflicting:
    """An owner reports conflicting claims about one of its facts.

    Attributes:
        fact: the quad of its conflict fact, by wire names.
    """

    fact: Document


@dataclass(frozen=True, slots=True)
class LocalConflict:
    """Metering cannot build a valid fact from the owners' answers, and a retry would not change that.

    Attributes:
        candidate: the refused value; only its digest is stored.
    """

    stage: str
    reason: str
    candidate: Any

    @property
    def digest(self) -> str:
        """The digest of the refused candidate."""
        return digest_of(self.candidate)


@dataclass(frozen=True, slots=True)
class Validation:
    """A request that the gateway confirm a record as current, for one operation (MTR-28).

    Attributes:
        stage: the stage to report if the receipt conflicts.
        event: the accepted event that names the record.
        subject, validated: values that the receipt must repeat.
    """

    purpose: str
    stage: str
    operation_id: str
    event: Document
    subject: Document
    validated: Document


@dataclass(frozen=True, slots=True)
class Applied:
    """The result of a completed eligibility work item.

    Attributes:
        snapshots, envelopes: those of the dimensions that changed, in the order of dimensions.
        items: the current snapshot of every charge dimension afterwards.
    """

    decision: Sealed
    receipts: list[bytes]
    meter_events: list[Sealed]
    snapshots: list[Sealed]
    envelopes: list[bytes]
    items: list[Document] = field(default_factory=list[Document])


@dataclass(frozen=True, slots=True)
class Processed:
    """The result of a completed cost work item.

    Attributes:
        processing: the processing fact.
        fact: the cost fact; only available evidence has one.
    """

    processing: Sealed
    fact: Sealed | None
    receipts: list[bytes]


Conflict = OwnerConflicting | LocalConflict
Outcome = Waiting | OwnerConflicting | LocalConflict | Applied | Processed

BODY_IDENTITY = (
    "executionAttemptId",
    "gatewayDeploymentId",
    "providerEvidenceKind",
    "evidenceDimensionKey",
    *(
        f"{prefix}{name}"
        for prefix in ("attemptExecutionManifest", "attemptRouteBinding", "gatewayRouteSnapshot")
        for name in ("Ref", "SchemaVersion", "DigestAlgorithmVersion", "Digest")
    ),
)


def same_identity(payload: Document, snapshot: Document) -> bool:
    """Whether a snapshot matches its event in key, bindings and the complete quint."""
    return part(payload, BODY_IDENTITY) == part(snapshot, BODY_IDENTITY) and all(
        payload[f"currentAvailability{name}"] == snapshot[f"gatewayEvidenceAvailabilitySnapshot{name}"]
        for name in ("Ref", "SchemaVersion", "DigestAlgorithmVersion", "Digest", "StateVersion")
    )
