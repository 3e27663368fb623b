"""`seapost maintain`: one pass of the maintenance policy."""

from dataclasses import asdict
from typing import Annotated

import typer
from pydantic.alias_generators import to_camel

from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import ActorOption, ConfigOption, DsnOption, JsonOption
from seapost.runtime.cli.output import Output, Table
from seapost.runtime.settings import load_settings
from seapost.runtime.signals import interruptible
from seapost.runtime.workers import maintenance


def maintain(
    archive_to: Annotated[
        str | None, typer.Option("--archive-to", metavar="URL", help="Directory or s3:// URL for archives.")
    ] = None,
    keep_days: Annotated[int | None, typer.Option("--keep-days", help="Days to keep events in the database.")] = None,
    delete_after_days: Annotated[
        int | None, typer.Option("--delete-after-days", help="Delete events after this many days, without archives.")
    ] = None,
    actor: ActorOption = None,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Delete old events, or archive, verify, drill and purge them, as the maintenance settings say.

    Covers the outbox and consumer databases. Safe to interrupt and to run concurrently.

    Exits with 8, and says why, if a step failed, another run is in progress, or overdue events or receipts wait for an
    operator.
    """
    settings = load_settings(
        file=config,
        flags={
            ("database", "dsn"): dsn,
            ("maintenance", "archive_to"): archive_to,
            ("maintenance", "keep_days"): keep_days,
            ("maintenance", "delete_after_days"): delete_after_days,
        },
    )
    output = Output(as_json=as_json)
    with interruptible(), output.progress("maintaining"):
        reports = maintenance.maintain(settings=settings, actor=actor).items()
    output.emit(
        {name: {to_camel(key): value for key, value in asdict(one).items()} for name, one in reports},
        Table(
            ("database", "archived", "archives drilled", "purged", "forgotten", "receipts expired"),
            [(name, r.archived, r.drilled, r.purged, r.forgotten, r.receipts_expired) for name, r in reports],
        ),
        *(f"{name}: skipped, because another run is in progress" for name, one in reports if one.skipped),
        *(f"{name}: {line}" for name, one in reports for line in one.problems),
        *(f"{name}: left out: {line}" for name, one in reports for line in one.left_out),
        *(f"{name}: kept: {line}" for name, one in reports for line in one.kept),
    )
    return ExitCode.DONE if all(one.is_done for _, one in reports) else ExitCode.PARTIAL
