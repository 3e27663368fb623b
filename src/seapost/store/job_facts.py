"""The queries behind an operator's view of a job, in the console, Django's admin and `event show`, and its Cancel.

A job has no row of its own. Its state is derived from its delivery, and the rest is read from the tables of return
values, checkpoints, limits and groups. Values are returned as stored, so the caller must mask any secrets in them.
"""

from datetime import datetime
from typing import Any, NamedTuple
from uuid import UUID

from psycopg import AsyncConnection

from seapost.model.causes import SNOOZED
from seapost.model.task_names import task_name
from seapost.store.calls import call_async
from seapost.store.status import DeliveryRecord

Connection = AsyncConnection[Any]


class JobState(NamedTuple):
    """A job's queue, as the name of its destination, and its state. A row of `task_states_v1`."""

    destination: str
    state: str


class Facts(NamedTuple):
    """The details of one job, from `task_inspect_v1`.

    Attributes:
        value: its kept return value, not masked.
        problem: why that value is missing.
        hooks: the jobs of its failure task, oldest first.
        ended_by, ended_case: set if it was retired or cancelled during an attempt that still runs.
        later: the latest job with its unique key, if that is another one.
    """

    value: str | None
    problem: str | None
    hooks: list[UUID]
    ended_by: str | None
    ended_case: str | None
    later: UUID | None


class InProgress(NamedTuple):
    """An unfinished resumable job, from `task_progress_v1`. `place` is its checkpoint, and is not masked."""

    event_id: UUID
    destination: str
    state: str
    place: str
    task: str | None


class Retirement(NamedTuple):
    """Who retired a delivery, when, and under which case ID."""

    actor: str
    case: str
    at: datetime
    is_by_worker: bool


async def states(connection: Connection, event_ids: list[UUID]) -> dict[UUID, JobState]:
    """The states of those events that are stored jobs."""
    query = "select event_id, destination, state from seapost.task_states_v1(%s::uuid[])"
    return {row[0]: JobState(*row[1:]) for row in await call_async(connection, query, (event_ids,))}


async def inspect(connection: Connection, event_id: UUID) -> Facts:
    """The details of a job. They are empty for any event that is not a stored job."""
    query = "select value, problem, hooks, ended_by, ended_case, later from seapost.task_inspect_v1(%s)"
    return Facts(*(await call_async(connection, query, (event_id,)))[0])


async def limit_wait(connection: Connection, delivery: DeliveryRecord) -> tuple[int | None, list[UUID]] | None:
    """If the job waits under its limit key: that key's limit, and the jobs that run under it."""
    query = "select number, running from seapost.limit_inspect_v1(%s, %s)"
    rows = await call_async(connection, query, (delivery.event_id, delivery.destination))
    return (rows[0][0], rows[0][1]) if rows else None


async def group_of(connection: Connection, event_id: UUID) -> str | None:
    """The answer of `task_group_v1` for the group of which this job is a member or the follow-up."""
    query = "select seapost.task_group_v1(seapost.task_group_of_v1(%s))"
    return (await call_async(connection, query, (event_id,)))[0][0]


async def snoozes(connection: Connection, event_id: UUID) -> int:
    """How often the job has raised `Snooze`, in all its attempts."""
    query = (
        "select count(*) from seapost.outbox_delivery_attempt_finishes where event_id = %s and sanitized_error_ref = %s"
    )
    return (await call_async(connection, query, (event_id, SNOOZED)))[0][0]


async def is_cancellable(connection: Connection, event_id: UUID) -> bool:
    """For an unfinished job: whether it has not been cancelled yet, and `cancel` needs no approval."""
    query = (
        "select not requires_approval and not exists (select from seapost.task_cancelled_v1(%s::uuid[]))"
        " from seapost.redelivery_settings"
    )
    return (await call_async(connection, query, ([event_id],)))[0][0]


async def cancel(connection: Connection, event_id: UUID, destination: str, *, actor: str) -> bool:
    """Whether the job is cancelled, or has been asked to end."""
    query = "select seapost.task_cancel_as_v1(%s, %s, %s)"
    return (await call_async(connection, query, (event_id, destination, actor)))[0][0]


async def checkpoints(connection: Connection, event_ids: list[UUID]) -> dict[UUID, str]:
    """The unmasked JSON of each job's last committed checkpoint, if it has one."""
    query = "select event_id, place from seapost.task_progress where event_id = any (%s::uuid[])"
    return {row[0]: row[1] for row in await call_async(connection, query, (event_ids,))}


async def in_progress(connection: Connection, destinations: list[str]) -> list[InProgress]:
    """Up to 20 unfinished jobs that have a checkpoint."""
    query = (
        "select p.event_id, p.destination, p.state, p.place, e.event_type, e.aggregate_kind"
        " from seapost.task_progress_v1(%s::text[]) with ordinality as p cross join lateral ("
        " select event_type, aggregate_kind from seapost.outbox_event_summaries as e"
        " where e.event_id = p.event_id limit 1) as e order by p.ordinality"
    )
    rows = await call_async(connection, query, (destinations,))
    return [InProgress._make((*row, task_name(event_type, kind))) for *row, event_type, kind in rows]


async def retirement(connection: Connection, delivery: DeliveryRecord) -> Retirement | None:
    """The delivery's latest retirement. A worker's own has no redelivery job, which tells it from an operator's."""
    query = (
        "select operator_name, case_id, finished_at, kind is null and operator_name = 'dispatcher'"
        " from seapost.outbox_redeliveries where event_id = %s and destination = %s and status = 'retired'"
        " and operator_name is not null order by generation desc limit 1"
    )
    rows = await call_async(connection, query, (delivery.event_id, delivery.destination))
    return Retirement(*rows[0]) if rows else None
