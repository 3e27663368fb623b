"""The previews and actions of tasks and deliveries (OPS-08)."""

import re
from collections import Counter
from collections.abc import Awaitable, Collection, Mapping
from typing import Final, cast

from starlette.responses import Response

from orbit.console.pages import subscription_of
from orbit.console.tasks import REASON_LENGTH_MAX, task_of, task_page, whole_number
from orbit.model.errors import ErrorCode, OrbitError
from orbit.model.exact_json import single_value
from orbit.model.limits import ADDITIONAL_ATTEMPTS_DEFAULT, ADDITIONAL_ATTEMPTS_MAX
from orbit.model.states import RERUN_STATES
from orbit.store import diagnosis, inspection, operator
from orbit.store.database import Database
from seapost.console import Visit
from seapost.errors import InvalidSetting

EXAMPLES_MAX: Final = 5
WINDOW_MAX: Final = 1_000
"""A subscription has at most so many unacknowledged deliveries."""
_OUTDATED: Final = (ErrorCode.TASK_STATE_CONFLICT, ErrorCode.REVISION_CONFLICT)
_OPEN: Final = ("queued", "running")


async def preview_ending(visit: Visit, database: Database) -> Response:
    """A task that is about to be cancelled or, if it needs review, resolved."""
    visit.require("actions")
    task = await task_of(visit, database)
    if task.state not in (_OPEN if visit.get("action") == "cancel" else ["needs_review"]):
        return _to_task(visit, task.task_id, f"Nothing to preview. The task was {_as_it_is(task.state, ())}.")
    inputs = await operator.input_previews(database, [task.task_id]) if visit.user.payloads else {}
    return visit.render("orbit/end_task.html", task=task, inputs=inputs, reason_max=REASON_LENGTH_MAX)


async def preview_rerun(visit: Visit, database: Database) -> Response:
    """All tasks of one page of a list."""
    visit.require("actions")
    if visit.text("state") not in RERUN_STATES:
        raise InvalidSetting(f"state: must be one of {', '.join(RERUN_STATES)}.")
    page = await task_page(visit, database, "needs_review", visit.get("queue"))
    tasks = cast("list[inspection.Task]", page["tasks"])
    left_out = await operator.left_out_tasks(database, [one.task_id for one in tasks])
    page |= {"tasks": [one for one in tasks if one.task_id not in left_out], "can_rerun": False}
    return visit.render("orbit/rerun.html", **page, left_out=_notice(left_out), diagnosis=diagnosis, back=_list(visit))


async def resolve(visit: Visit, database: Database) -> Response:
    """Set the outcome of a task, unless it changed after the user saw it."""
    if (outcome := visit.text("outcome")) not in ("succeeded", "failed", "cancelled"):
        raise InvalidSetting("outcome: must be succeeded, failed or cancelled.")
    reason, revision = _signed_reason(visit), whole_number(visit, "revision")
    change = operator.resolve_task(
        database, visit.text("id"), outcome=outcome, reason=reason, result_json=_result(visit), revision=revision
    )
    return await _answer(visit, database, change, ["needs_review"], f"The task was resolved as {outcome}.")


async def cancel(visit: Visit, database: Database) -> Response:
    """Cancel a task, unless it changed after the user saw it."""
    reason, revision = _signed_reason(visit), whole_number(visit, "revision")
    change = operator.cancel_task(database, visit.text("id"), reason=reason, revision=revision)
    return await _answer(visit, database, change, _OPEN, "The cancellation was recorded.")


async def rerun(visit: Visit, database: Database) -> Response:
    """Rerun a task, unless it changed after the user saw it."""
    reason, revision = _signed_reason(visit), whole_number(visit, "revision")
    change = operator.rerun_task(database, visit.text("id"), reason=reason, revision=revision)
    return await _answer(visit, database, change, RERUN_STATES, "The rerun was requested.")


async def _answer(
    visit: Visit, database: Database, change: Awaitable[operator.Members], takes: Collection[str], notice: str
) -> Response:
    """The notice tells what happened, and the page the present state, which a worker can change before it loads."""
    try:
        await change
    except OrbitError as error:
        if error.code not in _OUTDATED:
            raise
        notice = f"Nothing was changed. The task was {_as_it_is((await task_of(visit, database)).state, takes)}."
    return _to_task(visit, visit.text("id"), notice)


async def rerun_many(visit: Visit, database: Database) -> Response:
    """Rerun the ticked or previewed tasks, except those that were cancelled or resolved, or have changed since."""
    values = [re.fullmatch(r"([\w-]{1,64})/([0-9]{1,18})", value) for name, value in visit.fields if name == "task"]
    if not (chosen := {one[1]: int(one[2]) for one in values if one}):
        raise InvalidSetting("tasks: select at least one.")
    reason, left_out = _signed_reason(visit), await operator.left_out_tasks(database, list(chosen))
    wanted = {task: revision for task, revision in chosen.items() if task not in left_out}
    queued, refused = await operator.rerun_tasks(database, wanted, reason=reason, in_selection=True)
    others = Counter[str]()
    for task_id, error in refused.items():
        task = await inspection.task(database, task_id) if error.code in _OUTDATED else None
        others[_as_it_is(task.state, RERUN_STATES) if task else f"refused: {error.detail}"] += 1
    lines = [f"Queued {len(queued)} of {len(chosen)} tasks.", *(f"{count} {why}." for why, count in others.items())]
    return visit.redirect(_list(visit), " ".join([*lines, _notice(left_out)]).strip())


def _notice(left_out: Mapping[str, str]) -> str:
    """What a selection has left out; empty if nothing."""
    counts = " and ".join(f"{count} {why}" for why, count in sorted(Counter(left_out.values()).items()))
    return counts and f"Left out {counts}; rerun such a task on its own page."


async def preview_retry(visit: Visit, database: Database) -> Response:
    """One exhausted delivery of a subscription, or all of them."""
    visit.require("actions")
    one = await subscription_of(visit, database)
    rows = [row for row in await _exhausted(visit, database) if visit.get("delivery") in (None, row.delivery_id)]
    shown = [row.task_id for row in rows[:EXAMPLES_MAX] if row.task_id]
    return visit.render(
        "orbit/retry.html",
        shown=EXAMPLES_MAX,
        inputs=await operator.input_previews(database, shown) if visit.user.payloads else {},
        one=one,
        deliveries=rows,
        reason_max=REASON_LENGTH_MAX,
        attempts=ADDITIONAL_ATTEMPTS_DEFAULT,
        attempts_max=ADDITIONAL_ATTEMPTS_MAX,
    )


async def retry(visit: Visit, database: Database) -> Response:
    """Retry the previewed deliveries, unless they have been retried since."""
    if not 1 <= (attempts := whole_number(visit, "attempts")) <= ADDITIONAL_ATTEMPTS_MAX:
        raise InvalidSetting(f"attempts: must be 1 to {ADDITIONAL_ATTEMPTS_MAX}.")
    reason, done = _signed_reason(visit), 0
    chosen = {value for name, value in visit.fields if name == "previewed"}
    for row in await _exhausted(visit, database):
        if f"{row.delivery_id}/{row.attempt_budget}" in chosen:
            try:
                await operator.retry_deliveries(
                    database, visit.text("id"), row.delivery_id, reason=reason, additional_attempts=attempts
                )
                done += 1
            except OrbitError as error:
                if error.code == ErrorCode.DELIVERY_NOT_EXPIRED:
                    continue
                if not done:
                    raise
                detail = f"{error.detail}; {done} of {len(chosen)} deliveries were queued before {row.delivery_id}"
                raise OrbitError(error.code, detail) from error
    notice = f"Queued {done} of {len(chosen)} deliveries."
    notice += f" {len(chosen) - done} already retried." * (done < len(chosen))
    return visit.redirect(visit.url(f"/subscriptions/{visit.text('id')}"), notice)


async def _exhausted(visit: Visit, database: Database) -> list[inspection.Delivery]:
    pending = await inspection.deliveries(database, visit.text("id"), limit=WINDOW_MAX)
    return [row for row in pending if row.state == "EXPIRED"]


def _as_it_is(state: str, takes: Collection[str]) -> str:
    """The state of a task that an action did not take."""
    words = "in review" if state == "needs_review" else state
    return f"{words}, but changed since the page was loaded" if state in takes else f"already {words}"


def _to_task(visit: Visit, task_id: str, notice: str) -> Response:
    return visit.redirect(visit.url("/task", id=task_id), notice)


def _list(visit: Visit) -> str:
    path = f"/queues/{queue}" if (queue := visit.get("queue")) else "/tasks"
    return visit.url(path, state=visit.get("state"), application=visit.get("application"))


def _signed_reason(visit: Visit) -> str:
    """The audit log identifies credentials only, so the reason names the user."""
    if not 1 <= len(reason := visit.text("reason").strip()) <= REASON_LENGTH_MAX:
        raise InvalidSetting(f"reason: must be 1 to {REASON_LENGTH_MAX} characters and not blank.")
    return f"{visit.user.name[:200]} (console): {reason}"


def _result(visit: Visit) -> str | None:
    """Subscribers act on a success, so it must state its result."""
    if not (text := (visit.get("result") or "").strip()):
        if visit.text("outcome") == "succeeded":
            raise InvalidSetting("result: must be given for a success, as JSON; enter null if there is none.")
        return None
    try:
        return single_value(text)
    except ValueError as error:
        raise InvalidSetting(f"result: {error}.") from None
