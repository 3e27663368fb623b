"""Compares a settlement input event with its dimension's locked watermark. Pure (CAT-01 to CAT-10, AMB-07, AMB-36).

| Watermark | Event | Decision |
|---|---|---|
| none, or lower | its predecessor is that watermark, or newer than it | advance |
| lower | its predecessor has the watermark's version and another digest | conflict |
| equal version and digest | has no receipt, because an earlier delivery was retried | advance, same watermark |
| equal version | another digest | conflict |
| higher | | already observed |

While the reservation is not bound, the watermark is stored but the event is retried without a receipt.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final, Literal

from oceanway.contracts.quints import SettlementInputQuint
from oceanway.pipeline.billing.catch_up.documents import DIMENSION_FIELDS, SUBJECT
from seapost.model import ErrorCode

if TYPE_CHECKING:
    from oceanway.contracts.events.metering import SettlementInputCurrentChanged
    from seapost import Received

Json = Mapping[str, Any]

QUINT: Final = {
    "settlementInputSnapshotRef": "settlement_input_snapshot_ref",
    "settlementInputSnapshotSchemaVersion": "settlement_input_snapshot_schema_version",
    "settlementInputSnapshotDigestAlgorithmVersion": "settlement_input_snapshot_digest_algorithm_version",
    "settlementInputSnapshotDigest": "settlement_input_snapshot_digest",
    "settlementInputStateVersion": "settlement_input_state_version",
}
"""The five fields of a settlement input: wire name and Python name."""

Mode = Literal["finalization", "held", "catch_up"]


@dataclass(frozen=True, slots=True)
class Conflict:
    """The event is inconsistent, or conflicts with an accepted one. It can never be processed (CAT-10)."""

    code: ErrorCode
    reason: str


@dataclass(frozen=True, slots=True)
class AlreadyObserved:
    """A newer input of the dimension was accepted before (RCP-55)."""

    inbox_revision: int
    highest: SettlementInputQuint


@dataclass(frozen=True, slots=True)
class Unbound:
    """The reservation does not exist yet, so only the watermark may be stored (CAT-07)."""

    expected_inbox_revision: int
    is_newer: bool


@dataclass(frozen=True, slots=True)
class Advanced:
    """The input is the newest. `mode` selects what is written besides the watermark.

    Attributes:
        expected_inbox_revision: the revision before the event; 0 without a watermark.
        inbox_revision: the revision after it.
    """

    mode: Mode
    expected_inbox_revision: int
    inbox_revision: int


Decision = Conflict | AlreadyObserved | Unbound | Advanced


def examine(event: SettlementInputCurrentChanged, received: Received) -> Conflict | None:
    """Check that envelope and payload agree (CAT-01). The contract has already validated payload and predecessor."""
    aggregate = received.aggregate
    stated = (received.producer, aggregate.kind, aggregate.id, aggregate.revision)
    expected = (
        event.event_producer,
        event.aggregate_kind,
        event.dimension_id,
        event.settlement_input_state_version,
    )
    if stated != expected:
        return Conflict(
            ErrorCode.ENVELOPE_INVARIANT_BROKEN, "The aggregate must match the dimension and its state version"
        )
    if received.tenant != event.tenant():
        return Conflict(ErrorCode.ENVELOPE_INVARIANT_BROKEN, "Envelope and payload name different tenants")
    return None


def decide(event: SettlementInputCurrentChanged, *, fence: Json | None, watermark: Json | None) -> Decision:
    """Decide how to handle an event.

    Args:
        fence: the finalization fence; None while the reservation is not bound.
        watermark: the newest known input of the dimension, with its identity and inbox revision.
    """
    conflict = _identity_conflict(event, fence, watermark)
    if conflict is not None:
        return conflict
    revision: int = 0 if watermark is None else watermark["inboxRevision"]
    known: int = 0 if watermark is None else watermark["settlementInputStateVersion"]
    version = event.settlement_input_state_version
    if watermark is not None and version == known and not _is_same(event, watermark):
        return Conflict(ErrorCode.DIGEST_CONFLICT, "This state version was already received with a different digest")
    if watermark is not None and version == known + 1 and not _is_same(event.predecessor, watermark):
        return Conflict(ErrorCode.DIGEST_CONFLICT, "The predecessor does not match the accepted input")
    if fence is None:
        return Unbound(revision, is_newer=version > known)
    if watermark is not None and version < known:
        return AlreadyObserved(revision, highest_of(watermark))
    mode: Mode = "finalization"
    if fence["state"] == "finalized":
        mode = "catch_up"
    elif fence["state"] == "reconciliation_required":
        mode = "held"
    return Advanced(mode, revision, revision if version == known else revision + 1)


def highest_of(watermark: Json) -> SettlementInputQuint:
    """Return the input that a watermark names."""
    return SettlementInputQuint(**{python: watermark[wire] for wire, python in QUINT.items()})


def _identity_conflict(
    event: SettlementInputCurrentChanged, fence: Json | None, watermark: Json | None
) -> Conflict | None:
    """Return a conflict if the event changes the identity of a reservation or dimension (RCP-54, CASE-28)."""
    if fence is not None and any(getattr(event, name) != fence["subject"].get(wire) for wire, name in SUBJECT.items()):
        return Conflict(ErrorCode.IDENTITY_CONFLICT, "The reservation belongs to another tenant, account or run")
    if watermark is not None:
        names = {
            **DIMENSION_FIELDS,
            **{wire: SUBJECT[wire] for wire in ("billingAccountId", "billingReservationId", "runId")},
        }
        if any(getattr(event, python) != watermark[wire] for wire, python in names.items()):
            return Conflict(ErrorCode.IDENTITY_CONFLICT, "The dimension's identity does not match its earlier inputs")
        if event.settlement_economic_identity.to_json() != watermark["settlementEconomicIdentity"]:
            return Conflict(
                ErrorCode.IDENTITY_CONFLICT, "The dimension's monetary terms do not match its earlier inputs"
            )
    return None


def _is_same(carrier: object, watermark: Json) -> bool:
    """Whether all five quint fields of `carrier` match the watermark."""
    return all(getattr(carrier, python, None) == watermark[wire] for wire, python in QUINT.items())
