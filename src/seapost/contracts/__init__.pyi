from .content_addressed import ContentAddressed, Quad
from .delivery_set import DeliverySetDefinition, DeliverySetMember
from .envelope import Envelope
from .examination import JSONValue
from .fields import Algorithm, Digest, EventId, EventType, Identifier, Name, Revision, Timestamp, Version
from .receipt_registry import kernel_receipts
from .receipts import ProjectionReceipt, Receipt

__all__ = [
    "Algorithm",
    "ContentAddressed",
    "DeliverySetDefinition",
    "DeliverySetMember",
    "Digest",
    "Envelope",
    "EventId",
    "EventType",
    "Identifier",
    "JSONValue",
    "Name",
    "ProjectionReceipt",
    "Quad",
    "Receipt",
    "Revision",
    "Timestamp",
    "Version",
    "kernel_receipts",
]
