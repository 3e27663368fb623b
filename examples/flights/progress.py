"""What is seen while it runs: two bars and the last incident on a terminal, a line every few seconds elsewhere."""

import time
from dataclasses import dataclass
from typing import Final

import psycopg
from rich.console import Console

from seapost.harness import LiveProgress

LOOK_SECONDS: Final = 0.25
POLL_SHARE_MAX: Final = 0.05
"""Counting a year takes a while; looks take at most this share of the time."""

_COUNTS: Final = """
select (select count(*) from flight), (select count(*) from seapost.delivery_acknowledgement),
       (select count(*) from seapost.delivery_ready) + (select count(*) from seapost.delivery_lease)"""


@dataclass(frozen=True, slots=True)
class Standing:
    """How far it is: events appended, deliveries acknowledged, deliveries still on their way."""

    events: int = 0
    acknowledged: int = 0
    under_way: int = 0


def look(source: psycopg.Connection) -> Standing:
    """Count in the producer's database."""
    row = source.execute(_COUNTS).fetchone()
    return Standing(*row) if row else Standing()


class ProgressView(LiveProgress):
    """Shows the standing; asks the database a few times a second at most.

    Args:
        events, deliveries: what both will be in the end.
    """

    def __init__(self, console: Console, source: psycopg.Connection, *, events: int, deliveries: int) -> None:
        super().__init__(console)
        self._source = source
        self._totals = (events, deliveries)
        self._look_at = 0.0
        self.standing = Standing()

    def refresh(self, note: str) -> Standing:
        """Look again if it is time to, and show what was found beside `note`."""
        now = time.monotonic()
        if now < self._look_at:
            return self.standing
        self.standing = look(self._source)
        took = time.monotonic() - now
        self._look_at = now + max(LOOK_SECONDS, took / POLL_SHARE_MAX)
        events, deliveries = self._totals
        appended, acknowledged = self.standing.events, self.standing.acknowledged
        self.bar("appended", appended, events)
        self.bar("acknowledged", acknowledged, deliveries, note)
        self.line(f"appended {appended:,} of {events:,}, acknowledged {acknowledged:,} of {deliveries:,}", note)
        return self.standing
