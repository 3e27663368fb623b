"""`orbit events verify` and `orbit events export`: check a recorded history against the delivery guarantees."""

from pathlib import Path
from typing import Annotated

import typer

from orbit.cli.databases import command_dsn
from orbit.cli.exit_codes import ExitCode
from orbit.cli.options import DsnOption, JsonOption
from orbit.history.checker import check_history
from orbit.history.exporting import export_history
from orbit.history.reading import HistoryUnreadable, read_history
from orbit.history.verdict import Invariant, Verdict
from seapost.errors import SeapostError
from seapost.internal import Block, Fields, Output, Table, connect

HistoryArgument = Annotated[
    list[Path],
    typer.Argument(
        metavar="HISTORY...", help="History files written by clients, `orbit demo` or `orbit events export`."
    ),
]


def verify(history: HistoryArgument, as_json: JsonOption = False) -> ExitCode:
    """Check a recorded history against the delivery guarantees.

    Multiple files are merged into one history. Exits with 7 if an invariant is violated, and shows the first violations
    of each. An invariant that the history does not exercise shows `nothing` in the `checked` column.
    """
    output = Output(as_json=as_json)
    try:
        with output.progress("checking the history"):
            verdict = check_history(read_history(*history))
    except HistoryUnreadable as error:
        raise SeapostError(str(error)) from None
    output.emit(verdict_document(verdict), *_blocks(verdict))
    return ExitCode.DONE if verdict.holds else ExitCode.CHECK_FAILED


def export(
    history: Annotated[Path, typer.Argument(metavar="HISTORY", help="Output file; must not exist.")],
    namespace: Annotated[
        str | None, typer.Option("--namespace", metavar="N", help="Limit to this namespace. Default: all.")
    ] = None,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Export the database state as a history for `orbit events verify`.

    Results are exported as digests only. Secrets are not exported.
    """
    output = Output(as_json=as_json)
    with connect(command_dsn(dsn)) as connection, output.progress("exporting"):
        lines = export_history(connection, history, namespace=namespace)
    output.emit({"history": history, "lines": lines}, f"wrote {lines} lines to {history}")
    return ExitCode.DONE


def verdict_document(verdict: Verdict) -> dict[str, object]:
    """Return the verdict as a JSON object."""
    return {
        "holds": verdict.holds,
        "lines": verdict.lines,
        "open_operations": verdict.open_operations,
        "invariants": [
            {
                "invariant": one,
                "promise": one.promise,
                "checked": verdict.checked[one],
                "violations": verdict.found[one],
            }
            for one in Invariant
        ],
        "violations": [
            {"invariant": one.invariant, "subject": one.subject, "detail": one.detail} for one in verdict.violations
        ],
    }


def _blocks(verdict: Verdict) -> list[Block]:
    rows = [(one, verdict.checked[one] or "nothing", verdict.found[one], one.promise) for one in Invariant]
    blocks: list[Block] = [
        Fields({"lines": verdict.lines, "unfinished operations": verdict.open_operations}),
        "",
        Table(("invariant", "checked", "violations", "guarantee"), rows),
    ]
    if verdict.violations:
        found = [(one.invariant, one.subject, one.detail) for one in verdict.violations]
        blocks += ["", Table(("invariant", "subject", "violation"), found)]
    blocks += ["", "no violations found" if verdict.holds else "verification failed"]
    return blocks
