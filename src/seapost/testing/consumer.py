"""A consumer for tests that records its events, returns real receipts, and fails on request."""

from collections import deque
from collections.abc import Sequence
from datetime import UTC, datetime
from uuid import UUID

from seapost.contracts.ack import ack_bytes
from seapost.contracts.canonical import encode
from seapost.contracts.digest import ALGORITHM
from seapost.contracts.envelope import Envelope
from seapost.contracts.envelope_reader import read_envelope
from seapost.contracts.events import Event
from seapost.contracts.receipt_registry import ENDPOINT_RECEIPT, PUBLISH_RECEIPT, WEBHOOK_RECEIPT
from seapost.inbox.endpoints.lookup import EndpointLookup
from seapost.inbox.receipts.writing import ConsumerReceiptWriter, ReceiptSubject, ReceiptWriter
from seapost.model.outcome import Acknowledged, ErrorCode, NonRetryable, Outcome, Retryable
from seapost.transport.protocol import DeliveryRequest, IncomingDelivery


class FakeConsumer:
    """An in-memory consumer that returns valid receipts.

    Like a real inbox, it applies each event once and returns the original receipt for a redelivery.

    Args:
        destination: the destination to serve.
        consumer: the consumer's name in the delivery set. Defaults to `destination`.
        receipts: the receipt writer. Defaults to `ConsumerReceipt@1`.
        webhook: stand in for the endpoint of a destination declared with this `webhook`. A lookup is not called.
        publish_only: stand in for the broker of a destination declared with `publish_only=True`.

    Attributes:
        received: the applied events, in order and without duplicates.
        calls: deliveries received, including redeliveries.
    """

    def __init__(
        self,
        destination: str,
        *,
        consumer: str | None = None,
        receipts: ReceiptWriter | None = None,
        webhook: bool | EndpointLookup = False,
        publish_only: bool = False,
    ) -> None:
        self.destination = destination
        self.consumer = consumer or destination
        self.received: list[Envelope] = []
        self.calls = 0
        self._own_receipt = WEBHOOK_RECEIPT if webhook else PUBLISH_RECEIPT if publish_only else None
        if isinstance(webhook, EndpointLookup):
            self._own_receipt = ENDPOINT_RECEIPT
        self._receipts = receipts or ConsumerReceiptWriter(self.consumer, destination)
        self._script: deque[Retryable | NonRetryable] = deque()
        self._first: dict[UUID, Acknowledged] = {}

    def events[EventT: Event](self, event: type[EventT]) -> list[EventT]:
        """The applied events of one class, in order."""
        pair = (event.event_type, event.event_schema_version)
        return [
            event.decode_received(envelope.payload, encode(envelope.payload))
            for envelope in self.received
            if (envelope.event_type, envelope.event_schema_version) == pair
        ]

    def retry_next(self, times: int = 1, *, code: ErrorCode = ErrorCode.DEPENDENCY_UNAVAILABLE) -> None:
        """Request a retry of the next deliveries without applying them."""
        self._script.extend(Retryable(code) for _ in range(times))

    def reject_next(self, times: int = 1, *, code: ErrorCode = ErrorCode.SCHEMA_INVALID) -> None:
        """Reject the next deliveries, so that they are quarantined."""
        self._script.extend(NonRetryable(code) for _ in range(times))

    def lose_next(self, times: int = 1) -> None:
        """Apply the next deliveries but drop their responses, to test redelivery."""
        self._script.extend(Retryable(ErrorCode.TIMEOUT, answered=False) for _ in range(times))

    async def receive(self, request: DeliveryRequest) -> Sequence[Outcome]:
        """Return one outcome per delivery, in order. Called by the in-process transport."""
        return [self._answer(delivery) for delivery in request.deliveries]

    def _answer(self, delivery: IncomingDelivery) -> Outcome:
        self.calls += 1
        scripted = self._script.popleft() if self._script else None
        if isinstance(scripted, NonRetryable) or (scripted is not None and scripted.answered):
            return scripted
        known = self._first.get(delivery.event_id)
        if known is None:
            known = self._first[delivery.event_id] = self._apply(delivery)
        return known if scripted is None else scripted

    def _apply(self, delivery: IncomingDelivery) -> Acknowledged:
        envelope = read_envelope(delivery.envelope)
        self.received.append(envelope)
        if (kind := self._own_receipt) is not None:
            fields = {"publish_receipt_ref": f"fake-{self.calls}", "outcome": "broker_acknowledged"}
            if kind is not PUBLISH_RECEIPT:
                fields = {f"{kind.ack_kind}_ref": f"http-200-{self.calls}", "outcome": "endpoint_answered_2xx"}
            receipt = kind.model.assemble(
                destination=self.destination,
                consumer_name=self.consumer,
                event_id=str(envelope.event_id),
                event_type=envelope.event_type,
                event_schema_version=envelope.event_schema_version,
                event_envelope_digest_algorithm_version=ALGORITHM,
                event_envelope_sha256=envelope.digest.hex(),
                **fields,
            )
            return Acknowledged(encode(receipt.to_json()), ack_bytes(kind, receipt))
        subject = ReceiptSubject(
            str(envelope.event_id), envelope.event_type, envelope.event_schema_version, envelope.digest.hex()
        )
        return self._receipts.answer(
            subject,
            candidate=self._receipts.candidate(subject),
            reference=self._receipts.reference(subject),
            committed_at=datetime.now(UTC),
        )
