"""Feeds a version in batches: reads its missing events, applies them, and bisects a failed batch to find the cause.

Failures of a batch (F40):

| Failure | Handling |
|---|---|
| the claim was taken over or paused | this feed ends; another one continues |
| a lost server or session, a timeout, a deadlock | transient: the caller backs off and reads again |
| any other, in a batch of several events | retry each half, split between aggregates if there are several |
| any other, of a single event | poison event: the feed stops or skips it, depending on the policy |

The poison event is recorded with the version. A skipped event has no receipt, so no proof reports the version as
complete, and later revisions of its aggregate wait behind a gap.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from enum import StrEnum
from typing import TYPE_CHECKING, Final, NamedTuple
from uuid import UUID

import psycopg

from seapost.inbox.deciding import Prepare
from seapost.model.errors import ClaimFenced, ContractError, OutsideCandidate, SwitchUnderWay
from seapost.projections.apply_batch import Fold, FoldResult
from seapost.projections.folded import Folded
from seapost.store import projection_feed as store
from seapost.store.projection_feed import Slot, SourceEvent

if TYPE_CHECKING:
    from seapost.contracts.events import Event
    from seapost.database.pool import SyncPool
    from seapost.projections.projection import Projection

BATCH_DEFAULT: Final = 2_000
BATCH_MAX: Final = 10_000
REASON_LENGTH_MAX: Final = 200
TRANSIENT: Final = (psycopg.OperationalError, psycopg.errors.LockNotAvailable, psycopg.errors.QueryCanceled)
"""Errors that no event caused: a lost server or session, a timeout, a deadlock, a serialization failure."""


ALL_AGGREGATES: Final = Slot(0, 1)
"""All aggregates."""


class OnPoison(StrEnum):
    """What a feed does with an event that cannot be applied."""

    STOP = "stop"
    SKIP = "skip"


class Poisoned(Exception):
    """The feed stopped at a poison event, which is recorded with the version."""

    def __init__(self, event_id: UUID, reason: str) -> None:
        self.event_id = event_id
        self.reason = reason
        super().__init__(f"{event_id}: {reason}")


class Step(NamedTuple):
    """The result of one batch.

    Attributes:
        read: events that were read; 0 at the end of a pass.
        applied, waiting, skipped: their counts by outcome.
        cursor: the ID of the last event read.
    """

    read: int
    applied: int
    waiting: int
    skipped: int
    cursor: UUID


class Feeder:
    """Feeds the aggregates of one slot of a version, under one shadow claim.

    Args:
        pool: connections with the consumer role; a step holds one at a time.
        token: the claim's token.
        batch: maximum events per transaction.
        is_bounded: read only the events of a frozen candidate's snapshot.
    """

    def __init__(
        self,
        projection: Projection,
        pool: SyncPool,
        token: UUID,
        *,
        slot: Slot = ALL_AGGREGATES,
        batch: int = BATCH_DEFAULT,
        on_poison: OnPoison = OnPoison.STOP,
        is_bounded: bool = False,
    ) -> None:
        self._projection = projection
        self._pool = pool
        self._token = token
        self._slot = slot
        self._batch = batch
        self._on_poison = on_poison
        self._is_bounded = is_bounded
        self._fold = Fold(projection)
        self._skipped: set[UUID] = set()

    def step(self, after: UUID) -> Step:
        """Read the next batch after this event ID from the live tables, and apply it.

        Raises:
            ClaimFenced: the claim was taken over or paused.
            SwitchUnderWay: a cutover has briefly locked the version.
            Poisoned: the policy is to stop at a poison event; earlier events of the batch may have been applied.
        """
        with self._pool.connection() as connection:
            events = store.feed(
                connection,
                target=self._projection.target,
                token=self._token,
                after=after,
                limit=self._batch,
                slot=self._slot,
                is_bounded=self._is_bounded,
            )
        if not events:
            return Step(0, 0, 0, 0, after)
        return self.take(events)

    def take_missing(self, events: Sequence[SourceEvent]) -> Step:
        """Apply only the events that have no receipt; for sources that cannot filter them."""
        with self._pool.connection() as connection:
            missing = store.missing(
                connection,
                target=self._projection.target,
                token=self._token,
                event_ids=[event.event_id for event in events],
            )
        lacking = [event for event in events if event.event_id in missing]
        step = self.take(lacking) if lacking else Step(0, 0, 0, 0, events[-1].event_id)
        return step._replace(read=len(events), cursor=events[-1].event_id)

    def take(self, events: Sequence[SourceEvent]) -> Step:
        """Apply these events."""
        before = len(self._skipped)
        result = self._apply(events)
        return Step(len(events), result.applied, result.waiting, len(self._skipped) - before, events[-1].event_id)

    def _opened(self, event: SourceEvent) -> Folded | None:
        if event.event_id in self._skipped:
            return None
        try:
            return Folded.open(event, self._projection.inbox.handlers)
        except ContractError as error:
            self._poison(event.event_id, error)
            return None

    def _apply(self, events: Sequence[SourceEvent]) -> FoldResult:
        """Apply a batch, bisecting it on failure. Halves are decoded again: handlers may have changed the events."""
        items = [item for item in map(self._opened, events) if item is not None]
        if not items:
            return FoldResult(0, 0)
        try:
            prepared = _prepare(self._projection.inbox.prepares, items)
            with self._pool.connection() as connection:
                return self._fold.apply(connection, self._token, items, prepared)
        except (ClaimFenced, OutsideCandidate, SwitchUnderWay, *TRANSIENT):
            raise
        except Exception as error:  # noqa: BLE001 - a mutation may raise anything
            if len(items) == 1:
                self._poison(items[0].event_id, error)
                return FoldResult(0, 0)
        applied = waiting = 0
        sources = {event.event_id: event for event in events}
        for part in _halves(items):
            result = self._apply([sources[item.event_id] for item in part])
            applied, waiting = applied + result.applied, waiting + result.waiting
        return FoldResult(applied, waiting)

    def _poison(self, event_id: UUID, error: Exception) -> None:
        """Record the poison event, then stop or skip it according to the policy."""
        reason = f"{type(error).__name__}: {error}"[:REASON_LENGTH_MAX]
        with self._pool.connection() as connection:
            store.stall(connection, target=self._projection.target, token=self._token, event_id=event_id, reason=reason)
        if self._on_poison is OnPoison.STOP:
            raise Poisoned(event_id, reason) from error
        self._skipped.add(event_id)


def _halves(items: Sequence[Folded]) -> list[Sequence[Folded]]:
    """Split in two between aggregates. A single aggregate is split with its earlier revisions first."""
    ordered = sorted(items, key=lambda item: (item.key, item.revision))
    middle = len(ordered) // 2
    cut = middle
    while cut < len(ordered) and ordered[cut].key == ordered[cut - 1].key:
        cut += 1
    if cut == len(ordered):
        cut = middle
        while cut > 0 and ordered[cut].key == ordered[cut - 1].key:
            cut -= 1
    if cut == 0:
        cut = middle
    return [ordered[:cut], ordered[cut:]]


def _prepare(prepares: Mapping[type[Event], Prepare], items: Sequence[Folded]) -> dict[UUID, object]:
    """Run each handler's `prepare` outside any transaction, and return the results by event ID."""
    found: dict[UUID, object] = {}
    if not prepares:
        return found
    waiting: dict[Prepare, list[Folded]] = {}
    for item in items:
        prepare = prepares.get(item.handler.event)
        if prepare is not None:
            waiting.setdefault(prepare, []).append(item)
    for prepare, group in waiting.items():
        results = prepare([item.arrived for item in group])
        found.update((item.event_id, result) for item, result in zip(group, results, strict=True))
    return found
