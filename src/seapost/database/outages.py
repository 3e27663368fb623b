"""Remembers when this process last lost a database, so that it does not take an outage for another's death (DLV-28).

Nothing is renewed during an outage. After one of 45 seconds, a 60-second lease may have expired although its worker is
alive and its job still runs. The first process to reconnect would take that job over, and run it beside itself. So a
process that has seen an outage itself first gives the others time to renew. The cost is that the jobs of a worker that
really died around an outage wait that much longer.
"""

import math
from functools import cache
from time import monotonic


class Outage:
    """The latest outage of one database, as this process saw it."""

    def __init__(self) -> None:
        self._ended_at = -math.inf

    def begin(self) -> None:
        """The database has failed to answer, or to accept writes."""
        self._ended_at = math.inf

    def end(self) -> None:
        """The database has answered. Without an outage, this changes nothing."""
        self._ended_at = min(self._ended_at, monotonic())

    def is_within(self, seconds: float) -> bool:
        """Whether an outage goes on, or has ended less than so long ago."""
        return monotonic() - self._ended_at < seconds


@cache
def outage_of(dsn: str) -> Outage:  # noqa: ARG001 - the key of the cache
    """One for each connection string, so that an idle pool learns of an outage from the busy ones."""
    return Outage()
