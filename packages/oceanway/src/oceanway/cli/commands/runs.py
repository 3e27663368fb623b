"""`oceanway runs`, a client of the API."""
# ruff: noqa: PLC0415

from datetime import UTC, datetime
from enum import StrEnum
from typing import Annotated, Final

import typer

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import JsonOption
from seapost.internal import Output, Table

_TIMES: Final = ["%Y-%m-%d", "%Y-%m-%dT%H:%M:%S%z"]


class State(StrEnum):
    """The values of `--state`."""

    OPEN = "open"
    PENDING = "pending"
    SETTLED = "settled"
    EXPIRED = "expired"


def runs(
    account: Annotated[str | None, typer.Argument(metavar="[ACCOUNT]", help="Account ID. Default: all.")] = None,
    start: Annotated[
        datetime | None, typer.Option(formats=_TIMES, metavar="TIME", help="A UTC date, or a time.")
    ] = None,
    end: Annotated[datetime | None, typer.Option(formats=_TIMES, metavar="TIME", help="The same; exclusive.")] = None,
    tag: Annotated[
        list[str] | None, typer.Option(metavar="NAME=VALUE", help="Only runs with this tag. Repeatable.")
    ] = None,
    state: Annotated[
        State | None, typer.Option(help="Only runs in this state; `expired` lists those whose usage is unknown.")
    ] = None,
    limit: Annotated[int | None, typer.Option(min=1, max=1_000, help="Runs per page. Default: 100.")] = None,
    after: Annotated[str | None, typer.Option(metavar="CURSOR", help="Continue after an earlier page.")] = None,
    by: Annotated[str | None, typer.Option(metavar="NAME", help="Show totals by this tag instead.")] = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """List runs, newest first, or total them by a tag. Finds the API as `oceanway import` does."""
    from oceanway.client import Client

    tags = {name: value for name, _, value in (one.partition("=") for one in tag or ())}
    if len(tags) < len(tag or ()) or not all(tags.values()):
        raise typer.BadParameter("must have the form NAME=VALUE, with each name once", param_hint="--tag")
    if by is not None and (state or limit or after):
        raise typer.BadParameter("cannot be combined with --state, --limit or --after", param_hint="--by")
    first, last = (at and at.replace(tzinfo=at.tzinfo or UTC) for at in (start, end))
    output = Output(as_json=as_json)
    with Client() as client:
        if by is not None:
            found = [one.model_dump(mode="json") for one in client.totals(by, account, first, last, tags=tags)]
            headings = (by, "currency", "runs", "pending runs", "total")
            output.emit({"totals": found}, Table(headings, [list(one.values()) for one in found]))
            return ExitCode.DONE
        page = client.list_runs(
            account,
            first,
            last,
            tags=tags,
            state=None if state is None else state.value,
            after=after,
            limit=limit or 100,
        )
    document = page.model_dump(mode="json")
    names = ("occurred_at", "id", "account", "price_book", "state", "outcome", "total", "currency")
    rows = [[*(run[name] for name in names), list(map("=".join, run["tags"].items()))] for run in document["runs"]]
    table = Table((*(name.replace("_", " ") for name in names), "tags"), rows)
    output.emit(document, table, *([f"There are more: add --after {page.next}"] if page.next else []))
    return ExitCode.DONE
