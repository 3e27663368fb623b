"""`seapost projection`: rebuilds, verifies, cuts over to and rolls back versions of a projection.

Every command is safe to run again: a rebuild or cutover resumes where it stopped.
"""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from dataclasses import asdict, replace
from datetime import timedelta
from pathlib import Path
from typing import Annotated, Any, Final

import psycopg
import typer

from seapost.database.pool import open_sync_pool, part_dsn
from seapost.database.sessions import SessionOptions, connect
from seapost.model.errors import UnknownDeliverySet
from seapost.projections import completeness
from seapost.projections.batch_reader import BATCH_DEFAULT, OnPoison
from seapost.projections.cutover import Cutover, CutoverSettings, finish_if_followed
from seapost.projections.feed import Feed
from seapost.projections.projection import Projection
from seapost.projections.rebuild import Progress, Rebuild, RebuildSettings
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import ActorOption, ConfigOption, ConsumerOption, DsnOption, JsonOption, actor_name
from seapost.runtime.cli.output import Bar, Fields, Output, Table
from seapost.runtime.databases import dsn_of
from seapost.runtime.settings import DatabaseSettings, load_settings
from seapost.runtime.signals import stopping
from seapost.runtime.user_code import load_projection
from seapost.store import projection_cutover, projection_feed, projections
from seapost.upkeep.archive.places import open_place
from seapost.upkeep.archive.reading import Archive, places_at
from seapost.upkeep.archive.source import ArchiveSource, registered_archives

app = typer.Typer(help="Manage versioned read models: rebuild, verify, cut over and roll back.", no_args_is_help=True)

ProjectionArgument = Annotated[
    str, typer.Argument(metavar="APP", help="module:attribute of a Projection, for instance shop.views:orders_v2.")
]
DeliverySetOption = Annotated[
    str,
    typer.Option(
        "--delivery-set",
        metavar="V",
        help="Registered routing version (delivery set) that targets this projection version.",
    ),
]
PoisonOption = Annotated[OnPoison, typer.Option("--on-poison", help="What to do if the handler rejects an event.")]
PART: Final = "projection"
_VERSIONS: Final = (
    "projection_name",
    "projection_version",
    "state",
    "is_current",
    "is_fed",
    "applied_count",
    "open_gaps",
    "stalled_event_id",
    "stalled_reason",
)


@app.command("list")
def list_(
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """List all projection versions in this database."""
    with _connected(_database(consumer, dsn, config)) as connection:
        rows = projections.versions(connection)
    headings = ("projection", "version", "state", "current", "followed", "applied", "gaps", "stalled at", "reason")
    document = [dict(zip(_VERSIONS, row, strict=True)) for row in rows]
    Output(as_json=as_json).emit(document, Table(headings, rows))
    return ExitCode.DONE


@app.command()
def register(
    projection: ProjectionArgument,
    actor: ActorOption = None,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Register a version and create its tables.

    A projection's first version becomes active immediately.
    """
    found = load_projection(projection)
    with _connected(_database(consumer, dsn, config)) as connection:
        state = found.register(connection, actor=actor_name(actor))
    _emit(Output(as_json=as_json), found, state=state)
    return ExitCode.DONE


@app.command()
def rebuild(
    projection: ProjectionArgument,
    workers: Annotated[int, typer.Option("--workers", help="Parallel workers, one connection each.")] = 2,
    batch: Annotated[int, typer.Option("--batch", help="Maximum events per transaction.")] = BATCH_DEFAULT,
    rate: Annotated[
        float | None, typer.Option("--rate", help="Maximum events per second; by default no limit.")
    ] = None,
    on_poison: PoisonOption = OnPoison.STOP,
    places: Annotated[
        list[str] | None,
        typer.Option("--archive", metavar="URL", help="Also read this archive, or all archives in this directory."),
    ] = None,
    registered: Annotated[
        bool, typer.Option("--archives", help="Also read every completed archive recorded in this database.")
    ] = False,
    actor: ActorOption = None,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Apply all events that a version is missing, resuming any earlier rebuild."""
    found = load_projection(projection)
    database = _database(consumer, dsn, config)
    archives = [Archive(place) for url in places or () for place in places_at(open_place(url))]
    if registered:
        with _connected(database) as connection:
            archives += registered_archives(connection)
    sources = [ArchiveSource(archives)] if archives else []
    settings = RebuildSettings(
        workers=workers,
        batch=batch,
        rate=rate,
        on_poison=on_poison,
        role=database.role,
        behind_pooler=database.behind_pooler,
    )
    output = Output(as_json=as_json)
    with stopping() as stop, output.progress(f"building {found.target.name} {found.target.version}", 0) as advance:
        display = _ProgressDisplay(advance)
        run = Rebuild(found, dsn_of(database), actor=actor_name(actor), sources=sources, settings=settings, stop=stop)
        report = run.run(display)
        interrupted = stop.is_set()
    _emit(output, found, **asdict(report))
    if interrupted:
        return ExitCode.INTERRUPTED
    return ExitCode.DONE if report.is_complete else ExitCode.PARTIAL


@app.command()
def follow(
    projection: ProjectionArgument,
    on_poison: PoisonOption = OnPoison.STOP,
    actor: ActorOption = None,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Keep a version up to date with events that are not routed to it.

    Runs until interrupted or until a cutover begins.
    """
    found = load_projection(projection)
    database = _database(consumer, dsn, config)
    with (
        stopping() as stop,
        open_sync_pool(
            dsn_of(database), part=PART, size_max=1, role=database.role, behind_pooler=database.behind_pooler
        ) as pool,
    ):
        with pool.connection() as connection:
            token = projection_feed.claim(connection, target=found.target, actor=actor_name(actor))
        Feed(found, pool, token, on_poison=on_poison).run(stop)
    _emit(Output(as_json=as_json), found, state="no longer followed")
    return ExitCode.DONE


@app.command()
def prove(
    projection: ProjectionArgument,
    rehash: Annotated[
        bool, typer.Option("--rehash", help="Also recompute the digest of every event and receipt.")
    ] = False,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Verify that a version has applied every source event, and store the result.

    Reads one snapshot and exits with 7 if the version is incomplete. Requires the role seapost_verifier.
    """
    found = load_projection(projection)
    with _connected(_database(consumer, dsn, config)) as connection:
        proof = completeness.prove(connection, found, rehash=rehash)
    shown = {name: value for name, value in proof.document.items() if isinstance(value, int | str)}
    Output(as_json=as_json).emit(proof.document, Fields(shown))
    return ExitCode.DONE if proof.is_complete else ExitCode.CHECK_FAILED


@app.command()
def status(
    projection: ProjectionArgument,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Check whether the last result of `projection prove` is still current.

    Exits with 7 unless the result is current and the version is complete.
    """
    found = load_projection(projection)
    with _connected(_database(consumer, dsn, config)) as connection:
        answer = completeness.compare(connection, found)
    Output(as_json=as_json).emit(asdict(answer), Fields(asdict(answer)))
    is_verified = (answer.snapshot_currency, answer.completeness) == ("verified_current", completeness.COMPLETE)
    return ExitCode.DONE if is_verified else ExitCode.CHECK_FAILED


@app.command()
def cutover(
    projection: ProjectionArgument,
    delivery_set: DeliverySetOption,
    rollback_days: Annotated[
        float, typer.Option("--rollback-days", help="Length of the rollback window, in days.")
    ] = 7.0,
    producers: Annotated[
        list[str] | None,
        typer.Option(
            "--producer",
            metavar="NAME",
            help="Producer with its own database that activates the delivery set afterwards; may be repeated.",
        ),
    ] = None,
    rest_max: Annotated[
        int, typer.Option("--lag-max", "--rest-max", help="Maximum initial lag of the version, in events.")
    ] = 10_000,
    actor: ActorOption = None,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Atomically move readers and new events to a version.

    An interrupted cutover resumes when run again.
    """
    found = load_projection(projection)
    settings = CutoverSettings(
        rest_max=rest_max, rollback=timedelta(days=rollback_days), producers=tuple(producers or ())
    )
    output = Output(as_json=as_json)
    _cutover(found, delivery_set, settings, actor, _database(consumer, dsn, config)).run(output.note)
    _emit(output, found, state="active")
    return ExitCode.DONE


@app.command()
def rollback(
    projection: ProjectionArgument,
    delivery_set: DeliverySetOption,
    actor: ActorOption = None,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Cut over to the previous version during its rollback window.

    Requires a new delivery set that routes to that version.
    """
    return cutover(projection, delivery_set, actor=actor, consumer=consumer, dsn=dsn, config=config, as_json=as_json)


@app.command()
def abandon(
    projection: ProjectionArgument,
    delivery_set: DeliverySetOption,
    actor: ActorOption = None,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Cancel a cutover that has not yet changed the active version."""
    found = load_projection(projection)
    _cutover(found, delivery_set, CutoverSettings(), actor, _database(consumer, dsn, config)).abandon()
    _emit(Output(as_json=as_json), found, state="not switched")
    return ExitCode.DONE


@app.command()
def activated(
    projection: ProjectionArgument,
    producer: Annotated[
        str, typer.Option("--producer", metavar="NAME", help="Producer that activated the delivery set.")
    ],
    actor: ActorOption = None,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Record that another producer has activated the cutover's delivery set.

    The cutover finishes when the last producer is recorded.
    """
    found = load_projection(projection)
    with _connected(_database(consumer, dsn, config)) as connection, connection.transaction():
        name = found.target.name
        running = projection_cutover.under_way(connection, name=name)
        if running is not None:
            projection_cutover.activated(connection, name=name, token=running.token, producer=producer)
            finish_if_followed(connection, name, actor=actor_name(actor))
    _emit(Output(as_json=as_json), found, activated=producer)
    return ExitCode.DONE if running is not None else ExitCode.NOT_FOUND


@app.command()
def retire(
    projection: ProjectionArgument,
    confirmed_by: Annotated[
        str,
        typer.Option(
            "--confirmed-by", metavar="WHO", help="Who confirmed that no producer still routes to this version."
        ),
    ],
    actor: ActorOption = None,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Permanently retire an unused version; it can no longer be rolled back to."""
    found = load_projection(projection)
    with _connected(_database(consumer, dsn, config)) as connection:
        projection_cutover.retire(connection, target=found.target, confirmed=confirmed_by, actor=actor_name(actor))
    _emit(Output(as_json=as_json), found, state="retired")
    return ExitCode.DONE


class _ProgressDisplay:
    """Advances a progress bar during a rebuild."""

    def __init__(self, bar: Bar) -> None:
        self._bar = bar
        self._done = 0

    def __call__(self, progress: Progress) -> None:
        """Update the bar."""
        self._bar.total(progress.expected)
        self._bar(progress.done - self._done)
        self._done = progress.done


def _cutover(
    projection: Projection,
    delivery_set: str,
    settings: CutoverSettings,
    actor: str | None,
    database: DatabaseSettings,
) -> Cutover:
    with _connected(database) as connection:
        digest = projection_cutover.definition_digest(connection, delivery_set_version=delivery_set)
    if digest is None:
        raise UnknownDeliverySet(
            f"Delivery set {delivery_set} is not registered here; run `seapost routes apply --register-only`."
        )
    return Cutover(
        projection,
        dsn_of(database),
        delivery_set_version=delivery_set,
        definition_digest=digest,
        actor=actor_name(actor),
        settings=replace(settings, behind_pooler=database.behind_pooler),
    )


def _emit(output: Output, projection: Projection, **values: object) -> None:
    document = {"projection": projection.target.name, "version": projection.target.version, **values}
    output.emit(document, Fields(document))


def _database(consumer: bool, dsn: str | None, config: Path | None) -> DatabaseSettings:
    section = "consumer" if consumer else "database"
    settings = load_settings(file=config, flags={(section, "dsn"): dsn})
    return settings.consumer if consumer else settings.database


@contextmanager
def _connected(database: DatabaseSettings) -> Generator[psycopg.Connection[Any]]:
    """One session for a long-running command."""
    options = SessionOptions(database.timeouts, database.role, database.behind_pooler, pin_search_path=False)
    with connect(part_dsn(dsn_of(database), PART), options, autocommit=True) as connection:
        yield connection
