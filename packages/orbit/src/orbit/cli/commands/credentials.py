"""`orbit bootstrap` and `orbit credentials`. A token is shown once, and only its digest is stored."""

import asyncio
from typing import Annotated

import typer

from orbit.access import administration
from orbit.access.administration import EVENT_ACTIONS
from orbit.cli.databases import changed
from orbit.cli.exit_codes import ExitCode
from orbit.cli.options import (
    AllResultsOfOption,
    AnyNamespaceOption,
    ApplicationOption,
    DsnOption,
    JsonOption,
    NamespaceOption,
    OwnResultsOfOption,
    SomeNamespaceOption,
    visibilities_of,
)
from orbit.cli.reporting import report_list
from orbit.model.limits import OPEN_TASKS_MAX
from orbit.model.states import Visibility
from orbit.store import operator
from seapost.internal import Output

app = typer.Typer(help="Issue, list, rotate and revoke credentials.", no_args_is_help=True)

CredentialArgument = Annotated[str, typer.Argument(metavar="CREDENTIAL_ID", help="Credential ID (`cred_…`).")]
QueuesOption = Annotated[list[str] | None, typer.Option("--queue", metavar="Q", help="Queue name; repeatable.")]
OwnResultsOption = Annotated[
    bool, typer.Option("--own-results", help="For a customer: limit the credential to its own tasks and results.")
]
AllResultsOption = Annotated[
    bool, typer.Option("--all-results", help="Let the credential see every application's tasks and results.")
]


def bootstrap(
    namespace: NamespaceOption,
    application: ApplicationOption,
    queue: Annotated[list[str], typer.Option("--queue", metavar="Q", help="Queue name; repeatable.")],
    credential_name: Annotated[
        str, typer.Option("--credential-name", metavar="C", help="Name of the new credential.")
    ] = "development",
    max_open_tasks: Annotated[
        int | None,
        typer.Option("--max-open-tasks", min=1, max=OPEN_TASKS_MAX, help="Maximum open tasks for the application."),
    ] = None,
    event_access: Annotated[
        bool, typer.Option("--event-access", help=f"Also grant {', '.join(EVENT_ACTIONS)}.")
    ] = False,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
    own_results: OwnResultsOption = False,
    all_results: AllResultsOption = False,
) -> ExitCode:
    """Set up a namespace, application and queues with a development credential.

    Creates the objects that are missing and issues a new credential; existing credentials are unchanged. The credential
    allows all task actions on these queues, and subscriptions with --event-access. Output is always JSON. The token is
    shown only once. On a queue that several applications share, give --own-results or --all-results.
    """
    del as_json
    visibility = _visibility(own_results=own_results, all_results=all_results)
    return _show_once(
        asyncio.run(
            changed(
                dsn,
                lambda database: administration.bootstrap(
                    database,
                    namespace=namespace,
                    application=application,
                    queues=queue,
                    credential_name=credential_name,
                    max_open_tasks=max_open_tasks,
                    event_access=event_access,
                    visibility=visibility,
                ),
            )
        )
    )


@app.command("issue")
def issue(
    application: ApplicationOption,
    name: Annotated[str, typer.Option("--name", metavar="C", help="Name of the new credential.")],
    action: Annotated[
        list[str],
        typer.Option(
            "--action", metavar="ACTION", help="Action to allow, such as tasks:work or events:consume; repeatable."
        ),
    ],
    namespace: SomeNamespaceOption = None,
    queue: QueuesOption = None,
    all_queues: Annotated[
        bool, typer.Option("--all-queues", help="Allow all current and future queues, instead of --queue.")
    ] = False,
    expires_in: Annotated[
        int | None,
        typer.Option("--expires-in", min=1, metavar="SECONDS", help="Lifetime of the credential. Default: no expiry."),
    ] = None,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
    own_results: OwnResultsOption = False,
    all_results: AllResultsOption = False,
) -> ExitCode:
    """Issue a credential for the given actions and queues.

    No action implies another. A subscription belongs to the credential that created it, so a consumer needs both
    events:manage and events:consume. On a queue that several applications share, a credential that subscribes, or both
    submits and works, needs --own-results or --all-results. Output is always JSON. The token is shown only once.
    """
    del as_json
    visibility = _visibility(own_results=own_results, all_results=all_results)
    if all_queues is bool(queue):
        raise typer.BadParameter("exactly one of --queue and --all-queues is required")
    return _show_once(
        asyncio.run(
            changed(
                dsn,
                lambda database: administration.issue_credential(
                    database,
                    namespace=namespace,
                    application=application,
                    name=name,
                    actions=action,
                    queues=None if all_queues else queue,
                    expires_in_seconds=expires_in,
                    visibility=visibility,
                ),
            )
        )
    )


@app.command("reach")
def state_reach(
    namespace: SomeNamespaceOption = None,
    all_results: AllResultsOfOption = None,
    own_results: OwnResultsOfOption = None,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Set the visibility of an application's existing credentials: whose tasks and results they see.

    --all-results applies to credentials that subscribe, or both submit and work. --own-results applies to all except
    those that only work. It is permanent, and withdraws other applications' results that wait for their subscriptions.
    """
    if not (visibilities := visibilities_of(all_results, own_results)):
        raise typer.BadParameter("--all-results or --own-results is required")
    found = asyncio.run(changed(dsn, lambda database: operator.state_visibility(database, namespace, visibilities)))
    Output(as_json=as_json).emit({"credentials": found}, f"{len(found)} credentials changed")
    return ExitCode.DONE


@app.command("list")
def list_credentials(
    namespace: AnyNamespaceOption = None, dsn: DsnOption = None, as_json: JsonOption = False
) -> ExitCode:
    """List credentials with their actions, queues and status. Tokens are never shown."""
    return report_list(dsn, as_json, "credentials", namespace)


@app.command("rotate")
def rotate(
    credential: CredentialArgument,
    grace: Annotated[
        int,
        typer.Option(
            "--grace", min=0, metavar="SECONDS", help="Maximum time for which the old credential stays valid."
        ),
    ] = 0,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
    rebind: Annotated[
        bool, typer.Option("--rebind", help="Move the subscriptions to the new credential at once.")
    ] = False,
) -> ExitCode:
    """Replace a credential with one that has the same actions, queues and idempotency keys of tasks.

    The old token can finish the attempts that it has claimed, until it is revoked. Without --rebind, subscriptions
    still belong to the old credential. Output is always JSON. The token is shown only once.
    """
    del as_json
    return _show_once(
        asyncio.run(
            changed(
                dsn,
                lambda database: administration.rotate_credential(
                    database, credential_id=credential, grace_seconds=grace, rebind=rebind
                ),
            )
        )
    )


@app.command("revoke")
def revoke(credential: CredentialArgument, dsn: DsnOption = None, as_json: JsonOption = False) -> ExitCode:
    """Revoke a credential immediately.

    New requests are rejected, including those on open connections.
    """
    members = asyncio.run(
        changed(dsn, lambda database: administration.revoke_credential(database, credential_id=credential))
    )
    Output(as_json=as_json).emit(members, f"{credential} was revoked at {members['revoked_at']}")
    return ExitCode.DONE


def _visibility(*, own_results: bool, all_results: bool) -> Visibility | None:
    if own_results and all_results:
        raise typer.BadParameter("--own-results and --all-results exclude each other")
    return "own" if own_results else "all" if all_results else None


def _show_once(members: dict[str, object]) -> ExitCode:
    """Print a new credential as JSON. This is the only time that its token is shown."""
    Output(as_json=True).emit(members)
    return ExitCode.DONE
