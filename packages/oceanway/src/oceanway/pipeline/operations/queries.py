"""Looks up an operation's timeline by an exact identifier, and redacts it for an audience (REF-58, OPS-13, OPS-17).

There is no prefix search, pattern search or full listing. A lookup by account returns a bounded number of operations.
All data comes from this database: the projection, and the deliveries of its own outbox.

| Audience | Tenant and account | Amounts | Everything else |
|---|---|---|---|
| `operator` | plain | plain | plain |
| `support` | pseudonyms, stable within this database | plain | as for auditors, with pseudonyms for digests |
| `auditor` | digests | digests | event ids, types, revisions, states and times plain; identifiers as digests |

Support also reads units and the references of cases.
With a digest, an auditor can confirm a value known from elsewhere. A pseudonym cannot be checked without the key.
"""

from __future__ import annotations

import hmac
from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum
from hashlib import sha256
from typing import TYPE_CHECKING, Any, Final, cast
from uuid import UUID

from oceanway.contracts.errors import InvalidArgument
from oceanway.pipeline.operations import store_queries as store

if TYPE_CHECKING:
    from psycopg import Connection

OPERATIONS_MAX: Final = 100
VALUE_LENGTH_MAX: Final = 200


class Audience(StrEnum):
    """The role that a result is redacted for."""

    OPERATOR = "operator"
    SUPPORT = "support"
    AUDITOR = "auditor"


class IdentifierKind(StrEnum):
    """The kind of identifier to look up."""

    RUN = "run"
    RESERVATION = "reservation"
    ACCOUNT = "account"
    STEP = "step"
    ATTEMPT = "attempt"
    DIMENSION = "dimension"
    FENCE = "fence"
    CASE = "case"
    EVENT = "event"


@dataclass(frozen=True, slots=True)
class Found:
    """The operations of one exact identifier, redacted for their audience.

    Attributes:
        truncated: there are more than the `OPERATIONS_MAX` shown.
    """

    operations: tuple[dict[str, Any], ...]
    truncated: bool


_OPEN_TO_AUDITORS: Final = frozenset(
    {
        "aggregateKind", "aggregateRevision", "appliedAt", "admittedAt", "attemptCount", "causationId", "deliveredAt",
        "destination", "dimensions", "effectEventId", "eventEnvelopeSha256", "eventId", "eventType",
        "exposureState", "factDigest", "finalizationFenceRevision", "fromRevision", "generation", "kind",
        "lastErrorCode", "occurredAt", "openedRevision", "producer", "reason", "requestEventId",
        "reservationStateVersion", "resolutionEventId", "resolutionFactDigest", "resolutionKind", "resolvedRevision",
        "revision", "runAdmissionManifestDigest", "sourceDelay", "state", "stateRevision", "status", "steps",
        "tenantKind", "toRevision", "action",
    }
)  # fmt: skip
_OPEN_TO_SUPPORT: Final = _OPEN_TO_AUDITORS | {
    "adjustedAmount", "caseRef", "chargeDimensionKey", "currency", "exposureAmount", "exposureCaseRef",
    "finalizedAmount", "ledgerDelta", "releasedAmount", "reservedAmount", "settledAmount", "waivedAmount",
    "waivedDelta",
}  # fmt: skip
"""No ID that a caller chooses belongs here, because it can contain a name. A case's reference is a digest."""


def find(
    connection: Connection[Any],
    kind: IdentifierKind,
    value: str,
    audience: Audience,
    *,
    version: str | None = None,
) -> Found:
    """The operations that an exact identifier belongs to, redacted for this audience.

    Raises:
        InvalidArgument: the value is not a valid identifier of this kind.
    """
    if not 1 <= len(value) <= VALUE_LENGTH_MAX:
        raise InvalidArgument(f"The identifier must be 1 to {VALUE_LENGTH_MAX} characters.")
    if kind is IdentifierKind.EVENT and not _is_uuid(value):
        raise InvalidArgument("An event identifier must be a UUID.")
    limit = OPERATIONS_MAX + 1
    found = store.find(connection, version=version, kind=kind.value, value=value, limit=limit)
    key = store.pseudonym_key(connection) if audience is Audience.SUPPORT else b""
    shown: list[dict[str, Any]] = []
    for operation_id in found[:OPERATIONS_MAX]:
        document = store.operation(connection, version=version, operation_id=operation_id)
        if document is not None:
            shown.append(redact(document, audience, key))
    return Found(tuple(shown), len(found) > OPERATIONS_MAX)


def redact(document: dict[str, Any], audience: Audience, key: bytes = b"") -> dict[str, Any]:
    """Redact a document for an audience. `key` derives the pseudonyms for `support`."""
    match audience:
        case Audience.OPERATOR:
            return document
        case Audience.SUPPORT:

            def hide(name: str, value: Any) -> Any:  # noqa: ANN401 - a JSON value
                return value if name in _OPEN_TO_SUPPORT else pseudonym(key, name, str(value))

        case Audience.AUDITOR:

            def hide(name: str, value: Any) -> Any:  # noqa: ANN401 - as above
                return value if name in _OPEN_TO_AUDITORS else f"sha256:{sha256(str(value).encode()).hexdigest()}"

    return _walk(document, hide)


def _is_uuid(value: str) -> bool:
    try:
        return str(UUID(value)) == value.lower()
    except ValueError:
        return False


def pseudonym(key: bytes, name: str, value: str) -> str:
    """A stable pseudonym for a sensitive value."""
    return f"hidden:{hmac.digest(key, f'{name}:{value}'.encode(), 'sha256').hex()[:32]}"


def _walk(value: Any, hide: Callable[[str, Any], Any], name: str = "") -> Any:  # noqa: ANN401 - a JSON value
    """Apply `hide` to every leaf of a document, passing the name of its field."""
    match value:
        case dict():
            members = cast("dict[str, Any]", value)
            return {field: _walk(below, hide, field) for field, below in members.items()}
        case list():
            return [_walk(below, hide, name) for below in cast("list[Any]", value)]
        case None:
            return None
        case _:
            return hide(name, value)
