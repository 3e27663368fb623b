"""The state that all loops of one dispatcher share.

`dispatcher.py` builds one `Context`, and gives it to the loop of each destination and to those that renew leases,
recover expired ones and poll. They borrow their database connections through it.
"""

import random
import secrets
import time
from collections import defaultdict
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from dataclasses import dataclass, field
from typing import Final

from seapost.contracts.receipt_registry import ReceiptRegistry
from seapost.dispatcher.readiness import DatabaseReadiness
from seapost.dispatcher.session import Connection, Pool, session
from seapost.dispatcher.settings import DispatcherSettings
from seapost.dispatcher.stopping import Stopping
from seapost.dispatcher.tally import Tally
from seapost.model.delivery_set import Member
from seapost.telemetry.metrics import PROCESS, Metrics

# The bytes of events that a process may have claimed. Each concurrent batch of each destination gets an equal share, up
# to `CLAIM_BYTES_MAX`, so that no destination waits for another.
PROCESS_BYTES_MAX: Final = 16 * 2**20
CLAIM_BYTES_MAX: Final = 4 * 2**20


def new_owner() -> str:
    """A new lease owner for each start, so that a restarted process is not mistaken for its predecessor (F15)."""
    return f"dispatcher-{secrets.token_hex(6)}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Context:
    """The pool, settings and shared state of one dispatcher.

    Attributes:
        owner: recorded in each attempt, for diagnosis only.
        receipts: the types of receipt that consumers may answer with.
        stopping: how far a graceful stop has got.
        members: a cache of routes by `member_id`. A route is an event type and version with its destination, and
            never changes once it is stored.
        in_use: connections that a statement is using now.
        clock: local monotonic seconds, for durations only.
        claim_bytes_max: the most bytes of events that one claim may lease.
        readiness: whether the latest statements have worked, for the readiness probe.
        tallies: each destination's counts of attempts, until `heartbeat.py` reports them.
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
    readiness: DatabaseReadiness = field(default_factory=DatabaseReadiness)
    tallies: defaultdict[str, Tally] = field(default_factory=lambda: defaultdict(Tally))

    def watching(self, operation: str) -> AbstractContextManager[None]:
        """Count the result of the block's database statement towards readiness."""
        return self.readiness.watching(operation, self.clock)

    def session(self) -> AbstractAsyncContextManager[Connection]:
        """Borrow a connection for one statement."""
        return session(self.pool, self.settings.database_seconds_max, self.in_use)
