"""Settles the outcomes that a running call reports, and notices when none of its events waits to start (DLV-21)."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from uuid import UUID

from seapost.dispatcher import policy
from seapost.dispatcher.batch import Batch
from seapost.model.delivery import Claim
from seapost.model.outcome import ErrorCode, Outcome, Retryable
from seapost.transport.progress import Progress

Outcomes = list[tuple[Claim, Outcome]]


class EarlyOutcomes:
    """The reports of one call.

    A failure of the consumer and a timeout are left to the end of the call, which decides what they mean. The former
    also keeps the lane, so that a consumer in trouble gets no additional calls.

    Args:
        settle: stores outcomes, and raises nothing. One such call runs at a time.
        on_started: called once, when the consumer has started or finished every event.
    """

    def __init__(
        self, batch: Batch, settle: Callable[[Outcomes], Awaitable[None]], on_started: Callable[[], None]
    ) -> None:
        self._batch = batch
        self._settle = settle
        self._on_started = on_started
        self._claims: dict[UUID, Claim] = {}
        self._waiting: set[UUID] = set()
        self._queue: Outcomes = []
        self._task: asyncio.Task[None] | None = None
        self._is_closed = False

    def report(self, progress: Progress) -> None:
        """Take a report from the transport."""
        if self._is_closed:
            return
        if not self._claims:
            self._claims = {claim.fence.event_id: claim for claim in self._batch.claims}
            self._waiting = set(self._claims)
        was_waiting = bool(self._waiting)
        self._waiting.difference_update(progress.started)
        for event_id, outcome in progress.finished.items():
            if event_id not in self._claims or event_id in self._batch.settled or _is_trouble(outcome):
                continue
            self._waiting.discard(event_id)
            if not (isinstance(outcome, Retryable) and outcome.code is ErrorCode.TIMEOUT):
                self._batch.settled.add(event_id)
                self._queue.append((self._claims[event_id], outcome))
        if self._queue and (self._task is None or self._task.done()):
            self._task = asyncio.create_task(self._store())
        if was_waiting and not self._waiting:
            self._on_started()

    async def remaining(self, outcomes: Outcomes) -> Outcomes:
        """After the call, wait for the early writes, and return the outcomes that they did not cover."""
        self._is_closed = True
        if self._task is None:
            return outcomes
        await self._task
        return [pair for pair in outcomes if pair[0].fence.event_id not in self._batch.settled]

    def cancel(self) -> None:
        """Give up; the leases of unwritten outcomes expire."""
        self._is_closed = True
        if self._task is not None:
            self._task.cancel()

    async def _store(self) -> None:
        while self._queue:
            outcomes, self._queue = self._queue, []
            await self._settle(outcomes)


def _is_trouble(outcome: Outcome) -> bool:
    is_database = isinstance(outcome, Retryable) and (outcome.reference or "").startswith("database-")
    return is_database or policy.is_consumer_failure(outcome)
