"""Tells an endpoint that refuses everything from one that refuses single events (WHK-05, WHK-06). It does no I/O.

Only an event's first refusal says anything about the endpoint: bad events keep retrying while it is healthy.
"""

from typing import Final, Literal
from uuid import UUID

import orjson

from seapost.model.delivery import Claim

Kind = Literal["limit", "gateway", "gone"]

_NEEDED: Final[dict[Kind, int]] = {"limit": 2, "gateway": 3, "gone": 3}
STRIKES_MIN: Final = 3
REMEMBERED_MAX: Final = 10_000
DOUBLINGS_MAX: Final = 32


class Refusals:
    """What an endpoint has refused since it last accepted an event."""

    def __init__(self, remembered_max: int | None = None) -> None:
        self._remembered_max = remembered_max or REMEMBERED_MAX
        self._streaks: dict[Kind, set[object]] = {kind: set() for kind in _NEEDED}
        self._refused: dict[UUID, int] = {}  # how often, oldest first
        self._limited: UUID | None = None
        self._has_accepted = False
        self._strikes = 0

    def is_general(self, kind: Kind) -> bool:
        """Whether the endpoint refuses different events in this way, and accepts none."""
        return len(self._streaks[kind]) >= _NEEDED[kind]

    def add(self, kind: Kind, claim: Claim) -> bool:
        """Record a refusal, and return whether it is the event's first."""
        event_id = claim.fence.event_id
        has_failed = {"limit": False, "gateway": claim.failure_count > 0, "gone": claim.attempt_number > 1}[kind]
        is_new = event_id not in self._refused and not has_failed
        self._refused[event_id] = self._refused.get(event_id, 0) + 1
        if len(self._refused) > self._remembered_max:
            del self._refused[next(iter(self._refused))]
        if is_new and not self.is_general(kind):
            aggregate = orjson.loads(claim.envelope)["aggregate"]
            self._streaks[kind].add(event_id if kind == "limit" else (aggregate["kind"], aggregate["id"]))
        return is_new

    def backoff_seconds(self, claim: Claim) -> float:
        """The wait of an event at a rate limit: none at first, then doubling, since the limit may be its own."""
        return 2.0 ** min(self._refused.get(claim.fence.event_id, 0), DOUBLINGS_MAX) - 1

    def forget(self) -> None:
        """Treat the next refusal of each event as its first."""
        self._refused.clear()

    def is_at_fault(self, claim: Claim) -> bool:
        """Record a rate limit; return whether this event alone keeps meeting it while others are accepted."""
        self._strikes = self._strikes + self._has_accepted if claim.fence.event_id == self._limited else 0
        self._limited, self._has_accepted = claim.fence.event_id, False
        return self._strikes >= STRIKES_MIN

    def accepted(self) -> None:
        """Record a success."""
        self._has_accepted = True
        for streak in self._streaks.values():
            streak.clear()

    def paused(self) -> None:
        """The next pause needs new refusals."""
        self._streaks["gone"].clear()
