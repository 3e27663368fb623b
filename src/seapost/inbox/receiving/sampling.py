"""The health and revision gaps of a running inbox (MET-04, MET-05)."""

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
        if inbox.projection is not None:  # another replica may have opened or closed a gap
            async with pool.connection() as connection, connection.transaction():
                gauges.revision_gaps(inbox.name, await projections.count_gaps(connection, target=inbox.projection))

    return Sampler({"inbox": read}, part="inbox", metrics=metrics.PROCESS)
