"""A lane claims, delivers and settles one batch at a time.

A destination has several, so that the stages overlap (F23). An unexpected error is logged, and the lane continues after
a backoff.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Final

from seapost.dispatcher import policy, spans
from seapost.dispatcher.batch import Batch
from seapost.dispatcher.breaker import Breaker, BreakerState
from seapost.dispatcher.context import Context
from seapost.dispatcher.deliver import CANCEL_SECONDS_MAX, Delivered, Deliverer
from seapost.dispatcher.early import EarlyOutcomes, Outcomes
from seapost.dispatcher.intake import Intake
from seapost.dispatcher.liveness import LoopHeartbeat
from seapost.dispatcher.receipt_check import CheckedDelivery
from seapost.dispatcher.session import backoff_seconds
from seapost.dispatcher.settings import DestinationSettings
from seapost.dispatcher.settle import Settled, Settler
from seapost.dispatcher.stall import StallWatch
from seapost.dispatcher.wake import Wake
from seapost.model.delivery import Claim
from seapost.model.outcome import Acknowledged, ErrorCode, Retryable
from seapost.store.destination import pause_gone
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.transport.deadline import NOT_SENT

YIELD_SECONDS: Final = 0.05
"""Under a limit per tenant, a call that has run this long offers its lane to other tenants."""

_LOG: Final = get_logger("seapost.dispatcher")

OnSlow = Callable[["Lane", Batch | None], None]
"""Called with a lane's batch when its call is slow, and with None when that call has ended."""


@dataclass(frozen=True, slots=True)
class Parts:
    """What the lanes of one destination share."""

    intake: Intake
    deliverer: Deliverer
    breaker: Breaker
    wake: Wake
    watch: StallWatch
    checked: CheckedDelivery | None


class Lane:
    """Processes the batches of one destination in sequence."""

    def __init__(
        self, context: Context, settings: DestinationSettings, parts: Parts, number: int, on_slow: OnSlow
    ) -> None:
        self.heartbeat = LoopHeartbeat(f"{settings.name}/{number}", context.clock)
        self._context = context
        self._settings = settings
        self._intake, self._deliverer, self._breaker = parts.intake, parts.deliverer, parts.breaker
        self._wake, self._watch, self._checked = parts.wake, parts.watch, parts.checked
        self._settler = Settler(context, settings, self.heartbeat)
        self._on_slow = on_slow
        self._is_retired = False

    async def run(self) -> None:
        """Work until the dispatcher stops or the lane is retired."""
        failures = 0
        while not self._is_retired and (batch := await self._intake.next_batch(self.heartbeat)) is not None:
            try:
                await self.run_once(batch)
                failures = 0
            except Exception as error:  # noqa: BLE001 - a defect met in one batch must not stop the destination
                failures += 1
                _LOG.error(LogEvent.SETTLE_FAILED, destination=self._settings.name, exc_info=error)
                await asyncio.sleep(backoff_seconds(failures, self._context.rng))
            finally:
                if not self._is_retired:
                    self._intake.lane_freed()
                self._intake.finished(batch)
                del batch  # an idle lane keeps no envelopes

    def retire(self) -> None:
        """Claim nothing after the present batch; another lane takes this one's place."""
        self._is_retired = True
        self._intake.lane_freed()

    async def run_once(self, batch: Batch) -> Settled:
        """Deliver and settle one claimed batch. The result omits what was settled during the call."""
        if self._breaker.held:  # the hold began while this batch was being claimed
            self._breaker.abandoned(batch.epoch)
            return await spans.settle(batch, self._settler.run_once(batch, [(one, NOT_SENT) for one in batch.claims]))
        self._expect_call()
        early = EarlyOutcomes(batch, partial(self._settle_early, batch), partial(self._started, batch))
        loop = asyncio.get_running_loop()
        timer = loop.call_later(YIELD_SECONDS, self._on_slow, self, batch) if batch.has_tenant_limit else None
        try:
            delivered = await spans.deliver(batch, self._deliverer.run_once(batch, early.report))
            outcomes = await early.remaining(delivered.outcomes)
        except BaseException:
            early.cancel()
            self._breaker.abandoned(batch.epoch)
            raise
        finally:
            if timer is not None:
                timer.cancel()
            self._on_slow(self, None)
        if delivered.answers:
            self._watch.observe(delivered.answers, delivered.seconds)
        self._record_call(batch, delivered)
        retries = [answer for answer in delivered.answers if isinstance(answer, Retryable)]
        if seconds := policy.hold_seconds(self._settings, retries, self._context.rng):
            self._breaker.hold(seconds)
            _LOG.warning(LogEvent.DESTINATION_HELD, destination=self._settings.name, seconds=round(seconds, 3))
        else:
            self._intake.size.observe(delivered.answers, delivered.seconds, suspects=batch.suspects)
            if delivered.answers and not batch.suspects:
                self._intake.run_length.observe(delivered.outcomes, delivered.seconds)
        if gone := [claim for claim, one in outcomes if isinstance(one, Retryable) and one.gone]:
            await self._pause(gone[0])
        settled = await spans.settle(batch, self._settler.run_once(batch, outcomes))
        if batch.has_runs or any(retry.code is ErrorCode.DEFERRED for retry in retries):
            self._wake.nudge()
        return settled

    def _started(self, batch: Batch) -> None:
        batch.is_started = True
        self._on_slow(self, batch)

    def _expect_call(self) -> None:
        self.heartbeat.expect(self._settings.call_seconds_max + CANCEL_SECONDS_MAX)

    async def _settle_early(self, batch: Batch, outcomes: Outcomes) -> None:
        try:
            if self._checked is not None and any(isinstance(outcome, Acknowledged) for _, outcome in outcomes):
                await self._checked.acknowledging()
            await spans.settle(batch, self._settler.run_once(batch, outcomes))
        except Exception as error:  # noqa: BLE001 - these leases expire, and the call goes on
            _LOG.error(LogEvent.SETTLE_FAILED, destination=self._settings.name, exc_info=error)
        self._intake.leases_ended(batch)
        if batch.has_runs:  # releasing a key's last lease makes its next event due, and notifies nobody
            self._wake.nudge()
        self._expect_call()

    async def _pause(self, claim: Claim) -> None:
        """Pause the destination. After a failure the outcomes are still settled, and the next 410 tries again."""
        name, reason = self._settings.name, "the endpoint answered 410; paused until `seapost destination resume`"
        self.heartbeat.expect(self._context.settings.database_seconds_max)
        try:
            async with self._context.session() as connection:
                if await pause_gone(connection, destination=name, fence=claim.fence):
                    _LOG.error(LogEvent.DESTINATION_HELD, destination=name, reason=reason)
        except Exception as error:  # noqa: BLE001 - see above
            _LOG.error(LogEvent.SETTLE_FAILED, destination=name, exc_info=error)

    def _record_call(self, batch: Batch, delivered: Delivered) -> None:
        """Report the call to the circuit breaker, and log a change of its state."""
        before = self._breaker.state
        if delivered.succeeded is None:
            self._breaker.abandoned(batch.epoch)
        elif delivered.succeeded:
            self._breaker.succeeded(batch.epoch)
        else:
            self._breaker.failed(batch.epoch, lone_retry=delivered.lone_retry)
        after = self._breaker.state
        if after is before:
            return
        if after is BreakerState.CLOSED:
            _LOG.info(LogEvent.BREAKER_CLOSED, destination=self._settings.name)
            self._wake.nudge()
        elif after is BreakerState.OPEN:
            _LOG.warning(LogEvent.BREAKER_OPENED, destination=self._settings.name)
