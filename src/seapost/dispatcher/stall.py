"""Replaces a destination's transport when no request gets out, and says so if that does not help (DLV-22).

| Calls end with | The transport is replaced | `/livez` fails |
|---|---|---|
| a local cause: the transport hung or raised, or had no socket | at once, then every minute | after two more |
| no answer, as when the consumer is down | every minute | never: a restart would not help |
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from seapost.dispatcher import policy
from seapost.dispatcher.context import Context
from seapost.dispatcher.liveness import LoopStatus
from seapost.model.causes import STALLED
from seapost.model.delivery import Claim
from seapost.model.latest_receipt import LatestReceipt
from seapost.model.outcome import ErrorCode, Outcome, Retryable
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.transport.lookup import Presence
from seapost.transport.progress import OnProgress, deliver_with_progress
from seapost.transport.protocol import Transport

if TYPE_CHECKING:
    from seapost.dispatcher.destination import Destination

REPLACE_SECONDS: Final = 60.0
STALLED_CALLS_MIN: Final = 3
CLOSE_SECONDS: Final = 5.0
_ANSWERS: Final = ("http-", "handler-", "database-", "receipts_lost", "route_")
"""The labels of failures that the other side has reported, or that no transport can change."""

_LOG: Final = get_logger("seapost.dispatcher")


class StallWatch:
    """The current transport of one destination. It closes those that it has opened or replaced."""

    def __init__(self, context: Context, destination: Destination) -> None:
        self._context = context
        self._settings = destination.settings
        self._first = self._current = destination
        self._reopen = destination.reopen
        self._silent_since = math.inf
        self._judged_at = self._replaced_at = -math.inf
        self._stalled_calls = 0
        self._closing: set[asyncio.Task[None]] = set()

    async def deliver(
        self, claims: Sequence[Claim], *, timeout_seconds: float, on_progress: OnProgress | None = None
    ) -> Sequence[Outcome]:
        """Call the current transport."""
        return await deliver_with_progress(self._current.transport, claims, timeout_seconds, on_progress)

    async def lookup(self, receipt: LatestReceipt, timeout_seconds: float) -> Presence:
        """Read a receipt through the current transport."""
        lookup = self._current.lookup
        return None if lookup is None else await lookup(receipt, timeout_seconds)

    def observe(self, answers: Sequence[Outcome], seconds: float) -> None:
        """Judge a call that has just ended. Of calls that overlap, one counts: a pause makes all of them late."""
        now = self._context.clock()
        silent = [answer for answer in answers if isinstance(answer, Retryable) and _is_silence(answer)]
        if len(silent) < len(answers):
            self._silent_since, self._stalled_calls = math.inf, 0
        elif now - seconds >= self._judged_at:
            self._judged_at, self._silent_since = now, min(self._silent_since, now)
            if any((answer.reference or "").startswith(STALLED) for answer in silent):
                self._stalled_calls += 1
                if self._stalled_calls == STALLED_CALLS_MIN:
                    _LOG.error(LogEvent.DESTINATION_STALLED, destination=self._settings.name)
            elif any(answer.reference for answer in silent):
                self._stalled_calls = 0
            is_due = self._stalled_calls > 0 or now - self._silent_since >= REPLACE_SECONDS
            if is_due and (self._replaced_at < self._silent_since or now - self._replaced_at >= REPLACE_SECONDS):
                self._replace(now)

    def status(self) -> LoopStatus | None:
        """An overdue status while the destination is stalled. The verdict lapses if nothing is due any more."""
        settings, now = self._settings, self._context.clock()
        retry_seconds = settings.backoff_max_seconds + 2 * (settings.breaker_open_seconds + settings.call_seconds_max)
        if self._stalled_calls < STALLED_CALLS_MIN or now - self._judged_at > retry_seconds:
            return None
        return LoopStatus(f"{settings.name}/transport", now - self._silent_since, 0.0)

    async def aclose(self) -> None:
        """Close what the dispatcher's caller does not know of."""
        for task in self._closing:
            task.cancel()
        if self._current is not self._first:
            self._close_later(self._current.transport, 0.0)
        if self._closing:
            await asyncio.wait(self._closing, timeout=CLOSE_SECONDS)

    def _replace(self, now: float) -> None:
        if self._reopen is None:
            return
        self._replaced_at = now
        try:
            old, self._current = self._current, self._reopen()
        except Exception as error:  # noqa: BLE001 - the old transport stays in use
            _LOG.error(LogEvent.TRANSPORT_FAILED, destination=self._settings.name, exc_info=error)
            return
        _LOG.warning(LogEvent.TRANSPORT_REPLACED, destination=self._settings.name)
        self._close_later(old.transport, self._settings.call_seconds_max)

    def _close_later(self, transport: Transport, seconds: float) -> None:
        """Calls that are still running on the transport get `seconds` to finish."""

        async def close() -> None:
            try:
                await asyncio.sleep(seconds)
            finally:
                try:
                    async with asyncio.timeout(CLOSE_SECONDS):
                        await transport.aclose()
                except Exception as error:  # noqa: BLE001 - it was replaced because it is broken
                    _LOG.warning(LogEvent.TRANSPORT_FAILED, destination=self._settings.name, exc_info=error)

        task = asyncio.create_task(close())
        self._closing.add(task)
        task.add_done_callback(self._closing.discard)


def _is_silence(outcome: Retryable) -> bool:
    is_failure = outcome.code is ErrorCode.TIMEOUT or policy.is_consumer_failure(outcome)
    return is_failure and not (outcome.reference or "").startswith(_ANSWERS)
