"""The figures of each task, which the console, Django's admin and the metrics all show (TSK-39, MET-08)."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final, override

from seapost.model.deliveries import WAITING
from seapost.model.durations import quantile
from seapost.model.task_names import DESTINATION_PREFIXES, TaskCount
from seapost.model.times import minute_of
from seapost.store import delivery_list, health, task_figures
from seapost.store.task_figures import Connection, Ended

USUAL: Final = 0.5
SLOW: Final = 0.95
NOT_RUNNING: Final = (*WAITING, "retrying", "interrupted")
FAILED: Final = ("quarantined", "retired")


@dataclass(frozen=True, slots=True)
class Figure:
    """A number of jobs, with the `DeliveryFilter` that lists them. With `is_capped`, it is a lower bound."""

    count: int
    is_capped: bool
    states: Sequence[str]
    since: datetime | None = None

    @override
    def __str__(self) -> str:
        return f"{self.count:,}{'+' * self.is_capped}"

    @property
    def query(self) -> dict[str, str | None]:
        """The filter in a list's address."""
        return {"state": ",".join(self.states), "since": minute_of(self.since)}


@dataclass(frozen=True, slots=True, kw_only=True)
class TaskRow:
    """One task in one queue.

    Attributes:
        retrying, interrupted: parts of `waiting`.
        succeeded, failed: in the last day. A job that was retried since is no longer among the failed.
        retired: a part of `failed`.
        quarantined: however long ago.
        usual_seconds, slow_seconds: of the runs that have succeeded, without any wait.
        successes: the filter in the address of a list of events that has the jobs of `succeeded`.
    """

    task: str
    destination: str
    waiting: Figure
    retrying: Figure
    interrupted: Figure
    running: Figure
    succeeded: int
    failed: Figure
    retired: Figure
    quarantined: Figure
    usual_seconds: float | None
    slow_seconds: float | None
    successes: dict[str, str | None]

    @property
    def has_older_failures(self) -> bool:
        """Whether the quarantine has jobs that `failed` leaves out."""
        return self.quarantined.count > self.failed.count - self.retired.count

    @property
    def has_trouble(self) -> bool:
        """Whether a job has failed or was interrupted."""
        return any(one.count for one in (self.failed, self.quarantined, self.retrying, self.interrupted))


@dataclass(frozen=True, slots=True)
class TaskTable:
    """The tasks that have an unfinished job, or one that has ended in the last day. Those in trouble come first.

    Attributes:
        since: the start of the last day.
        counted_since: the time of the upgrade that began to count successes, if that is later.
    """

    rows: list[TaskRow]
    since: datetime
    counted_since: datetime | None


async def routed_queues(connection: Connection) -> list[str]:
    """The destinations of all queues that were ever routed."""
    return sorted(name for name in await health.routed(connection) if name.startswith(DESTINATION_PREFIXES))


async def read_tasks(connection: Connection, unfinished: Sequence[TaskCount] | None = None) -> TaskTable:
    """A caller that has read `delivery_list.counts` passes them as `unfinished`."""
    queues = await routed_queues(connection)
    since, counted_since = await task_figures.last_day(connection)
    counts = defaultdict[tuple[str, str], list[TaskCount]](list)
    for one in await delivery_list.counts(connection, queues) if unfinished is None else unfinished:
        counts[one.task or "", one.destination].append(one)
    ended = await task_figures.ended(connection, queues, since)
    capped = {(one.destination, one.state) for own in counts.values() for one in own if one.is_capped}
    rows = [
        _row(task, queue, counts[task, queue], ended.get((task, queue), Ended()), capped, since, counted_since)
        for task, queue in sorted({*counts, *ended})
        if task
    ]
    return TaskTable(sorted(rows, key=lambda row: not row.has_trouble), since, counted_since)


def _row(
    task: str,
    queue: str,
    counts: Iterable[TaskCount],
    ended: Ended,
    capped: set[tuple[str, str]],
    since: datetime,
    counted_since: datetime | None,
) -> TaskRow:
    def unfinished(*states: str) -> Figure:
        total = sum(one.count for one in counts if one.state in states)
        return Figure(total, any((queue, state) in capped for state in states), states)

    return TaskRow(
        task=task,
        destination=queue,
        waiting=unfinished(*NOT_RUNNING),
        retrying=unfinished("retrying"),
        interrupted=unfinished("interrupted"),
        running=unfinished("running"),
        succeeded=ended.succeeded,
        failed=Figure(ended.quarantined + ended.retired, ended.is_capped, FAILED, since),
        retired=Figure(ended.retired, ended.is_capped, ("retired",), since),
        quarantined=unfinished("quarantined"),
        usual_seconds=quantile(ended.durations, USUAL),
        slow_seconds=quantile(ended.durations, SLOW),
        successes={
            "type": task,
            "succeeded_in": queue,
            "succeeded_since": counted_since.isoformat() if counted_since else minute_of(since),
            "since": minute_of(ended.enqueued_from),
        },
    )
