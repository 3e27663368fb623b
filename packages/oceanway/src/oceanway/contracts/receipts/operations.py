"""The receipt of the operations projector (RCP-01)."""

from typing import Literal

from oceanway.contracts.quads_billing import OperationsProjectionAppliedReceiptQuad
from seapost.contracts import ProjectionReceipt, Timestamp


class OperationsProjectionAppliedReceipt(
    OperationsProjectionAppliedReceiptQuad,
    ProjectionReceipt,
    prefix="operationsProjectionAppliedReceipt",
    outside=("appliedAt",),
):
    """One projection version applied one event."""

    destination: Literal["core_operations"]  # pyright: ignore[reportIncompatibleVariableOverride]
    consumer_name: Literal["operations_projector"]  # pyright: ignore[reportIncompatibleVariableOverride]
    applied_at: Timestamp
