"""Detects a consumer that was restored from a backup, by asking it for the latest receipts it sent.

A restore interrupts the consumer's responses, so a check is due after every pause and every call without an
acknowledgement. A failover to another database may cause no error, so the check is also repeated under load, together
with the receipt of the previous one. An ordered destination is checked before a call, which waits for the result. An
unordered one is checked after it, before the acknowledgements replace its latest receipts.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Final

from seapost.dispatcher.context import Context
from seapost.model.causes import SENT, STALLED, is_in_doubt
from seapost.model.delivery import Claim
from seapost.model.latest_receipt import LatestReceipt
from seapost.model.outcome import Acknowledged, ErrorCode, Outcome, Retryable
from seapost.store import reconcile as store
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger, new_reference
from seapost.transport.causes import is_exhaustion
from seapost.transport.lookup import UNANSWERED, Presence, ReceiptLookup
from seapost.transport.progress import OnProgress, deliver_with_progress
from seapost.transport.protocol import Transport

PAUSE_SECONDS: Final = 0.1
BUSY_SECONDS: Final = 5.0
IDLE_SECONDS: Final = 30.0
WAIT_SECONDS_MAX: Final = 1.0
"""For a check that no delivery depends on."""
EARLIER_AGE_MAX: Final = timedelta(hours=1)
"""An older receipt of the previous check may have expired."""

HELD: Final = Retryable(ErrorCode.DEFERRED, "receipts_lost")

_LOG: Final = get_logger("seapost.dispatcher")


class _LookupHung(TimeoutError):
    """The lookup ignored its own timeout."""


class CheckedDelivery:
    """The transport of one destination, with the checks around its calls. All its lanes share it."""

    def __init__(self, context: Context, destination: str, transport: Transport, lookup: ReceiptLookup) -> None:
        self._context = context
        self._destination = destination
        self._transport = transport
        self._lookup = lookup
        self._lock = asyncio.Lock()
        self._is_due = True
        self._is_ordered = True  # until the first check reads the setting
        self._has_warned = False
        self._checked_at = self._answered_at = -math.inf
        self._earlier: LatestReceipt | None = None

    async def deliver(
        self, claims: Sequence[Claim], *, timeout_seconds: float, on_progress: OnProgress | None = None
    ) -> Sequence[Outcome]:
        """Deliver, unless the destination is ordered and its consumer may have lost receipts."""
        clock = self._context.clock
        now = clock()
        deadline = now + timeout_seconds
        self._is_due |= now - self._answered_at > PAUSE_SECONDS or now - self._checked_at > BUSY_SECONDS
        if self._is_due and self._is_ordered:
            obstacle = await self._check(now + timeout_seconds / 2)
            if obstacle is not None and self._is_ordered:
                return [obstacle] * len(claims)
            timeout_seconds = max(deadline - clock(), timeout_seconds / 4)
        is_answered = False
        try:
            outcomes = await deliver_with_progress(self._transport, claims, timeout_seconds, on_progress)
            is_answered = any(isinstance(outcome, Acknowledged) for outcome in outcomes)
        finally:
            self._is_due |= not is_answered
        if is_answered:
            await self.acknowledging(deadline)
        return outcomes

    async def acknowledging(self, deadline: float = math.inf) -> None:
        """Call it before acknowledgements are stored."""
        self._answered_at = self._context.clock()
        if self._is_due and not self._is_ordered:
            _ = await self._check(min(deadline, self._answered_at + WAIT_SECONDS_MAX))

    async def aclose(self) -> None:
        """Do nothing; the owner of the wrapped transport closes it."""

    async def idle(self) -> None:
        """Check periodically while there is nothing to deliver."""
        if self._context.clock() - self._checked_at > IDLE_SECONDS and not self._lock.locked():
            self._is_due = True
            _ = await self._check(self._context.clock() + WAIT_SECONDS_MAX, is_idle=True)

    async def _check(self, deadline: float, *, is_idle: bool = False) -> Retryable | None:
        """Return why an ordered key must not be delivered to now, or None. Lanes that waited share a success."""
        async with self._lock:
            if not self._is_due:
                return None
            try:
                obstacle = await self._find_loss(deadline, is_idle=is_idle)
            except Exception as error:  # noqa: BLE001 - either database or the network; the check is repeated
                _LOG.warning(LogEvent.RECEIPT_CHECK_FAILED, destination=self._destination, exc_info=error)
                is_own = isinstance(error, _LookupHung) or is_exhaustion(error)
                obstacle = replace(UNANSWERED, reference=new_reference(STALLED)) if is_own else UNANSWERED
            self._checked_at = self._context.clock()
            if not is_idle and (obstacle is None or not self._is_ordered):
                self._is_due, self._answered_at = False, self._checked_at
            return obstacle

    async def _find_loss(self, deadline: float, *, is_idle: bool) -> Retryable | None:
        async with self._context.session() as connection:
            latest = await store.latest_receipts(connection, self._destination, self._context.members)
        if not latest:
            self._earlier = None
            return None
        first = latest[0]
        self._is_ordered = first.is_ordered
        if first.is_lost:
            return HELD
        current = None if first.is_repeat else first
        earlier, self._earlier = self._earlier, self._earlier or current  # kept until it has been checked
        if earlier is not None and _is_comparable(earlier, first):
            latest.append(replace(earlier, read_at=first.read_at))
        for receipt in latest:
            # Without the envelope no lookup can send the event again, which a paused destination must not get.
            found = await self._ask(replace(receipt, envelope=None) if is_idle else receipt, deadline)
            if isinstance(found, Retryable):
                # Only the lookup was sent, so the delivery is not in doubt.
                obstacle = replace(UNANSWERED, reference=found.reference and found.reference.replace(f"{SENT}-", "-"))
                return UNANSWERED if is_in_doubt(obstacle) else obstacle
            if found is None and not is_idle and not self._has_warned:
                self._has_warned = True
                reason = "the consumer does not answer receipt reads, so a restore of its database is not detected"
                _LOG.warning(LogEvent.RECEIPT_CHECK_FAILED, destination=self._destination, reason=reason)
            if found is False and await self._report(receipt):
                return HELD
        self._earlier = current
        return None

    async def _ask(self, receipt: LatestReceipt, deadline: float) -> Presence:
        seconds = max(deadline - self._context.clock(), 0.001)
        limit = asyncio.timeout(seconds * 1.05)  # lets the lookup's own timeout name the cause
        try:
            async with limit:
                return await self._lookup(receipt, seconds)
        except TimeoutError:
            if limit.expired():
                raise _LookupHung from None
            raise

    async def _report(self, lost: LatestReceipt) -> bool:
        async with self._context.session() as connection:
            is_lost = await store.require(connection, lost, actor=self._context.owner)
        if is_lost:
            reason = f"run `seapost destination reconcile {self._destination}`"
            _LOG.error(LogEvent.RECEIPTS_LOST, destination=self._destination, event_id=lost.event_id, reason=reason)
        return is_lost


def _is_comparable(earlier: LatestReceipt, latest: LatestReceipt) -> bool:
    """Whether the consumer of the latest receipt must also have this other one."""
    one, other = earlier.member, latest.member
    return (
        earlier.event_id != latest.event_id
        and (one.consumer_name, one.projection) == (other.consumer_name, other.projection)
        and latest.read_at - earlier.acknowledged_at < EARLIER_AGE_MAX
    )
