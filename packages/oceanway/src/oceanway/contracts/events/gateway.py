"""The payload of the gateway: the current availability of a chain changed (annex B, 12)."""

from oceanway.contracts.events.base import OwnerEvent
from oceanway.contracts.facts.gateway import EvidenceChain
from oceanway.contracts.quads import AttemptExecutionManifestQuad, AttemptRouteBindingQuad, GatewayRouteSnapshotQuad
from oceanway.contracts.quints import CurrentAvailabilityQuint


class GatewayEvidenceAvailabilityCurrentChanged(
    EvidenceChain,
    AttemptExecutionManifestQuad,
    AttemptRouteBindingQuad,
    GatewayRouteSnapshotQuad,
    CurrentAvailabilityQuint,
    OwnerEvent,
    type="gateway.evidence-availability.current-changed@1",
    producer="gateway",
    aggregate="availability_chain",
):
    """An attempt has a new evidence availability snapshot; the payload identifies it but omits its content."""

    def source_fact_key(self) -> str:
        """The snapshot."""
        return self.current_availability_ref
