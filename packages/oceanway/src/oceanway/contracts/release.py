"""The release: thirteen events, fourteen mandatory members, four consumers (SET-21 to SET-29, annex B)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from oceanway.contracts.events import (
    EVENTS,
    AttemptEligibilityFinalized,
    FinalizationReconciliationResolutionAppliedEvent,
    GatewayEvidenceAvailabilityCurrentChanged,
    OwnerEvent,
    RunFinalizationClosed,
    SettlementInputCurrentChanged,
)
from oceanway.contracts.receipts.registry import RECEIPTS
from seapost import Application, Destination, ProjectionTarget
from seapost.errors import ContractError
from seapost.internal import RequiredProjectionTarget

if TYPE_CHECKING:
    from seapost.contracts import DeliverySetDefinition, DeliverySetMember

PROJECTION: Final = ("operations", "1")
"""Name and version of the first projection (REF-05)."""


@dataclass(frozen=True, slots=True)
class Consumer:
    """A destination's consumer and its receipt type (DLV-02, SET-10)."""

    name: str
    receipt: str


CONSUMERS: Final[Mapping[str, Consumer]] = {
    "core_operations": Consumer("operations_projector", "OperationsProjectionAppliedReceipt"),
    "metering_input_processor": Consumer("metering_input_processor_consumer", "MeteringInputProcessorConsumerReceipt"),
    "billing_finalization_coordinator": Consumer(
        "billing_finalization_coordinator_consumer", "BillingFinalizationCoordinatorConsumerReceipt"
    ),
    "billing_settlement_catch_up": Consumer(
        "billing_settlement_catch_up_consumer", "BillingSettlementCatchUpConsumerReceipt"
    ),
}
"""The complete set of four destinations (GEN-12)."""

_ROUTES: Final[Mapping[type[OwnerEvent], tuple[str, ...]]] = {
    AttemptEligibilityFinalized: ("metering_input_processor",),
    GatewayEvidenceAvailabilityCurrentChanged: ("metering_input_processor",),
    RunFinalizationClosed: ("billing_finalization_coordinator",),
    FinalizationReconciliationResolutionAppliedEvent: ("billing_finalization_coordinator", "core_operations"),
    SettlementInputCurrentChanged: ("billing_settlement_catch_up",),
}
"""The destinations of the events that do not go only to operations."""


def application(projection: tuple[str, str] = PROJECTION) -> Application:
    """OceanWay's routes, with the projection version that the receipts of operations must name."""
    made = Application("oceanway", receipts=RECEIPTS)
    target = ProjectionTarget(*projection, concurrent=True)
    for event in EVENTS:
        for name in _ROUTES.get(event, ("core_operations",)):
            consumer = CONSUMERS[name]
            made.route(
                event,
                Destination(
                    name,
                    consumer=consumer.name,
                    receipt=(consumer.receipt, "1"),
                    projection=target if name == "core_operations" else None,
                ),
            )
    return made


def check_definition(definition: DeliverySetDefinition) -> None:
    """Reject a definition with a route to anything but the four consumers (SET-09, SET-10, DLV-02).

    Raises:
        ContractError: a destination is unknown, or has the wrong consumer, receipt type or projection target.
    """
    for index, member in enumerate(definition.members):
        _check_member(member, f"/members/{index}")
    definition.check_receipts(RECEIPTS)


def _check_member(member: DeliverySetMember, pointer: str) -> None:
    consumer = CONSUMERS.get(member.destination)
    if consumer is None:
        raise ContractError("Unknown destination", pointer=f"{pointer}/destination", rule="unknown_destination")
    if member.consumer_name != consumer.name:
        raise ContractError(
            "The consumer name must match the destination", pointer=f"{pointer}/consumerName", rule="member_consumer"
        )
    receipt = (member.expected_receipt_type, member.expected_receipt_schema_version)
    if receipt != (consumer.receipt, "1"):
        raise ContractError(
            "The receipt type must match the destination",
            pointer=f"{pointer}/expectedReceiptType",
            rule="member_receipt",
        )
    is_projected = isinstance(member.projection_target, RequiredProjectionTarget)
    if is_projected != (member.destination == "core_operations"):
        message = "A projection target is required for core_operations and not allowed for other destinations"
        raise ContractError(message, pointer=f"{pointer}/projectionTarget", rule="member_branch")
