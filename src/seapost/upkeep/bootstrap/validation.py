"""Validates a legacy row: builds its canonical envelope, or returns its BOOT-06 classification and the reason.

The same row and declaration always give the same bytes and event ID. The envelope is canonicalized by `jcs-sha256-v1`;
PostgreSQL's text form of a JSON value is only parsed, never stored (BOOT-05).
"""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from hashlib import sha256
from typing import Final, NamedTuple
from uuid import UUID

from seapost.contracts.canonical import encode, parse
from seapost.contracts.digest import ALGORITHM
from seapost.contracts.envelope import Aggregate, Correlation, Tenant, build_envelope_of
from seapost.contracts.events import Event
from seapost.contracts.identifiers import UUID_VERSION
from seapost.model.errors import CanonicalError, ContractError, InvalidSetting
from seapost.upkeep.bootstrap.legacy import FIELDS, LegacyFields, LegacyOutbox

EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
MILLISECOND: Final = timedelta(milliseconds=1)
MILLISECONDS_MAX: Final = 2**48 - 1
REASON_LENGTH_MAX: Final = 500
REVISION_DIGITS_MAX: Final = 16
DEFINITION_SCHEMA_VERSION: Final = "1"


class Classification(StrEnum):
    """Why a row cannot be imported."""

    SCHEMA_UNSUPPORTED = "schema_unsupported"
    DEFINITION_UNKNOWN = "definition_unknown"
    DEFINITION_MISMATCH = "definition_mismatch"
    DIGEST_CONFLICT = "digest_conflict"
    IDENTITY_CONFLICT = "identity_conflict"
    REVISION_CONFLICT = "revision_conflict"
    ENVELOPE_DAMAGED = "envelope_damaged"
    PAYLOAD_DAMAGED = "payload_damaged"


class LegacyRow(NamedTuple):
    """A legacy row as text: its key and all columns."""

    key: str
    values: Mapping[str, str | None]


@dataclass(frozen=True, slots=True)
class Historical:
    """A valid legacy row, converted to an event.

    Attributes:
        legacy_id: the legacy event ID, if it had to be replaced and differs from the row's key.
        revision: producer, aggregate kind, aggregate ID and revision, which together must be unique.
        published_at: when the legacy outbox published it.
    """

    key: str
    event_id: UUID
    envelope: bytes
    event_type: str
    schema_version: str
    revision: tuple[str, str, str, int]
    legacy_id: str | None = None
    published_at: datetime | None = None

    @property
    def digest(self) -> bytes:
        """SHA-256 of the canonical envelope."""
        return sha256(self.envelope).digest()


@dataclass(frozen=True, slots=True)
class InvalidRow:
    """An invalid legacy row. Its `event_id` is refused for new events."""

    key: str
    event_id: UUID
    classification: Classification
    reason: str
    event_type: str | None = None
    schema_version: str | None = None


_CONFLICTS: Final = {
    Classification.IDENTITY_CONFLICT: "another event or row has this identifier",
    Classification.REVISION_CONFLICT: "another event has this revision of the aggregate",
    Classification.DEFINITION_MISMATCH: "the bootstrap definition was fixed before this event type first appeared",
}


class _Refused(Exception):
    def __init__(self, classification: Classification, reason: str) -> None:
        super().__init__(reason)
        self.classification = classification


def validate(source: LegacyOutbox, row: LegacyRow, definitions: Mapping[str, str]) -> Historical | InvalidRow:
    """Build the envelope of a legacy row, or return why it is invalid.

    Args:
        definitions: the digest of each registered delivery set version, which a legacy row may refer to.
    """
    event: type[Event] | None = None
    fields = mapped(source, row)
    try:
        fields = converted(source, fields, row)
        event = source.event_of(fields)
        if event is None:
            shown = " ".join(repr(part[:80]) for part in (fields.event_type, fields.schema_version) if part is not None)
            raise _Refused(
                Classification.SCHEMA_UNSUPPORTED, f"no event is declared for {shown or 'a row without type'}"
            )
        _check_definition(fields, definitions)
        return _historical(source, row, fields, event)
    except _Refused as refused:
        return InvalidRow(
            row.key,
            _any_identity(source, fields, row),
            refused.classification,
            str(refused)[:REASON_LENGTH_MAX],
            None if event is None else event.event_type,
            None if event is None else event.event_schema_version,
        )


def conflict(event: Historical, classification: Classification) -> InvalidRow:
    """The fault for an event that conflicts with another one."""
    reason = _CONFLICTS[classification]
    return InvalidRow(event.key, event.event_id, classification, reason, event.event_type, event.schema_version)


def named(source: LegacyOutbox, row: LegacyRow) -> tuple[str, str] | None:
    """The event type and schema version of a legacy row, or None if its type is not declared."""
    try:
        event = source.event_of(converted(source, mapped(source, row), row))
    except _Refused:
        return None
    return None if event is None else (event.event_type, event.event_schema_version)


def mapped(source: LegacyOutbox, row: LegacyRow) -> LegacyFields:
    """The row's values, mapped to fields."""
    return LegacyFields(**{meaning: row.values[column] for meaning, column in source.columns.items()})


def converted(source: LegacyOutbox, fields: LegacyFields, row: LegacyRow) -> LegacyFields:
    """Apply the user's `convert`.

    A `ValueError` means that the row is invalid. Any other exception is a bug in `convert` and ends the run, because
    quarantining a row cannot be undone.
    """
    try:
        made = source.convert(fields, row.values)
    except (ValueError, ContractError) as error:
        raise _Refused(Classification.ENVELOPE_DAMAGED, f"convert: {error}") from None
    except Exception as error:
        raise InvalidSetting(f"convert: row {row.key}: {type(error).__name__}: {error}.") from error
    for name in FIELDS:
        if not isinstance(getattr(made, name, None), str | None):
            raise InvalidSetting(f"convert: row {row.key}: {name} must be text or None.")
    return made


def identity(source_name: str, legacy_id: str, occurred_at: datetime) -> UUID:
    """A UUIDv7 for a legacy ID that is not one: the event's time, then a hash of the source name and the legacy ID."""
    milliseconds = min(max((occurred_at - EPOCH) // MILLISECOND, 0), MILLISECONDS_MAX)
    drawn = int.from_bytes(sha256(encode([source_name, legacy_id])).digest()[:10])
    high, low = drawn >> 64 & 0xFFF, drawn & (1 << 62) - 1
    return UUID(int=milliseconds << 80 | UUID_VERSION << 76 | high << 64 | 0b10 << 62 | low)


def _historical(source: LegacyOutbox, row: LegacyRow, fields: LegacyFields, event: type[Event]) -> Historical:
    try:
        occurred_at = _time(source, fields.occurred_at, "occurred_at")
        published_at = None if fields.published_at is None else _time(source, fields.published_at, "published_at")
        kept = _version_7(fields.event_id or row.key)
        event_id = kept or identity(source.name, fields.event_id or row.key, occurred_at)
        aggregate = Aggregate(
            event.aggregate_kind, _given(fields.aggregate_id, "aggregate_id"), _revision(fields.revision)
        )
        producer = event.event_producer or source.producer
        tenant, correlation = _tenant(source, fields), _correlation(fields, event_id)
    except ContractError as error:
        raise _Refused(Classification.ENVELOPE_DAMAGED, str(error)) from None
    try:
        payload = parse(_given(fields.payload, "payload"))
        if not isinstance(payload, dict):
            raise ContractError("The payload must be an object", pointer="/payload", rule="wrong_type")
        event.decode(payload)
        prepared = build_envelope_of(
            payload,
            event_type=event.event_type,
            event_schema_version=event.event_schema_version,
            producer=producer,
            aggregate=aggregate,
            tenant=tenant,
            correlation=correlation,
            occurred_at=occurred_at,
            event_id=event_id,
        )
    except ContractError as error:
        raise _Refused(Classification.PAYLOAD_DAMAGED, str(error)) from None
    _check_digest(fields, prepared.envelope)
    return Historical(
        row.key,
        event_id,
        prepared.envelope,
        event.event_type,
        event.event_schema_version,
        (producer, aggregate.kind, aggregate.id, aggregate.revision),
        None if kept is not None or fields.event_id in {None, row.key} else fields.event_id or None,
        published_at,
    )


def _check_definition(fields: LegacyFields, definitions: Mapping[str, str]) -> None:
    """Require that the row's delivery set is registered here with the same digest (BOOT-06)."""
    schema, algorithm = fields.definition_schema_version, fields.definition_digest_algorithm
    if schema not in {None, DEFINITION_SCHEMA_VERSION} or algorithm not in {None, ALGORITHM}:
        raise _Refused(
            Classification.DEFINITION_UNKNOWN, f"definition schema {schema!r}, algorithm {algorithm!r}"[:200]
        )
    if fields.digest_algorithm not in {None, ALGORITHM}:
        raise _Refused(Classification.DEFINITION_UNKNOWN, f"digest algorithm {fields.digest_algorithm!r}"[:200])
    version = fields.definition_version
    if version is not None and definitions.get(version) != _hexadecimal(fields.definition_digest):
        raise _Refused(
            Classification.DEFINITION_MISMATCH,
            f"delivery set version {version[:80]!r} is not registered with this digest",
        )


def _check_digest(fields: LegacyFields, envelope: bytes) -> None:
    if fields.digest is not None and _hexadecimal(fields.digest) != sha256(envelope).hexdigest():
        raise _Refused(Classification.DIGEST_CONFLICT, "the legacy digest does not match the canonical envelope")


def _hexadecimal(text: str | None) -> str | None:
    """The hexadecimal digits of a digest, without the prefix of bytea output."""
    return None if text is None else text.removeprefix("\\x").lower()


def _given(value: str | None, name: str) -> str:
    if value is None:
        raise CanonicalError(f"{name} is null", rule="missing_field")
    return value


def _revision(text: str | None) -> int:
    digits = _given(text, "revision")
    if not (digits.isascii() and digits.isdecimal() and len(digits) <= REVISION_DIGITS_MAX):
        raise ContractError(
            "The revision must be an integer from 1 to 2^53-1", pointer="/aggregate/revision", rule="revision"
        )
    return int(digits)


def _time(source: LegacyOutbox, text: str | None, name: str) -> datetime:
    """Parse a timestamp in PostgreSQL's output format; refuse one outside the years 1 to 9999."""
    try:
        moment = datetime.fromisoformat(_given(text, name))
        if moment.tzinfo is None and source.zone is not None:
            moment = moment.replace(tzinfo=source.zone)
        if moment.tzinfo is not None:
            return moment.astimezone(UTC)
    except ValueError, OverflowError:
        raise ContractError(f"{name} must be a timestamp", rule="timestamp") from None
    raise ContractError(f"{name} has no time zone; set time_zone on the LegacyOutbox", rule="time_without_zone")


def _tenant(source: LegacyOutbox, fields: LegacyFields) -> Tenant:
    if fields.tenant_id is None and "tenant_id" not in source.columns:
        return source.tenant
    usual = source.tenant
    return Tenant(
        fields.tenant_kind or usual.kind,
        _given(fields.tenant_id, "tenant_id"),
        fields.workspace_id or usual.workspace_id,
        fields.project_id,
    )


def _correlation(fields: LegacyFields, event_id: UUID) -> Correlation | None:
    if fields.correlation_id is None and fields.causation_id is None and fields.operation_id is None:
        return None
    return Correlation(fields.correlation_id or str(event_id), fields.causation_id, fields.operation_id)


def _version_7(text: str) -> UUID | None:
    """The ID if it is a UUIDv7, otherwise None."""
    try:
        found = UUID(text)
    except ValueError:
        return None
    return found if found.version == UUID_VERSION else None


def _any_identity(source: LegacyOutbox, fields: LegacyFields, row: LegacyRow) -> UUID:
    """The event ID of an invalid row: the one it would have if valid, but without its time if that is invalid."""
    text = fields.event_id or row.key
    try:
        return _version_7(text) or identity(source.name, text, _time(source, fields.occurred_at, "occurred_at"))
    except ContractError:
        return identity(source.name, row.key, EPOCH)
