"""`oceanway import`, a client of the API."""
# ruff: noqa: PLC0415

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import JsonOption
from oceanway.contracts import money
from oceanway.imports.options import DateOrder, DecimalMark, Options
from seapost.runtime.cli import Fields, Output, inert, write_stderr

if TYPE_CHECKING:
    from oceanway.imports.importer import Imported

ColumnOption = Annotated[
    list[str] | None,
    typer.Option(metavar="NAME=HEADING", help="Column of `id`, `account`, `price_book`, `time` or a unit. Repeatable."),
]
StallOption = Annotated[
    float, typer.Option(min=0, help="Stop waiting for settlement after this many seconds without progress; 0 skips it.")
]


def import_file(
    file: Annotated[Path, typer.Argument(metavar="FILE", help="CSV or JSON Lines file.")],
    account: Annotated[str | None, typer.Option(help="Account to bill, if the file has no such column.")] = None,
    price_book: Annotated[str | None, typer.Option(help="Price book, if the file has no such column.")] = None,
    price_version: Annotated[str | None, typer.Option(help="Price book version. Default: the last published.")] = None,
    column: ColumnOption = None,
    ignore: Annotated[list[str] | None, typer.Option(metavar="HEADING", help="Column to skip. Repeatable.")] = None,
    date_order: Annotated[DateOrder | None, typer.Option(help="Order of dates such as 01/02/2026.")] = None,
    decimal: Annotated[DecimalMark | None, typer.Option(help="Decimal mark of the file's numbers.")] = None,
    timezone: Annotated[str, typer.Option(help="Time zone of times without an offset.")] = "UTC",
    encoding: Annotated[str | None, typer.Option(help="Default: UTF-8, or UTF-16 with a byte order mark.")] = None,
    run_per_row: Annotated[
        bool, typer.Option("--run-per-row", help="Give each row its own run, which can be corrected.")
    ] = False,
    own_run: Annotated[
        bool, typer.Option("--own-run", help="Post each run to the ledger separately, not in a window. Much slower.")
    ] = False,
    wait: StallOption = 120.0,
    as_json: JsonOption = False,
) -> ExitCode:
    """Bill a usage export, and wait until it is settled.

    Each row is billed once, so repeat the command to resume. Exits with 7 if rows were rejected; the others are billed.
    Uses OCEANWAY_API_URL and OCEANWAY_API_KEY, or the server that `oceanway up` started in this directory.
    """
    from oceanway.client import Client
    from oceanway.imports import importer
    from oceanway.imports.export import Export

    columns = {name: heading for name, _, heading in (pair.partition("=") for pair in column or ())}
    if not all(columns.values()) or len(columns) < len(column or ()):
        raise typer.BadParameter("must be NAME=HEADING, once for each name", param_hint="--column")
    options = Options(account, price_book, columns, ignore or (), date_order, decimal, timezone, encoding)
    output = Output(as_json=as_json)
    with Client() as client:
        books = [
            book
            for book in client.price_books()
            if price_book in {None, book.name} and price_version in {None, book.version}
        ]
        if not books:
            raise typer.BadParameter("no such price book or version has been published", param_hint="--price-book")
        if account is not None:
            client.account(account)
        with output.progress("checking the file"):
            export = Export(file, options, {unit for book in books for unit in book.prices})
        with output.progress("importing rows", export.row_count) as bar:
            imported = importer.send(
                client, export, version=price_version, combine=not run_per_row, progress=bar, own_run=own_run
            )
        with output.progress("settling runs", len(imported.runs)) as bar:
            pending = importer.wait(client, imported.runs, stall_seconds=wait, progress=bar)
    _report(output, imported, pending, sorted(export.columns.ignored))
    if imported.rejected:
        return ExitCode.CHECK_FAILED
    return ExitCode.UNREACHABLE if pending and wait else ExitCode.DONE


def _report(output: Output, imported: Imported, pending: int, ignored: list[str]) -> None:
    amounts = {currency: money.text(amount) for currency, amount in imported.amounts.items()}
    counts = {"accepted": imported.accepted, "duplicates": imported.duplicates}
    rejected = [{"line": row.line, "reason": row.reason} for row in imported.rejected]
    if not output.as_json:
        for row in imported.rejected:
            write_stderr(inert(f"line {row.line}: {row.reason}"))
    shown = {
        "rejected": len(rejected),
        "amount": ", ".join(f"{amount} {currency}" for currency, amount in amounts.items()) or "0",
        "pending runs": pending,
        "ignored columns": ", ".join(ignored) or None,
    }
    document = {"rejected": rejected, "amounts": amounts, "pendingRuns": pending, "ignoredColumns": ignored}
    output.emit(counts | document, Fields(counts | shown))
