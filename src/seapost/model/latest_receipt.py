"""A recently acknowledged receipt, which the consumer has unless it was restored from a backup."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from uuid import UUID

from seapost.model.delivery_set import Member


@dataclass(frozen=True, slots=True)
class LatestReceipt:
    """A row of `reconcile_latest_receipts_v1`.

    Attributes:
        is_repeat: it came from a retry or a redelivery, so the consumer may have committed it much earlier.
        acknowledged_at, read_at: by the clock of the outbox database.
        envelope: None if the event has been purged.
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
    envelope: bytes | None = field(repr=False)
    is_ordered: bool
    is_lost: bool
