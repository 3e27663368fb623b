"""Keeps the gauges of a running inbox current: its health, and its revision gaps (MET-04, MET-05).

`Receiving` creates the `Sampler`, which calls `read` periodically (`telemetry/sampler.py`). Only a projection, an inbox
that derives tables from events, has gaps. A gap is open while an event waits for an earlier revision of the same
entity, as when revision 5 of an invoice has arrived and revision 4 has not.
"""

from collections.abc import Awaitable, Callable

from seapost.database.pool import AsyncPool
from seapost.inbox.inbox import Inbox
from seapost.store import projections
from seapost.telemetry import metrics
from seapost.telemetry.gauges import Gauges
from seapost.telemetry.sampler import Sampler


def inbox_sampler(inbox: Inbox, pool: AsyncPool, ready: Callable[[], Awaitable[None]]) -> Sampler:
    """Start the inbox's counters at zero, and create a sampler that is idle until it is started."""
    metrics.PROCESS.declare_consumer(inbox.name, inbox.handlers)

    async def read(gauges: Gauges) -> None:
        await ready()
        if inbox.projection is not None:  # ask the database: another process may have opened or closed a gap
            async with pool.connection() as connection, connection.transaction():
                gauges.revision_gaps(inbox.name, await projections.count_gaps(connection, target=inbox.projection))

    return Sampler({"inbox": read}, part="inbox", metrics=metrics.PROCESS)
