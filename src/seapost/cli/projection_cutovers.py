"""`seapost projection cutover`, `rollback` and `abandon`."""

import asyncio
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Annotated, Final
from uuid import uuid4

import psycopg
import typer

from seapost.cli.projection_producers import (
    LocalOption,
    ProjectionArgument,
    connected,
    database_of,
    producers_of,
    refuse_deleting,
    retire_deliveries,
)
from seapost.model.delivery_set import ProjectionTarget
from seapost.model.errors import NotReady, SeapostError, UnknownDeliverySet
from seapost.model.redelivery import Selection
from seapost.model.route_difference import SKIP_CASE
from seapost.projections.batch_reader import refusing_poison
from seapost.projections.cutover import Cutover, CutoverSettings
from seapost.projections.projection import Projection
from seapost.projections.rebuild import RebuildProgress, RebuildSettings
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import ActorOption, ConfigOption, ConsumerOption, DsnOption, JsonOption, actor_name
from seapost.runtime.cli.output import Bar, Fields, Output
from seapost.runtime.databases import dsn_of
from seapost.runtime.lifecycle.user_code import load_projection
from seapost.runtime.operator.client import Operator
from seapost.runtime.settings import DatabaseSettings, Settings, load_settings
from seapost.runtime.signals import stopping
from seapost.store import projection_cutover, projection_routes, route_differences
from seapost.upkeep.new_version import NewVersion
from seapost.upkeep.producers import Producers

ROLLBACK_DAYS_MAX: Final = 366
_NOT_MOVED: Final = (
    "The routes of {} were not changed. Apply them, and then run `seapost projection rebuild`: until then, events of "
    "a type that only this version handles are not delivered."
)

DeliverySetOption = Annotated[
    str | None,
    typer.Option(
        "--delivery-set",
        metavar="V",
        help="Only switch a version that is already built, and activate this registered delivery set here.",
    ),
]
ProducerOption = Annotated[
    list[str] | None,
    typer.Option(
        "--producer",
        metavar="NAME",
        help="Producer with its own database whose routes you apply afterwards; may be repeated.",
    ),
]
WorkersOption = Annotated[
    int, typer.Option("--workers", help="Parallel workers; several keep only each aggregate's order.")
]
RateOption = Annotated[float | None, typer.Option("--rate", help="Maximum events per second; by default no limit.")]


def cutover(
    projection: ProjectionArgument,
    delivery_set: DeliverySetOption = None,
    rollback_days: Annotated[
        float, typer.Option("--rollback-days", help="Length of the rollback period, in days.")
    ] = 7.0,
    producers: ProducerOption = None,
    rest_max: Annotated[
        int, typer.Option("--lag-max", "--rest-max", help="Maximum initial lag of the version, in events.")
    ] = 10_000,
    workers: WorkersOption = 1,
    rate: RateOption = None,
    local: LocalOption = False,
    actor: ActorOption = None,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Register, rebuild and prove a version, then atomically move readers and new events to it.

    Also sets up a first version, with the stored events, and moves the routes of the producers that the settings name.
    If it is refused, the active version goes on. An interrupted cutover resumes when run again.
    """
    if not 0 <= rollback_days <= ROLLBACK_DAYS_MAX:
        raise typer.BadParameter(f"must be 0 to {ROLLBACK_DAYS_MAX}", param_hint="--rollback-days")
    if delivery_set is not None and (workers != 1 or rate is not None):
        raise typer.BadParameter("does not rebuild, so it takes no --workers or --rate", param_hint="--delivery-set")
    found, output = load_projection(projection), Output(as_json=as_json)
    database = database_of(consumer, dsn, config)
    others = producers_of(consumer=consumer, dsn=dsn, config=config, local=local)
    settings = CutoverSettings(
        rest_max=rest_max,
        rollback=timedelta(days=rollback_days),
        producers=tuple(producers or ()),
        behind_pooler=database.behind_pooler,
        gather=others.gather,
    )
    if delivery_set is not None:
        with refusing_poison(found):
            _with_delivery_set(found, delivery_set, settings, actor, database).run(output.note)
    else:
        is_ambiguous = not (consumer or dsn or load_settings(file=config).is_one_database)
        _check_first(found, database, others, is_ambiguous=is_ambiguous)
        rebuild = RebuildSettings(workers=workers, rate=rate, role=database.role, behind_pooler=database.behind_pooler)
        with stopping() as stop, output.progress(f"building {found.target.name} {found.target.version}", 0) as bar:
            is_active = NewVersion(
                found,
                partial(connected, database),
                dsn_of(database),
                actor=actor_name(actor),
                tell=output.note,
                producers=others,
                cutover=settings,
                rebuild=rebuild,
                progress=ProgressDisplay(bar),
                stop=stop,
            ).run()
        if not is_active:
            emit(output, found, state="interrupted")
            return ExitCode.INTERRUPTED
        if consumer and not local:
            _settle_missed(found, load_settings(file=config, flags={("consumer", "dsn"): dsn}), actor, output)
    emit(output, found, state="active")
    if delivery_set is not None and others.databases:
        output.note(_NOT_MOVED.format(", ".join(others.databases)))
    _warn_of_untraced(found, database, others, settings.producers, output)
    return ExitCode.DONE


def _check_first(projection: Projection, database: DatabaseSettings, others: Producers, *, is_ambiguous: bool) -> None:
    """A forgotten `--consumer` must not set up the projection in the outbox's database."""
    with connected(database) as connection:
        if projection_cutover.current(connection, name=projection.target.name) is not None:
            return
    if is_ambiguous:
        raise NotReady(
            f"No version of {projection.target.name} is registered in this database. If it belongs in the consumer's, "
            "pass --consumer. Otherwise run `seapost projection register` first."
        )
    refuse_deleting(others, projection)


def _settle_missed(projection: Projection, settings: Settings, actor: str | None, output: Output) -> None:
    """End the outbox's notices of missed events that the version has fetched: it cannot see the consumer's receipts."""
    if settings.is_one_database or not (settings.database.dsn or settings.database.embedded):
        return
    operator, destination = Operator(settings=settings, actor=actor), projection.inbox.destination

    async def settle() -> None:
        async with operator.readers.connection() as reading:
            missed = [one for one in await route_differences.missed(reading) if one.destination == destination]
        if types := {one.event_type for one in missed if (one.event_type, one.schema_version) in projection.pairs}:
            nothing = Selection(destination=destination, event_types=list(types), since=datetime.now(UTC), missed=True)
            preview = await operator.redelivery.preview("replay", nothing)
            await operator.redelivery.run(preview, key=str(uuid4()), case=SKIP_CASE)

    try:
        asyncio.run(settle())
    except psycopg.errors.InvalidSchemaName:
        return  # the application's database has no outbox
    except (psycopg.Error, SeapostError) as error:  # the cutover is done, so this cannot fail it
        output.note(f"`seapost status` may still print a replay ({type(error).__name__}). It is safe to run.")


def _warn_of_untraced(
    projection: Projection, database: DatabaseSettings, others: Producers, announced: Sequence[str], output: Output
) -> None:
    """Name the producers of accepted events that no named database has. The cutover is done, so this cannot fail it."""
    try:
        with connected(database) as connection:
            untraced = others.origins(connection, projection).untraced
    except (psycopg.Error, SeapostError) as error:
        output.note(f"Could not check for producers that the settings do not name ({type(error).__name__}).")
        return
    for name in sorted(set(untraced) - set(announced)):
        output.note(
            f"The producer {name} has delivered events here that no database in the settings has. If they are from "
            "another database, its routes were not moved, and this version has only the events that "
            "it delivered: add it to `maintenance.producer_dsns` and run this again, or apply its routes yourself "
            "while both versions are served. If a restore lost them, this version has them all the same: run "
            "`seapost destination reconcile`, then `seapost projection prove`."
        )


def rollback(
    projection: ProjectionArgument,
    delivery_set: DeliverySetOption = None,
    producers: ProducerOption = None,
    local: LocalOption = False,
    actor: ActorOption = None,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Cut over to the previous version, until it is retired.

    Also retires the failing deliveries to the other versions.
    """
    code = cutover(
        projection,
        delivery_set,
        producers=producers,
        local=local,
        actor=actor,
        consumer=consumer,
        dsn=dsn,
        config=config,
        as_json=as_json,
    )
    settings = load_settings(file=config, flags={("consumer" if consumer else "database", "dsn"): dsn})
    has_outbox = not consumer or settings.is_one_database or (settings.database.dsn and not local)
    if code is ExitCode.DONE and has_outbox and delivery_set is None:
        operator, output = Operator(settings=settings, actor=actor), Output(as_json=as_json)
        target = load_projection(projection).target
        try:
            asyncio.run(_retire_failing(operator, target, output))
        except (psycopg.Error, SeapostError) as error:  # readers have moved, so this cannot fail the rollback
            output.note(f"No deliveries to other versions were retired ({type(error).__name__}). See `seapost status`.")
    return code


async def _retire_failing(operator: Operator, active: ProjectionTarget, output: Output) -> None:
    """A faulty or removed version can never acknowledge these. Its follower or next cutover applies their events."""
    async with operator.readers.connection() as reading:
        failing = await projection_routes.failing(reading, active.name, active.version)
    for version in sorted({version for version, _ in failing}):
        with connected(operator.settings.database) as outbox:
            found = projection_routes.unfinished(outbox, ProjectionTarget(active.name, version))
        count = await retire_deliveries(operator, found, case="projection-rollback")
        output.note(f"retired {count} deliveries to version {version}, which readers no longer see")


def abandon(
    projection: ProjectionArgument,
    _delivery_set: Annotated[str | None, typer.Option("--delivery-set", hidden=True, help="Ignored.")] = None,
    actor: ActorOption = None,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Cancel a cutover that was killed before it changed the active version."""
    found, database = load_projection(projection), database_of(consumer, dsn, config)
    settings = CutoverSettings(behind_pooler=database.behind_pooler)
    Cutover(found, dsn_of(database), actor=actor_name(actor), settings=settings).abandon()
    emit(Output(as_json=as_json), found, state="not switched")
    return ExitCode.DONE


def _with_delivery_set(
    projection: Projection, version: str, settings: CutoverSettings, actor: str | None, database: DatabaseSettings
) -> Cutover:
    with connected(database) as connection:
        digest = projection_cutover.definition_digest(connection, delivery_set_version=version)
    if digest is None:
        raise UnknownDeliverySet(
            f"Delivery set {version} is not registered here; run `seapost routes apply --register-only`."
        )
    return Cutover(
        projection,
        dsn_of(database),
        delivery_set_version=version,
        definition_digest=digest,
        actor=actor_name(actor),
        settings=settings,
    )


class ProgressDisplay:
    """Advances a progress bar during a rebuild."""

    def __init__(self, bar: Bar) -> None:
        self._bar = bar
        self._done = 0

    def __call__(self, progress: RebuildProgress) -> None:
        """Update the bar."""
        self._bar.total(progress.expected)
        self._bar(progress.done - self._done)
        self._done = progress.done


def emit(output: Output, projection: Projection, **values: object) -> None:
    """Print the result of a command."""
    document = {"projection": projection.target.name, "version": projection.target.version, **values}
    output.emit(document, Fields(document))
