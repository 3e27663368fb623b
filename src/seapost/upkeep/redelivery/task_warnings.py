"""What an operator must know before a job sends or retires the calls of tasks."""

from collections.abc import Mapping
from uuid import UUID

from seapost.store import job_facts
from seapost.store import redelivery as store


async def reused_key(connection: store.Connection, scope: store.RedeliveryScope) -> list[str]:
    """If the job sends a call only because it alone is named: the later call that has its unique key (TSK-07)."""
    event_ids = [UUID(one) for one in scope.selection.get("eventIds", ())]
    if scope.kind not in {"redeliver", "replay"} or len(event_ids) != 1 or "searched" in scope.selection:
        return []
    in_bulk = scope._replace(selection={**scope.selection, "searched": True})
    if not any(one.state == "key_reused" for one in await store.candidates(connection, in_bulk, event_ids)):
        return []
    later = (await job_facts.inspect(connection, event_ids[0])).later
    stored = later and (await job_facts.states(connection, [later])).get(later)
    named = f"{later} ({stored.state})" if stored else "which is no longer stored"
    return [f"A later call, {named}, has taken this call's unique key. Sending this one too may do the work twice."]


def skipped_failure_tasks(scope: store.RedeliveryScope, unended: Mapping[str, int]) -> list[str]:
    """For a retirement of calls that have not failed yet, by task. Only a task's code may know its hook (TSK-06)."""
    if scope.kind != "retire" or "moveTo" in scope.selection or not unended:
        return []
    tasks = ", ".join(f"{name} ({count:,})" for name, count in sorted(unended.items()))
    return [f"Retiring runs no on_failure hook, so the application may go on showing these calls as running: {tasks}."]
