"""Verifies that a consumer's response proves that a delivery was applied (DLV-07, DLV-08, DLV-11, DLV-19).

Every expected value comes from the claim's delivery set member and stored event, never from the consumer's
response (SET-11, SET-20). The database checks that the claim still holds its lease.

The fast path handles a canonical `ConsumerReceipt@1` and its acknowledgement by building the expected bytes and
comparing them. Any other response is validated field by field; a property test checks that the two paths agree.
"""

from __future__ import annotations

import hmac
from contextlib import suppress
from hashlib import sha256
from typing import TYPE_CHECKING, Final, NamedTuple

from seapost.contracts.ack import ack_bytes, decode_ack
from seapost.contracts.digest import ALGORITHM
from seapost.contracts.envelope_reader import read_envelope
from seapost.contracts.receipt_text import ConsumerReceiptTexts, LocalReceipt, consumer_receipt_texts, is_event_id
from seapost.contracts.receipts import ConsumerReceipt, ProjectionAppliedReceipt, ProjectionReceipt, Receipt
from seapost.model.errors import ContractError, SeapostError

if TYPE_CHECKING:
    from seapost.contracts.receipt_registry import ReceiptRegistry, ReceiptType
    from seapost.model.delivery import Claim
    from seapost.model.delivery_set import Member
    from seapost.model.outcome import Acknowledged


CONSUMER_RECEIPT_KIND: Final = "consumer_receipt"
DIGEST_BYTES: Final = 32


class VerifiedReceipt(NamedTuple):
    """A receipt that proves a delivery, in the form the database stores it.

    Attributes:
        candidate: canonical bytes that `digest` is the SHA-256 of.
        digest: 32 bytes.
    """

    ref: str
    candidate: bytes
    digest: bytes
    receipt_type: str
    schema_version: str
    algorithm: str


class LocalProjectionReceipt(NamedTuple):
    """A `ProjectionAppliedReceipt@1` that an inbox of this process has checked, with the bytes of its digest."""

    kind: ReceiptType
    receipt: ProjectionAppliedReceipt
    reference: str
    candidate: bytes

    def serialize(self) -> tuple[bytes, bytes]:
        """Return the canonical receipt and acknowledgement."""
        return self.receipt.canonical(), ack_bytes(self.kind, self.receipt)


class LocalVerifier:
    """Compares receipts from this process with their claims by field, so that none is serialized, parsed or hashed.

    The database still checks the candidate's bytes and computes its digest.
    """

    def __init__(self, registry: ReceiptRegistry) -> None:
        self._registry = registry
        self._expected: dict[int, ConsumerReceiptTexts | None] = {}

    def verify(self, claim: Claim, acknowledged: Acknowledged) -> LocalReceipt | LocalProjectionReceipt | None:
        """Return the receipt if it proves this delivery, or None to fall back to `verify_acknowledgement`."""
        receipt, member = acknowledged.source, claim.member
        if type(receipt) is LocalProjectionReceipt:
            with suppress(SeapostError):
                if self._registry.get(member.receipt_type, member.receipt_schema_version) == receipt.kind:
                    _compare_receipt(receipt.receipt, claim)
                    _compare_projection(receipt.receipt, receipt.kind, claim)
                    return receipt
        if type(receipt) is not LocalReceipt:
            return None
        if member.member_id not in self._expected:
            self._expected[member.member_id] = self._texts(member)
        expected = (self._expected[member.member_id], claim.fence.event_id, claim.event_digest)
        return receipt if (receipt.texts, receipt.event_id, receipt.event_digest) == expected else None

    def _texts(self, member: Member) -> ConsumerReceiptTexts | None:
        with suppress(SeapostError):
            kind = self._registry.get(member.receipt_type, member.receipt_schema_version)
            if _is_built_in(kind) and member.projection is None:
                return consumer_receipt_texts(
                    member.consumer_name, member.destination, member.event_type, member.schema_version
                )
        return None


def _is_built_in(kind: ReceiptType) -> bool:
    return kind.model is ConsumerReceipt and kind.compare is None and kind.ack_kind == CONSUMER_RECEIPT_KIND


def verify_acknowledgement(registry: ReceiptRegistry, claim: Claim, acknowledged: Acknowledged) -> VerifiedReceipt:
    """Check receipt and acknowledgement against the claim.

    Raises:
        UnknownContract: this release does not know the receipt type the member expects.
        ContractError: a value does not match; see its `rule` and `pointer`. Rules start with `receipt_`
            for the receipt and `ack_` for the acknowledgement, unless the document itself is invalid.
    """
    member = claim.member
    kind = registry.get(member.receipt_type, member.receipt_schema_version)
    if _is_built_in(kind):
        recognised = _recognise(kind, claim, acknowledged)
        if recognised is not None:
            return recognised
    return verify_by_contract(registry, claim, acknowledged)


def verify_by_contract(registry: ReceiptRegistry, claim: Claim, acknowledged: Acknowledged) -> VerifiedReceipt:
    """The slow path of `verify_acknowledgement`: compare field by field, accepting non-canonical JSON too."""
    member = claim.member
    kind = registry.get(member.receipt_type, member.receipt_schema_version)
    receipt, candidate = kind.model.decode_with_candidate(acknowledged.receipt)
    _compare_receipt(receipt, claim)
    _compare_projection(receipt, kind, claim)
    if kind.compare is not None:
        kind.compare(receipt, read_envelope(claim.envelope))
    if not hmac.compare_digest(acknowledged.ack, ack_bytes(kind, receipt)):
        _compare_ack(registry, kind, receipt, acknowledged.ack)
    quad = receipt.quad()
    return VerifiedReceipt(
        ref=quad.ref,
        candidate=candidate,
        digest=bytes.fromhex(quad.digest),
        receipt_type=kind.name,
        schema_version=kind.schema_version,
        algorithm=quad.digest_algorithm_version,
    )


def _recognise(kind: ReceiptType, claim: Claim, acknowledged: Acknowledged) -> VerifiedReceipt | None:
    """The fast path: return the verified receipt if both texts equal the expected bytes, or None to fall back."""
    member = claim.member
    if member.projection is not None:
        return None
    texts = consumer_receipt_texts(member.consumer_name, member.destination, member.event_type, member.schema_version)
    event_id = str(claim.fence.event_id).encode()
    variables = texts.variables(acknowledged.receipt, event_id)
    if variables is None:
        return None
    reference, moment = variables
    event_digest = claim.event_digest.hex().encode()
    if not is_event_id(event_id) or len(claim.event_digest) != DIGEST_BYTES:
        return None
    candidate = texts.candidate(event_id, event_digest)
    digest = sha256(candidate).digest()
    stated = digest.hex().encode()
    receipt = texts.receipt(event_id, event_digest, receipt_digest=stated, reference=reference, moment=moment)
    ack = texts.ack(event_id, event_digest, receipt_digest=stated, reference=reference)
    if acknowledged.receipt != receipt or acknowledged.ack != ack:
        return None
    return VerifiedReceipt(reference.decode(), candidate, digest, kind.name, kind.schema_version, ALGORITHM)


def _compare_receipt(receipt: Receipt, claim: Claim) -> None:
    """Check that the receipt matches the claim's event, digest and consumer."""
    member = claim.member
    _require(receipt.destination, member.destination, "destination", "receipt_destination")
    _require(receipt.consumer_name, member.consumer_name, "consumerName", "receipt_consumer")
    _require(receipt.event_id, str(claim.fence.event_id), "eventId", "receipt_event")
    _require(receipt.event_type, member.event_type, "eventType", "receipt_event_type")
    _require(receipt.event_schema_version, member.schema_version, "eventSchemaVersion", "receipt_event_schema")
    stated = receipt.event_envelope_digest_algorithm_version
    _require(stated, ALGORITHM, "eventEnvelopeDigestAlgorithmVersion", "receipt_event_algorithm")
    if not hmac.compare_digest(bytes.fromhex(receipt.event_envelope_sha256), claim.event_digest):
        raise _mismatch("eventEnvelopeSha256", "receipt_event_digest")


def _compare_projection(receipt: Receipt, kind: ReceiptType, claim: Claim) -> None:
    """Check that a projection receipt is from the member's target version, not a shadow or any other (SET-32)."""
    target = claim.member.projection
    if kind.is_projection != (target is not None):
        message = "The member's projection target does not match its expected receipt type"
        raise ContractError(message, rule="member_branch")
    if target is not None:
        assert isinstance(receipt, ProjectionReceipt)  # noqa: S101 - implied by `is_projection`
        _require(receipt.projection_name, target.name, "projectionName", "receipt_projection")
        _require(receipt.projection_version, target.version, "projectionVersion", "receipt_projection")


def _compare_ack(registry: ReceiptRegistry, kind: ReceiptType, receipt: Receipt, document: bytes) -> None:
    """Check that the acknowledgement is valid, though not necessarily canonical, and refers to this receipt."""
    ack = decode_ack(registry, document)
    _require(ack.destination, receipt.destination, "destination", "ack_destination")
    _require(ack.consumer_name, receipt.consumer_name, "consumerName", "ack_consumer")
    _require(ack.event_id, receipt.event_id, "eventId", "ack_event")
    _require(ack.event_envelope_sha256, receipt.event_envelope_sha256, "eventEnvelopeSha256", "ack_event_digest")
    if ack.receipt_type != kind:
        raise _mismatch("appliedReceipt/kind", "ack_branch")
    if ack.applied_receipt != receipt.quad():
        raise _mismatch("appliedReceipt", "ack_receipt")


def _require(stated: str, expected: str, name: str, rule: str) -> None:
    if stated != expected:
        raise _mismatch(name, rule)


def _mismatch(name: str, rule: str) -> ContractError:
    what = "acknowledgement" if rule.startswith("ack_") else "receipt"
    return ContractError(f"The {what} does not match this delivery", pointer=f"/{name}", rule=rule)
