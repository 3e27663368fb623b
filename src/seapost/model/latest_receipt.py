"""A recently acknowledged receipt, which the consumer has unless it was restored from a backup."""

from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from seapost.model.delivery_set import Member


@dataclass(frozen=True, slots=True)
class LatestReceipt:
    """A row of `reconcile_latest_receipts_v2`.

    Attributes:
        is_repeat: it came from a retry or a redelivery, so the consumer may have committed it much earlier.
        acknowledged_at, read_at: by the clock of the outbox database.
        is_ordered, is_lost: the state of the destination.
    """

    member: Member
    event_id: UUID
    event_digest: bytes
    reference: str
    digest: bytes
    is_repeat: bool
    acknowledged_at: datetime
    read_at: datetime
    is_ordered: bool
    is_lost: bool
