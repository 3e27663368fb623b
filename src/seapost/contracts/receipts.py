"""The built-in receipt types. A receipt is a consumer's durable proof that it applied one event (AMB-38)."""

from typing import Literal

from seapost.contracts.content_addressed import ContentAddressed
from seapost.contracts.fields import (
    Algorithm,
    Digest,
    EventId,
    EventType,
    Identifier,
    Name,
    Timestamp,
    Version,
)


class Receipt(ContentAddressed):
    """Base class for receipts; identifies the event, its digest and the consumer (DLV-19).

    A subclass adds its identity (reference, schema version, digest algorithm, digest) and any custom fields.
    """

    destination: Name
    consumer_name: Name
    event_id: EventId
    event_type: EventType
    event_schema_version: Version
    event_envelope_digest_algorithm_version: Algorithm
    event_envelope_sha256: Digest


class ProjectionReceipt(Receipt):
    """A receipt that also identifies a projection version, which must match the delivery's target (SET-11)."""

    projection_name: Name
    projection_version: Version


class ProjectionAppliedReceipt(ProjectionReceipt, prefix="projectionAppliedReceipt", outside=("appliedAt",)):
    """The default projection receipt: this projection version applied the event."""

    projection_applied_receipt_ref: Identifier
    projection_applied_receipt_schema_version: Literal["1"]
    projection_applied_receipt_digest_algorithm_version: Algorithm
    projection_applied_receipt_digest: Digest
    applied_at: Timestamp


class ConsumerReceipt(Receipt, prefix="consumerReceipt", outside=("committedAt",)):
    """The receipt of an ordinary consumer, committed in one transaction with the effect.

    The digest excludes the reference and the commit time, so that a consumer can compute the candidate
    before it knows either.
    """

    consumer_receipt_ref: Identifier
    consumer_receipt_schema_version: Literal["1"]
    consumer_receipt_digest_algorithm_version: Algorithm
    consumer_receipt_digest: Digest
    outcome: Literal["applied"]
    committed_at: Timestamp


class WebhookReceipt(Receipt, prefix="webhookReceipt"):
    """The dispatcher's record that a webhook endpoint answered 2xx. It does not prove that the event was applied."""

    webhook_receipt_ref: Identifier
    webhook_receipt_schema_version: Literal["1"]
    webhook_receipt_digest_algorithm_version: Algorithm
    webhook_receipt_digest: Digest
    outcome: Literal["endpoint_answered_2xx"]


class EndpointReceipt(Receipt, prefix="endpointReceipt"):
    """As `WebhookReceipt`, for an endpoint that the application looked up. No fixed URL can satisfy its routes."""

    endpoint_receipt_ref: Identifier
    endpoint_receipt_schema_version: Literal["1"]
    endpoint_receipt_digest_algorithm_version: Algorithm
    endpoint_receipt_digest: Digest
    outcome: Literal["endpoint_answered_2xx"]


class PublishReceipt(Receipt, prefix="publishReceipt"):
    """The dispatcher's record that a broker acknowledged the event. The broker may still lose it."""

    publish_receipt_ref: Identifier
    publish_receipt_schema_version: Literal["1"]
    publish_receipt_digest_algorithm_version: Algorithm
    publish_receipt_digest: Digest
    outcome: Literal["broker_acknowledged"]
