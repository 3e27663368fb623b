"""What has become of each task's jobs in the last day."""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, NamedTuple

from psycopg import AsyncConnection

from seapost.model.task_names import name_of_kind
from seapost.store.calls import call_async

Connection = AsyncConnection[Any]


class Ended(NamedTuple):
    """A row of `task_ended_v1`."""

    succeeded: int = 0
    enqueued_from: datetime | None = None
    durations: Mapping[str, float] = {}
    quarantined: int = 0
    retired: int = 0
    is_capped: bool = False


async def last_day(connection: Connection) -> tuple[datetime, datetime | None]:
    """When it begins, and when the counting of successes began if that has missed some."""
    return (await call_async(connection, "select since, counted_since from seapost.task_last_day_v1()"))[0]


async def ended(connection: Connection, queues: Sequence[str], since: datetime) -> dict[tuple[str, str], Ended]:
    """By task and destination."""
    query = "select q.name, e.* from unnest(%s::text[]) as q (name) cross join seapost.task_ended_v1(q.name, %s) as e"
    rows = await call_async(connection, query, (list(queues), since))
    return {(name_of_kind(kind), queue): Ended(*rest) for queue, kind, *rest in rows}
