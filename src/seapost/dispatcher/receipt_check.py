"""Detects a consumer that was restored from a backup, and so has lost events that it had acknowledged.

The check asks the consumer whether it still has the latest receipts that it sent. A restore interrupts the consumer's
responses, so a check is due after every gap between responses, and after every request without an acknowledgement. A
failover to another database may cause no error, so under load the check is also repeated every five seconds, and then
includes the receipt of the previous check.

An ordered destination must not apply later events on top of lost ones, so its request waits for the check. An unordered
destination is checked after the request. Its new acknowledgements would replace the receipts that the check asks for,
so they wait for it, but only briefly.

A destination is *ordered* if the events of each entity must reach it in sequence. `link.py` calls the checker around
each request, `loop.py` before it stores acknowledgements, and `poll.py` while nothing is due.

For example, the consumer has acknowledged event 100, and is then restored to a backup that ends at 90. The check reads
the stored receipt of 100, and the transport's `lookup` says that the consumer does not have it. The loss is stored and
logged, and an operator sends the lost events again with `seapost destination reconcile`.
"""

import asyncio
import math
from dataclasses import replace
from datetime import timedelta
from typing import Final

from seapost.database.cancellation import shielded
from seapost.dispatcher.context import Context
from seapost.dispatcher.settings import ResolvedSettings
from seapost.model.causes import is_in_doubt
from seapost.model.failure import Blame, Failure
from seapost.model.latest_receipt import LatestReceipt
from seapost.model.outcome import ErrorCode, Retryable
from seapost.model.reference_labels import SENT, STALLED
from seapost.store import reconcile as store
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger, new_reference
from seapost.transport.causes import is_exhaustion
from seapost.transport.lookup import UNANSWERED, Presence, ReceiptLookup

PAUSE_SECONDS: Final = 0.1
BUSY_SECONDS: Final = 5.0
IDLE_SECONDS: Final = 30.0
WAIT_SECONDS_MAX: Final = 1.0
"""How long a check may delay the acknowledgements of an unordered destination. It then goes on without them."""
EARLIER_AGE_MAX: Final = timedelta(hours=1)
"""An older receipt of the previous check may have expired."""

HELD: Final = Retryable(ErrorCode.DEFERRED, "receipts_lost", failure=Failure(Blame.CONSUMER))
"""The outcome of a delivery that is not sent, because its consumer has lost earlier events."""

_LOG: Final = get_logger("seapost.dispatcher")


class _LookupHung(TimeoutError):
    """The lookup ignored its own timeout."""


class ReceiptChecker:
    """The checks of one destination. One runs at a time, as `task`, and all requests share its result."""

    def __init__(self, context: Context, settings: ResolvedSettings) -> None:
        self._context, self._destination = context, settings.name
        self._optional_seconds = max(settings.timeout_seconds / 4, WAIT_SECONDS_MAX)
        self.lookup: ReceiptLookup | None = None
        self.task: asyncio.Task[Retryable | None] | None = None
        self._is_due = True
        self._is_ordered = True  # until the first check reads the setting
        self._has_warned = self._has_failed = False
        self._started_at = self._checked_at = self._answered_at = -math.inf
        self._earlier: LatestReceipt | None = None

    def must_precede_request(self) -> bool:
        """Note that a request is about to be sent, and say whether it must wait for `obstacle`."""
        now = self._context.clock()
        self._is_due |= now - self._answered_at > PAUSE_SECONDS or now - self._checked_at > BUSY_SECONDS
        return self.lookup is not None and self._is_due and self._is_ordered

    async def obstacle(self, seconds: float) -> Retryable | None:
        """Wait for the check. Return the outcome for all deliveries if they must not be sent now, or else None."""
        while self._is_due and self._is_ordered:  # twice if an idle check is running
            obstacle = await shielded(self._start(seconds))
            if obstacle is not None and self._is_ordered:
                return obstacle
        return None

    def record(self, *, is_acknowledged: bool) -> None:
        """Note the end of a request."""
        self._is_due |= not is_acknowledged
        if is_acknowledged:
            self._answered_at = self._context.clock()

    async def before_acknowledgement(self, seconds_max: float) -> None:
        """If an unordered destination is due a check, start it, and wait briefly before new receipts are stored."""
        self.record(is_acknowledged=True)
        if self.lookup is not None and self._is_due and not self._is_ordered:
            task = self._start(self._optional_seconds)
            left = self._started_at + WAIT_SECONDS_MAX - self._context.clock()
            await asyncio.wait([task], timeout=min(left, seconds_max))

    def idle(self) -> None:
        """Check periodically while there is nothing to deliver."""
        if self._context.clock() - self._checked_at > IDLE_SECONDS:
            self._is_due = True
            self._start(self._optional_seconds, is_idle=True)

    def _start(self, seconds: float, *, is_idle: bool = False) -> asyncio.Task[Retryable | None]:
        if self.task is None or self.task.done():
            self._started_at = self._context.clock()
            self.task = asyncio.create_task(self._check(self._started_at + seconds, is_idle=is_idle))
        return self.task

    async def _check(self, deadline: float, *, is_idle: bool) -> Retryable | None:
        try:
            obstacle = await self._find_loss(deadline, is_idle=is_idle)
            self._has_failed = False
        except Exception as error:  # noqa: BLE001 - either database or the network; the check is repeated
            if self._has_failed or not is_idle:  # a busy machine can make one check fail
                _LOG.warning(LogEvent.RECEIPT_CHECK_FAILED, destination=self._destination, exc_info=error)
            obstacle, self._has_failed = UNANSWERED, True
            if isinstance(error, _LookupHung) or is_exhaustion(error):
                obstacle = replace(UNANSWERED, reference=new_reference(STALLED), failure=Failure(Blame.DISPATCHER))
        self._checked_at = self._context.clock()
        if not is_idle and (obstacle is None or not self._is_ordered):
            self._is_due, self._answered_at = False, self._checked_at
        return obstacle

    async def _find_loss(self, deadline: float, *, is_idle: bool) -> Retryable | None:
        """Ask the consumer for its latest receipts. Return `HELD` if one is lost, or a retry if it did not answer."""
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
            latest.append(earlier)
        for receipt in latest:
            found = await self._ask(receipt, deadline)
            if isinstance(found, Retryable):
                # The lookup failed, and its reference may say "sent, so it may have taken effect". The deliveries get
                # this outcome but were not sent, so remove that. An archive would keep only the reference.
                reference = found.reference and found.reference.replace(f"{SENT}-", "-")
                if is_in_doubt(Retryable(UNANSWERED.code, reference)):
                    reference = UNANSWERED.reference
                return replace(UNANSWERED, reference=reference, failure=Failure(found.failure.blame))
            # The answer is True or False, or None from a consumer that does not support the question.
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
        limit = asyncio.timeout(seconds * 1.1 + 0.05)  # lets the lookup's own timeout name the cause
        try:
            async with limit:
                return None if self.lookup is None else await self.lookup(receipt, seconds)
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
