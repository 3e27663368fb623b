"""The fast path for reading envelopes: matches the canonical text without parsing the whole document.

Names in canonical JSON are sorted, so the payload lies between a head and a tail that two regular expressions validate
completely; `canonical.read_plain` validates the payload. If all three parts are valid, the whole text is canonical and
has no other parse.

Nothing is rejected here. Any other text (an identifier outside printable ASCII, an escape, a fraction, a revision of
sixteen digits, an error) falls back to `envelope_reader.read_exactly`; a property test checks that the two agree.
"""

import re
from dataclasses import dataclass
from datetime import date, datetime
from functools import lru_cache
from typing import Final

from seapost.contracts.canonical import DEFAULT_LIMITS, read_plain
from seapost.contracts.examination import DocumentLimits, JSONValue

HEAD_VALUES: Final = 30
"""An upper bound on the values and objects of an envelope outside its payload."""

_IDENTIFIER: Final = r"(?! )[ !#-\[\]-~]{1,200}(?<! )"
_KIND: Final = r"[a-z][a-z0-9_.-]{0,199}"
_NAME: Final = r"[a-z][a-z0-9_.-]{0,99}"
_TRACEPARENT: Final = r"00-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}"
_EVENT_ID: Final = r"[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}"
_VERSION: Final = r'(?=[0-9.]{1,32}")[0-9]+(?:\.[0-9]+)*'
_EVENT_TYPE: Final = r'(?=[^"]{1,200}")[a-z][a-z0-9._-]*(?:@[0-9]+(?:\.[0-9]+)*)?'
_DATE_LENGTH: Final = len("2026-03-29")
_TIMESTAMP: Final = r"[0-9]{4}-[0-9]{2}-[0-9]{2}T(?:[01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9]\.[0-9]{6}Z"
CACHE_MAX: Final = 4_096

_HEAD: Final = re.compile(
    rf'\{{"aggregate":\{{"id":"(?P<key>{_IDENTIFIER})","kind":"(?P<kind>{_KIND})","revision":(?P<revision>[1-9][0-9]{{0,14}})\}},'
    rf'"correlation":\{{(?:"causationId":"(?P<causation>{_IDENTIFIER})",)?"correlationId":"(?P<correlation>{_IDENTIFIER})"'
    rf'(?:,"operationId":"(?P<operation>{_IDENTIFIER})")?(?:,"traceparent":"(?P<trace>{_TRACEPARENT})")?\}},'
    rf'"eventId":"(?P<id>{_EVENT_ID})","eventSchemaVersion":"(?P<version>{_VERSION})",'
    rf'"eventType":"(?P<type>{_EVENT_TYPE})","occurredAt":"(?P<timestamp>{_TIMESTAMP})","payload":'.encode()
)
_HEAD_END: Final = b',"payload":'
_TAIL_START: Final = b',"producer":"'
_TAIL: Final = re.compile(
    rf',"producer":"({_NAME})","tenant":\{{(?:"projectId":"({_IDENTIFIER})",)?"tenantId":"({_IDENTIFIER})",'
    rf'"tenantKind":"(organization|user)","workspaceId":"({_IDENTIFIER})"\}}\}}'.encode()
)
_PAYLOAD_LIMITS: Final = DocumentLimits(
    bytes_max=DEFAULT_LIMITS.bytes_max,
    depth_max=DEFAULT_LIMITS.depth_max - 1,
    items_max=DEFAULT_LIMITS.items_max - HEAD_VALUES,
    string_max=DEFAULT_LIMITS.string_max,
)


@dataclass(slots=True)
class EnvelopeText:
    """A validated canonical envelope, with the fields that every consumer needs.

    Attributes:
        event_id: in canonical form.
        payload_text: the canonical bytes of `payload`.
        head, tail: the matches before and after the payload; None if the slow path parsed the envelope.
    """

    text: bytes
    event_id: str
    event_type: str
    event_schema_version: str
    traceparent: str | None
    payload: dict[str, JSONValue]
    payload_text: bytes
    head: re.Match[bytes] | None
    tail: re.Match[bytes] | None


@dataclass(frozen=True, slots=True)
class EnvelopeFields:
    """The envelope fields that only some consumers need."""

    aggregate_id: str
    aggregate_kind: str
    aggregate_revision: int
    causation_id: str | None
    correlation_id: str
    operation_id: str | None
    producer: str
    project_id: str | None
    tenant_id: str
    tenant_kind: str
    workspace_id: str
    occurred_at: datetime


def scan_envelope(text: bytes) -> EnvelopeText | None:
    """Read an envelope on the fast path; None means only that the slow path must validate it."""
    head = _HEAD.match(text)
    if head is None or len(text) > DEFAULT_LIMITS.bytes_max:
        return None
    end = text.rfind(_TAIL_START)
    tail = _read_tail(text[end:]) if end > 0 else None
    if tail is None:
        return None
    event_id, version, event_type, traceparent, timestamp = head.group("id", "version", "type", "trace", "timestamp")
    if not _is_date(timestamp[:_DATE_LENGTH]):
        return None
    payload_text = text[head.end() : end]
    payload = read_plain(payload_text, _PAYLOAD_LIMITS)
    if type(payload) is not dict:
        return None
    return EnvelopeText(
        text,
        event_id.decode(),
        event_type.decode(),
        version.decode(),
        None if traceparent is None else traceparent.decode(),
        payload,
        payload_text,
        head,
        tail,
    )


def payload_text_of(text: bytes) -> bytes:
    """The payload of a valid canonical envelope. Quotes inside identifiers are escaped, so they match neither name."""
    return text[text.index(_HEAD_END) + len(_HEAD_END) : text.rindex(_TAIL_START)]


def fields_of(head: re.Match[bytes], tail: re.Match[bytes]) -> EnvelopeFields:
    """The fields before and after the payload."""
    texts = {name: None if part is None else part.decode() for name, part in head.groupdict().items()}
    producer, project_id, tenant_id, tenant_kind, workspace_id = tail.groups()
    return EnvelopeFields(
        aggregate_id=head["key"].decode(),
        aggregate_kind=head["kind"].decode(),
        aggregate_revision=int(head["revision"]),
        causation_id=texts["causation"],
        correlation_id=head["correlation"].decode(),
        operation_id=texts["operation"],
        producer=producer.decode(),
        project_id=None if project_id is None else project_id.decode(),
        tenant_id=tenant_id.decode(),
        tenant_kind=tenant_kind.decode(),
        workspace_id=workspace_id.decode(),
        occurred_at=datetime.fromisoformat(head["timestamp"].decode()),
    )


@lru_cache(maxsize=CACHE_MAX)  # the events of one tenant share it
def _read_tail(text: bytes) -> re.Match[bytes] | None:
    return _TAIL.fullmatch(text)


@lru_cache(maxsize=CACHE_MAX)
def _is_date(text: bytes) -> bool:
    """Whether the digits are a valid date."""
    try:
        date.fromisoformat(text.decode())
    except ValueError:
        return False
    return True
