"""`oceanway statement`, a client of the API."""
# ruff: noqa: PLC0415

from __future__ import annotations

from datetime import datetime
from typing import Annotated

import typer

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import JsonOption
from seapost.runtime.cli import Fields, Output, Table, write_stdout


def statement(
    account: Annotated[str, typer.Argument(metavar="ACCOUNT", help="Account ID.")],
    start: Annotated[
        datetime | None, typer.Option(formats=["%Y-%m-%d"], metavar="DATE", help="First day (UTC).")
    ] = None,
    end: Annotated[
        datetime | None, typer.Option(formats=["%Y-%m-%d"], metavar="DATE", help="Day after the last one (UTC).")
    ] = None,
    as_csv: Annotated[bool, typer.Option("--csv", help="Write CSV.")] = False,
    as_json: JsonOption = False,
) -> ExitCode:
    """Show an account's charges for a period. Finds the API as `oceanway import` does."""
    from oceanway.client import Client
    from oceanway.client.models import STATEMENT_TOTALS

    if as_csv and as_json:
        raise typer.BadParameter("cannot be combined with --json", param_hint="--csv")
    period = (start and start.date(), end and end.date())
    with Client() as client:
        if as_csv:
            write_stdout(client.statement_csv(account, *period))
            return ExitCode.DONE
        found = client.statement(account, *period).model_dump(mode="json")
    names = ("price_book", "price_book_version", "unit", "quantity", "unit_price", "amount", "debt", "waived")
    headings = ("price book", "version", "unit", "quantity", "unit price", "amount", "debt", "waived")
    totals = {name.replace("_", " "): f"{found[name]} {found['currency']}" for name in STATEMENT_TOTALS}
    Output(as_json=as_json).emit(
        found,
        Table(headings, [[line[name] for name in names] for line in found["lines"]]),
        Fields(totals | {"pending runs": found["pending_runs"]}),
    )
    return ExitCode.DONE
