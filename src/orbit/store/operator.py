"""Operator functions (OPS-08). Each is one transaction and needs the `orbit_operator` role, not a token."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any, Final, Literal, LiteralString

from orbit.store.database import Database

Members = dict[str, Any]
Listed = Literal["applications", "credentials", "queues", "subscriptions"]

_LISTS: Final[dict[Listed, LiteralString]] = {
    "applications": "select orbit.admin_list_applications_v1(%s)",
    "credentials": "select orbit.admin_list_credentials_v1(%s)",
    "queues": "select orbit.admin_list_queues_v1(%s)",
    "subscriptions": "select orbit.admin_list_subscriptions_v1(%s)",
}


async def list_objects(database: Database, kind: Listed, namespace: str | None = None) -> list[Members]:
    """List the objects of one namespace, or of all, by name."""
    return [json.loads(body) for (body,) in await database.call(_LISTS[kind], namespace)]


async def list_tasks(
    database: Database,
    namespace: str,
    *,
    application: str | None = None,
    queue: str | None = None,
    states: Sequence[str] = (),
    limit: int,
    after: str | None = None,
) -> list[Members]:
    """List tasks without input and result, oldest first, after the task with the ID `after`."""
    query = "select orbit.admin_list_tasks_v1(%s, %s, %s, %s::text[], %s, %s)"
    rows = await database.call(query, namespace, application, queue, [str(state) for state in states], limit, after)
    return [json.loads(body) for (body,) in rows]


async def task_text(database: Database, task_id: str) -> str:
    """Return a task as JSON text, with its input and result exactly as they were sent."""
    ((body,),) = await database.call("select orbit.admin_get_task_v1(%s)", task_id)
    return body


async def cancel_task(database: Database, task_id: str, *, reason: str, revision: int | None = None) -> Members:
    """Cancel a queued or running task (TSK-13)."""
    return await _one(database, "select orbit.admin_cancel_task_v1(%s, %s, %s)", task_id, revision, reason)


async def resolve_task(
    database: Database,
    task_id: str,
    *,
    outcome: str,
    reason: str,
    result_json: str | None = None,
    revision: int | None = None,
) -> Members:
    """Set the outcome of a task in `needs_review` (TSK-14)."""
    query = "select orbit.admin_resolve_task_v1(%s, %s, %s, %s, %s)"
    return await _one(database, query, task_id, revision, reason, str(outcome), result_json)


async def update_queue(
    database: Database,
    namespace: str,
    name: str,
    *,
    enabled: bool | None = None,
    max_running: int | None = None,
    lease_seconds: int | None = None,
) -> Members:
    """Change a queue; None keeps a value."""
    query = "select orbit.admin_update_queue_v1(%s, %s, %s, %s, %s)"
    return await _one(database, query, namespace, name, enabled, max_running, lease_seconds)


async def set_enabled(database: Database, namespace: str, application: str | None = None, *, enabled: bool) -> Members:
    """Enable or disable an application, or without one the whole namespace."""
    return await _one(database, "select orbit.admin_set_enabled_v1(%s, %s, %s)", namespace, application, enabled)


async def close_subscription(
    database: Database, subscription_id: str, *, reason: str, discard: bool = False
) -> Members:
    """Close a subscription permanently (P6-09)."""
    return await _one(
        database, "select orbit.admin_close_subscription_v1(%s, %s, %s)", subscription_id, reason, discard
    )


async def rebind_subscription(database: Database, subscription_id: str, credential_id: str, *, reason: str) -> Members:
    """Give a subscription to another credential of its application (P6-07)."""
    query = "select orbit.admin_rebind_subscription_v1(%s, %s, %s)"
    return await _one(database, query, subscription_id, credential_id, reason)


async def _one(database: Database, query: LiteralString, *arguments: object) -> Members:
    ((body,),) = await database.call(query, *arguments)
    return json.loads(body)
