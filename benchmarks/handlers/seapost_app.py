"""The inbox that `seapost dispatch --app` and `seapost serve` load."""

from __future__ import annotations

from typing import Any

from psycopg import AsyncConnection

from benchmarks.drain import DESTINATION
from benchmarks.events import Measured
from benchmarks.handlers.workloads import Work
from seapost import Inbox

work = Work()
statement = work.workload.statement.encode()
inbox = Inbox(DESTINATION)

if work.workload.is_external:

    @inbox.effect(Measured)
    async def send(event: Measured) -> None:
        """Stand in for a call to another service."""
        await work.run(event.number)

else:

    @inbox.consumer(Measured)
    async def apply(transaction: AsyncConnection[Any], event: Measured) -> None:
        """Do the work in the receipt's transaction."""
        await work.run(event.number, lambda: transaction.execute(statement, (event.number,)))
