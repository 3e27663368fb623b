"""What operators read about the calls of tasks."""

from __future__ import annotations

from datetime import datetime
from typing import Any, NamedTuple
from uuid import UUID

from psycopg import AsyncConnection

from seapost.store.calls import call_async
from seapost.store.status import DeliveryRecord

Connection = AsyncConnection[Any]


class CallState(NamedTuple):
    """A row of `task_states_v1`."""

    destination: str
    state: str


class Facts(NamedTuple):
    """The result of `task_inspect_v1`. The value is not masked."""

    value: str | None
    problem: str | None
    hooks: list[UUID]


class Retirement(NamedTuple):
    """Who gave a delivery up, and for which case."""

    actor: str
    case: str
    at: datetime
    is_by_worker: bool


async def states(connection: Connection, event_ids: list[UUID]) -> dict[UUID, CallState]:
    """The states of those events that are stored calls."""
    query = "select event_id, destination, state from seapost.task_states_v1(%s::uuid[])"
    return {row[0]: CallState(*row[1:]) for row in await call_async(connection, query, (event_ids,))}


async def inspect(connection: Connection, event_id: UUID) -> Facts:
    """Empty for any event that is not a stored call."""
    query = "select value, problem, hooks from seapost.task_inspect_v1(%s)"
    return Facts(*(await call_async(connection, query, (event_id,)))[0])


async def retirement(connection: Connection, delivery: DeliveryRecord) -> Retirement | None:
    """The latest one. A worker's has no job."""
    query = (
        "select operator_name, case_id, finished_at, kind is null and operator_name = 'dispatcher'"
        " from seapost.outbox_redeliveries where event_id = %s and destination = %s and status = 'retired'"
        " and operator_name is not null order by generation desc limit 1"
    )
    rows = await call_async(connection, query, (delivery.event_id, delivery.destination))
    return Retirement(*rows[0]) if rows else None
