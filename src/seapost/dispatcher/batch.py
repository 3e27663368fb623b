"""The deliveries that one claim has leased, and a local estimate of when their leases expire.

`claim.py` makes a `ClaimedBatch`, and `request.py` sends it, while `renew.py` extends its leases. A `Claim` is one
leased delivery. Its `fence` has the event's ID and the lease's *fencing token*, which every write must present.

The database decides who holds a lease. The estimate only keeps this process from starting a request too late (F14). For
example, with a lease of 60 s, no request starts in the last 6 s. If the process freezes and another worker takes the
delivery over, the token has changed, so the database rejects this process's late write.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final
from uuid import UUID

from seapost.model.delivery import Claim

MARGIN: Final = 0.1


class CancelReason(StrEnum):
    """Why the dispatcher cancelled a request."""

    LEASE_LOST = "lease_lost"
    STOPPED = "stopped"
    TIMED_OUT = "timed_out"


@dataclass(slots=True, eq=False)
class ClaimedBatch:
    """Claims of one destination, sent and settled together.

    Attributes:
        sent_at: monotonic time just before the claim was sent.
        lease_seconds: duration of the lease.
        renew_at: when the next renewal is due.
        suspects: the last attempt of each delivery got no answer, so one of them may have crashed the consumer.
        epoch: the state of the circuit breaker (`breaker.py`) at the claim. It ignores the result if that has changed.
        lost: events whose leases a renewal has found to be gone.
        settled: events whose outcomes are stored before the request ends.
        is_settling: its last request has ended, and the remaining outcomes are being stored.
        changed: set when the request has outcomes to store, ends or is cancelled.
    """

    claims: Sequence[Claim]
    sent_at: float
    lease_seconds: float
    renew_every_seconds: float
    suspects: bool = False
    epoch: int = 0
    traceparent: str | None = None  # of the claim span
    probing: bool = False  # it tests whether a consumer that was down is back
    is_partial: bool = False  # nothing else was due
    expires_at: float = field(init=False)
    renew_at: float = field(init=False)
    lost: set[UUID] = field(init=False, default_factory=set[UUID])
    settled: set[UUID] = field(init=False, default_factory=set[UUID])
    is_settling: bool = field(init=False, default=False)
    cancelled: CancelReason | None = field(init=False, default=None)
    request: asyncio.Future[None] | None = field(init=False, default=None)
    changed: asyncio.Event = field(init=False, default_factory=asyncio.Event)

    def __post_init__(self) -> None:
        """Count from before the claim was sent, so that the estimate expires before the lease does."""
        self.expires_at = self.sent_at + self.lease_seconds
        self.renew_at = self.sent_at + self.renew_every_seconds

    @property
    def has_tenant_limit(self) -> bool:
        """Whether its leases count against `tenant_concurrency`, the most that one tenant may have at once."""
        return self.claims[0].tenant is not None

    def may_send(self, now: float) -> bool:
        """Whether enough of the lease is left to start a request."""
        return now < self.expires_at - MARGIN * self.lease_seconds

    def held(self) -> list[Claim]:
        """The claims whose leases are neither settled nor known to be lost."""
        if not (ended := self.lost | self.settled):
            return list(self.claims)
        return [claim for claim in self.claims if claim.fence.event_id not in ended]

    def renewed(self, sent_at: float, event_ids: set[UUID]) -> int:
        """Record the result of a renewal sent at `sent_at`; return how many leases it showed to be lost."""
        before = len(self.lost)
        self.lost.update(claim.fence.event_id for claim in self.held() if claim.fence.event_id not in event_ids)
        self.expires_at = max(self.expires_at, sent_at + self.lease_seconds)  # a thread may have renewed since
        self.renew_at = sent_at + self.renew_every_seconds
        if self.lost and not self.held():
            self.cancel(CancelReason.LEASE_LOST)
        return len(self.lost) - before

    def cancel(self, reason: CancelReason) -> None:
        """Cancel the request if it is running. The first reason is kept."""
        if self.request is not None and not self.request.done():
            self.cancelled = self.cancelled or reason
            self.request.cancel()
            self.changed.set()
