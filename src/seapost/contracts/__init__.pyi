from .canonical import Limits, check_canonical, encode, parse, write_plain
from .content_addressed import ContentAddressed, Quad
from .contract import Contract, refusal
from .contract_set import ContractSet, Published, kernel_contracts
from .delivery_set import DeliverySetDefinition, DeliverySetMember, RequiredProjectionTarget
from .digest import ALGORITHM, sha256_hex
from .envelope import Envelope, build_envelope
from .examination import INTEGER_MAX, JSONValue
from .fields import (
    AggregateKind,
    Algorithm,
    Count,
    Digest,
    EventId,
    EventType,
    Identifier,
    Label,
    Name,
    Revision,
    Timestamp,
    Version,
)
from .identifiers import check_identifier, write_timestamp
from .receipt_registry import kernel_receipts
from .receipts import ProjectionReceipt, Receipt

__all__ = [
    "ALGORITHM",
    "INTEGER_MAX",
    "AggregateKind",
    "Algorithm",
    "ContentAddressed",
    "Contract",
    "ContractSet",
    "Count",
    "DeliverySetDefinition",
    "DeliverySetMember",
    "Digest",
    "Envelope",
    "EventId",
    "EventType",
    "Identifier",
    "JSONValue",
    "Label",
    "Limits",
    "Name",
    "ProjectionReceipt",
    "Published",
    "Quad",
    "Receipt",
    "RequiredProjectionTarget",
    "Revision",
    "Timestamp",
    "Version",
    "build_envelope",
    "check_canonical",
    "check_identifier",
    "encode",
    "kernel_contracts",
    "kernel_receipts",
    "parse",
    "refusal",
    "sha256_hex",
    "write_plain",
    "write_timestamp",
]
