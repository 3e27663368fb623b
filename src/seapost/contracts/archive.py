"""The formats of restore archives and restore drill evidence (RET-05, RET-07, REF-55).

An archive is a directory of compressed JSON Lines files. Each line is `{"envelope":…,"facts":…}`: the stored canonical
envelope, byte for byte, and one of the `…Facts` models below. An archive is valid only once it has a manifest.
"""

from typing import Annotated, ClassVar, Final, Literal, Self

from pydantic import Field

from seapost.contracts.canonical import canonicalise, encode
from seapost.contracts.contract import Contract
from seapost.contracts.examination import DocumentLimits
from seapost.contracts.fields import Algorithm, Count, Digest, Label, Name, Timestamp, Version

SourceKind = Literal["event", "accepted_event"]
SourceId = Annotated[str, Field(pattern=r"^[a-z0-9][a-z0-9._-]{0,99}$")]
FileName = Annotated[str, Field(pattern=r"^[a-z0-9][a-z0-9._-]{0,99}$")]
Positive = Annotated[int, Field(ge=1, le=2**53 - 1)]
_Uuid = Annotated[str, Field(pattern=r"^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$")]
_Text = Annotated[str, Field(min_length=1, max_length=200)]

FACTS_LIMITS: Final = DocumentLimits(bytes_max=67_108_864, items_max=5_000_000)
"""Large, because an event may have been retried for months and every attempt is archived."""

MANIFEST_LIMITS: Final = DocumentLimits(bytes_max=16_777_216, items_max=1_000_000)


class _Large(Contract):
    """A document that may exceed the default size limits."""

    limits: ClassVar[DocumentLimits]

    @classmethod
    def read(cls, text: bytes) -> Self:
        """Decode a document written by any release. Raises the same errors as `decode`."""
        return cls._decode_value(*canonicalise(text, limits=cls.limits))


class SourceDigest(Contract):
    """The digest of an archive's events: SHA-256 over the digests of groups of 10,000 events.

    A group's digest covers the ID (16 bytes) and envelope digest (32 bytes) of each event, in ID order. It does not
    depend on how the events are divided into files.
    """

    kind: Literal["members"] = "members"
    algorithm_version: Literal["sha256-groups-v1"] = "sha256-groups-v1"
    sha256: Digest


class ArchivedDefinition(Contract):
    """The quad of the delivery set definition under which an archived event was appended."""

    delivery_set_version: Label
    delivery_set_definition_schema_version: Version
    delivery_set_definition_digest_algorithm_version: Algorithm
    delivery_set_definition_digest: Digest


class ArchiveFile(Contract):
    """The manifest entry of one archive file."""

    name: FileName
    bytes: Positive
    sha256: Digest
    lines: Positive


class ArchiveManifest(_Large):
    """The file that is written last and marks an archive as complete."""

    limits: ClassVar[DocumentLimits] = MANIFEST_LIMITS

    source_kind: SourceKind
    source_id: SourceId
    source_digest: SourceDigest
    count: Positive
    definition_quads: list[ArchivedDefinition]
    created_at: Timestamp
    files: Annotated[list[ArchiveFile], Field(min_length=1)]

    def canonical(self) -> bytes:
        """The RFC 8785 bytes of the document."""
        return encode(self.to_json(), limits=self.limits)


class AttemptFinish(Contract):
    """How an attempt ended."""

    finished_at: Timestamp
    outcome: Literal["acknowledged", "retryable", "non_retryable", "lease_expired_unknown"]
    error_code: Annotated[str, Field(max_length=100)] | None = None
    error_ref: Annotated[str, Field(max_length=100)] | None = None


class ArchivedAttempt(Contract):
    """One delivery attempt."""

    attempt_id: Positive
    attempt_number: Positive
    token: _Uuid
    owner: Annotated[str, Field(min_length=1, max_length=64)]
    started_at: Timestamp
    finish: AttemptFinish | None = None


class ArchivedAcknowledgement(Contract):
    """A delivery's acknowledgement; `receipt` is the digested text, if the archiving database had it."""

    attempt_id: Positive
    acknowledged_at: Timestamp
    receipt_ref: Annotated[str, Field(min_length=1, max_length=200)]
    receipt_digest: Digest
    receipt: str | None = None


class ArchivedDelivery(Contract):
    """One delivery with its full history. Only a retired delivery has no acknowledgement."""

    destination: Name
    created_at: Timestamp
    attempts: list[ArchivedAttempt]
    acknowledgement: ArchivedAcknowledgement | None = None


class ArchivedAuthorization(Contract):
    """The authorization under which an operator created a generation."""

    authorization_id: _Uuid
    operator_name: _Text
    case_id: _Text
    destination: Name | None = None
    granted_by: _Text
    granted_login: _Text
    granted_at: Timestamp
    expires_at: Timestamp


class ArchivedQuarantine(Contract):
    """A quarantine record."""

    attempt_id: Positive
    quarantined_at: Timestamp
    reason: _Text
    error_ref: _Text | None = None
    reviewed_at: Timestamp | None = None
    case_id: _Text | None = None


class ArchivedRedelivery(Contract):
    """A later generation of a delivery. `quarantine` is the record of the previous generation."""

    destination: Name
    generation: Positive
    job_id: _Uuid
    authorization: ArchivedAuthorization
    quarantine: ArchivedQuarantine | None = None
    created_at: Timestamp
    finished_at: Timestamp
    outcome: Literal["acknowledged", "quarantined", "retired"]
    attempt_id: Positive | None = None
    receipt_ref: _Text | None = None
    receipt_digest: Digest | None = None


class ArchivedCancellation(Contract):
    """The application cancelled the event, or replaced it with another."""

    cancelled_at: Timestamp
    replaced_by: _Uuid | None = None


class EventFacts(_Large):
    """The archived metadata of an event that was appended in the archiving database."""

    limits: ClassVar[DocumentLimits] = FACTS_LIMITS

    created_at: Timestamp
    delivery_set_definition_digest: Digest
    deliveries: list[ArchivedDelivery]
    published_at: Timestamp | None = None
    redeliveries: list[ArchivedRedelivery] | None = None
    cancellation: ArchivedCancellation | None = None


class AcceptedFacts(_Large):
    """The archived metadata of another producer's event that a projection in the archiving database applied."""

    limits: ClassVar[DocumentLimits] = FACTS_LIMITS

    accepted_at: Timestamp


class DrilledArchive(Contract):
    """A restored archive; `restored` counts the events restored byte for byte, with all their metadata."""

    source_kind: SourceKind
    source_id: SourceId
    source_digest: SourceDigest
    manifest_sha256: Digest
    restored: Count
    differences: Count


class DrilledTable(Contract):
    """A projection table that was rebuilt from the archives."""

    table: Annotated[str, Field(min_length=3, max_length=200)]
    rows: Count
    set_digest: Digest


class DrilledProjection(Contract):
    """A projection that was rebuilt from the archives; `comparison` compares it with the live database's."""

    projection_name: Name
    projection_version: Version
    applied: Count
    waiting: Count
    tables: list[DrilledTable]
    comparison: Literal["equal", "different", "not_comparable", "not_asked"]


class RestoreDrillEvidence(Contract):
    """The results of a restore drill, which a recovery baseline requires (RET-07)."""

    archives: Annotated[list[DrilledArchive], Field(min_length=1)]
    definitions: Count
    projections: list[DrilledProjection]
    outcome: Literal["passed", "failed"]
    runtime_version: Annotated[str, Field(min_length=1, max_length=100)]
    started_at: Timestamp
    finished_at: Timestamp
