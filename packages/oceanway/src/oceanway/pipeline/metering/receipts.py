"""The metering consumer's receipt: the accepted input and its lane's state at that time (RCP-12, RCP-22)."""

from collections.abc import Mapping
from typing import Any

from oceanway.contracts.receipts.metering import MeteringInputProcessorConsumerReceipt
from oceanway.pipeline.metering.documents import ATTEMPT, QUAD, QUINT, Document, part, seal_object
from oceanway.pipeline.metering.lanes import COST, ELIGIBILITY_SOURCE, Outcome, Source, lane_of

_EXECUTION = (
    *ATTEMPT,
    *(f"attemptExecutionManifest{name}" for name in QUAD),
    *(f"executionEligibilityFact{name}" for name in QUAD),
)
_GATEWAY = (
    "executionAttemptId",
    "gatewayDeploymentId",
    *(f"attemptExecutionManifest{name}" for name in QUAD),
    "providerEvidenceKind",
    "evidenceDimensionKey",
    *(f"currentAvailability{name}" for name in QUINT),
)


def receipt_of(
    common: Mapping[str, str],
    envelope: Mapping[str, Any],
    source: Source,
    outcome: Outcome,
    lane: Document,
) -> MeteringInputProcessorConsumerReceipt:
    """The receipt of one event.

    Args:
        common: the fields that the inbox supplies for every receipt, by Python name.
        lane: see `frozen_lane`.
    """
    kind = MeteringInputProcessorConsumerReceipt
    wire = {python: name for name, python in kind.addressing.python.items()}
    is_execution = source.kind == ELIGIBILITY_SOURCE
    fields = {
        **{wire[name]: value for name, value in common.items() if name in wire},  # the source holds the others
        "source": {
            "kind": "execution_eligibility" if is_execution else "gateway_availability",
            "eventType": envelope["eventType"],
            "eventSchemaVersion": envelope["eventSchemaVersion"],
            **part(envelope["payload"], _EXECUTION if is_execution else _GATEWAY),
        },
        "outcome": outcome,
        "lane": lane,
    }
    return seal_object(kind, fields)[1]


def frozen_lane(source: Source, row: Mapping[str, Any]) -> Document:
    """Convert a lane's row to the form that a receipt records."""
    lane_fields = lane_of(source)
    prefix, work = (
        ("providerCost", "ProviderCostWork") if lane_fields["kind"] == COST else ("eligibility", "EligibilityWork")
    )
    return {
        **lane_fields,
        f"{prefix}FenceRevision": row["fence_revision"],
        f"latest{work}Generation": row["latest_work_generation"],
        f"{prefix}TriggerDigestAlgorithmVersion": row["trigger_algorithm"],
        f"{prefix}TriggerDigest": row["trigger_digest"],
        "coordinationState": row["coordination_state"],
    }
