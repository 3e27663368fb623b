"""`seapost archive`: exports, verifies and test-restores archives."""

from collections.abc import Generator
from contextlib import ExitStack, contextmanager
from dataclasses import asdict
from datetime import UTC, datetime
from hashlib import sha256
from pathlib import Path
from typing import Annotated, Any, Final

import psycopg
import typer

from seapost.contracts.archive import RestoreDrillEvidence, SourceKind
from seapost.database.pool import RoleTimeouts, check_dsn, part_dsn
from seapost.database.sessions import SessionOptions, connect
from seapost.model.errors import ArchiveDiffers, ArchiveUnreadable, InvalidSetting
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import ActorOption, ConfigOption, DsnOption, JsonOption, actor_name
from seapost.runtime.cli.output import Fields, Output, Table
from seapost.runtime.databases import dsn_of
from seapost.runtime.lifecycle.user_code import load_projection
from seapost.runtime.settings import load_settings
from seapost.runtime.signals import interruptible
from seapost.store import archive as store
from seapost.telemetry.metrics import release
from seapost.upkeep.archive import custody
from seapost.upkeep.archive.drill import Drill, throw_away_server
from seapost.upkeep.archive.export import KINDS, Export, Sealed
from seapost.upkeep.archive.reading import Archive, places_at
from seapost.upkeep.archive.storage import open_storage
from seapost.upkeep.archive.verify import Verification, absent, compare
from seapost.upkeep.archive.verify import verify as verify_archive

app = typer.Typer(help="Archive finished events, verify archives and test restores.", no_args_is_help=True)

LocationArgument = Annotated[
    str, typer.Argument(metavar="URL", help="Directory or s3:// URL of an archive, or of a set of archives.")
]
PART: Final = "archive"
SEAL_SECONDS: Final = 600.0


@app.command()
def run(
    to: Annotated[
        str, typer.Option("--to", metavar="URL", help="Directory or s3:// URL; each archive gets a subdirectory.")
    ],
    before: Annotated[
        datetime,
        typer.Option(
            "--before",
            metavar="TIME",
            formats=["%Y-%m-%d", "%Y-%m-%dT%H:%M:%S", "%Y-%m-%dT%H:%M:%S%z"],
            help="Archive events older than this time (UTC unless it has an offset).",
        ),
    ],
    kinds: Annotated[
        list[str] | None,
        typer.Option(
            "--kind", help="event (appended here) or accepted_event (received by a projection); by default both."
        ),
    ] = None,
    actor: ActorOption = None,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Write finished events to archives.

    An interrupted run resumes when run again. Requires the role seapost_keeper.
    """
    if unknown := sorted({*(kinds or ())} - {*KINDS}):
        raise InvalidSetting(f"--kind must be {' or '.join(KINDS)}, not {unknown[0]!r}.")
    root, output = open_storage(to), Output(as_json=as_json)
    border = before if before.tzinfo is not None else before.replace(tzinfo=UTC)
    done: list[Sealed] = []
    with _connected(dsn, config) as connection, output.progress("archiving") as advance:
        chosen: list[SourceKind] = [kind for kind in KINDS if not kinds or kind in kinds]
        for kind in chosen:
            export = Export(connection, root, kind=kind, before=border, actor=actor_name(actor), progress=advance)
            done += export.run()
    rows = [(one.kind, one.source_id, one.events, one.size, one.location) for one in done]
    output.emit([asdict(one) for one in done], Table(("kind", "archive", "events", "bytes", "location"), rows))
    return ExitCode.DONE


@app.command()
def verify(
    place: LocationArgument,
    registered: Annotated[
        bool, typer.Option("--registered", help="Also compare with the database's record of each archive.")
    ] = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Check the integrity of archives.

    Needs no database. Exits with 7 if an archive is incomplete or corrupt.
    """
    root, output = open_storage(place), Output(as_json=as_json)
    with output.progress("verifying") as advance:
        verdicts = [verify_archive(one, progress=advance) for one in places_at(root)]
    if registered or dsn is not None:
        with _connected(dsn, config) as connection:
            records = store.archives(connection)
        for verdict in verdicts:
            compare(verdict, records)
        verdicts += absent(root, verdicts, records)
    for verdict in verdicts:
        for fault in verdict.faults:
            output.note(f"{verdict.location}: {fault.file}, line {fault.line}: {fault.problem}")
    rows = [(one.location, one.events, one.receipts, len(one.faults), one.is_complete) for one in verdicts]
    output.emit(
        [_document(verdict) for verdict in verdicts],
        Table(("archive", "events", "receipts", "errors", "complete"), rows),
    )
    return ExitCode.DONE if all(one.is_complete for one in verdicts) else ExitCode.CHECK_FAILED


@app.command()
def drill(
    place: LocationArgument,
    names: Annotated[
        list[str] | None,
        typer.Option("--projections", metavar="APP", help="module:attribute of a Projection to rebuild as well."),
    ] = None,
    to_dsn: Annotated[
        str | None,
        typer.Option("--to-dsn", metavar="DSN", help="Empty database to restore into; by default a temporary server."),
    ] = None,
    approved_by: Annotated[
        str | None,
        typer.Option(
            "--approve-by", metavar="NAME", help="Record this person's approval, which allows purging the events."
        ),
    ] = None,
    actor: ActorOption = None,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Test a restore: load archives into another database and compare the result.

    The report is stored with each archive. Exits with 7 if anything differs.
    """
    output, projections = Output(as_json=as_json), [load_projection(name) for name in names or ()]
    archives = [Archive(one) for one in places_at(open_storage(place))]
    with ExitStack() as stack:
        stack.enter_context(interruptible())
        running = None
        if approved_by is not None or dsn is not None:
            running = stack.enter_context(_connected(dsn, config))
        target = stack.enter_context(throw_away_server()) if to_dsn is None else check_dsn(to_dsn)
        advance = stack.enter_context(output.progress("restoring", sum(one.manifest.count for one in archives)))
        evidence = Drill(
            archives,
            target,
            actor=actor_name(actor),
            runtime=f"seapost {release()}",
            projections=projections,
            running=None if running is None else lambda one: store.view(running, target=one.target),
            progress=advance,
        ).run()
        text = evidence.canonical()
        name = f"drill-{sha256(text).hexdigest()[:16]}.json"
        for archive in archives:
            archive.storage.write(name, text)
            if approved_by is not None and running is not None:
                store.approve(running, source_id=archive.manifest.source_id, evidence=text, approved_by=approved_by)
    _report_drill(output, evidence)
    return ExitCode.DONE if evidence.outcome == "passed" else ExitCode.CHECK_FAILED


def _report_drill(output: Output, evidence: RestoreDrillEvidence) -> None:
    archives = [(one.source_id, one.restored, one.differences) for one in evidence.archives]
    views = [(one.projection_name, one.projection_version, one.applied, one.comparison) for one in evidence.projections]
    blocks = [Table(("archive", "restored", "differences"), archives)]
    if views:
        blocks.append(Table(("projection", "version", "applied", "view"), views))
    output.emit(evidence.to_json(), *blocks, Fields({"outcome": evidence.outcome}))


@app.command()
def move(
    place: LocationArgument,
    actor: ActorOption = None,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Record the new location of archives that you have copied or moved.

    Each is read back first, and no file is changed. Recorded in the audit log. Exits with 8 if an archive at URL is
    damaged or was not sealed by this database.
    """
    output, moved, refused = Output(as_json=as_json), list[str](), list[str]()
    with _connected(dsn, config) as connection, output.progress("reading archives"):
        for one in places_at(open_storage(place)):
            try:
                custody.move(connection, one, actor=actor_name(actor))
                moved.append(one.location)
            except (ArchiveDiffers, ArchiveUnreadable) as error:
                refused.append(f"{one.location}: {error}")
    output.emit({"moved": moved, "refused": refused}, *(f"recorded {location}" for location in moved), *refused)
    return ExitCode.PARTIAL if refused else ExitCode.DONE


@app.command("write-off")
def write_off(
    name: Annotated[str, typer.Argument(metavar="ARCHIVE", help="Its name, as shown by `archive list`.")],
    reason: Annotated[str, typer.Option("--reason", metavar="TEXT", help="Reason, recorded in the audit log.")],
    actor: ActorOption = None,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Give up a lost or damaged archive, so that its events still in the database are exported again.

    An intact archive is refused. Exits with 8 if some of its events were already purged.
    """
    output = Output(as_json=as_json)
    with _connected(dsn, config) as connection, output.progress("writing off"):
        record = custody.write_off(connection, name, reason=reason, actor=actor_name(actor))
    lost = record.lost_events or 0
    output.emit(
        record._asdict(),
        f"wrote off {name}: {record.events - lost} events will be exported again; {lost} were purged and are lost",
    )
    return ExitCode.PARTIAL if lost else ExitCode.DONE


@app.command("list")
def list_(dsn: DsnOption = None, config: ConfigOption = None, as_json: JsonOption = False) -> ExitCode:
    """List the archives recorded in this database.

    Events can be purged only once their archive is complete (sealed) and its restore drill is approved.
    """
    with _connected(dsn, config) as connection:
        records = store.archives(connection)
    rows = [
        (one.source_kind, one.source_id, one.events, one.sealed_at, one.approved_at, one.approved_by, one.location)
        for one in records
    ]
    headings = ("kind", "archive", "events", "sealed", "approved", "by", "location")
    lost = [f"{one.source_id} is written off; {one.lost_events} events lost" for one in records if one.written_off_at]
    Output(as_json=as_json).emit([one._asdict() for one in records], Table(headings, rows), *lost)
    return ExitCode.DONE


def _document(verdict: Verification) -> dict[str, object]:
    return {**asdict(verdict), "is_complete": verdict.is_complete}


@contextmanager
def _connected(dsn: str | None, config: Path | None) -> Generator[psycopg.Connection[Any]]:
    """A connection with a long statement timeout, because sealing an archive reads all of its rows."""
    database = load_settings(file=config, flags={("database", "dsn"): dsn}).database
    limits = database.timeouts
    timeouts = RoleTimeouts(
        max(SEAL_SECONDS, limits.statement_seconds) if limits.statement_seconds else 0,
        limits.lock_seconds,
        limits.idle_in_transaction_seconds,
    )
    options = SessionOptions(timeouts, database.role, database.behind_pooler)
    with connect(part_dsn(dsn_of(database), PART), options, autocommit=True) as connection:
        yield connection
