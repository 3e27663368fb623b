"""`orbit subscriptions`: manage subscriptions without the credentials that own them."""

import asyncio
from typing import Annotated

import typer

from orbit.cli.databases import changed
from orbit.cli.exit_codes import ExitCode
from orbit.cli.options import (
    AnyNamespaceOption,
    DsnOption,
    JsonOption,
    ReasonOption,
)
from orbit.cli.reporting import report, report_list
from orbit.model.limits import ADDITIONAL_ATTEMPTS_DEFAULT, ADDITIONAL_ATTEMPTS_MAX
from orbit.store import operator
from seapost.internal import Output, Table

app = typer.Typer(help="List, rebind and close subscriptions, and retry their deliveries.", no_args_is_help=True)

SubscriptionArgument = Annotated[str, typer.Argument(metavar="SUBSCRIPTION_ID", help="Subscription ID (`sub_…`).")]


@app.command("list")
def list_subscriptions(
    namespace: AnyNamespaceOption = None, dsn: DsnOption = None, as_json: JsonOption = False
) -> ExitCode:
    """List subscriptions with their IDs and owners."""
    return report_list(dsn, as_json, "subscriptions", namespace)


@app.command("retry")
def retry(
    subscription: SubscriptionArgument,
    reason: ReasonOption,
    delivery: Annotated[
        str | None, typer.Option("--delivery", metavar="DELIVERY_ID", help="Retry only this one. Default: all.")
    ] = None,
    add: Annotated[
        int, typer.Option("--add", min=1, max=ADDITIONAL_ATTEMPTS_MAX, help="Additional attempts for each delivery.")
    ] = ADDITIONAL_ATTEMPTS_DEFAULT,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Retry the deliveries of a subscription that have no attempts left."""
    items = asyncio.run(
        changed(
            dsn,
            lambda database: operator.retry_deliveries(
                database, subscription, delivery, reason=reason, additional_attempts=add
            ),
        )
    )
    columns = ("delivery_id", "sequence", "task_id", "state", "attempts", "attempt_budget")
    table = Table(columns, [[item[name] for name in columns] for item in items])
    Output(as_json=as_json).emit({"items": items}, table if items else "no delivery is exhausted")
    return ExitCode.DONE


@app.command("rebind")
def rebind(
    subscription: SubscriptionArgument,
    credential: Annotated[str, typer.Option("--credential", metavar="CREDENTIAL_ID", help="The new owner.")],
    reason: ReasonOption,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Give a subscription to another credential of its application, keeping its position and deliveries."""
    return report(
        dsn, as_json, lambda database: operator.rebind_subscription(database, subscription, credential, reason=reason)
    )


@app.command("close")
def close(
    subscription: SubscriptionArgument,
    reason: ReasonOption,
    discard: Annotated[bool, typer.Option("--discard", help="Close even if results are unacknowledged.")] = False,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Close a subscription permanently. This frees its slot and name, and it no longer blocks journal cleanup."""
    return report(
        dsn,
        as_json,
        lambda database: operator.close_subscription(database, subscription, reason=reason, discard=discard),
    )
