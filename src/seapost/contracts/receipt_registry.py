"""The registry of receipt types. It is closed to new types once the application has started (AMB-38)."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from seapost.contracts.receipts import (
    ConsumerReceipt,
    EndpointReceipt,
    ProjectionAppliedReceipt,
    ProjectionReceipt,
    PublishReceipt,
    Receipt,
    WebhookReceipt,
)
from seapost.model.errors import ContractError, UnknownContract

if TYPE_CHECKING:
    from seapost.contracts.envelope import Envelope


@dataclass(frozen=True, slots=True)
class ReceiptType:
    """One registered receipt type.

    Attributes:
        name: the contract's name, such as `ConsumerReceipt`; members name it as their expected receipt.
        schema_version: the exact version `model` reads.
        ack_kind: `kind` of its branch in the acknowledgement, such as `consumer_receipt`.
        prefix: the prefix of the quad's JSON field names, such as `consumerReceipt`.
        is_projection: whether it is a projection receipt, and so needs a projection target.
        compare: checks the receipt's custom fields against its event and raises `ContractError` on a
            mismatch; for receipt types with a business identity of their own (DLV-19).
    """

    name: str
    schema_version: str
    model: type[Receipt]
    ack_kind: str
    prefix: str
    is_projection: bool
    compare: Callable[[Receipt, Envelope], None] | None = None


WEBHOOK_RECEIPT = ReceiptType(
    "WebhookReceipt", "1", WebhookReceipt, "webhook_receipt", "webhookReceipt", is_projection=False
)
ENDPOINT_RECEIPT = ReceiptType(
    "EndpointReceipt", "1", EndpointReceipt, "endpoint_receipt", "endpointReceipt", is_projection=False
)
PUBLISH_RECEIPT = ReceiptType(
    "PublishReceipt", "1", PublishReceipt, "publish_receipt", "publishReceipt", is_projection=False
)
DISPATCHER_RECEIPTS = {one.name: one for one in (WEBHOOK_RECEIPT, ENDPOINT_RECEIPT, PUBLISH_RECEIPT)}
"""Every registry resolves these but none lists them, which keeps them out of the consumer acknowledgement (WHK-02)."""


class ReceiptRegistry:
    """The receipt types of one application."""

    def __init__(self) -> None:
        self._types: dict[tuple[str, str], ReceiptType] = {}
        self._closed = False

    def register(
        self,
        model: type[Receipt],
        *,
        ack_kind: str,
        compare: Callable[[Receipt, Envelope], None] | None = None,
    ) -> ReceiptType:
        """Register a receipt type. Idempotent.

        A model derived from `ProjectionReceipt` is a projection receipt.

        Raises:
            ContractError: the registry is closed, or the name or kind is already registered differently.
        """
        entry = ReceiptType(
            name=model.__name__,
            schema_version=model.schema_version,
            model=model,
            ack_kind=ack_kind,
            prefix=model.addressing.prefix,
            is_projection=issubclass(model, ProjectionReceipt),
            compare=compare,
        )
        pair = (entry.name, entry.schema_version)
        if self._types.get(pair) == entry:
            return entry
        if self._closed:
            message = "The registry is closed; register receipt types before the application starts"
            raise ContractError(message, rule="registry_closed")
        taken = pair in self._types or any(other.ack_kind == ack_kind for other in self)
        if taken:
            message = (
                f"{entry.name}@{entry.schema_version} or its kind {ack_kind} is already registered with a different "
                "definition"
            )
            raise ContractError(message, rule="registered_twice")
        self._types[pair] = entry
        return entry

    def close(self) -> ReceiptRegistry:
        """Prevent further registrations and return the registry."""
        self._closed = True
        return self

    def get(self, name: str, schema_version: str) -> ReceiptType:
        """Return the receipt type with this name and schema version.

        Raises:
            UnknownContract: it is not registered.
        """
        try:
            return self._types[name, schema_version]
        except KeyError:
            if (own := DISPATCHER_RECEIPTS.get(name)) and own.schema_version == schema_version:
                return own
            message = f"No receipt type {name} with schema version {schema_version} is registered"
            raise UnknownContract(message, rule="unknown_receipt_type") from None

    def of(self, receipt: Receipt) -> ReceiptType:
        """The type of a receipt object; raises `UnknownContract` when its class is not registered."""
        entry = self.get(type(receipt).__name__, receipt.schema_version)
        if entry.model is not type(receipt):
            message = f"{entry.name} is registered with another class"
            raise UnknownContract(message, rule="unknown_receipt_type")
        return entry

    def __iter__(self) -> Iterator[ReceiptType]:
        """The types, sorted by name and version."""
        return iter([self._types[pair] for pair in sorted(self._types)])


def kernel_receipts() -> ReceiptRegistry:
    """Return a new, open registry with the built-in `ConsumerReceipt@1` and `ProjectionAppliedReceipt@1`."""
    registry = ReceiptRegistry()
    registry.register(ConsumerReceipt, ack_kind="consumer_receipt")
    registry.register(ProjectionAppliedReceipt, ack_kind="projection_applied_receipt")
    return registry


DEFAULT_RECEIPTS = kernel_receipts().close()
"""For applications that register no receipt types of their own."""


def merged_receipts(registries: Sequence[ReceiptRegistry]) -> ReceiptRegistry:
    """The receipt types of several applications; raises `ContractError` if two define one name or kind differently."""
    if len(set(registries)) <= 1:
        return registries[0] if registries else DEFAULT_RECEIPTS
    merged = ReceiptRegistry()
    for registry in registries:
        for one in registry:
            merged.register(one.model, ack_kind=one.ack_kind, compare=one.compare)
    return merged.close()
