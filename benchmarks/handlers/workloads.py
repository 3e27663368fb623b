"""The workloads, and the handler body that both systems run. Imports no third-party package."""

from __future__ import annotations

import asyncio
import mmap
import os
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final, Literal

from benchmarks.systems.system import FILLER

COUNTERS: Final = 200
SCHEMA: Final = f"""
create table effect (number int not null);
create table counter (id int primary key, total int not null default 0);
insert into counter (id) select generate_series(0, {COUNTERS - 1});
"""
INSERT: Final = "insert into effect (number) values (%s)"
INCREMENT: Final = (
    f"with added as ({INSERT} returning mod(abs(hashint4(number)), {COUNTERS}) as id) "  # noqa: S608 - constants
    "update counter set total = total + 1 where id = (select id from added)"
)


@dataclass(frozen=True, slots=True)
class Workload:
    """A backlog and its handler.

    Attributes:
        statement: what the handler executes, with the event's number as its parameter.
        fails_every: the handler always raises for one event in so many; 0 is never.
        is_external: Seapost runs the handler as an external effect, outside any transaction.
        is_prepared: Seapost waits in a `prepare` function, before the handler's transaction.
        is_memory: the goal is the dispatcher's peak memory, so PgQueuer does not run.
        is_batch: Seapost's handler takes a list of events.
        is_separate: the consumer has a database of its own, on the same server.
        baseline: the workload whose PgQueuer measurement applies, because PgQueuer would do the same in both.
        ratio_min: the goal against PgQueuer, unless the handler waits inside its transaction.
    """

    name: str
    description: str
    events: int
    statement: str = ""
    wait_seconds: float = 0.0
    fails_every: int = 0
    filler_bytes: int = len(FILLER)
    is_external: bool = False
    is_prepared: bool = False
    is_memory: bool = False
    is_batch: bool = False
    is_separate: bool = False
    transport: Literal["in process", "HTTP", "NATS"] = "in process"
    baseline: str = ""
    ratio_min: float = 1.0
    pgqueuer_batch: int = 100

    @property
    def section(self) -> str:
        """The section of `make bench` that measures it."""
        return "waits" if self.wait_seconds else "writes" if self.statement else "transports"

    @property
    def database(self) -> str:
        """Whether the consumer shares the outbox's database, for a table."""
        return "separate" if self.is_separate else "shared"

    def fails(self, number: int) -> bool:
        """Whether the handler raises for this event."""
        return bool(self.fails_every) and number % self.fails_every == 0


_INSERT: Final = Workload("insert", "inserts a row", 12_000, INSERT, baseline="insert", ratio_min=2.0)
_EMPTY: Final = Workload("no-op", "does nothing", 30_000, baseline="no-op", ratio_min=1.5, pgqueuer_batch=500)
_MEMORY: Final = Workload("memory", "does nothing; 900 kB events", 400, filler_bytes=900_000, is_memory=True)
WORKLOADS: Final = {
    one.name: one
    for one in (
        _INSERT,
        replace(
            _INSERT, name="batch", description="inserts a batch with COPY", events=24_000, is_batch=True, ratio_min=4.0
        ),
        replace(_INSERT, name="insert-separate", is_separate=True),
        Workload("hot-counters", f"inserts, and updates one of {COUNTERS} counters", 6_000, INCREMENT),
        Workload("failing-5%", "inserts; always raises for 5% of events", 6_000, INSERT, fails_every=20),
        Workload("wait-20ms", "waits 20 ms, then inserts", 2_000, INSERT, 0.02, baseline="effect-20ms"),
        Workload("effect-20ms", "`wait-20ms` as an external effect", 6_000, INSERT, 0.02, is_external=True),
        Workload("wait-200ms", "waits 200 ms, then inserts", 400, INSERT, 0.2, baseline="effect-200ms"),
        Workload("effect-200ms", "`wait-200ms` as an external effect", 6_000, INSERT, 0.2, is_external=True),
        Workload(
            "prepare-200ms",
            "waits 200 ms in `prepare`, then inserts",
            6_000,
            INSERT,
            0.2,
            is_prepared=True,
            baseline="effect-200ms",
        ),
        Workload("sleep-20ms", "external effect that only waits 20 ms", 10_000, "", 0.02, is_external=True),
        Workload("sleep-200ms", "external effect that only waits 200 ms", 10_000, "", 0.2, is_external=True),
        _EMPTY,
        replace(_EMPTY, name="http", transport="HTTP", is_separate=True, ratio_min=1.0),
        replace(_EMPTY, name="nats", transport="NATS", is_separate=True, ratio_min=0.8),
        _MEMORY,
        replace(_MEMORY, name="memory-http", transport="HTTP"),
    )
}


class Progress:
    """A worker's progress in shared memory, so that watching it puts no load on the database."""

    def __init__(self, path: Path) -> None:
        with path.open("a+b") as file:
            _ = file.truncate(16)
            self._cells = memoryview(mmap.mmap(file.fileno(), 0)).cast("q")

    @property
    def started_at(self) -> float:
        """`time.monotonic()` of the first handler call; 0 before it."""
        return self._cells[0] / 1e9

    @property
    def returns(self) -> int:
        """Events whose handler returned, including those rolled back afterwards."""
        return self._cells[1]

    def note_call(self) -> None:
        """A handler starts."""
        if not self._cells[0]:
            self._cells[0] = time.monotonic_ns()

    def note_return(self, events: int = 1) -> None:
        """A handler returns."""
        self._cells[1] += events


class Work:
    """The handler body of a worker process, configured by its environment."""

    def __init__(self) -> None:
        self.workload = WORKLOADS[os.environ["BENCH_WORKLOAD"]]
        self.progress = Progress(Path(os.environ["BENCH_PROGRESS"]))

    async def run(self, number: int, execute: Callable[[], Awaitable[object]] | None = None) -> None:
        """Handle one event; `execute` runs the workload's statement."""
        await self.wait()
        await self.write(number, execute)

    async def wait(self) -> None:
        """The first half of `run`, which stands in for a call to another service."""
        self.progress.note_call()
        if self.workload.wait_seconds:
            await asyncio.sleep(self.workload.wait_seconds)

    async def write(self, number: int, execute: Callable[[], Awaitable[object]] | None) -> None:
        """The second half of `run`."""
        if self.workload.fails(number):
            message = f"event {number} always fails"
            raise RuntimeError(message)
        if execute is not None and self.workload.statement:
            _ = await execute()
        self.progress.note_return()
