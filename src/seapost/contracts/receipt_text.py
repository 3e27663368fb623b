"""The fast path for `ConsumerReceipt@1` and its acknowledgement: byte templates instead of JSON serialization.

Every value is a name, version, digest, ID or timestamp that needs no escaping, and each template has its fields in
canonical order. Consumers fill the templates for every event (`inbox.receipts`). The dispatcher fills them from the
delivery set member and the stored event, and compares the bytes (`verification`). Property tests check that the output
matches the contracts `ConsumerReceipt` and `ActiveConsumerAck` byte for byte.
"""

import re
from dataclasses import dataclass
from datetime import datetime
from functools import lru_cache
from hashlib import sha256
from typing import Final, NamedTuple
from uuid import UUID

from seapost.contracts.identifiers import check_event_type, check_name, check_version, write_timestamp

TEXTS_MAX: Final = 1024

_DIGEST_LENGTH: Final = 64
_TIMESTAMP_LENGTH: Final = len("2026-03-29T01:30:00.000000Z")

_TIMESTAMP: Final = re.compile(rb"[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}\.[0-9]{6}Z")
_REFERENCE: Final = re.compile(rb"(?! )[ !#-\[\]-~]{1,200}(?<! )")

_ALGORITHM: Final = "jcs-sha256-v1"
_BEFORE_TIMESTAMP: Final = b'{"committedAt":"'
_BEFORE_REFERENCE: Final = f'","consumerReceiptDigestAlgorithmVersion":"{_ALGORITHM}","consumerReceiptRef":"'.encode()
_AFTER_REFERENCE: Final = b'","consumerReceiptSchemaVersion":"1",'
_ACK_START: Final = b'{"appliedReceipt":{"consumerReceiptDigest":"'
_BEFORE_ID: Final = b'","eventId":"'
_END: Final = b'"}'


class ConsumerReceiptTexts(NamedTuple):
    """The constant parts of the templates for one consumer, destination, event type and schema version."""

    candidate_head: bytes
    receipt_name: bytes
    route_text: bytes
    tail: bytes
    ack_route_text: bytes
    reference_head: bytes

    def candidate(self, event_id: bytes, event_digest: bytes) -> bytes:
        """The canonical bytes that the receipt's digest covers; `event_digest` is in hexadecimal."""
        return b"".join((self.candidate_head, event_digest, _BEFORE_ID, event_id, self.tail))

    def receipt(
        self, event_id: bytes, event_digest: bytes, *, receipt_digest: bytes, reference: bytes, moment: bytes
    ) -> bytes:
        """The canonical receipt. `reference` must need no JSON escaping; the digests are in hexadecimal."""
        return b"".join(
            (
                _BEFORE_TIMESTAMP,
                moment,
                self.receipt_name,
                receipt_digest,
                _BEFORE_REFERENCE,
                reference,
                _AFTER_REFERENCE,
                self.route_text,
                event_digest,
                _BEFORE_ID,
                event_id,
                self.tail,
            )
        )

    def ack(self, event_id: bytes, event_digest: bytes, *, receipt_digest: bytes, reference: bytes) -> bytes:
        """The canonical acknowledgement for this receipt."""
        return b"".join(
            (
                _ACK_START,
                receipt_digest,
                _BEFORE_REFERENCE,
                reference,
                self.ack_route_text,
                event_digest,
                _BEFORE_ID,
                event_id,
                _END,
            )
        )

    def variables(self, receipt: bytes, event_id: bytes) -> tuple[bytes, bytes] | None:
        """Extract a receipt's reference and timestamp; None if they are invalid or not at the expected offsets.

        The default reference, made of the consumer name and event ID, is accepted without checking its characters.

        The rest of the text is not validated: the caller must rebuild it with `receipt` and compare.
        """
        start = len(_BEFORE_TIMESTAMP)
        moment = receipt[start : start + _TIMESTAMP_LENGTH]
        start += _TIMESTAMP_LENGTH + len(self.receipt_name) + _DIGEST_LENGTH + len(_BEFORE_REFERENCE)
        reference = receipt[start : receipt.find(b'"', start)]
        is_default = reference == self.reference_head + event_id
        if not (is_default or _REFERENCE.fullmatch(reference)) or not _is_timestamp(moment):
            return None
        return reference, moment


@dataclass(slots=True)
class LocalReceipt:
    """A `ConsumerReceipt@1` that an inbox of this process has just committed, with its default reference."""

    texts: ConsumerReceiptTexts
    event_id: UUID
    event_digest: bytes
    reference: str
    candidate: bytes
    committed_at: datetime

    def serialize(self) -> tuple[bytes, bytes]:
        """Return the canonical receipt and acknowledgement."""
        texts, digest, reference = self.texts, hex_digest(self.candidate), self.reference.encode()
        event_id, event_digest = reference.removeprefix(texts.reference_head), self.event_digest.hex().encode()
        moment = moment_text(self.committed_at).encode()
        return (
            texts.receipt(event_id, event_digest, receipt_digest=digest, reference=reference, moment=moment),
            texts.ack(event_id, event_digest, receipt_digest=digest, reference=reference),
        )


@lru_cache(maxsize=TEXTS_MAX)
def consumer_receipt_texts(
    consumer_name: str, destination: str, event_type: str, schema_version: str
) -> ConsumerReceiptTexts:
    """Return the templates for one consumer, destination, event type and schema version.

    Raises:
        ContractError: an argument is invalid. Valid ones need no JSON escaping.
    """
    check_name(consumer_name, "/consumerName")
    check_name(destination, "/destination")
    check_event_type(event_type)
    check_version(schema_version)
    route_text = (
        f'"destination":"{destination}","eventEnvelopeDigestAlgorithmVersion":"{_ALGORITHM}","eventEnvelopeSha256":"'
    )
    head = (
        f'{{"consumerName":"{consumer_name}","consumerReceiptDigestAlgorithmVersion":"{_ALGORITHM}",'
        f'"consumerReceiptSchemaVersion":"1",{route_text}'
    )
    return ConsumerReceiptTexts(
        candidate_head=head.encode(),
        receipt_name=f'","consumerName":"{consumer_name}","consumerReceiptDigest":"'.encode(),
        route_text=route_text.encode(),
        tail=f'","eventSchemaVersion":"{schema_version}","eventType":"{event_type}","outcome":"applied"}}'.encode(),
        ack_route_text=(
            f'","consumerReceiptSchemaVersion":"1","kind":"consumer_receipt"}},"consumerName":"{consumer_name}",{route_text}'
        ).encode(),
        reference_head=f"{consumer_name}:".encode(),
    )


@lru_cache(maxsize=64)  # one transaction commits many receipts at one time
def moment_text(committed_at: datetime) -> str:
    """The time of a commit, as a receipt states it."""
    return write_timestamp(committed_at)


def hex_digest(candidate: bytes) -> bytes:
    """The SHA-256 of a candidate, as hexadecimal bytes."""
    return sha256(candidate).hexdigest().encode()


def is_event_id(text: bytes) -> bool:
    """Whether a UUID in canonical form is a valid event ID: version 7, RFC 9562 variant."""
    return text[14:15] == b"7" and text[19:20] in b"89ab"


@lru_cache(maxsize=TEXTS_MAX)  # the receipts of one transaction share a timestamp
def _is_timestamp(text: bytes) -> bool:
    """Whether the text is a valid date and time in the contract timestamp format."""
    if _TIMESTAMP.fullmatch(text) is None:
        return False
    try:
        datetime.fromisoformat(text.decode())
    except ValueError:
        return False
    return True
