"""Paged reads across namespaces (OPS-06, OPS-08). They need the `orbit_auditor` role and return no input or result."""

from dataclasses import dataclass
from datetime import datetime
from functools import cache
from typing import Any, Final, LiteralString

from pydantic import TypeAdapter

from orbit.store.calls import call
from orbit.store.database import Database
from orbit.store.status import ROWS_MAX, Connection, SubscriptionRecord

COUNT_MAX: Final = 10_000


@dataclass(frozen=True, slots=True)
class Queue:
    """A queue. Counts stop at `COUNT_MAX`; `waiting_seconds` is the wait of the oldest task that is ready to run."""

    queue_id: str
    namespace: str
    name: str
    enabled: bool
    namespace_enabled: bool
    max_running: int
    lease_seconds: int
    queued: int
    running: int
    needs_review: int
    waiting_seconds: float | None
    backoff_seconds: int = 1
    backoff_seconds_max: int = 30
    take_turns: bool = False
    failed: int = 0


@dataclass(frozen=True, slots=True)
class Task:
    """A task in a list; `attempt_state` is that of its current attempt. `is_resolved` is for `failed` only."""

    task_id: str
    namespace: str
    application: str
    queue: str
    queue_id: str
    state: str
    attempt_count: int
    max_attempts: int
    created_at: datetime
    updated_at: datetime
    revision: int
    attempt_state: str | None
    spare_attempts: int
    is_resolved: bool

    @property
    def attempts_used(self) -> int:
        """The attempts that count towards `max_attempts` (TSK-24)."""
        return self.attempt_count - self.spare_attempts


@dataclass(frozen=True, slots=True)
class Attempt:
    """One execution of a task."""

    number: int
    state: str
    worker_id: str
    started_at: datetime
    finished_at: datetime | None


@dataclass(frozen=True, slots=True)
class Decision:
    """A resolution or else a rerun, from the audit log. An operator has no credential."""

    after_attempt: int
    resolved_as: str | None
    credential: str | None
    database_user: str | None
    reason: str
    created_at: datetime


@dataclass(frozen=True, slots=True)
class TaskDetails(Task):
    """A task with its attempts, reruns and resolutions, oldest first."""

    effect_policy: str
    effect_uncertain: bool
    is_suspect: bool
    available_at: datetime
    decisions: list[Decision]
    reason: str | None
    attempts: list[Attempt]


@dataclass(frozen=True, slots=True, kw_only=True)
class Subscription(SubscriptionRecord):
    """A subscription and its owning credential."""

    queue_id: str | None
    owner_credential_id: str | None
    owner: str | None
    pause_reason: str | None


@dataclass(frozen=True, slots=True)
class Delivery:
    """An unacknowledged delivery."""

    delivery_id: str
    event_sequence: int
    task_id: str | None
    state: str
    attempts: int
    attempt_budget: int
    updated_at: datetime


async def queues(
    database: Database, *, limit: int, after: tuple[str, str] = ("", ""), only: str | None = None
) -> list[Queue]:
    """List queues after a namespace and name, or `only` the one with this ID."""
    query = "select orbit.status_queues_v1(%s, %s, %s, %s, %s)"
    return await _read(database, Queue, query, only, *after, limit, COUNT_MAX)


async def first_queues(connection: Connection, namespace: str | None) -> list[Queue]:
    """The first 1,000 queues of a namespace, or of all."""
    query = "select orbit.status_queues_v1(null, %s, '', %s, %s)"
    rows = await call(connection, query, (namespace or "", ROWS_MAX, COUNT_MAX))
    found: list[Queue] = [_adapter(Queue).validate_json(body) for (body,) in rows]
    return [one for one in found if namespace in {None, one.namespace}]


async def subscriptions(
    database: Database, *, limit: int, after: tuple[str, str] = ("", ""), only: str | None = None
) -> list[Subscription]:
    """List open subscriptions after a namespace and name, or `only` the one with this ID."""
    return await _read(
        database, Subscription, "select orbit.status_subscriptions_v1(%s, %s, %s, %s)", only, *after, limit
    )


async def tasks(
    database: Database,
    state: str,
    *,
    limit: int,
    queue_id: str | None = None,
    application: str | None = None,
    after: tuple[datetime, str] | None = None,
) -> list[Task]:
    """List the tasks in a state after a creation time and ID: finished ones newest first, others oldest first."""
    query = "select orbit.status_tasks_v2(%s, %s, %s, %s, %s, %s)"
    return await _read(database, Task, query, queue_id, application, state, *(after or (None, "")), limit)


async def has_application(database: Database, name: str, queue_id: str | None) -> bool:
    """Whether an application has this name, in the queue's namespace or else in any."""
    ((found,),) = await database.call("select orbit.status_has_application_v1(%s, %s)", name, queue_id)
    return found


async def task(database: Database, task_id: str) -> TaskDetails | None:
    """Return a task, or None if it does not exist."""
    return next(iter(await _read(database, TaskDetails, "select orbit.status_task_v2(%s)", task_id)), None)


async def deliveries(database: Database, subscription_id: str, *, limit: int, after: int = 0) -> list[Delivery]:
    """List unacknowledged deliveries after a sequence."""
    return await _read(
        database, Delivery, "select orbit.status_deliveries_v1(%s, %s, %s)", subscription_id, after, limit
    )


async def _read[RecordT](
    database: Database, record: type[RecordT], query: LiteralString, *arguments: object
) -> list[RecordT]:
    return [_adapter(record).validate_json(body) for (body,) in await database.call(query, *arguments)]


@cache
def _adapter(record: type) -> TypeAdapter[Any]:
    return TypeAdapter(record)
