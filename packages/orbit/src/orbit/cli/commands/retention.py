"""`orbit retention` and `orbit events cleanup`."""

import asyncio
import re
from dataclasses import asdict
from typing import Annotated, Final

import typer

from orbit.cli.databases import changed
from orbit.cli.exit_codes import ExitCode
from orbit.cli.options import (
    AuditDirectoryOption,
    DsnOption,
    JsonOption,
    NamespaceOption,
)
from orbit.cli.reporting import report
from orbit.journal.retention import ACKED_SECONDS_DEFAULT, apply_policy, clean_journal
from orbit.model.limits import SEQUENCE_MAX
from orbit.store import retention as store
from orbit.store.database import Database
from seapost.internal import Fields, Output

app = typer.Typer(help="Set and apply the retention policy.", no_args_is_help=True)

_UNITS: Final = {"d": 86_400, "h": 3600, "m": 60, "s": 1}
_SECONDS_MAX: Final = 10_000 * _UNITS["d"]


@app.command("set")
def set_policy(
    keep: Annotated[
        str | None, typer.Option("--keep", metavar="PERIOD", help="Period for every kind that is not given below.")
    ] = None,
    journal: Annotated[
        str | None, typer.Option("--journal", metavar="PERIOD", help="Results, deliveries and closed subscriptions.")
    ] = None,
    tasks: Annotated[
        str | None,
        typer.Option("--tasks", metavar="PERIOD", help="Finished tasks with their attempts, events and receipts."),
    ] = None,
    idempotency: Annotated[
        str | None, typer.Option("--idempotency", metavar="PERIOD", help="Idempotency keys; at most the tasks period.")
    ] = None,
    audit: Annotated[
        str | None, typer.Option("--audit", metavar="PERIOD", help="Audit rows and revoked or expired credentials.")
    ] = None,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Set how long data is kept, for all namespaces.

    A period is a number with the unit d, h, m or s, such as `30d`, or `forever`. Periods that are not given stay as
    they are. Running servers apply the policy from their next round.
    """
    given = {"journal": journal, "tasks": tasks, "idempotency": idempotency, "audit": audit}
    periods = {} if keep is None else {f"{kind}_seconds": _seconds("keep", keep) for kind in given}
    periods |= {f"{kind}_seconds": _seconds(kind, text) for kind, text in given.items() if text is not None}
    if not periods:
        raise typer.BadParameter("give at least one period, such as --keep 30d")
    return _show(asyncio.run(changed(dsn, lambda database: store.set_policy(database, periods))), as_json)


@app.command("show")
def show(dsn: DsnOption = None, as_json: JsonOption = False) -> ExitCode:
    """Show the retention periods."""
    return _show(asyncio.run(changed(dsn, store.policy)), as_json)


@app.command("run")
def run(audit_directory: AuditDirectoryOption = None, dsn: DsnOption = None, as_json: JsonOption = False) -> ExitCode:
    """Apply the policy once and show what was deleted. Safe to run beside `orbit serve`."""
    deleted = dict(asyncio.run(changed(dsn, lambda database: apply_policy(database, audit_directory))))
    Output(as_json=as_json).emit({"deleted": deleted}, Fields(deleted) if deleted else "nothing to delete")
    return ExitCode.DONE


def cleanup(
    namespace: NamespaceOption,
    before: Annotated[
        int, typer.Option("--before", min=1, max=SEQUENCE_MAX, metavar="S", help="First sequence to keep.")
    ],
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Show the new watermark and change nothing.")] = False,
    expire_lagging: Annotated[
        bool,
        typer.Option("--expire-lagging", help="Pass lagging subscriptions; they then fail with EVENT_HISTORY_EXPIRED."),
    ] = False,
    keep_acked: Annotated[
        int,
        typer.Option(
            "--keep-acked",
            min=0,
            max=_SECONDS_MAX,
            metavar="SECONDS",
            help="Keep deliveries, and their results, for this long after the acknowledgement.",
        ),
    ] = ACKED_SECONDS_DEFAULT,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Advance the retention watermark and delete the results below it.

    The watermark stops at the slowest subscription; `lagging` lists those behind --before. Results with an
    unacknowledged delivery are kept. Run the command again to finish an interrupted cleanup.
    """

    async def work(database: Database) -> dict[str, object]:
        watermark, deleted = await clean_journal(
            database, namespace, before=before, expire_lagging=expire_lagging, dry_run=dry_run, acked_seconds=keep_acked
        )
        return {
            **asdict(watermark),
            **{f"deleted_{kind}": count for kind, count in deleted.items()},
            "dry_run": dry_run,
        }

    return report(dsn, as_json, work)


def _seconds(option: str, text: str) -> int | None:
    if text == "forever":
        return None
    match = re.fullmatch(r"([0-9]{1,9})([dhms])", text)
    # Zero is refused because many programs read it as "forever".
    if match is None or not 0 < (seconds := int(match[1]) * _UNITS[match[2]]) <= _SECONDS_MAX:
        raise typer.BadParameter(f"--{option} must be `forever` or a period from 1s to 10000d, such as 30d or 12h")
    return seconds


def _period(seconds: int | None) -> str:
    if seconds is None:
        return "forever"
    return next(f"{seconds // size}{unit}" for unit, size in _UNITS.items() if seconds % size == 0)


def _show(policy: store.Policy, as_json: bool) -> ExitCode:
    periods = {name.removesuffix("_seconds"): _period(seconds) for name, seconds in policy.items()}
    Output(as_json=as_json).emit(policy, Fields(periods))
    return ExitCode.DONE
