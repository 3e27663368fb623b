"""Checks a receipt at a consumer whose release cannot read receipts over NATS, by sending its event again.

An inbox answers a duplicate with the original commit time, so a later one shows that the receipt was lost. The event
has then been applied again, perhaps before lost revisions of its key; reconciliation reports that.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Final

import orjson

from seapost.contracts.digest import ALGORITHM
from seapost.model.latest_receipt import LatestReceipt
from seapost.model.outcome import Acknowledged, Outcome
from seapost.transport.lookup import Presence
from seapost.transport.protocol import DeliveryRequest, IncomingDelivery

CLOCK_SKEW: Final = timedelta(seconds=5)
"""How far the clocks of the two databases may differ."""


def is_too_recent(receipt: LatestReceipt) -> bool:
    """Whether the receipt is so recent that a new commit time would be indistinguishable from the original."""
    return receipt.read_at - receipt.acknowledged_at < 2 * CLOCK_SKEW


def duplicate_of(receipt: LatestReceipt, envelope: bytes) -> DeliveryRequest:
    """The request that repeats the receipt's delivery."""
    member = receipt.member
    route = (member.definition, member.event_type, member.schema_version)
    delivery = IncomingDelivery(receipt.event_id, 1, 2, *route, ALGORITHM, receipt.event_digest, envelope)
    return DeliveryRequest(member.destination, member.consumer_name, (delivery,))


def had_receipt(receipt: LatestReceipt, outcome: Outcome) -> Presence:
    """Interpret the answer to the duplicate; None if it has no commit time."""
    if not isinstance(outcome, Acknowledged):
        return None
    try:
        document = orjson.loads(outcome.receipt)
        committed_at = datetime.fromisoformat(document.get("committedAt") or document["appliedAt"])
        return committed_at <= receipt.acknowledged_at + CLOCK_SKEW
    except (AttributeError, KeyError, TypeError, ValueError):
        return None
