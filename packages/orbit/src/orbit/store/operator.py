"""Operator functions (OPS-08). Each is one transaction and needs the `orbit_operator` role, not a token."""

import json
from collections.abc import Mapping, Sequence
from typing import Any, Final, Literal, LiteralString
from uuid import UUID

from orbit.model.errors import OrbitError
from orbit.model.states import Visibility
from orbit.store.database import Database
from orbit.store.tasks import RERUN_REFUSALS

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


async def rerun_task(
    database: Database, task_id: str, *, reason: str, revision: int | None = None, in_selection: bool = False
) -> Members:
    """Queue a task in `needs_review` or `failed` again; in a selection, not a cancelled or resolved one (TSK-22)."""
    query = "select orbit.admin_rerun_task_v2(%s, %s, %s, %s)"
    return await _one(database, query, task_id, revision, reason, in_selection)


async def rerun_tasks(
    database: Database, revisions: Mapping[str, int | None], *, reason: str, in_selection: bool
) -> tuple[list[Members], dict[str, OrbitError]]:
    """Rerun tasks in order, each in its own transaction. Returns the queued tasks, and the refusals by task ID."""
    queued: list[Members] = []
    refused: dict[str, OrbitError] = {}
    for task_id, revision in revisions.items():
        try:
            queued.append(
                await rerun_task(database, task_id, reason=reason, revision=revision, in_selection=in_selection)
            )
        except OrbitError as error:
            if error.code in RERUN_REFUSALS:
                refused[task_id] = error
            elif queued:
                detail = f"{error.detail}; {len(queued)} of {len(revisions)} tasks were queued before {task_id}"
                raise OrbitError(error.code, detail) from error
            else:
                raise
    return queued, refused


async def left_out_tasks(database: Database, task_ids: Sequence[str]) -> dict[str, str]:
    """Those of the tasks that a selection leaves out, each with `cancelled` or `resolved` (TSK-22)."""
    rows = await database.call("select * from orbit.admin_left_out_tasks_v1(%s::text[])", list(task_ids))
    return {row[0]: row[1] for row in rows}


async def result_previews(database: Database, task_ids: Sequence[str]) -> dict[str, str]:
    """The beginning of each task's result, if it has one."""
    rows = await database.call("select * from orbit.admin_preview_results_v1(%s::text[])", list(task_ids))
    return {row[0]: row[1] for row in rows}


async def input_previews(database: Database, task_ids: Sequence[str]) -> dict[str, str]:
    """The beginning of each task's input."""
    rows = await database.call("select * from orbit.admin_preview_inputs_v1(%s::text[])", list(task_ids))
    return {row[0]: row[1] for row in rows}


async def failures(database: Database, task_id: str) -> dict[int, str]:
    """The beginning of the result of each failed attempt, by its number."""
    return {row[0]: row[1] for row in await database.call("select * from orbit.admin_failures_v1(%s)", task_id)}


async def answer(database: Database, form: UUID, text: str | None) -> str | None:
    """Claim a form of the console, or store its answer."""
    ((stored,),) = await database.call("select orbit.admin_answer_v1(%s, %s)", form, text)
    return stored


async def retry_deliveries(
    database: Database, subscription_id: str, delivery_id: str | None = None, *, reason: str, additional_attempts: int
) -> list[Members]:
    """Retry one exhausted delivery of a subscription, or all of them."""
    query = "select orbit.admin_retry_deliveries_v1(%s, %s, %s, %s)"
    rows = await database.call(query, subscription_id, delivery_id, reason, additional_attempts)
    return [json.loads(body) for (body,) in rows]


async def update_queue(
    database: Database,
    namespace: str,
    name: str,
    *,
    enabled: bool | None = None,
    max_running: int | None = None,
    lease_seconds: int | None = None,
    backoff_seconds: int | None = None,
    backoff_seconds_max: int | None = None,
    take_turns: bool | None = None,
    effect_policy: str | None = None,
) -> Members:
    """Change a queue; None keeps a value.

    Before applications start to take turns, the waiting tasks are prepared in batches, each in a short transaction.
    """
    query = "select orbit.admin_update_queue_v3(%s, %s, %s, %s, %s, %s, %s, %s, %s)"
    limits = (max_running, lease_seconds, backoff_seconds, backoff_seconds_max)
    queue = await _one(database, query, namespace, name, enabled, *limits, take_turns, effect_policy)
    if take_turns:
        query, last = "select * from orbit.admin_start_turns_v1(%s, %s, %s)", [(None, None)]
        while last:
            last = await database.call(query, queue["queue_id"], *last[0])
    return queue


async def set_enabled(database: Database, namespace: str, application: str | None = None, *, enabled: bool) -> Members:
    """Enable or disable an application, or without one the whole namespace."""
    return await _one(database, "select orbit.admin_set_enabled_v1(%s, %s, %s)", namespace, application, enabled)


async def state_visibility(
    database: Database, namespace: str | None, visibilities: Mapping[str, Visibility]
) -> list[str]:
    """Give each named application its visibility (AUT-17). Returns the IDs of the changed credentials."""
    query = "select orbit.admin_state_reach_v1(%s, g.name, g.reach) from unnest(%s::text[], %s::text[]) g (name, reach)"
    rows = await database.call(query, namespace, list(visibilities), list(visibilities.values()))
    return [credential_id for (credential_id,) in rows]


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
