"""The consumer of metering: both sources of an attempt's facts, one fence (MTR-01 to MTR-09).

Before the transaction the attempt's manifest is read from execution and compared with the event (AMB-35). In it, the
fence and the lane are locked, the event is compared with its watermark, and everything that follows from it is written
at once with the receipt (TX-17). Usage goes to the eligibility lane, cost to its own one.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from typing_extensions import override

from oceanway.contracts.events import AttemptEligibilityFinalized, GatewayEvidenceAvailabilityCurrentChanged
from oceanway.contracts.receipts.metering import MeteringInputProcessorConsumerReceipt
from oceanway.contracts.receipts.registry import RECEIPTS
from oceanway.metering import lanes
from oceanway.metering.lane_round import LaneRound, refusing
from oceanway.metering.manifests import KnownManifest, Manifests
from oceanway.metering.receipts import frozen_lane, receipt_of
from oceanway.works.isolation import isolating
from seapost import Arrived, DecidingInbox

if TYPE_CHECKING:
    from collections.abc import Sequence

    from psycopg import Connection

    from oceanway.reads.client import Reader
    from seapost import Deciding, Event
    from seapost.contracts import Receipt

CONSUMER: Final = "metering_input_processor_consumer"
DESTINATION: Final = "metering_input_processor"


class MeteringInbox(DecidingInbox):
    """Takes the events of a transaction by attempt and lane, so that two transactions never wait for each other."""

    @override
    def order(self, item: Arrived, /) -> tuple[object, ...]:
        """Attempt, lane, source and version; the worker locks lanes in the same order."""
        payload: Any = item.event
        attempt = payload.execution_attempt_id
        if isinstance(payload, GatewayEvidenceAvailabilityCurrentChanged):
            place = (payload.provider_evidence_kind, payload.gateway_deployment_id, payload.evidence_dimension_key)
            return (attempt, *place, payload.current_availability_state_version, item.received.event_id.int)
        return (attempt, lanes.ELIGIBILITY_SOURCE, "", "", 1, item.received.event_id.int)

    @override
    def begin(self, transaction: Connection[Any], items: Sequence[Arrived], /) -> LaneRound:
        """Take the lanes of all events."""
        return LaneRound(transaction, items)


def new_inbox() -> MeteringInbox:
    """The consumer without handlers: its name, its receipts and how they are compared."""
    return MeteringInbox(
        CONSUMER,
        destination=DESTINATION,
        receipt=MeteringInputProcessorConsumerReceipt,
        moment="committed_at",
        receipts=RECEIPTS,
    )


def build_inbox(reader: Reader) -> DecidingInbox:
    """The consumer that asks execution through this reader."""
    inbox = new_inbox()
    manifests = Manifests(reader)
    _ = inbox.consumer(AttemptEligibilityFinalized, prepare=isolating(manifests.for_eligibility))(accept)
    _ = inbox.consumer(GatewayEvidenceAvailabilityCurrentChanged, prepare=isolating(manifests.for_availability))(accept)
    return inbox


def accept(_transaction: Connection[Any], _event: Event, context: Deciding) -> Receipt:
    """Accept one event of either source; redelivery never comes here.

    Raises:
        Reject: another event of the same version (MTR-07).
    """
    known: KnownManifest = context.prepared
    surrounding: LaneRound = context.surrounding
    one = surrounding.input(context.received.event_id)
    lane = one.lane
    with refusing():
        outcome = lanes.observe(one.source, lane.watermarks)
    row = lane.row
    if outcome == "advanced" or row is None:
        made = lanes.advance(
            one.source, lane.watermarks, row, lane.active_work, manifest=known.document, moment=context.committed_at
        )
        row = surrounding.advance(one, made)
    return receipt_of(context.common, one.envelope, one.source, outcome, frozen_lane(one.source, row))
