"""Follows the versions of a projection in a process that serves more than one of them.

An event is delivered to the one version that its route names; the others get it from here. A lease lets one process at
a time do that for each version. It only saves work: receipts keep an event from being applied twice.
"""

import asyncio
import time
from collections import Counter
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from datetime import timedelta
from threading import Event, Thread
from typing import Final
from uuid import UUID, uuid4

import psycopg

from seapost.database.pool import SyncPool
from seapost.inbox.inbox import Inbox
from seapost.model.errors import ClaimFenced, SeapostError, SwitchUnderWay
from seapost.projections.batch_reader import OnPoison, Poisoned
from seapost.projections.feed import BACKOFF_SECONDS_MAX, FULL_PASS_SECONDS, IDLE_SECONDS, Feed
from seapost.projections.projection import Projection, ProjectionInbox
from seapost.store import projection_feed as store
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

LEASE: Final = timedelta(seconds=10)
RENEW_SECONDS: Final = 1.0
STOP_SECONDS_MAX: Final = 2.0

_log = get_logger("seapost.inbox")


@asynccontextmanager
async def following(inboxes: Sequence[Inbox], open_pool: Callable[[], SyncPool]) -> AsyncGenerator[None]:
    """Follow in one background thread, with one connection. Does nothing unless two versions are among the inboxes."""
    served = [inbox.owner for inbox in inboxes if isinstance(inbox, ProjectionInbox)]
    counts = Counter(one.target.name for one in served)
    versions = [one for one in served if counts[one.target.name] > 1]
    if not versions:
        yield
        return
    stop = Event()
    with open_pool() as pool:
        followers = [Follower(one, pool) for one in versions]
        thread = Thread(target=_run, args=(followers, stop), name="seapost-follow", daemon=True)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            await asyncio.to_thread(thread.join, STOP_SECONDS_MAX)  # a longer pass ends when the pool closes


def _run(followers: Sequence[Follower], stop: Event) -> None:
    while not stop.is_set():
        if not sum(one.step() for one in followers):
            stop.wait(IDLE_SECONDS)
    for one in followers:
        one.release()


class Follower:
    """Follows one version whenever it has the lease.

    An event that the handler cannot apply is recorded with the version, and is tried again with the next full pass. The
    version stops there, unless it is concurrent: then the event holds back only its aggregate (ORD-02).
    """

    def __init__(self, projection: Projection, pool: SyncPool) -> None:
        self._projection = projection
        self._pool = pool
        self._id = uuid4()
        self._token: UUID | None = None
        self._feed: Feed | None = None
        self._renew_at = self._replace_at = 0.0
        self._failure: type[Exception] | None = None
        self._poison: UUID | None = None
        self._is_stalled = False

    def step(self) -> int:
        """Run one pass if it is this process's turn, and return the number of events applied. Never raises."""
        try:
            if time.monotonic() >= self._renew_at:
                self._renew()
            applied = self._once()
        except ClaimFenced, SwitchUnderWay:
            self._feed = None
        except Exception as error:  # noqa: BLE001 - the process goes on serving, and this is tried again
            self._feed, self._renew_at = None, time.monotonic() + BACKOFF_SECONDS_MAX
            if self._failure is not type(error):
                _log.warning(LogEvent.FOLLOWING_FAILED, consumer=self._projection.inbox.key, exc_info=error)
            self._failure = type(error)
        else:
            self._failure = self._failure if self._feed is None else None
            return applied
        return 0

    def release(self) -> None:
        """Let another process follow at once."""
        with suppress(psycopg.Error, SeapostError):
            self._lease(timedelta(0))

    def _once(self) -> int:
        if self._feed is None or self._token is None or self._is_stalled:
            return 0
        try:
            return self._feed.once()
        except Poisoned as error:
            if error.event_id != self._poison:
                key, cause = self._projection.inbox.key, error.__cause__
                _log.error(LogEvent.FOLLOWING_FAILED, consumer=key, event_id=error.event_id, exc_info=cause)
            self._poison = error.event_id
        self._is_stalled = not self._projection.target.concurrent
        self._feed = Feed(self._projection, self._pool, self._token, on_poison=OnPoison.SKIP)
        return self._once()

    def _renew(self) -> None:
        token, now = self._lease(LEASE), time.monotonic()
        if token is None:
            self._feed = None
        elif self._feed is None or token != self._token or now >= self._replace_at:
            self._feed, self._is_stalled = Feed(self._projection, self._pool, token), False
            self._replace_at = now + FULL_PASS_SECONDS - 2 * RENEW_SECONDS  # a new feed begins with the full pass
        self._token, self._renew_at = token, now + RENEW_SECONDS

    def _lease(self, lease: timedelta) -> UUID | None:
        with self._pool.connection() as connection:
            return store.follow(connection, target=self._projection.target, follower=self._id, lease=lease)
