"""Builds the receipt and the acknowledgement with which a consumer answers an event, in canonical JSON.

The receipt says that this consumer has applied the event. The acknowledgement names that receipt, and the dispatcher
checks both before it settles the delivery. Each inbox has a `ReceiptWriter`, which is a `ConsumerReceiptWriter` unless
its handlers build their own receipts (`deciding/receipts.py`).

The database keeps a receipt's reference, its commit time and its candidate, which is the JSON that its digest covers.
Receipt and acknowledgement follow from these alone, so every redelivery gets the same bytes (DLV-14, DLV-20). For
speed, the usual texts are filled into templates (`contracts.receipt_text`).
"""

from datetime import datetime
from typing import NamedTuple, Protocol
from uuid import UUID

from seapost.contracts.ack import ack_bytes
from seapost.contracts.receipt_registry import DEFAULT_RECEIPTS
from seapost.contracts.receipt_text import (
    ConsumerReceiptTexts,
    LocalReceipt,
    consumer_receipt_texts,
    hex_digest,
    moment_text,
)
from seapost.contracts.receipts import ConsumerReceipt
from seapost.model.outcome import Acknowledged


class ReceiptSubject(NamedTuple):
    """The event that a receipt is about. The ID is in canonical spelling, and the digest in hexadecimal."""

    event_id: str
    event_type: str
    schema_version: str
    digest: str


class ReceiptWriter(Protocol):
    """Writes one receipt type. Its `receipt_type` and `schema_version` must be those that the event's route names."""

    receipt_type: str
    schema_version: str

    def reference(self, subject: ReceiptSubject) -> str:
        """The reference of a new receipt."""
        ...

    def candidate(self, subject: ReceiptSubject) -> bytes:
        """The canonical bytes that the receipt's digest covers."""
        ...

    def answer(
        self, subject: ReceiptSubject, *, candidate: bytes, reference: str, committed_at: datetime
    ) -> Acknowledged:
        """Receipt and acknowledgement of a stored receipt."""
        ...


class ConsumerReceiptWriter:
    """Writes `ConsumerReceipt@1` for one consumer and destination (AMB-38)."""

    receipt_type = "ConsumerReceipt"
    schema_version = "1"

    def __init__(self, consumer_name: str, destination: str) -> None:
        self._name = consumer_name
        self._destination = destination

    def reference(self, subject: ReceiptSubject) -> str:
        """The reference of a new receipt: the consumer's name and the event's ID."""
        return f"{self._name}:{subject.event_id}"

    def candidate(self, subject: ReceiptSubject) -> bytes:
        """The canonical bytes that the receipt's digest covers."""
        return self._texts(subject).candidate(subject.event_id.encode(), subject.digest.encode())

    def answer(
        self, subject: ReceiptSubject, *, candidate: bytes, reference: str, committed_at: datetime
    ) -> Acknowledged:
        """Receipt and acknowledgement of a stored receipt.

        A candidate that another release wrote with other fields is read by its contract instead.
        """
        moment = moment_text(committed_at)
        texts = self._texts(subject)
        event_id, event_digest = subject.event_id.encode(), subject.digest.encode()
        if candidate != texts.candidate(event_id, event_digest) or not _needs_no_escapes(reference):
            receipt = ConsumerReceipt.from_candidate(candidate, consumer_receipt_ref=reference, committed_at=moment)
            return Acknowledged(receipt.canonical(), ack_bytes(DEFAULT_RECEIPTS.of(receipt), receipt))
        digest, named = hex_digest(candidate), reference.encode()
        return Acknowledged(
            texts.receipt(event_id, event_digest, receipt_digest=digest, reference=named, moment=moment.encode()),
            texts.ack(event_id, event_digest, receipt_digest=digest, reference=named),
        )

    def committed(
        self, subject: ReceiptSubject, event_id: UUID, event_digest: bytes, candidate: bytes, committed_at: datetime
    ) -> Acknowledged:
        """Like `answer`, for a receipt that was just written from `reference` and `candidate`."""
        texts, reference = self._texts(subject), self.reference(subject)
        return Acknowledged.lazy(LocalReceipt(texts, event_id, event_digest, reference, candidate, committed_at))

    def _texts(self, subject: ReceiptSubject) -> ConsumerReceiptTexts:
        return consumer_receipt_texts(self._name, self._destination, subject.event_type, subject.schema_version)


def _needs_no_escapes(text: str) -> bool:
    """Whether JSON writes the text as it is."""
    return text.isascii() and text.isprintable() and '"' not in text and "\\" not in text
