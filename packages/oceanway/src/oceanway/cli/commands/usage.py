"""`oceanway import`, a client of the API."""
# ruff: noqa: PLC0415

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from decimal import Decimal
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import JsonOption
from oceanway.contracts import money
from oceanway.imports.options import DateOrder, DecimalMark, Options
from seapost.internal import Fields, Output, Table, inert, write_stderr

if TYPE_CHECKING:
    from oceanway.client import Client
    from oceanway.imports.export import Export
    from oceanway.imports.importer import Imported

ColumnOption = Annotated[
    list[str] | None,
    typer.Option(metavar="NAME=HEADING", help="Column of a field, such as `time`, or of a unit. Repeatable."),
]
TagOption = Annotated[list[str] | None, typer.Option(metavar="NAME=HEADING", help="Column of a tag. Repeatable.")]
PerRowOption = Annotated[bool, typer.Option("--run-per-row", help="Give each row its own run, which can be corrected.")]
OwnRunOption = Annotated[
    bool, typer.Option("--own-run", help="Post each run to the ledger separately, not in a window. Much slower.")
]
SimilarOption = Annotated[
    bool, typer.Option("--allow-similar", help="Import the file even if it seems to repeat billed usage.")
]
OtherOption = Annotated[
    bool, typer.Option("--other-usage", help="The rows are other usage than is billed for their time.")
]
TierOption = Annotated[
    str | None, typer.Option(metavar="TIER", help="Tier of the rows that show no other, such as `standard` or `batch`.")
]
ExpiredOption = Annotated[bool, typer.Option("--bill-expired", help="Bill rows that have the ID of an expired call.")]
StallOption = Annotated[
    float, typer.Option(min=0, help="Stop waiting for settlement after this many seconds without progress; 0 skips it.")
]


def import_file(
    file: Annotated[Path | None, typer.Argument(metavar="[FILE]", help="CSV, JSON or Excel file.")] = None,
    account: Annotated[str | None, typer.Option(help="Account to bill, if the file has no such column.")] = None,
    price_book: Annotated[str | None, typer.Option(help="Price book, if the file has no such column.")] = None,
    price_version: Annotated[str | None, typer.Option(help="Default: the version in effect at a row's time.")] = None,
    service_tier: TierOption = None,
    column: ColumnOption = None,
    tag: TagOption = None,
    ignore: Annotated[list[str] | None, typer.Option(metavar="HEADING", help="Column to skip. Repeatable.")] = None,
    date_order: Annotated[DateOrder | None, typer.Option(help="Order of dates such as 01/02/2026.")] = None,
    decimal: Annotated[DecimalMark | None, typer.Option(help="Decimal mark of the file's numbers.")] = None,
    timezone: Annotated[str, typer.Option(help="Time zone of times without an offset.")] = "UTC",
    encoding: Annotated[str | None, typer.Option(help="Default: UTF-8 or UTF-16.")] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Show totals per account, and bill nothing.")] = False,
    allow_similar: SimilarOption = False,
    other_usage: OtherOption = False,
    bill_expired: ExpiredOption = False,
    run_per_row: PerRowOption = False,
    own_run: OwnRunOption = False,
    wait: StallOption = 120.0,
    as_list: Annotated[bool, typer.Option("--list", help="List earlier imports instead.")] = False,
    undo: Annotated[str | None, typer.Option(metavar="IMPORT", help="Undo an earlier import instead.")] = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Bill a usage export and wait until it is settled, or list or undo imports.

    Each row is billed once, so repeat the command to resume. Exits with 7 if rows were rejected; the others are billed.
    Uses OCEANWAY_API_URL and OCEANWAY_API_KEY, or the server that `oceanway up` started in this directory.
    """
    from oceanway.client import Client
    from oceanway.imports import importer, sums

    columns, tags = _pairs(column, "--column"), _pairs(tag, "--tag")
    formats = date_order, decimal, timezone, encoding
    options = Options(account, price_book, columns, ignore or (), *formats, price_version, tags, service_tier)
    flags = dry_run, allow_similar, other_usage, bill_expired, run_per_row, own_run
    if (file is not None) + as_list + (undo is not None) != 1:
        raise typer.BadParameter("give exactly one of FILE, --list and --undo", param_hint="FILE")
    if file is None and (options != Options() or any(flags)):
        raise typer.BadParameter("can only be combined with --wait and --json", param_hint="--list or --undo")
    output = Output(as_json=as_json)
    with Client() as client:
        if file is None:
            return _list(client, output) if undo is None else _undo(client, output, undo, wait)
        with output.progress("checking the file"):
            export = _read(client, file, options)
            _check(client, export, price_version, allow_similar=allow_similar, other_usage=other_usage)
        import_id = None if dry_run else sums.begin(client, export, inert(file.name)[:256]).id
        with output.progress("importing rows", export.row_count) as bar:
            imported = importer.send(
                client,
                export,
                version=price_version,
                combine=not run_per_row,
                progress=bar,
                own_run=own_run,
                import_id=import_id,
                dry_run=dry_run,
                bill_expired=bill_expired,
            )
        with output.progress("settling runs", len(imported.runs)) as bar:
            pending = importer.wait(client, imported.runs, stall_seconds=wait, progress=bar)
        lacking = importer.shortfalls(client, imported) if dry_run else {}
    _report(output, imported, import_id, pending, export, lacking)
    if imported.rejected or lacking:
        return ExitCode.CHECK_FAILED
    return ExitCode.UNREACHABLE if pending and wait else ExitCode.DONE


def _pairs(given: list[str] | None, option: str) -> dict[str, str]:
    pairs = {name: heading for name, _, heading in (pair.partition("=") for pair in given or ())}
    if not all(pairs.values()) or len(pairs) < len(given or ()):
        raise typer.BadParameter("must be NAME=HEADING, once for each name", param_hint=option)
    return pairs


def _read(client: Client, file: Path, options: Options) -> Export:
    from oceanway.imports import former_ids, sums
    from oceanway.imports.export import Export

    units: dict[str, set[str]] = {}
    id_units: dict[str, set[str]] = {}
    books = client.price_books()
    for book in books:
        id_units.setdefault(book.name, set()).update(book.prices)
        if options.price_book in {None, book.name} and options.price_version in {None, book.version}:
            units.setdefault(book.name, set()).update(book.prices)
    if not units:
        raise typer.BadParameter("no such price book or version has been published", param_hint="--price-book")
    if options.account is not None:
        client.account(options.account)
    export = Export(file, options, units, id_units)
    with export.naming_sheet():
        sums.require_tiers(export, units)
    former_ids.restore(client, export, books, is_book_given=options.price_book is not None)
    return export


def _check(client: Client, export: Export, version: str | None, *, allow_similar: bool, other_usage: bool) -> None:
    """Reject unfinished sums, and refuse a file that may repeat billed usage."""
    from oceanway.imports import copies, sums

    sums.reject_unfinished(export)
    if not allow_similar:
        with export.naming_sheet():
            copies.check(client, export, version)
            sums.check(client, export, version, is_other_usage=other_usage)


def _money(amounts: Mapping[str, Decimal]) -> str:
    return ", ".join(f"{money.text(amount)} {currency}" for currency, amount in amounts.items()) or "0"


def _list(client: Client, output: Output) -> ExitCode:
    found = client.imports()
    rows = [(one.id, one.created_at, one.name, one.records, _money(one.amounts), one.state) for one in found]
    document = [one.model_dump(mode="json") for one in found]
    output.emit(document, Table(("import", "started", "file", "rows", "amount", "state"), rows))
    return ExitCode.DONE


def _undo(client: Client, output: Output, import_id: str, wait: float) -> ExitCode:
    from oceanway.client import Conflict

    try:
        with output.progress("undoing the import"):
            found = client.undo_import(import_id, wait_seconds=wait)
    except Conflict as error:  # the other rows are undone, which exit code 1 would deny
        write_stderr(inert(str(error)))
        return ExitCode.CHECK_FAILED
    returned = None if found.returned is None else _money(found.returned)
    shown = {"file": found.name, "state": found.state, "rows": found.undone, "returned": returned}
    output.emit(found.model_dump(mode="json"), Fields(shown))
    return ExitCode.DONE


def _report(
    output: Output,
    imported: Imported,
    import_id: str | None,
    pending: int,
    export: Export,
    lacking: Mapping[str, Decimal],
) -> None:
    counts = {"accepted": imported.accepted, "duplicates": imported.duplicates}
    ignored, skipped = sorted(export.columns.ignored), Counter(export.skipped.values())
    if not output.as_json:
        for row in imported.rejected:
            write_stderr(inert(f"line {row.line}: {row.reason}"))
    accounts = [
        {"account": name, "rows": total.rows, "amount": money.text(total.amount), "currency": total.currency}
        | {"shortfall": money.text(lacking[name]) if name in lacking else None}
        for name, total in sorted(imported.accounts.items())
    ]
    shown = {
        "rejected": len(imported.rejected),
        "amount": _money(imported.amounts),
        "pending runs": pending,
        "ignored columns": ", ".join(ignored) or None,
        "import": import_id or "none; this was a dry run",
    }
    unread = list(export.sheet.unread) if export.sheet else []
    if unread:
        shown["unread sheets"] = ", ".join(unread)
    if imported.metered:
        shown["metered calls"] = ", ".join(f"{count} {state}" for state, count in sorted(imported.metered.items()))
    if skipped:
        shown["skipped rows"] = f"{skipped['totals']} of totals, {skipped['idle']} without usage"
    if imported.long_context:
        shown["long-context rows"] = f"{imported.long_context}, each priced as one request"
    document = {
        "rejected": [{"line": row.line, "reason": row.reason} for row in imported.rejected],
        "amounts": {currency: money.text(amount) for currency, amount in imported.amounts.items()},
        "accounts": accounts,
        "metered": dict(imported.metered),
        "skippedRows": {"totals": skipped["totals"], "idle": skipped["idle"]},
        "longContextRows": imported.long_context,
        "pendingRuns": pending,
        "ignoredColumns": ignored,
        "unreadSheets": unread,
        "importId": import_id,
    }
    table = Table(("account", "rows", "amount", "currency", "shortfall"), [list(one.values()) for one in accounts])
    output.emit(counts | document, *([] if import_id else [table]), Fields(counts | shown))
