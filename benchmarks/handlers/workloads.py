"""The workloads, and the handler body that both systems run. Imports no third-party package."""

import asyncio
import math
import mmap
import os
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final, Literal

from benchmarks.systems.system import FILLER

ENTRYPOINT: Final = "bench"
INSTALLED: Final = "the schema is installed"
COUNTERS: Final = 200
SCHEMA: Final = f"""
create table effect (number int not null);
create table counter (id int primary key, total int not null default 0);
insert into counter (id) select generate_series(0, {COUNTERS - 1});
"""
DJANGO_COLUMNS: Final = "alter table effect add primary key (number), add filler text not null"
PROCRASTINATE_CONCURRENCY: Final = 16
CELERY_CONCURRENCY: Final = 4
QUEUE_CONCURRENCY: Final = 4
"""The default of `seapost.Queue`."""
URGENT_PRIORITY: Final = 100
HELD_QUEUE: Final = "held"
RESET: Final = "truncate effect; update counter set total = 0 where total <> 0"
INSERT: Final = "insert into effect (number) values (%s)"
INCREMENT: Final = (
    f"with added as ({INSERT} returning mod(abs(hashint4(number)), {COUNTERS}) as id) "  # noqa: S608 - constants
    "update counter set total = total + 1 where id = (select id from added)"
)


@dataclass(frozen=True, slots=True)
class Workload:
    """A backlog and its handler.

    Attributes:
        events: the backlog of one turn.
        statement: what the handler executes, with the event's number as its parameter.
        computations: how many squares a job of the section `redis` sums up, in pure Python.
        fails_every: the handler always raises for one event in so many; 0 is never.
        is_external: Seapost runs the handler as an external effect, outside any transaction.
        is_prepared: Seapost waits in a `prepare` function, before the handler's transaction.
        is_batch: Seapost's handler takes a list of events.
        commits_each: Seapost gives each event its own transaction.
        is_separate: the consumer has a database of its own, on the same server.
        is_lone: each event is appended after the one before has come to rest, and the figure is its CPU time.
        is_django: a Django model writes the row, and the other system is Procrastinate.
        is_task: with `is_django`, the handler is a `@task`, and the other system is django-tasks-db.
        is_queue: the handler is a task of a `seapost.Queue`, and the other system is Procrastinate without Django.
        is_atomic: with `is_queue`, the task writes in its receipt's transaction.
        priorities: with `is_queue`, those that the tasks have in turn.
        is_overtaken: with `is_queue`, urgent tasks arrive during the backlog, and the figure is their wait.
        concurrency: how many jobs each queue of the section `redis` runs at once.
        baseline: the workload whose PgQueuer measurement applies, because PgQueuer would do the same in both.
        has_goal: it gets the longer budget.
        seconds_max: a lower cap than that of its budget.
    """

    name: str
    description: str
    events: int
    statement: str = ""
    wait_seconds: float = 0.0
    computations: int = 0
    fails_every: int = 0
    filler_bytes: int = len(FILLER)
    is_external: bool = False
    is_prepared: bool = False
    is_batch: bool = False
    commits_each: bool = False
    is_separate: bool = False
    is_lone: bool = False
    is_django: bool = False
    is_task: bool = False
    is_queue: bool = False
    is_atomic: bool = False
    priorities: tuple[int, ...] = (0,)
    is_overtaken: bool = False
    concurrency: int = 1
    transport: Literal["in process", "HTTP", "NATS"] = "in process"
    baseline: str = ""
    has_goal: bool = False
    seconds_max: float = math.inf
    pgqueuer_batch: int = 100

    def fails(self, number: int) -> bool:
        """Whether the handler raises for this event."""
        return bool(self.fails_every) and number % self.fails_every == 0

    def priority(self, number: int) -> int:
        """That of this task. Urgent tasks have negative numbers."""
        return URGENT_PRIORITY if number < 0 else self.priorities[number % len(self.priorities)]


_INSERT: Final = Workload("insert", "inserts a row", 5_000, INSERT, baseline="insert")
_WAIT: Final = Workload("effect-200ms", "", 4_000, INSERT, 0.2, baseline="effect-200ms")
_EMPTY: Final = Workload("no-op", "does nothing", 12_000, baseline="no-op", pgqueuer_batch=500)
LONE: Final = replace(_INSERT, name="lone", events=30, is_lone=True, baseline="lone", has_goal=True, seconds_max=45)
DJANGO: Final = Workload(
    "django", "calls Django's `update_or_create`", 200, INSERT, is_django=True, baseline="django", seconds_max=45
)
DJANGO_TASK: Final = replace(DJANGO, name="django-task", is_task=True)
CELERY: Final = replace(DJANGO, name="celery-task", events=300, is_task=True, baseline="celery-task")
COMPARED: Final = (
    LONE,
    replace(_INSERT, has_goal=True),
    replace(
        _INSERT, name="commit-each", description="the same, one transaction per event", events=2_000, commits_each=True
    ),
    replace(
        _INSERT, name="batch", description="inserts a batch with COPY", events=12_000, is_batch=True, has_goal=True
    ),
    DJANGO,
    Workload(
        "hot-counters", f"inserts, and updates one of {COUNTERS} counters", 3_000, INCREMENT, baseline="hot-counters"
    ),
    Workload(
        "failing-5%", "inserts; always raises for 5% of events", 3_000, INSERT, fails_every=20, baseline="failing-5%"
    ),
    replace(_WAIT, name="wait-200ms", description="waits 200 ms in its transaction, then inserts", events=96),
    replace(_WAIT, name="prepare-200ms", description="waits 200 ms in `prepare`, then inserts", is_prepared=True),
    replace(_WAIT, description="waits 200 ms and inserts, as an external effect", is_external=True),
    replace(_EMPTY, name="http", description="does nothing, over HTTP", transport="HTTP", is_separate=True),
    replace(_EMPTY, name="nats", description="does nothing, over NATS", transport="NATS", is_separate=True),
)
PLAIN: Final = Workload("plain", "", 1_000, INSERT, is_queue=True, has_goal=True, seconds_max=60)
ATOMIC: Final = replace(PLAIN, name="atomic", is_atomic=True)
PRIORITIES: Final = replace(PLAIN, name="three priorities", priorities=(-10, 0, 10))
URGENT: Final = replace(PLAIN, name="urgent", events=10_000, is_overtaken=True, seconds_max=math.inf)
EMPTY_TASKS: Final = Workload("empty tasks", "", 600, concurrency=10)
SLEEPING_TASKS: Final = Workload("sleeping tasks", "", 1_000, wait_seconds=0.1, concurrency=200)
EMPTY_IN_CHILDREN: Final = Workload("empty tasks in children", "", 200, concurrency=QUEUE_CONCURRENCY)
COMPUTING_TASKS: Final = replace(EMPTY_IN_CHILDREN, name="computing tasks", events=40, computations=400_000)
_PEAK: Final = "dispatcher's peak memory on 400 events of 900 kB"
MEMORY: Final = (
    Workload("memory", f"{_PEAK}, in process", 400, filler_bytes=900_000),
    Workload("memory-http", f"{_PEAK}, over HTTP", 400, filler_bytes=900_000, transport="HTTP"),
)
STORAGE: Final = Workload(
    "storage",
    "stored per delivered event with a payload of 100 bytes, including its receipt and all indexes",
    10_000,
    filler_bytes=100 - len('{"filler":"","number":12345}'),
)
KEPT: Final = replace(PLAIN, name="task-storage", events=250, filler_bytes=20)
KEPT_DJANGO: Final = replace(KEPT, name="django-task-storage", is_queue=False, is_django=True, is_task=True)
_TASKS: Final = (DJANGO_TASK, CELERY, PLAIN, ATOMIC, PRIORITIES, URGENT, KEPT, KEPT_DJANGO)
_BESIDE_REDIS: Final = (EMPTY_TASKS, SLEEPING_TASKS, EMPTY_IN_CHILDREN, COMPUTING_TASKS)
WORKLOADS: Final = {one.name: one for one in (*COMPARED, _EMPTY, *_TASKS, *_BESIDE_REDIS, *MEMORY, STORAGE)}


class Progress:
    """A worker's progress in shared memory, so that watching it puts no load on the database."""

    def __init__(self, path: Path) -> None:
        with path.open("a+b") as file:
            file.truncate(24)
            self._cells = memoryview(mmap.mmap(file.fileno(), 0)).cast("q")

    @property
    def started_at(self) -> float:
        """`time.monotonic()` of the first handler call; 0 before it."""
        return self._cells[0] / 1e9

    @property
    def returns(self) -> int:
        """Events whose handler returned, including those rolled back afterwards."""
        return self._cells[1]

    @property
    def urgent_at(self) -> float:
        """`time.monotonic()` of the latest call of an urgent task; 0 before the first."""
        return self._cells[2] / 1e9

    def reset(self) -> None:
        """Before the next backlog, while no handler runs."""
        self._cells[0] = self._cells[1] = 0

    def note_call(self, *, is_urgent: bool = False) -> None:
        """A handler starts."""
        if is_urgent:
            self._cells[2] = time.monotonic_ns()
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
            await execute()
        self.progress.note_return()
