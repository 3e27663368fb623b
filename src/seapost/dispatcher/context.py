"""The state that all loops of one dispatcher share."""

from __future__ import annotations

import asyncio
import math
import random
import secrets
import time
from collections import defaultdict
from collections.abc import Callable, Generator, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass, field
from typing import Final
from uuid import UUID

from seapost.contracts.receipt_registry import ReceiptRegistry
from seapost.dispatcher.session import Connection, Pool, session
from seapost.dispatcher.settings import DispatcherSettings
from seapost.model.causes import has_failed
from seapost.model.delivery_set import Member
from seapost.store.delivery import RetryRequest, Settlement
from seapost.telemetry.metrics import PROCESS, Metrics

PROCESS_BYTES_MAX: Final = 16 * 2**20  # in equal shares for all slots, so that no destination waits for another
CLAIM_BYTES_MAX: Final = 4 * 2**20
STALLED_SECONDS: Final = 5.0
FAILURE_SECONDS: Final = 15.0
"""How long a failure counts when its operation is not repeated; longer than a backoff and a stall together."""
SAMPLE_MAX: Final = 100


def new_owner() -> str:
    """A new lease owner for each start, so that a restarted process is not mistaken for its predecessor (F15)."""
    return f"dispatcher-{secrets.token_hex(6)}"


class Stopping:
    """The stage of a graceful stop (F16).

    Once it is `requested`, nothing is claimed and running calls may finish. Once it is `hurried`, they are cancelled,
    and releasing their leases may take `give_back_seconds`.
    """

    def __init__(self, *, give_back_seconds: float, clock: Callable[[], float]) -> None:
        self._give_back_seconds = give_back_seconds
        self._clock = clock
        self.requested = asyncio.Event()
        self.hurried = asyncio.Event()
        self.deadline = math.inf
        self.abandoned = 0
        """Deliveries whose call was cancelled, or whose outcome could not be stored, since the request."""
        self.is_busy: Callable[[], bool] = lambda: False
        """Whether a function is running in this process, which the stop waits for."""

    @property
    def holds_leases(self) -> bool:
        """Whether a running function keeps its lease, and so its tenant's slot. A remote one outlasts any stop."""
        return not self.requested.is_set() or (self.is_busy() and not self.hurried.is_set())

    def hurry(self) -> None:
        """End the drain period."""
        self.deadline = self._clock() + self._give_back_seconds
        self.hurried.set()


async def wait_for(event: asyncio.Event, seconds: float) -> None:
    """Wait for the event, or at most so long."""
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await event.wait()


class Readiness:
    """Whether the database works, by the latest result of each named operation. One of a name runs at a time.

    Claims and lease recovery write even when nothing is due, so they fail on a server that is unreachable or read-only,
    without a privilege, or behind a lock. A separate probe query would miss some of these.
    """

    def __init__(self) -> None:
        self._started_at: dict[str, float] = {}
        self._failures: dict[str, tuple[float, str]] = {}
        self._has_worked = False

    @contextmanager
    def watching(self, operation: str, clock: Callable[[], float]) -> Generator[None]:
        """Record how the block ends."""
        self._started_at[operation] = clock()
        try:
            yield
        except Exception as error:
            self._failures[operation] = (clock(), type(error).__name__)
            raise
        else:
            self._has_worked = True
            self._failures.pop(operation, None)
        finally:
            self._started_at.pop(operation, None)

    def obstacles(self, now: float) -> list[str]:
        """What prevents work; empty when the dispatcher is ready."""
        found = {name: "no answer" for name, at in self._started_at.items() if now - at > STALLED_SECONDS}
        found |= {name: error for name, (at, error) in self._failures.items() if now - at < FAILURE_SECONDS}
        if not found and not self._has_worked:
            return ["starting"]
        return [f"{name}: {reason}" for name, reason in sorted(found.items())]


class Tally:
    """A destination's attempts between two heartbeats: counts, the last failure, and a sample of acknowledgements."""

    def __init__(self) -> None:
        self.acknowledged = 0
        self.failed = 0
        self.failed_event_id: UUID | None = None
        self.sample: list[UUID] = []
        self._stride = 1

    def add_acknowledged(self, done: Sequence[Settlement]) -> None:
        """Count acknowledgements, touching only the sampled ones."""
        self.sample += [one.fence.event_id for one in done[-self.acknowledged % self._stride :: self._stride]]
        self.acknowledged += len(done)
        while len(self.sample) > SAMPLE_MAX:
            del self.sample[1::2]
            self._stride *= 2

    def add_retried(self, done: Sequence[RetryRequest]) -> None:
        """Count the retries that follow a failure."""
        if failed := [one for one in done if has_failed(one.code, one.reference, one.failure)]:
            self.failed += len(failed)
            self.failed_event_id = failed[-1].fence.event_id


@dataclass(frozen=True, slots=True, kw_only=True)
class Context:
    """The pool, settings and shared state of one dispatcher.

    Attributes:
        owner: recorded in each attempt, for diagnosis only.
        members: frozen delivery set members by their short name, shared by all destinations.
        in_use: connections that a call holds now.
        clock: local monotonic seconds, for durations only.
        claim_bytes_max: envelope bytes of one claim.
    """

    pool: Pool
    settings: DispatcherSettings
    receipts: ReceiptRegistry
    owner: str
    stopping: Stopping
    members: dict[int, Member] = field(default_factory=dict[int, Member])
    in_use: set[Connection] = field(default_factory=set[Connection])
    metrics: Metrics = PROCESS
    clock: Callable[[], float] = time.monotonic
    rng: random.Random = field(default_factory=random.Random)
    claim_bytes_max: int = CLAIM_BYTES_MAX
    readiness: Readiness = field(default_factory=Readiness)
    tallies: defaultdict[str, Tally] = field(default_factory=lambda: defaultdict(Tally))

    def watching(self, operation: str) -> AbstractContextManager[None]:
        """Count the result of the block's database call towards readiness."""
        return self.readiness.watching(operation, self.clock)

    def session(self) -> AbstractAsyncContextManager[Connection]:
        """One connection for one call."""
        return session(self.pool, self.settings.database_seconds_max, self.in_use)
