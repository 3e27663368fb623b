"""What an operator must know before a redelivery sends or retires the jobs of tasks."""

from collections.abc import Mapping
from uuid import UUID

from seapost.store import job_facts
from seapost.store import redelivery as store


async def reused_key(connection: store.Connection, scope: store.RedeliveryScope) -> list[str]:
    """Warn if a later job has taken the unique key of the one job that is to be sent again (TSK-07).

    A redelivery in bulk would leave such a job out. It is sent only because the operator has named it alone.
    """
    event_ids = [UUID(one) for one in scope.selection.get("eventIds", ())]
    if scope.kind not in {"redeliver", "replay"} or len(event_ids) != 1 or "searched" in scope.selection:
        return []
    in_bulk = scope._replace(selection={**scope.selection, "searched": True})
    if not any(one.state == "key_reused" for one in await store.candidates(connection, in_bulk, event_ids)):
        return []
    later = (await job_facts.inspect(connection, event_ids[0])).later
    stored = later and (await job_facts.states(connection, [later])).get(later)
    named = f"{later} ({stored.state})" if stored else "which is no longer stored"
    return [f"A later job, {named}, has taken this job's unique key. Sending this one too may do the work twice."]


def skipped_failure_tasks(scope: store.RedeliveryScope, unended: Mapping[str, int]) -> list[str]:
    """Warn that retiring jobs which have not failed yet runs no failure task (TSK-06).

    `unended` counts those jobs by task. All are listed, because only a task's code may know if it has a failure task.
    """
    if scope.kind != "retire" or "moveTo" in scope.selection or not unended:
        return []
    tasks = ", ".join(f"{name} ({count:,})" for name, count in sorted(unended.items()))
    return [f"Retiring runs no on_failure task, so the application may go on showing these jobs as running: {tasks}."]
