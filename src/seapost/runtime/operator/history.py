"""Reads an event's deliveries and attempts, and verifies its receipts from the stored bytes."""

from collections.abc import Mapping
from hashlib import sha256
from typing import Final
from uuid import UUID

from seapost.contracts.canonical import encode, parse
from seapost.contracts.digest import ALGORITHM
from seapost.contracts.receipt_registry import DISPATCHER_RECEIPTS
from seapost.contracts.receipts import (
    ConsumerReceipt,
    EndpointReceipt,
    ProjectionAppliedReceipt,
    PublishReceipt,
    Receipt,
    WebhookReceipt,
)
from seapost.model.errors import ContractError, UnknownEvent
from seapost.model.inspection import ReceiptCheck
from seapost.runtime.databases import Session
from seapost.runtime.operator.connections import UNREADABLE, Readers, why_unreadable
from seapost.runtime.operator.results import DeliveryDetails, EventHistory
from seapost.store import inspection, status
from seapost.store.inspection import StoredReceipt
from seapost.store.status import DeliveryRecord, EventRecord
from seapost.upkeep.archive.lookup import find_archived

# The event and the route determine the digest of these receipt types.
_BUILT_IN: Final[Mapping[str, tuple[type[Receipt], Mapping[str, str]]]] = {
    "ConsumerReceipt": (ConsumerReceipt, {"outcome": "applied"}),
    "WebhookReceipt": (WebhookReceipt, {"outcome": "endpoint_answered_2xx"}),
    "EndpointReceipt": (EndpointReceipt, {"outcome": "endpoint_answered_2xx"}),
    "PublishReceipt": (PublishReceipt, {"outcome": "broker_acknowledged"}),
    "ProjectionAppliedReceipt": (ProjectionAppliedReceipt, {}),
}


async def read_history(readers: Readers, event_id: UUID, attempts_max: int, *, messages: bool) -> EventHistory:
    """Look up an event in the database or its archives."""
    async with readers.connection() as outbox:
        if event := await status.event(outbox, event_id=event_id):
            archive, deliveries = None, await status.deliveries(outbox, event_id=event_id)
            attempts = {
                name: await status.attempts(
                    outbox, event_id=event_id, destination=name, limit=attempts_max, messages=messages
                )
                for name in (one.destination for one in deliveries)
            }
        elif found := await find_archived(outbox, event_id):
            event, archive, attempts = found.event, found.location, found.attempts
            deliveries = list(found.deliveries.values())
        else:
            raise UnknownEvent(f"There is no event {event_id} in this database.")
        acknowledged = [one for one in deliveries if one.ack_receipt_digest is not None]
        stored = await _stored_receipts(readers, acknowledged)
        checks = {one.destination: await _check(outbox, event, one, stored[one.destination]) for one in acknowledged}
    details = [
        DeliveryDetails(one, attempts[one.destination][-attempts_max:], checks.get(one.destination))
        for one in deliveries
    ]
    return EventHistory(event, details, archive)


async def _stored_receipts(readers: Readers, deliveries: list[DeliveryRecord]) -> dict[str, StoredReceipt | str]:
    """By destination, the receipt in the consumer database, or why it was not read."""
    found: dict[str, StoredReceipt | str] = {one.destination: "this route stores no receipt" for one in deliveries}
    if wanted := [one for one in deliveries if one.expected_receipt_type not in DISPATCHER_RECEIPTS]:
        try:
            async with readers.connection("consumer") as consumer:
                found |= {one.destination: await inspection.stored_receipt(consumer, one) for one in wanted}
        except UNREADABLE as error:
            found |= {one.destination: why_unreadable(error) for one in wanted}
    return found


async def _check(
    outbox: Session, event: EventRecord, delivery: DeliveryRecord, stored: StoredReceipt | str
) -> ReceiptCheck:
    expected = _expected_fields(event, delivery)
    if isinstance(stored, str):
        return _recompute(delivery, expected, stored)
    if stored.candidate is None:
        if stored.is_expected:
            return ReceiptCheck("missing", "The consumer database has receipts of this consumer, but not this one.")
        return _recompute(delivery, expected, "the consumer's copy has expired or is not in the configured database")
    digest = sha256(stored.candidate).hexdigest()
    if digest != delivery.ack_receipt_digest and not await inspection.is_redelivered_with(outbox, delivery, digest):
        return ReceiptCheck("mismatch", "The consumer's receipt is not the one that was acknowledged.")
    try:
        content = parse(stored.candidate)
    except ContractError:
        content = None
    for name, value in expected.items():
        if not isinstance(content, dict) or content.get(name) != value:
            return ReceiptCheck("mismatch", f"The receipt's {name} does not match the stored event and its route.")
    message = "The consumer's receipt matches the acknowledgement, the route and the stored event."
    return ReceiptCheck("verified", message, stored.committed_at)


def _expected_fields(event: EventRecord, delivery: DeliveryRecord) -> dict[str, str | None]:
    return {
        "destination": delivery.destination,
        "consumerName": delivery.consumer_name,
        "eventId": str(event.event_id),
        "eventType": event.event_type,
        "eventSchemaVersion": event.schema_version,
        "eventEnvelopeDigestAlgorithmVersion": ALGORITHM,
        "eventEnvelopeSha256": sha256(event.event_envelope).hexdigest(),
        "projectionName": delivery.required_projection_name,
        "projectionVersion": delivery.required_projection_version,
    }


def _recompute(delivery: DeliveryRecord, expected: Mapping[str, str | None], why: str) -> ReceiptCheck:
    model, fixed = _BUILT_IN.get(delivery.expected_receipt_type, (None, dict[str, str]()))
    if model is None or model.schema_version != delivery.expected_receipt_schema_version:
        return ReceiptCheck("unverified", f"A custom receipt cannot be recomputed, and {why}.")
    addressing = model.addressing
    fields = {**expected, **fixed, addressing.schema_version: model.schema_version, addressing.algorithm: ALGORITHM}
    candidate = encode({name: value for name, value in fields.items() if value is not None})
    if sha256(candidate).hexdigest() != delivery.ack_receipt_digest:
        return ReceiptCheck("mismatch", "The acknowledged digest does not match the stored event and its route.")
    return ReceiptCheck("recomputed", f"The acknowledged digest matches the stored event and its route; {why}.")
