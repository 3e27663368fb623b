"""Builds a version of a projection beside the active one: resumable, rate-limited and fenced by its claim.

```python
report = Rebuild(orders_v2, dsn, actor="maria").run()
```

Receipts record the progress, so a killed rebuild is simply started again, whatever the order of the events.
Its claim fences any earlier rebuild of the same version, whose open transactions either commit before the claim
is granted or are rejected.

Events are read in passes, in the order of their IDs across all sources. A pass applies the due events without a
receipt; one that has to wait is read again by the next pass. The rebuild ends after a pass that finds less than a batch
and leaves nothing waiting, and the version becomes a shadow. Only the view is changed: a handler that appends an event
is rejected (F39).
"""

from __future__ import annotations

import heapq
import math
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from functools import partial
from itertools import chain, groupby, islice
from threading import Event, Lock
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol, runtime_checkable
from uuid import UUID

from psycopg import Connection

from seapost.database.pool import SyncPool, open_sync_pool
from seapost.model.errors import InvalidSetting, ProjectionChanged
from seapost.projections.batch_reader import (
    BATCH_DEFAULT,
    BATCH_MAX,
    TRANSIENT,
    Feeder,
    OnPoison,
    Step,
)
from seapost.projections.changes import unregistered_types
from seapost.store import completeness
from seapost.store import projection_feed as store
from seapost.store.projection_feed import FIRST, FeedShard, SourceEvent

if TYPE_CHECKING:
    from seapost.projections.projection import Projection

WORKERS_MAX: Final = 16
PROGRESS_SECONDS: Final = 0.5
ATTEMPTS_MAX: Final = 6
BACKOFF_SECONDS: Final = 0.2
RATE_SLICE_SECONDS: Final = 0.25
DELIVERY_SECONDS: Final = 1.0


class Source(Protocol):
    """A source of events outside this database's tables, such as files."""

    def batches(self, after: UUID, limit: int) -> Iterator[Sequence[SourceEvent]]:
        """Batches of at most `limit` events after this one, in the order of their identifiers."""
        ...


@runtime_checkable
class ArchivedSource(Protocol):
    """A source that consists of archives."""

    @property
    def manifest_digests(self) -> Sequence[bytes]:
        """The digest of each archive's manifest."""
        ...


class RebuildProgress(NamedTuple):
    """The progress of a rebuild.

    Attributes:
        done: events with a receipt of this version.
        expected: total events in the source that this version handles.
        per_second: the average rate of this run.
    """

    done: int
    expected: int
    per_second: float

    @property
    def seconds_left(self) -> float | None:
        """The estimate at the current rate; None until an event has been applied."""
        return max(0, self.expected - self.done) / self.per_second if self.per_second else None


@dataclass(frozen=True, slots=True)
class RebuildSettings:
    """The settings of a rebuild.

    Attributes:
        workers: threads that divide the aggregates between them, each with its own connection. With more than one,
            only the events of each aggregate keep their order.
        batch: maximum events per transaction.
        rate: maximum events per second across all workers; None is unlimited.
        on_poison: what to do with an event that cannot be applied.
        role: the role that its sessions assume, if the login has more privileges than a consumer.
        behind_pooler: the DSN points to a transaction pooler, so no session state is set and no role can be assumed.
    """

    workers: int = 1
    batch: int = BATCH_DEFAULT
    rate: float | None = None
    on_poison: OnPoison = OnPoison.STOP
    role: str | None = None
    behind_pooler: bool = False

    def __post_init__(self) -> None:
        if not 1 <= self.workers <= WORKERS_MAX:
            raise InvalidSetting(f"workers: must be 1 to {WORKERS_MAX}, not {self.workers}")
        if not 1 <= self.batch <= BATCH_MAX:
            raise InvalidSetting(f"batch: must be 1 to {BATCH_MAX}, not {self.batch}")
        if self.rate is not None and self.rate <= 0:
            raise InvalidSetting(f"rate: must be above 0 events per second, not {self.rate}")


@dataclass(frozen=True, slots=True)
class RebuildReport:
    """The result of one run of a rebuild.

    Attributes:
        applied: events applied by this run.
        waiting: events that still wait for a revision that is missing from the source, or after a `Retry`.
        skipped: poison events that were skipped.
        state: the version's state afterwards.
        is_complete: whether no due event is left unapplied; a feed or a delivery applies later events.
        unread_archives: the names of the archives with events that the version still needs.
        left_over: events that a rebuild does not apply: they await a delivery to the version, or a fetch.
    """

    applied: int
    waiting: int
    skipped: int
    passes: int
    seconds: float
    state: str
    is_complete: bool
    unread_archives: tuple[str, ...] = ()
    left_over: int = 0


@dataclass(slots=True)
class _Counts:
    """The totals of all workers."""

    applied: int = 0
    skipped: int = 0
    lock: Lock = field(default_factory=Lock)

    def add(self, step: Step) -> None:
        with self.lock:
            self.applied += step.applied
            self.skipped += step.skipped


class _Pass(NamedTuple):
    applied: int
    waiting: int


def _is_behind(ended: _Pass, batch: int) -> bool:
    """Whether another pass is needed. Events keep arriving, so even the last pass may find a few."""
    return ended.applied >= batch or bool(ended.applied and ended.waiting)


def _distinct(events: Iterable[SourceEvent]) -> Iterator[SourceEvent]:
    return (event for event, _ in groupby(events))


class Rebuild:
    """One run of a rebuild.

    Args:
        dsn: the consumer's database, with a consumer role that may change the view's tables.
        actor: recorded in the audit log.
        sources: additional sources, merged with the live tables.
        is_fetched: `Producers.gather` has just run, so the events that await the next fetch are new.
    """

    def __init__(
        self,
        projection: Projection,
        dsn: str,
        *,
        actor: str,
        sources: Sequence[Source] = (),
        settings: RebuildSettings | None = None,
        stop: Event | None = None,
        is_fetched: bool = False,
    ) -> None:
        self._projection = projection
        self._dsn = dsn
        self._actor = actor
        self._sources = sources
        self._settings = RebuildSettings() if settings is None else settings
        self._stop = Event() if stop is None else stop
        self._left_over = partial(store.left_over, target=projection.target, is_fetched=is_fetched)
        self._counts = _Counts()
        self._started = 0.0

    def run(self, progress: Callable[[RebuildProgress], None] | None = None) -> RebuildReport:
        """Apply the source's events until no more can be applied.

        Raises:
            ClaimFenced: another rebuild took the version over.
            ProjectionChanged: the version has gained an event type since its registration.
            Poisoned: an event cannot be applied, and the policy is to stop.
            psycopg.Error: the database stayed unreachable.
        """
        self._started = time.monotonic()
        self._projection.inbox.close()
        settings = self._settings
        with open_sync_pool(
            self._dsn,
            part="rebuild",
            size_max=settings.workers + 1,
            role=settings.role,
            behind_pooler=settings.behind_pooler,
        ) as pool:
            with pool.connection() as connection:
                if change := unregistered_types(connection, self._projection.target, self._projection.pairs):
                    raise ProjectionChanged(change)
                token = store.claim(connection, target=self._projection.target, actor=self._actor)
                expected = store.expected(connection, target=self._projection.target)
                # The console shows progress against this total. A cursor of None would count as a finished pass.
                store.progress(
                    connection,
                    target=self._projection.target,
                    token=token,
                    cursor=UUID(int=0),
                    applied=0,
                    expected=expected,
                    is_caught_up=False,
                )
            return self._build(pool, token, expected, progress)

    def _build(
        self, pool: SyncPool, token: UUID, expected: int, progress: Callable[[RebuildProgress], None] | None
    ) -> RebuildReport:
        settings = self._settings
        feeders = [
            Feeder(
                self._projection,
                pool,
                token,
                slot=FeedShard(number, settings.workers),
                batch=settings.batch,
                on_poison=settings.on_poison,
            )
            for number in range(settings.workers)
        ]
        with pool.connection() as connection:
            first = store.applied(connection, target=self._projection.target)
            _, last_left = self._left_over(connection, through=None)
        unsharded = Feeder(self._projection, pool, token, batch=settings.batch, on_poison=settings.on_poison)
        passes, ended, additional = 0, _Pass(settings.batch, 0), _Pass(0, len(self._sources))
        with ThreadPoolExecutor(settings.workers, "seapost-rebuild") as threads:
            while _is_behind(ended, settings.batch) and not self._stop.is_set():
                if additional.waiting:
                    additional = self._additional_pass(
                        unsharded, lambda: self._report_progress(progress, first, expected)
                    )
                running = [threads.submit(self._one_pass, feeder) for feeder in feeders]
                hot = self._wait(running, lambda: self._report_progress(progress, first, expected))
                ended = _Pass(hot.applied + additional.applied, hot.waiting + additional.waiting)
                additional = _Pass(0, additional.waiting)
                passes += 1
        with pool.connection() as connection:
            unread = self._unread_archives(connection)
            is_caught_up = not (ended.waiting or self._counts.skipped or unread or self._stop.is_set())
            state = store.progress(
                connection,
                target=self._projection.target,
                token=token,
                cursor=None,
                applied=self._counts.applied,
                expected=expected,
                is_caught_up=is_caught_up,
            )
            left = 0 if last_left is None else self._still_left(connection, last_left)
        seconds, is_complete = time.monotonic() - self._started, is_caught_up and not left
        return RebuildReport(
            self._counts.applied, ended.waiting, self._counts.skipped, passes, seconds, state, is_complete, unread, left
        )

    def _unread_archives(self, connection: Connection[Any]) -> tuple[str, ...]:
        """Those with purged events that the version lacks, and those beyond the horizon that no source has read."""
        target = self._projection.target
        given = {
            digest
            for source in self._sources
            if isinstance(source, ArchivedSource)
            for digest in source.manifest_digests
        }
        forgotten = [
            one.name
            for one in completeness.forgotten(connection, kinds=[" ".join(pair) for pair in self._projection.pairs])
            if one.manifest_digest not in given
            and not completeness.is_archive_settled(connection, target=target, archive=one)
        ]
        purged = [one.name for one in completeness.purged(connection, target=target)]
        return tuple(dict.fromkeys(forgotten + purged))

    def _still_left(self, connection: Connection[Any], through: UUID) -> int:
        """How many of the events that were left out at the start remain once their deliveries make no progress."""
        before = math.inf
        while 0 < (count := self._left_over(connection, through=through)[0]) < before:
            before, _ = count, self._stop.wait(DELIVERY_SECONDS)
        return count

    def _additional_pass(self, unsharded: Feeder, on_progress: Callable[[], None]) -> _Pass:
        """Read the additional sources, repeating only while some of their events wait for an earlier revision."""
        applied = waiting = 0
        merged = self._merged(unsharded)
        while not self._stop.is_set() and (events := list(islice(merged, self._settings.batch))):
            step = self._with_retries(lambda events=events: unsharded.take_missing(events))
            self._counts.add(step)
            applied, waiting = applied + step.applied, waiting + step.waiting
            on_progress()
            self._throttle()
        return _Pass(applied, waiting)

    def _merged(self, unsharded: Feeder) -> Iterator[SourceEvent]:
        """The events of the additional sources in ID order, and between them those of the live tables."""
        sources = [chain.from_iterable(source.batches(FIRST, self._settings.batch)) for source in self._sources]
        live = self._live(unsharded)
        ahead = next(live, None)
        for event in _distinct(heapq.merge(*sources, key=lambda event: event.event_id)):
            while ahead is not None and ahead.event_id <= event.event_id:
                if ahead.event_id < event.event_id:
                    yield ahead
                ahead = next(live, None)
            yield event

    def _live(self, feeder: Feeder) -> Iterator[SourceEvent]:
        after = FIRST
        while events := self._with_retries(partial(feeder.read, after)):
            yield from events
            after = events[-1].event_id

    def _one_pass(self, feeder: Feeder) -> _Pass:
        after, applied, waiting = FIRST, 0, 0
        while not self._stop.is_set():
            step = self._with_retries(lambda after=after: feeder.step(after))
            if not step.read:
                break
            self._counts.add(step)
            after, applied, waiting = step.cursor, applied + step.applied, waiting + step.waiting
            self._throttle()
        return _Pass(applied, waiting)

    def _with_retries[ResultT](self, action: Callable[[], ResultT]) -> ResultT:
        """Retry a few times after a transient error."""
        for attempt in range(ATTEMPTS_MAX):
            try:
                return action()
            except TRANSIENT:
                if attempt == ATTEMPTS_MAX - 1:
                    raise
                self._stop.wait(BACKOFF_SECONDS * 2**attempt)
        raise AssertionError  # the last attempt returns or raises

    def _throttle(self) -> None:
        """Sleep as needed to respect the rate limit."""
        if self._settings.rate is None:
            return
        while not self._stop.is_set():
            ahead = self._counts.applied / self._settings.rate - (time.monotonic() - self._started)
            if ahead <= 0:
                return
            self._stop.wait(min(ahead, RATE_SLICE_SECONDS))

    def _wait(self, running: Sequence[Future[_Pass]], on_progress: Callable[[], None]) -> _Pass:
        """Wait for all workers; the first error of one ends the others."""
        waiting = set(running)
        while waiting:
            done, waiting = wait(waiting, PROGRESS_SECONDS)
            if any(one.exception() is not None for one in done):
                self._stop.set()
            on_progress()
        results = [one.result() for one in running]
        return _Pass(sum(one.applied for one in results), sum(one.waiting for one in results))

    def _report_progress(self, progress: Callable[[RebuildProgress], None] | None, first: int, expected: int) -> None:
        if progress is not None:
            applied = self._counts.applied
            progress(RebuildProgress(first + applied, expected, applied / max(1e-9, time.monotonic() - self._started)))
