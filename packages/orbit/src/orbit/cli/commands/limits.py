"""`orbit queues` and `orbit quotas`: manage queues and the limits on open tasks."""

import asyncio
from typing import Annotated, Literal

import typer

from orbit.access import administration
from orbit.cli.databases import changed
from orbit.cli.exit_codes import ExitCode
from orbit.cli.options import (
    AnyNamespaceOption,
    ApplicationOption,
    DsnOption,
    JsonOption,
    NamespaceOption,
    SomeNamespaceOption,
)
from orbit.cli.reporting import report, report_list
from orbit.model.limits import OPEN_TASKS_MAX, TASK_BACKOFF_SECONDS_MAX
from orbit.store import operator
from seapost.internal import Fields, Output

queues = typer.Typer(help="Create, list and change queues.", no_args_is_help=True)
quotas = typer.Typer(help="Limit open tasks per application.", no_args_is_help=True)

QueueOption = Annotated[str, typer.Option("--name", metavar="Q", help="Name of the queue.")]
BackoffOption = Annotated[
    int | None,
    typer.Option(
        "--backoff-seconds",
        min=1,
        max=TASK_BACKOFF_SECONDS_MAX,
        help="Pause before a task's first retry; it then doubles. Initially 1.",
    ),
]
BackoffMaxOption = Annotated[
    int | None,
    typer.Option("--backoff-seconds-max", min=1, max=TASK_BACKOFF_SECONDS_MAX, help="Longest pause. Initially 30."),
]


@quotas.callback()
def _quotas() -> None:
    """Limit the open tasks of applications."""


@queues.command("create")
def create(
    namespace: NamespaceOption,
    name: Annotated[str, typer.Option("--name", metavar="Q", help="Name of the queue, unique in the namespace.")],
    max_running: Annotated[
        int | None, typer.Option("--max-running", min=1, help="Maximum concurrent attempts. Default: 100.")
    ] = None,
    lease_seconds: Annotated[
        int | None, typer.Option("--lease-seconds", min=5, max=3600, help="Lease duration of an attempt. Default: 60.")
    ] = None,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
    backoff_seconds: BackoffOption = None,
    backoff_seconds_max: BackoffMaxOption = None,
) -> ExitCode:
    """Create a queue in an existing namespace."""
    members = asyncio.run(
        changed(
            dsn,
            lambda database: administration.create_queue(
                database,
                namespace=namespace,
                name=name,
                max_running=max_running,
                lease_seconds=lease_seconds,
                backoff_seconds=backoff_seconds,
                backoff_seconds_max=backoff_seconds_max,
            ),
        )
    )
    Output(as_json=as_json).emit(members, Fields(members))
    return ExitCode.DONE


@queues.command("list")
def list_queues(namespace: AnyNamespaceOption = None, dsn: DsnOption = None, as_json: JsonOption = False) -> ExitCode:
    """List queues with their limits."""
    return report_list(dsn, as_json, "queues", namespace)


@queues.command("update")
def update(
    namespace: NamespaceOption,
    name: QueueOption,
    max_running: Annotated[
        int | None, typer.Option("--max-running", min=1, max=2**31 - 1, help="Maximum concurrent attempts.")
    ] = None,
    lease_seconds: Annotated[
        int | None, typer.Option("--lease-seconds", min=5, max=3600, help="Lease duration of an attempt.")
    ] = None,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
    backoff_seconds: BackoffOption = None,
    backoff_seconds_max: BackoffMaxOption = None,
    take_turns: Annotated[
        bool | None,
        typer.Option(
            "--take-turns/--oldest-first",
            help="Whether applications alternate starts, each in its own order. Initially oldest first.",
        ),
    ] = None,
    effect_policy: Annotated[
        Literal["safe", "unsafe"] | None,
        typer.Option("--effect-policy", help="safe or unsafe, for new tasks that name none. Initially unsafe."),
    ] = None,
) -> ExitCode:
    """Change a queue. A lease applies from the next claim or heartbeat, a backoff from the next failure."""
    if {max_running, lease_seconds, backoff_seconds, backoff_seconds_max, take_turns, effect_policy} == {None}:
        raise typer.BadParameter(
            "--max-running, --lease-seconds, --backoff-seconds, --backoff-seconds-max, --take-turns, --oldest-first "
            "or --effect-policy is required"
        )
    return report(
        dsn,
        as_json,
        lambda database: operator.update_queue(
            database,
            namespace,
            name,
            max_running=max_running,
            lease_seconds=lease_seconds,
            backoff_seconds=backoff_seconds,
            backoff_seconds_max=backoff_seconds_max,
            take_turns=take_turns,
            effect_policy=effect_policy,
        ),
    )


@queues.command("disable")
def disable_queue(
    namespace: NamespaceOption, name: QueueOption, dsn: DsnOption = None, as_json: JsonOption = False
) -> ExitCode:
    """Reject submissions and claims. Running attempts can finish, and results are still delivered."""
    return report(dsn, as_json, lambda database: operator.update_queue(database, namespace, name, enabled=False))


@queues.command("enable")
def enable_queue(
    namespace: NamespaceOption, name: QueueOption, dsn: DsnOption = None, as_json: JsonOption = False
) -> ExitCode:
    """Enable a disabled queue."""
    return report(dsn, as_json, lambda database: operator.update_queue(database, namespace, name, enabled=True))


@quotas.command("set")
def set_quota(
    application: ApplicationOption,
    max_open_tasks: Annotated[
        int | None, typer.Option("--max-open-tasks", min=1, max=OPEN_TASKS_MAX, help="Maximum open tasks.")
    ] = None,
    no_limit: Annotated[bool, typer.Option("--no-limit", help="Remove the limit.")] = False,
    namespace: SomeNamespaceOption = None,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Set how many tasks of an application may be queued or running at a time."""
    if (max_open_tasks is None) is not no_limit:
        raise typer.BadParameter("exactly one of --max-open-tasks and --no-limit is required")
    members = asyncio.run(
        changed(
            dsn,
            lambda database: administration.set_quota(
                database, namespace=namespace, application=application, max_open_tasks=max_open_tasks
            ),
        )
    )
    Output(as_json=as_json).emit(members, Fields(members))
    return ExitCode.DONE
