"""The state that all loops of one dispatcher share."""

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

PROCESS_BYTES_MAX: Final = 16 * 2**20  # in equal shares for all slots, so that no destination waits for another
CLAIM_BYTES_MAX: Final = 4 * 2**20


def new_owner() -> str:
    """A new lease owner for each start, so that a restarted process is not mistaken for its predecessor (F15)."""
    return f"dispatcher-{secrets.token_hex(6)}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Context:
    """The pool, settings and shared state of one dispatcher.

    Attributes:
        owner: recorded in each attempt, for diagnosis only.
        members: frozen delivery set members by their short name, shared by all destinations.
        in_use: connections that a statement is using now.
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
    readiness: DatabaseReadiness = field(default_factory=DatabaseReadiness)
    tallies: defaultdict[str, Tally] = field(default_factory=lambda: defaultdict(Tally))

    def watching(self, operation: str) -> AbstractContextManager[None]:
        """Count the result of the block's database statement towards readiness."""
        return self.readiness.watching(operation, self.clock)

    def session(self) -> AbstractAsyncContextManager[Connection]:
        """Borrow a connection for one statement."""
        return session(self.pool, self.settings.database_seconds_max, self.in_use)
