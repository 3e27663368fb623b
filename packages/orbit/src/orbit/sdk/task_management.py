"""The requests that list, inspect, cancel, resolve and rerun tasks."""

from collections.abc import Sequence
from typing import Any, Final

from orbit.model.exact_json import text_of
from orbit.sdk.addresses import segment
from orbit.sdk.answers import reading, reading_page
from orbit.sdk.requests import Call, get, keyed, with_member
from orbit.sdk.values import Page, Task
from orbit.wire.administration import TaskDetails, TaskSummary

ROOT: Final = "/v1/tasks"


def list_tasks(
    *, states: Sequence[str] = (), queue: str | None = None, limit: int = 50, cursor: str | None = None
) -> Call[Page[TaskSummary]]:
    """List a page of the application's tasks, oldest first, without inputs and results."""
    wanted = [states] if isinstance(states, str) else list(states)
    return get(ROOT, reading_page(TaskSummary), state=wanted, queue=queue, limit=limit, cursor=cursor)


def get_task(task_id: str) -> Call[TaskDetails]:
    """Get a task with its input, its result, and the reason for its last manual change. Needs `tasks:inspect`."""
    return get(f"{ROOT}/{segment(task_id)}/details", reading(TaskDetails))


def cancel_task(
    task_id: str, *, expected_revision: int | None = None, reason: str | None = None, idempotency_key: str | None = None
) -> Call[Task]:
    """Cancel a task. A started `unsafe` task stays in `needs_review` until its worker reports or it is resolved."""
    members = {"expected_revision": expected_revision, "reason": reason}
    return keyed(f"{ROOT}/{segment(task_id)}/cancel", reading(Task), members, idempotency_key)


def resolve_task(
    task_id: str,
    *,
    expected_revision: int,
    outcome: str,
    reason: str,
    result: Any = ...,  # noqa: ANN401 - any JSON value
    idempotency_key: str | None = None,
) -> Call[Task]:
    """Set the outcome of a task in `needs_review`. Without `result`, a success has None; others keep the error."""
    members = {"expected_revision": expected_revision, "outcome": outcome, "reason": reason}
    call = keyed(f"{ROOT}/{segment(task_id)}/resolve", reading(Task), members, idempotency_key)
    return call if result is ... else with_member(call, "result", text_of(result))


def rerun_task(task_id: str, *, expected_revision: int, reason: str, idempotency_key: str | None = None) -> Call[Task]:
    """Queue a task in `needs_review` or `failed` again, even an `unsafe` one. Needs `tasks:resolve`."""
    members = {"expected_revision": expected_revision, "reason": reason}
    return keyed(f"{ROOT}/{segment(task_id)}/rerun", reading(Task), members, idempotency_key)
