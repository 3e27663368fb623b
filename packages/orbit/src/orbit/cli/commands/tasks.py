"""`orbit tasks`: list, inspect, cancel, resolve and rerun tasks, and recover expired attempts."""

import asyncio
import json
import sys
from typing import Annotated

import typer

from orbit.cli.databases import Session, acting, changed
from orbit.cli.exit_codes import ExitCode
from orbit.cli.options import (
    DsnOption,
    JsonOption,
    NamespaceOption,
    ReasonOption,
)
from orbit.cli.reporting import report
from orbit.model.errors import OrbitError
from orbit.model.exact_json import raw_members, single_value
from orbit.model.limits import RECOVER_EVERY_SECONDS, SEQUENCE_MAX
from orbit.model.states import RERUN_STATES, Resolution, TaskState
from orbit.store import operator
from orbit.store import tasks as store
from orbit.store.database import Database
from seapost.internal import Fields, Output, Table, write_stdout

app = typer.Typer(help="List, inspect, cancel, resolve, rerun and recover tasks.", no_args_is_help=True)

BATCH = 100
_COLUMNS = ("task_id", "queue", "state", "revision", "attempt_count", "updated_at", "review_cause")

TaskArgument = Annotated[str, typer.Argument(metavar="TASK_ID", help="Task ID (`task_…`).")]
RevisionOption = Annotated[
    int | None, typer.Option("--revision", min=1, max=SEQUENCE_MAX, help="Fail unless the task has this revision.")
]


@app.command("list")
def list_tasks(
    namespace: NamespaceOption,
    state: Annotated[list[TaskState] | None, typer.Option("--state", help="Limit to this state; repeatable.")] = None,
    queue: Annotated[str | None, typer.Option("--queue", metavar="Q", help="Limit to this queue.")] = None,
    application: Annotated[
        str | None, typer.Option("--application", metavar="A", help="Limit to this application.")
    ] = None,
    limit: Annotated[int, typer.Option("--limit", min=1, max=10_000, help="Maximum number of tasks.")] = 50,
    after: Annotated[str | None, typer.Option("--after", metavar="TASK_ID", help="Continue after this task.")] = None,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """List tasks, oldest first."""
    found = asyncio.run(
        changed(
            dsn,
            lambda database: operator.list_tasks(
                database,
                namespace,
                application=application,
                queue=queue,
                states=state or (),
                limit=limit + 1,
                after=after,
            ),
        )
    )
    items = found[:limit]
    following = items[-1]["task_id"] if len(found) > limit else None
    output = Output(as_json=as_json)
    table = Table(_COLUMNS, [[item[name] for name in _COLUMNS] for item in items])
    output.emit({"items": items, "next_after": following}, table)
    if following:
        output.note(f"more tasks follow: --after {following}")
    return ExitCode.DONE


@app.command("get")
def get(task: TaskArgument, dsn: DsnOption = None, as_json: JsonOption = False) -> ExitCode:
    """Show a task with its input, its result, and the reason it was cancelled, resolved or rerun."""
    text = asyncio.run(changed(dsn, lambda database: operator.task_text(database, task)))
    if as_json:
        write_stdout(text + "\n")  # not decoded, so numbers keep their digits
    else:
        exact = {"input", "result", "reason"}
        members = {name: raw if name in exact else json.loads(raw) for name, raw in raw_members(text).items()}
        Output(as_json=False).emit(members, Fields(members))
    return ExitCode.DONE


@app.command("cancel")
def cancel(
    task: TaskArgument,
    reason: ReasonOption,
    revision: RevisionOption = None,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Cancel a task. A started `unsafe` task stays in `needs_review` until its worker reports or it is resolved."""
    return report(dsn, as_json, lambda database: operator.cancel_task(database, task, reason=reason, revision=revision))


@app.command("resolve")
def resolve(
    task: TaskArgument,
    outcome: Annotated[Resolution, typer.Option("--outcome", help="The verified outcome.")],
    reason: ReasonOption,
    result: Annotated[
        str | None,
        typer.Option("--result", metavar="JSON", help="Default: null for a success, otherwise the attempt's error."),
    ] = None,
    revision: RevisionOption = None,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Set the outcome of a task in `needs_review`. Subscribers receive it as a new result.

    On a terminal, asks for the result of a success unless `--result` gives it.
    """
    if result is None and outcome == "succeeded":
        if sys.stdin.isatty():
            result = typer.prompt("Result for subscribers, as JSON", default="null", err=True)
        else:
            Output(as_json=as_json).note("orbit: without --result, the result is null")
    try:
        text = None if result is None else single_value(result)
    except ValueError as error:
        raise typer.BadParameter(f"--result {error}") from None
    return report(
        dsn,
        as_json,
        lambda database: operator.resolve_task(
            database, task, outcome=outcome, reason=reason, result_json=text, revision=revision
        ),
    )


@app.command("rerun")
def rerun(
    reason: ReasonOption,
    tasks: Annotated[list[str] | None, typer.Argument(metavar="[TASK_ID]...", help="Task IDs (`task_…`).")] = None,
    revision: RevisionOption = None,
    namespace: Annotated[
        str | None, typer.Option("--namespace", metavar="N", help="Instead of IDs: all its tasks in `--state`.")
    ] = None,
    state: Annotated[
        list[str] | None, typer.Option("--state", metavar="STATE", help="`needs_review` or `failed`; repeatable.")
    ] = None,
    queue: Annotated[str | None, typer.Option("--queue", metavar="Q", help="Limit to this queue.")] = None,
    application: Annotated[
        str | None, typer.Option("--application", metavar="A", help="Limit to this application.")
    ] = None,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Queue tasks in `needs_review` or `failed` again, even unsafe ones. Their published results are unchanged.

    `orbit tasks list` with the same filters shows the selection. It leaves out a task that a cancellation or a
    resolution left in one of these states; give its ID to rerun it. The state `cancelled` is final: submit such a task
    again under a new idempotency key. If a task is refused, the others are still queued and the exit code is 1.
    """
    if any(one is not None for one in (namespace, state, queue, application)) if tasks else not (namespace and state):
        raise typer.BadParameter("give either task IDs, or --namespace and --state with optional filters")
    if not set(state or ()) <= set(RERUN_STATES):
        raise typer.BadParameter("--state must be needs_review or failed")
    if revision is not None and len(tasks or ()) != 1:
        raise typer.BadParameter("--revision needs exactly one task ID")
    left_out: dict[str, str] = {}

    async def work(database: Database) -> tuple[list[operator.Members], dict[str, OrbitError]]:
        chosen: dict[str, int | None] = dict.fromkeys(tasks or (), revision)
        # Select everything first, so that a task that fails again meanwhile is not rerun twice.
        while namespace and (
            page := await operator.list_tasks(
                database,
                namespace,
                application=application,
                queue=queue,
                states=state or (),
                limit=BATCH,
                after=next(reversed(chosen), None),
            )
        ):
            chosen |= {one["task_id"]: one["revision"] for one in page}
            left_out.update(await operator.left_out_tasks(database, [one["task_id"] for one in page]))
        for task in left_out:
            del chosen[task]
        return await operator.rerun_tasks(database, chosen, reason=reason, in_selection=not tasks)

    queued, refused = asyncio.run(changed(dsn, work))
    problems = [{"task_id": task, "code": str(error.code), "detail": error.detail} for task, error in refused.items()]
    lines = [f"refused {task}: {error.detail}" for task, error in refused.items()]
    lines += [f"left out {task}, which was {why}; give its ID to rerun it" for task, why in left_out.items()]
    lists = {kind: [task for task, why in left_out.items() if why == kind] for kind in ("cancelled", "resolved")}
    summary = f"{len(queued)} of {len(queued) + len(refused)} tasks queued"
    Output(as_json=as_json).emit({"items": queued, "refused": problems, **lists}, *lines, summary)
    return ExitCode.FAILED if refused else ExitCode.DONE


@app.command("recover")
def recover(
    once: Annotated[bool, typer.Option("--once", help="Run once and exit, instead of every 10 seconds.")] = False,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Recover attempts whose lease has expired.

    Each task is requeued, failed or marked for review according to its policy, in its own transaction. `orbit serve`
    also does this every 10 seconds; it is safe to run both.
    """
    output = Output(as_json=as_json)

    async def work() -> None:
        async with acting(dsn) as connection:
            while True:
                recovered = await _round(connection)
                output.emit({"recovered": recovered}, f"{recovered} attempts recovered")
                if once:
                    return
                await asyncio.sleep(RECOVER_EVERY_SECONDS)

    asyncio.run(work())
    return ExitCode.DONE


async def _round(connection: Session) -> int:
    """Recover all expired attempts. Attempts that another process recovers first are not counted."""
    recovered = 0
    while True:
        lost = await store.expired(connection, BATCH)
        for attempt_id in lost:
            recovered += (await store.recover(connection, attempt_id)).recovered
        if len(lost) < BATCH:
            return recovered
