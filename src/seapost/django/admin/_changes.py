"""Retries or retires deliveries for a few seconds, and reports the result."""
# pyright: basic
# Django has no types of its own.

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from dataclasses import replace
from time import monotonic
from typing import Final
from uuid import UUID, uuid4

from asgiref.sync import async_to_sync
from django.contrib import messages
from django.http import HttpRequest

from seapost import runtime
from seapost.model.deliveries import DeliveryFilter, DeliverySummary
from seapost.model.redelivery import LEFT_OUT_BY_RULE, Selection, left_out_lines

FAILED: Final = frozenset({"quarantined", "retrying"})
PAGE_SIZE: Final = 1_000
SECONDS: Final = 8.0
"""A request works for about this long, and then counts the rest for half as long."""


class Failed:
    """The failed deliveries that match, as far as time allows. The cursor only advances, so none is met twice.

    Attributes:
        cursor: where to go on; None at the start and at the end.
    """

    def __init__(
        self, operator: runtime.Operator, where: DeliveryFilter, cursor: str | None, newest: str | None
    ) -> None:
        self.cursor = cursor
        self._operator, self._newest = operator, newest
        self._where = replace(where, states=FAILED & {*where.states})

    def pages(self, share: float = 1.0) -> Iterator[list[DeliverySummary]]:
        """At least one. Each further page is as large as the caller, at its last pace, can finish in time."""
        deadline, size = monotonic() + SECONDS * share, PAGE_SIZE
        while True:
            started, search = monotonic(), async_to_sync(self._operator.deliveries)
            page = search(self._where, limit=size, cursor=self.cursor, search_seconds=1)
            self.cursor = page.next
            yield [one for one in page.items if self._newest is None or str(one.event_id) <= self._newest]
            if self.cursor is None or (now := monotonic()) >= deadline:
                return
            size = min(max(int(len(page.items) * (deadline - now) / (now - started)), PAGE_SIZE), 10 * PAGE_SIZE)

    def read(self) -> list[DeliverySummary]:
        """For counting."""
        return [one for page in self.pages(share=0.5) for one in page]


class Changes:
    """Applies one action, and sums up its results for each destination. `is_single`: one row was ticked."""

    def __init__(self, operator: runtime.Operator, action: str, case: str, *, is_single: bool = False) -> None:
        self._searched = action == "retry" and not is_single
        self._operator, self._is_retry, self._case = operator, action == "retry", case
        self.counts = defaultdict[str, Counter[str]](Counter)

    def apply(self, destination: str, ids: list[UUID]) -> None:
        """The job comes first, so that nothing has changed if it is refused."""
        async_to_sync(self._apply)(destination, ids)

    async def _apply(self, destination: str, ids: list[UUID]) -> None:
        from seapost.runtime.operator.brief_jobs import run_briefly  # noqa: PLC0415 - it loads much of a worker

        jobs, done, counts = self._operator.redelivery, 0, Counter(selected=len(ids))
        selection = Selection(destination=destination, event_ids=ids, searched=self._searched)
        if (preview := await jobs.preview("redeliver" if self._is_retry else "retire", selection)).total:
            job = await run_briefly(jobs, preview, key=f"admin-{uuid4()}", case=self._case, seconds=SECONDS + 5)
            done, doubtful = job.processed, await jobs.unanswered(job)
            counts.update(
                held=(preview.total - done) * (job.state != "finished"), doubtful=doubtful.count if doubtful else 0
            )
        counts.update({rule: preview.skipped.get(rule, 0) for rule in LEFT_OUT_BY_RULE})
        if self._is_retry and done < len(ids):
            done += await self._operator.retry_now(destination, ids)
        self.counts[destination].update(counts, done=done)

    @contextmanager
    def reported(self, request: HttpRequest) -> Generator[None]:
        """Add the messages, also if a later change fails."""
        try:
            yield
        finally:
            for level, text in self._messages():
                messages.add_message(request, level, text)

    def _messages(self) -> Iterator[tuple[int, str]]:
        verb = "queued for another attempt" if self._is_retry else "retired"
        for destination, counts in self.counts.items():
            done, selected, held, doubtful = (counts[name] for name in ("done", "selected", "held", "doubtful"))
            text = f"In {destination}: {done:,} of {selected:,} {verb}."
            if held:
                obstacle = "A backpressure limit" if self._is_retry else "A running attempt"
                text += f" {obstacle} holds up {held:,}; repeat the action later."
            left_out = {rule: counts[rule] for rule in LEFT_OUT_BY_RULE if counts[rule]}
            text = " ".join([text, *left_out_lines(left_out)])
            if done + held + sum(left_out.values()) < selected:
                text += f" The others are {'scheduled, already due, ' * self._is_retry}running or finished."
            if doubtful:
                text += f" An earlier attempt at {doubtful:,} of them may have taken effect."
            yield messages.WARNING if doubtful or done < selected else messages.SUCCESS, text
