"""The pages of tasks (OPS-08)."""

import re
from datetime import datetime
from typing import Final

from starlette.responses import Response

from orbit.console import failures
from orbit.model.exact_json import raw_members
from orbit.model.states import RERUN_STATES, TaskState
from orbit.store import diagnosis, inspection, operator
from orbit.store.database import Database
from seapost.console import Problem, Visit
from seapost.errors import InvalidSetting

PAGE_SIZE: Final = 25
PAYLOAD_LENGTH_MAX: Final = 65_536
REASON_LENGTH_MAX: Final = 750
"""Leaves space for the user's name in the 1,000 characters that Orbit stores."""


async def listing(visit: Visit, database: Database) -> Response:
    """The tasks of all queues, by default those that need review."""
    return visit.render("orbit/tasks.html", diagnosis=diagnosis, **await task_page(visit, database, "needs_review"))


async def task_page(visit: Visit, database: Database, default: str, queue_id: str | None = None) -> dict[str, object]:
    """The template values for the requested state and cursor."""
    states = {str(state): state.replace("_", " ").capitalize() for state in (default, *TaskState)}
    state = visit.get("state") or default
    if state not in states:
        raise InvalidSetting(f"state: must be one of {', '.join(states)}.")
    after = None
    if cursor := visit.get("cursor"):  # carries the time, because retention may delete the task
        created_at, _, task_id = cursor.partition("/")
        try:
            after = datetime.fromisoformat(created_at), task_id
        except ValueError:
            raise InvalidSetting("cursor: must come from a link to the next page.") from None
    application = (visit.get("application") or "").strip() or None
    found = await inspection.tasks(
        database, state, limit=PAGE_SIZE + 1, queue_id=queue_id, application=application, after=after
    )
    is_known = bool(found) or not application or await inspection.has_application(database, application, queue_id)
    shown = found[:PAGE_SIZE]
    following = f"{shown[-1].created_at.isoformat()}/{shown[-1].task_id}" if found[PAGE_SIZE:] else None
    order = "Newest first" if state in ("succeeded", "failed", "cancelled") else "Oldest first"
    parked = state in RERUN_STATES
    ids = [one.task_id for one in shown]
    results = await operator.result_previews(database, ids) if parked and visit.user.payloads else {}
    return {
        "tasks": shown,
        "unknown_application": None if is_known else application,
        "order": order,
        "states": states,
        "chosen": state,
        "next": following,
        "parked": parked,
        "can_rerun": parked and visit.user.actions and bool(shown),
        "previews": {task_id: failures.headline(text) for task_id, text in results.items()},
        "inputs": await operator.input_previews(database, ids) if visit.user.payloads else {},
        "reason_max": REASON_LENGTH_MAX,
    }


async def details(visit: Visit, database: Database) -> Response:
    """A task and its attempts. Input and result are read only for a user who may see them."""
    task = await task_of(visit, database)
    results = await operator.failures(database, task.task_id) if visit.user.payloads else {}
    payloads = raw_members(await operator.task_text(database, task.task_id)) if visit.user.payloads else {}
    last = results.get(task.attempt_count, payloads.get("result")) if task.attempt_state == "FAILED" else None
    return visit.render(
        "orbit/task.html",
        failures={number: failures.headline(text) for number, text in results.items()},
        headline=None if last is None or last == "null" else failures.headline(last),
        explanation=failures.explanation(task, last),
        traceback=last and failures.traceback(payloads["result"]),
        task=task,
        found=diagnosis.of_task(task),
        payloads=payloads,
        payload_max=PAYLOAD_LENGTH_MAX,
        reason_max=REASON_LENGTH_MAX,
    )


async def task_of(visit: Visit, database: Database) -> inspection.TaskDetails:
    """The task that a request names."""
    if (task := await inspection.task(database, visit.text("id").strip())) is None:
        raise Problem(404, "Task not found", "Enter the complete ID. Retention may have deleted a finished task.")
    return task


def whole_number(visit: Visit, name: str) -> int:
    """A required value that fits a bigint."""
    if not re.fullmatch(r"[0-9]{1,18}", text := visit.text(name)):
        raise InvalidSetting(f"{name}: must be a whole number of at most 18 digits.")
    return int(text)
