"""Limits the deliveries that a dispatcher holds to those that run, and those that start within about a second. Pure.

Each route member, and so each event type, has a window. It grows by the events of a claim that all start in time, and
shrinks when they start late or come back untried. Beyond it, one event at a time tests for a free place.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final
from uuid import UUID

from seapost.dispatcher.batch import Batch
from seapost.dispatcher.settings import DestinationSettings
from seapost.model.causes import failure_of, is_given_back
from seapost.model.delivery import Claim, Quota
from seapost.model.failure import Blame, Contact
from seapost.model.outcome import ErrorCode, Outcome, Retryable

WINDOW_FIRST: Final = 8
WAIT_SECONDS: Final = 1.0
TIMEOUT_SHARE: Final = 0.75  # replaces that wait for a consumer that shows only when its calls end
REPORTS_APART_SECONDS: Final = 0.025  # a proxy that buffers passes on all reports at once
PROBE_SECONDS: Final = 10.0
IDLE_SECONDS: Final = 60.0


@dataclass(slots=True)
class _Window:
    size: int
    step: int  # the events that its consumer starts together
    held: int = 0
    waiting: int = 0
    used_at: float = 0.0
    refused_at: float = -math.inf

    def free(self, now: float) -> int:
        may_probe = self.waiting < self.step and now >= self.refused_at + (PROBE_SECONDS if self.held else WAIT_SECONDS)
        return max(self.size - self.held, self.step * may_probe)


@dataclass(slots=True)
class _Share:
    """One batch's deliveries of one window. Its last one was claimed as number `place` of those that were held."""

    window: _Window
    waiting: set[int] = field(default_factory=set[int])  # by the number that is the event's ID
    running: set[int] = field(default_factory=set[int])
    number: int = 0
    place: int = 0
    unserved: int = 0
    reported_at: float = math.inf


class Demand:
    """The windows of one destination. `on_free` is called when a full one has a place again."""

    def __init__(
        self,
        settings: DestinationSettings,
        batch_sizes: Mapping[str, int],
        clock: Callable[[], float],
        on_free: Callable[[], None],
        *,
        reports: bool,
    ) -> None:
        self._batch_sizes, self._clock, self._on_free = batch_sizes, clock, on_free
        self._first = max([WINDOW_FIRST, *batch_sizes.values()]) if reports else settings.lanes * settings.batch_size
        self._batch_size, self._wait_seconds = settings.batch_size, TIMEOUT_SHARE * settings.timeout_seconds
        self._windows: dict[int, _Window] = {}
        self._shares: dict[Batch, dict[int, _Share]] = {}

    def quota(self) -> Quota:
        """What the next claim may take. A window that has been idle starts afresh."""
        now = self._clock()
        self._windows = {key: one for key, one in self._windows.items() if one.held or now < one.used_at + IDLE_SECONDS}
        return Quota({key: one.free(now) for key, one in self._windows.items()}, self._first)

    def claimed(self, batch: Batch) -> None:
        """Count a new batch as waiting."""
        shares = self._shares[batch] = {}
        for claim in batch.claims:
            if (key := claim.member.member_id) not in shares:
                fresh = _Window(self._first, self._batch_sizes.get(claim.member.event_type, 1))
                shares[key] = _Share(self._windows.setdefault(key, fresh))
            shares[key].waiting.add(claim.fence.event_id.int)
        for share in shares.values():
            share.number = len(share.waiting)
            share.window.held = share.place = share.window.held + share.number
            share.window.waiting += share.number

    def is_filled_by(self, batch: Batch) -> bool:
        """Whether the consumer is known to be slow, and a type of this batch has no place left."""
        shares = self._shares.get(batch, {}).values()
        return self._wait_seconds == WAIT_SECONDS and not all(one.window.free(self._clock()) for one in shares)

    def reported(self, batch: Batch, started: Sequence[UUID]) -> None:
        """Take a progress report."""
        for share in self._shares.get(batch, {}).values():
            if self._clock() - share.reported_at > REPORTS_APART_SECONDS:
                self._wait_seconds = WAIT_SECONDS
            share.reported_at = self._clock()
            self._move(batch, share, {one.int for one in started}, set())

    def ended(self, batch: Batch, outcomes: Sequence[tuple[Claim, Outcome]]) -> None:
        """Take outcomes. The failure of suspects may be their own, so it shrinks nothing."""
        shares = self._shares.get(batch, {})
        for claim, outcome in outcomes:
            if isinstance(outcome, Retryable) and (share := shares.get(claim.member.member_id)):
                if is_given_back(outcome) and not outcome.per_endpoint:
                    share.window.refused_at = self._clock()
                share.unserved += is_given_back(outcome) or (_lacked_time(outcome) and not batch.suspects)
        ended = {claim.fence.event_id.int for claim, _ in outcomes}
        for share in shares.values():
            self._move(batch, share, ended, ended)

    def forget(self, batch: Batch) -> None:
        """Stop counting a batch, including the deliveries whose leases were lost."""
        for share in self._shares.pop(batch, {}).values():
            if rest := share.waiting | share.running:
                self._move(batch, share, rest, rest)

    def _move(self, batch: Batch, share: _Share, started: set[int], ended: set[int]) -> None:
        window, now = share.window, self._clock()
        was_free, started = window.free(now), share.waiting & started
        share.waiting -= started
        share.running |= started
        window.waiting, window.used_at = window.waiting - len(started), now
        window.held -= len(share.running & ended)
        share.running -= ended
        if started and not share.waiting:
            speed = self._wait_seconds / max(now - batch.sent_at, 0.001)
            if speed >= 1 and not share.unserved:
                window.size = max(window.size, min(window.size + share.number, int(min(speed, 2) * share.place)))
            elif window.refused_at >= batch.sent_at:
                window.size = window.held - window.waiting
            elif not batch.suspects:
                fitting = min(window.size, int(min(speed, 1) * (share.place - share.unserved)))
                window.size = max(fitting, window.held - window.waiting, min(window.size, self._batch_size) // 4)
        if window.free(now) and not was_free:
            self._on_free()


def _lacked_time(retry: Retryable) -> bool:
    failure = failure_of(retry)
    if retry.code is ErrorCode.TIMEOUT:
        return Contact.ANSWERED not in failure.contact
    return retry.code is ErrorCode.DEFERRED and failure.wants is None and failure.blame is not Blame.EVENT
