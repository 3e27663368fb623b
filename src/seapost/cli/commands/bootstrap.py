"""`seapost bootstrap`: backfills events from a legacy outbox in this database while it is still being written to.

Every command is safe to run again. `run` resumes; `run --finish` verifies everything and writes the report.
"""

import json
from collections.abc import Generator
from contextlib import contextmanager
from dataclasses import asdict
from pathlib import Path
from typing import Annotated, Any, Final

import psycopg
import typer

from seapost.database.pool import RoleTimeouts, part_dsn
from seapost.database.sessions import SessionOptions, connect
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import ActorOption, ConfigOption, DsnOption, JsonOption, actor_name
from seapost.runtime.cli.output import Bar, Block, Fields, Output, Table
from seapost.runtime.databases import direct_dsn_of
from seapost.runtime.lifecycle.user_code import load_legacy_outbox
from seapost.runtime.settings import load_settings
from seapost.runtime.signals import stopping
from seapost.store import bootstrap as store
from seapost.upkeep.bootstrap import golden
from seapost.upkeep.bootstrap.backfill import QUARANTINE_MAX_DEFAULT, Backfill, BackfillProgress, BackfillSettings
from seapost.upkeep.bootstrap.plan import BackfillPlan, plan
from seapost.upkeep.bootstrap.reading import BATCH_DEFAULT, LegacyReader

app = typer.Typer(help="Import events from an existing outbox table.", no_args_is_help=True)

OutboxArgument = Annotated[
    str, typer.Argument(metavar="APP", help="module:attribute of a LegacyOutbox, for instance shop.legacy:OldOutbox.")
]
PART: Final = "bootstrap"


@app.command("plan")
def plan_(
    outbox: OutboxArgument,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Report which rows would be imported or quarantined, without changing anything."""
    source = load_legacy_outbox(outbox)
    output = Output(as_json=as_json)
    with _connected(dsn, config) as connection:
        reading = LegacyReader(source, connection)
        with output.progress("reading the legacy outbox", reading.table.size(connection)) as advance:
            found = plan(reading, advance)
    output.emit(_plan_document(found), *_plan_blocks(found))
    return ExitCode.DONE


@app.command()
def run(
    outbox: OutboxArgument,
    finish: Annotated[
        bool,
        typer.Option("--finish", help="Then verify that the old table can be dropped, and store a report."),
    ] = False,
    accept_conflicts: Annotated[
        bool,
        typer.Option(
            "--accept-conflicts",
            help="Finish despite reused revisions, late types and corrected rows, and list them in the report.",
        ),
    ] = False,
    batch: Annotated[int, typer.Option("--batch", help="Maximum rows per transaction.")] = BATCH_DEFAULT,
    rate: Annotated[float | None, typer.Option("--rate", help="Maximum rows per second; by default no limit.")] = None,
    set_aside_max: Annotated[
        int,
        typer.Option(
            "--quarantine-max",
            "--set-aside-max",
            help="Maximum total number of invalid rows to quarantine. Quarantining cannot be undone.",
        ),
    ] = QUARANTINE_MAX_DEFAULT,
    release: Annotated[
        str, typer.Option("--release", help="Your application's version, recorded with the import.")
    ] = "",
    actor: ActorOption = None,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Import the remaining rows, resuming any earlier run."""
    if accept_conflicts and not finish:
        raise typer.BadParameter("needs --finish", param_hint="--accept-conflicts")
    source = load_legacy_outbox(outbox)
    output = Output(as_json=as_json)
    settings = BackfillSettings(batch=batch, rate=rate, set_aside_max=set_aside_max)
    with _connected(dsn, config) as connection, stopping() as stop:
        reading = LegacyReader(source, connection)
        work = Backfill(reading, actor=actor_name(actor), source_release=release, settings=settings, stop=stop)
        with output.progress(f"importing {source.table}", 0) as advance:
            report = work.run(_ProgressDisplay(advance, output))
        document: dict[str, object] = {"source": source.name, **asdict(report)}
        if stop.is_set():
            output.emit(document, Fields(document))
            return ExitCode.INTERRUPTED
        if not finish:
            output.emit(document, Fields(document))
            return ExitCode.DONE
        with output.progress("verifying", reading.table.size(connection)) as advance:
            ended = golden.finish(
                reading, work.migration, actor=actor_name(actor), progress=advance, accept_conflicts=accept_conflicts
            )
    return _report(output, document, ended)


def _report(output: Output, document: dict[str, object], ended: golden.Finished) -> ExitCode:
    document |= {"passed": ended.passed, "failed": ended.failed, "left": ended.left, "writers": ended.writers}
    lines = [f"{one.name}: {one.message}" for one in ended.problems]
    lines += [f"accepted {one.name}" + (f": {one.rows} rows" if one.rows else "") for one in ended.accepted]
    if ended.evidence is None:
        lines.append("not finished: keep the old table" + ("" if ended.problems else "; rows are still arriving"))
    details = {
        "problems": [one._asdict() for one in ended.problems],
        "accepted": [one._asdict() for one in ended.accepted],
        "evidence": None if ended.evidence is None else json.loads(ended.evidence),
    }
    output.emit(document | details, Fields(document), *lines)
    if ended.problems:
        return ExitCode.CHECK_FAILED
    return ExitCode.DONE if ended.evidence is not None else ExitCode.PARTIAL


@app.command()
def status(dsn: DsnOption = None, config: ConfigOption = None, as_json: JsonOption = False) -> ExitCode:
    """Show the row counts and verification time of each import."""
    with _connected(dsn, config) as connection:
        found = [(one, store.counts(connection, one)) for one in store.migrations(connection)]
    Output(as_json=as_json).emit(
        [
            {
                "source": one.source_name,
                "table": one.source_table,
                "deliverySetVersion": one.delivery_set_version,
                "startedAt": one.started_at,
                "movedAt": one.moved_at,
                "counts": counts,
                "evidenceAt": one.evidence_at,
                "evidenceSha256": one.evidence_sha256,
            }
            for one, counts in found
        ],
        Table(
            ("source", "table", "imported", "duplicates", "quarantined", "last progress", "verified"),
            [
                (
                    one.source_name,
                    one.source_table,
                    counts.get("taken", 0),
                    counts.get("repeated", 0),
                    sum(number for kind, number in counts.items() if kind not in {"taken", "repeated"}),
                    one.moved_at,
                    one.evidence_at,
                )
                for one, counts in found
            ],
        ),
    )
    return ExitCode.DONE


@app.command()
def evidence(
    source: Annotated[
        str, typer.Argument(metavar="NAME", help="Name of the legacy outbox, as shown by `bootstrap status`.")
    ],
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Print the latest verification report of an import.

    The report is canonical JSON; `bootstrap status --json` shows its SHA-256.
    """
    with _connected(dsn, config) as connection:
        found = next((one for one in store.migrations(connection) if one.source_name == source), None)
    if found is None or found.evidence is None:
        Output(as_json=as_json).emit(None, f"{source} has no verification report; run `seapost bootstrap run --finish`")
        return ExitCode.NOT_FOUND
    Output(as_json=as_json).emit(json.loads(found.evidence), found.evidence.decode())
    return ExitCode.DONE


class _ProgressDisplay:
    """Advances a progress bar during an import, and prints one notice when the import waits."""

    def __init__(self, bar: Bar, output: Output) -> None:
        self._bar = bar
        self._output = output
        self._done = 0
        self._waits = False

    def __call__(self, progress: BackfillProgress) -> None:
        self._bar.total(max(progress.expected, progress.done))
        self._bar(progress.done - self._done)
        self._done = progress.done
        if progress.is_waiting and not self._waits:
            self._output.note(
                "waiting: a destination's backlog is at half its limit; make sure a dispatcher is running"
            )
        self._waits = progress.is_waiting


def _plan_document(found: BackfillPlan) -> dict[str, object]:
    return {
        "rows": found.rows,
        "counts": found.counts,
        "published": found.published,
        "isExact": found.is_exact,
        "secondsEstimated": round(found.seconds, 1),
        "pairs": [
            {"eventType": kind, "schemaVersion": schema, "rows": rows} for (kind, schema), rows in found.pairs.items()
        ],
        "definition": found.definition.to_json(),
        "examples": [
            {"key": one.key, "eventId": one.event_id, "classification": one.classification, "reason": one.reason}
            for one in found.examples
        ],
    }


def _plan_blocks(found: BackfillPlan) -> list[Block]:
    members = [f"{one.event_type} → {one.destination}" for one in found.definition.members]
    blocks: list[Block] = [
        Fields(
            {
                "rows": found.rows,
                "already published": found.published,
                "delivery set": found.definition.delivery_set_version,
                "deliveries": members,
                "estimated time": f"{found.seconds:.0f} s with --finish",
            }
        ),
        "",
        Table(("outcome", "rows"), list(found.counts.items())),
        "",
        Table(("event", "version", "rows"), [(*pair, rows) for pair, rows in found.pairs.items()]),
    ]
    if found.examples:
        rows = [(one.key, one.classification, one.reason) for one in found.examples]
        blocks += ["", Table(("row", "quarantine class", "reason"), rows)]
    if not found.is_exact:
        blocks.append("the table is too large for a full duplicate check; its last rows were not checked")
    return blocks


@contextmanager
def _connected(dsn: str | None, config: Path | None) -> Generator[psycopg.Connection[Any]]:
    """One session that reads the legacy table with the login's own privileges and allows long statements."""
    database = load_settings(file=config, flags={("database", "dsn"): dsn}).database
    timeouts = RoleTimeouts(0, database.lock_timeout_seconds, database.idle_in_transaction_timeout_seconds)
    behind_pooler = database.behind_pooler and database.direct_dsn is None
    options = SessionOptions(timeouts, database.role, behind_pooler, pin_search_path=False)
    with connect(part_dsn(direct_dsn_of(database), PART), options, autocommit=True) as connection:
        connection.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
        yield connection
