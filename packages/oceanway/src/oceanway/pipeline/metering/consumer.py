"""Turns events about an attempt of a run into work items for metering's workers (MTR-01 to MTR-09).

Two producers report on each attempt, in any order: execution says whether it is eligible for billing, and the gateway
says which evidence of usage and cost is available. The specification's terms for keeping them in order are:

- A *lane* is a series of work items for one attempt, of which only the newest counts. Execution's events and usage go
  to the attempt's eligibility lane. Each cost dimension of each deployment has a lane of its own.
- A *watermark* is the highest version that a lane has accepted from one source of events.
- The *fence* is the row that all lanes of an attempt lock, so that one transaction at a time changes them.

Before the transaction, the consumer reads the attempt's manifest from execution and compares it with the event
(AMB-35). The transaction locks the fence and the lane (TX-17). An event above its watermark advances the lane, which
creates a work item. An older one changes nothing. Both get a receipt that records the lane's state.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final, override

from psycopg import Connection

from oceanway.contracts.events import AttemptEligibilityFinalized, GatewayEvidenceAvailabilityCurrentChanged
from oceanway.contracts.receipts.metering import MeteringInputProcessorConsumerReceipt
from oceanway.contracts.receipts.registry import RECEIPTS
from oceanway.pipeline.metering import lanes
from oceanway.pipeline.metering.lane_round import LaneRound, refusing
from oceanway.pipeline.metering.manifests import KnownManifest, Manifests
from oceanway.pipeline.metering.receipts import frozen_lane, receipt_of
from oceanway.pipeline.works.isolation import isolating
from seapost import Arrived, DecidingInbox
from seapost.contracts import Receipt

if TYPE_CHECKING:
    from oceanway.pipeline.reads.client import Reader
    from seapost import Deciding, Event

CONSUMER: Final = "metering_input_processor_consumer"
DESTINATION: Final = "metering_input_processor"


class MeteringInbox(DecidingInbox):
    """Sorts the events of a transaction by attempt and lane, so that transactions cannot deadlock."""

    @override
    def order(self, item: Arrived, /) -> tuple[object, ...]:
        """Sort by attempt, lane, source and version. The worker locks lanes in the same order."""
        payload: Any = item.event
        attempt = payload.execution_attempt_id
        if isinstance(payload, GatewayEvidenceAvailabilityCurrentChanged):
            source_key = (payload.provider_evidence_kind, payload.gateway_deployment_id, payload.evidence_dimension_key)
            return (attempt, *source_key, payload.current_availability_state_version, item.received.event_id.int)
        return (attempt, lanes.ELIGIBILITY_SOURCE, "", "", 1, item.received.event_id.int)

    @override
    def begin(self, transaction: Connection[Any], items: Sequence[Arrived], /) -> LaneRound:
        """Lock the lanes of all events."""
        return LaneRound(transaction, items)


def new_inbox() -> MeteringInbox:
    """Return the inbox without handlers, which is enough to read its receipts."""
    return MeteringInbox(
        CONSUMER,
        destination=DESTINATION,
        receipt=MeteringInputProcessorConsumerReceipt,
        moment="committed_at",
        receipts=RECEIPTS,
    )


def build_inbox(reader: Reader) -> DecidingInbox:
    """Return the inbox with its handlers, which read manifests through `reader`."""
    inbox = new_inbox()
    manifests = Manifests(reader)
    inbox.consumer(AttemptEligibilityFinalized, prepare=isolating(manifests.for_eligibility))(accept)
    inbox.consumer(GatewayEvidenceAvailabilityCurrentChanged, prepare=isolating(manifests.for_availability))(accept)
    return inbox


def accept(_transaction: Connection[Any], _event: Event, context: Deciding) -> Receipt:
    """Advance the event's lane if the event is newer than its watermark, and return the receipt.

    The lane changes only in memory here, and `LaneRound` writes it after the transaction's last event. The inbox
    answers redeliveries without calling this.

    Raises:
        Reject: a different event with this version was already accepted (MTR-07).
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
            one.source, lane.watermarks, row, lane.active_work, manifest=known.document, now=context.committed_at
        )
        row = surrounding.advance(one, made)
    return receipt_of(context.common, one.envelope, one.source, outcome, frozen_lane(one.source, row))
