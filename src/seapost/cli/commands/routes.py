"""`seapost routes`: shows, compares and applies an application's routes (SET-*)."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from dataclasses import asdict
from pathlib import Path
from typing import Annotated

import psycopg
import typer

from seapost.contracts.delivery_set import DeliverySetDefinition, DeliverySetMember
from seapost.model.errors import InvalidSetting, NoActiveDeliverySet, SeapostError, UnknownDeliverySet
from seapost.outbox import routes as registry
from seapost.outbox.application import Application
from seapost.outbox.routes import RoutePlan
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import (
    ActorOption,
    AppArgument,
    ConfigOption,
    ConsumerOption,
    DsnOption,
    JsonOption,
    actor_name,
)
from seapost.runtime.cli.output import Fields, Output, Table
from seapost.runtime.databases import acting, looking
from seapost.runtime.settings import DatabaseSettings, Settings, load_settings
from seapost.runtime.user_code import load_application
from seapost.store import delivery_set as store
from seapost.telemetry.metrics import release

app = typer.Typer(
    help="Manage delivery sets, the versioned tables that route events to destinations.", no_args_is_help=True
)


VersionOption = Annotated[
    str | None,
    typer.Option(
        "--version",
        metavar="V",
        help="Delivery set version, the same in every database; by default this database's next number.",
    ),
]
ExclusiveOption = Annotated[
    bool, typer.Option("--exclusive", help="Remove the routes of all other applications in the database.")
]


@app.command()
def plan(
    application: AppArgument,
    version: VersionOption = None,
    consumer: ConsumerOption = False,
    check: Annotated[
        bool, typer.Option("--check", help="Exit with 7 if there are changes to apply, breaking changes or renames.")
    ] = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
    exclusive: ExclusiveOption = False,
) -> ExitCode:
    """Show what `apply` would change, without applying it."""
    routed = load_application(application)
    section, settings = _settings(consumer, dsn, config)

    async def look() -> RoutePlan:
        async with looking(_database(settings, section), section) as connection:
            return await registry.plan(connection, routed, version=version, exclusive=exclusive)

    found = asyncio.run(look())
    unchecked = [f"{kind}: not checked; its JSON Schema is unrecorded or unavailable" for kind, _ in found.unchecked]
    Output(as_json=as_json).emit(_plan_document(found), *_plan_blocks(found), *_breaking(found), *unchecked)
    return ExitCode.CHECK_FAILED if check and (found.changes or found.breaking or found.renames) else ExitCode.DONE


@app.command()
def apply(
    application: AppArgument,
    register_only: Annotated[
        bool, typer.Option("--register-only", help="Register the delivery set without activating it.")
    ] = False,
    consumer: Annotated[
        bool,
        typer.Option(
            "--consumer",
            help="Register in the \\[consumer] database, or --dsn, without activating. Do this before events use the "
            "delivery set. The version comes from --version, or else from \\[database].",
        ),
    ] = False,
    version: Annotated[
        str | None, typer.Option("--version", metavar="V", help="Version to register under; by default the next one.")
    ] = None,
    source_release: Annotated[
        str | None,
        typer.Option("--source-release", metavar="TEXT", help="Application version to record with the routes."),
    ] = None,
    actor: ActorOption = None,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
    exclusive: ExclusiveOption = False,
    accept_breaking: Annotated[
        bool, typer.Option("--accept-breaking", help="Accept breaking changes and renames, and stop reporting them.")
    ] = False,
) -> ExitCode:
    """Register the declared routes as a delivery set and activate it for new events."""
    routed = load_application(application)
    settings = _consumer_settings(dsn, config, version) if consumer else _settings(consumer, dsn, config)[1]
    output = Output(as_json=as_json)
    source, operator = source_release or f"{routed.name}, seapost {release()}", actor_name(actor)
    activating = not (register_only or consumer)

    async def act() -> RoutePlan | DeliverySetDefinition:
        if consumer:
            return await _register_at_consumer(settings, routed, version, exclusive=exclusive, entry=(source, operator))
        async with acting(settings.database) as connection:
            return await registry.deploy(
                connection,
                routed,
                source_release=source,
                actor=operator,
                version=version,
                activate=activating,
                exclusive=exclusive,
                accept_breaking=accept_breaking,
            )

    with output.progress("waiting for appends in flight" if activating else "registering"):
        done = asyncio.run(act())
    _report(output, done, activating=activating, accepted=accept_breaking and activating)
    return ExitCode.DONE


def _consumer_settings(dsn: str | None, config: Path | None, version: str | None) -> Settings:
    """`--dsn` names the consumer's database, unless the producer's is needed and is the only one not configured."""
    settings = load_settings(file=config)
    if version is not None or settings.database.dsn or settings.database.embedded:
        return load_settings(file=config, flags={("consumer", "dsn"): dsn})
    if dsn and (settings.consumer.dsn or settings.consumer.embedded):
        return load_settings(file=config, flags={("database", "dsn"): dsn})
    raise InvalidSetting("database.dsn: must name the producer's database; set SEAPOST_DATABASE_DSN or pass --version.")


async def _register_at_consumer(
    settings: Settings, routed: Application, version: str | None, *, exclusive: bool, entry: tuple[str, str]
) -> RoutePlan | DeliverySetDefinition:
    """With a version, the producer's database is optional, so there is no plan."""
    found = None
    if version is None:
        async with looking(settings.database) as connection:
            found = await registry.plan(connection, routed, exclusive=exclusive)
        definitions = [found.definition]
    else:
        definitions = [routed.definition(version)]  # always registered: [database] may belong to another producer
        if (actual := await _producer_definition(settings, routed, version, exclusive=exclusive)) is None:
            typer.echo(
                f"note: the producer's database was not read; this assumes that {routed.name} is its only application",
                err=True,
            )
        elif actual not in definitions:
            definitions.insert(0, actual)
    async with acting(settings.consumer, "consumer") as connection, connection.transaction():
        for one in definitions:
            await registry.register_at_consumer(connection, one, source_release=entry[0], actor=entry[1])
    return found or definitions[0]


async def _producer_definition(
    settings: Settings, routed: Application, version: str, *, exclusive: bool
) -> DeliverySetDefinition | None:
    """The producer's delivery set of this version, stored or planned; None without access to its database."""
    if settings.is_one_database or not (settings.database.dsn or settings.database.embedded):
        return None
    try:
        async with looking(settings.database) as connection:
            for one in await store.versions(connection):
                if one.delivery_set_version == version:
                    return DeliverySetDefinition.from_candidate(one.candidate)
            return (await registry.plan(connection, routed, version=version, exclusive=exclusive)).definition
    except (psycopg.Error, SeapostError):
        return None


def _report(output: Output, done: RoutePlan | DeliverySetDefinition, *, activating: bool, accepted: bool) -> None:
    found, definition = (done, done.definition) if isinstance(done, RoutePlan) else (None, done)
    name = definition.delivery_set_version
    activated = activating and found is not None and found.active_version != name
    lines = [_summary(name, activated=activated, activating=activating)]
    if found is not None:
        lines += _setting_changes(found) if activating else []
        lines += [*_removals(found), *found.warnings, *_breaking(found, accepted=accepted)]
    output.emit(
        {
            **(_plan_document(found) if found else {}),
            "deliverySetVersion": name,
            "deliverySetDefinitionDigest": definition.delivery_set_definition_digest,
            "registered": True,
            "activated": activated,
        },
        *lines,
    )


def _summary(name: str, *, activated: bool, activating: bool) -> str:
    """What `apply` did about the delivery set."""
    if activated:
        return f"activated delivery set {name}"
    return f"delivery set {name} is already active" if activating else f"registered delivery set {name}, not activated"


@app.command()
def show(
    application: Annotated[
        str | None,
        typer.Argument(metavar="[APP]", help="module:attribute of an Application; omit to read the database."),
    ] = None,
    version: Annotated[
        str | None, typer.Option("--version", metavar="V", help="A registered version; by default the active one.")
    ] = None,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Show an application's declared routes or, without APP, a registered delivery set."""
    output = Output(as_json=as_json)
    if application is not None:
        return _show_declared(output, load_application(application))
    section, settings = _settings(consumer, dsn, config)

    async def look() -> list[store.RegisteredVersion]:
        async with looking(_database(settings, section), section) as connection:
            return await store.versions(connection) + await store.copies(connection)

    versions = asyncio.run(look())
    chosen = _choose(versions, version)
    definition = DeliverySetDefinition.from_candidate(chosen.candidate)
    known = [
        {
            "deliverySetVersion": one.delivery_set_version,
            "status": one.status,
            "registeredAt": one.registered_at,
            "activatedAt": one.activated_at,
            "sourceRelease": one.source_release,
            "deliverySetDefinitionDigest": one.definition_digest,
        }
        for one in versions
    ]
    output.emit(
        {"versions": known, "definition": definition.to_json()},
        Table(
            ("version", "status", "registered", "activated", "source release"),
            [
                (one.delivery_set_version, one.status, one.registered_at, one.activated_at, one.source_release)
                for one in versions
            ],
        ),
        "",
        _members(definition.members, f"delivery set {chosen.delivery_set_version}"),
    )
    return ExitCode.DONE


def _show_declared(output: Output, application: Application) -> ExitCode:
    members = list(application)
    output.emit(
        {"application": application.name, "members": [member.to_json() for member in members]},
        _members(members, f"declared by {application.name}"),
    )
    return ExitCode.DONE


def _choose(versions: list[store.RegisteredVersion], wanted: str | None) -> store.RegisteredVersion:
    for one in versions:
        if (one.status == "active") if wanted is None else (one.delivery_set_version == wanted):
            return one
    if wanted is None:
        raise NoActiveDeliverySet
    raise UnknownDeliverySet(f"There is no delivery set {wanted} in this database.")


def _settings(consumer: bool, dsn: str | None, config: Path | None) -> tuple[str, Settings]:
    section = "consumer" if consumer else "database"
    return section, load_settings(file=config, flags={(section, "dsn"): dsn})


def _database(settings: Settings, section: str) -> DatabaseSettings:
    return settings.consumer if section == "consumer" else settings.database


def _plan_document(found: RoutePlan) -> dict[str, object]:
    return {
        "changes": found.changes,
        "activeVersion": found.active_version,
        "deliverySetVersion": found.definition.delivery_set_version,
        "deliverySetDefinitionDigest": found.definition.delivery_set_definition_digest,
        "added": [member.to_json() for member in found.added],
        "removed": [member.to_json() for member in found.removed],
        "eventsAdded": [list(pair) for pair in found.events_added],
        "eventsRemoved": [list(pair) for pair in found.events_removed],
        "kept": [member.to_json() for member in found.kept],
        "warnings": found.warnings,
        "renames": [asdict(one) for one in found.renames],
        "unchecked": [list(pair) for pair in found.unchecked],
        "breaking": [
            {
                "eventType": one.event_type,
                "eventSchemaVersion": one.schema_version,
                "pointer": one.pointer,
                "problem": one.problem,
            }
            for one in found.breaking
        ],
        "ordered": dict(found.ordered),
        "fairLanes": {name: {"from": before, "to": after} for name, (before, after) in found.fair_lanes.items()},
    }


def _plan_blocks(found: RoutePlan) -> list[Fields | str | Table]:
    if not found.changes:
        return [f"delivery set {found.active_version} matches the declared routes", *found.warnings]
    rows = [("+", *_row(member)) for member in found.added] + [("-", *_row(member)) for member in found.removed]
    version, active = found.definition.delivery_set_version, found.active_version
    blocks: list[Fields | str | Table] = (
        [] if version == active else [f"delivery set {version} would replace {active or 'none'}"]
    )
    if rows:
        blocks.append(Table(("", *_COLUMNS), rows))
    blocks += [f"+ event {kind}, schema version {version}" for kind, version in found.events_added]
    blocks += [f"- event {kind}, schema version {version}" for kind, version in found.events_removed]
    return [*blocks, *_setting_changes(found), *found.warnings]


def _removals(found: RoutePlan) -> list[str]:
    """One line for each route or event that the new delivery set lacks."""
    changed = {member.key()[:3] for member in found.added}
    return [
        f"{'~' if one.key()[:3] in changed else '-'} route {one.event_type}, "
        f"schema version {one.event_schema_version}, to {one.destination}"
        for one in found.removed
    ] + [f"- event {kind}, schema version {version}" for kind, version in found.events_removed]


def _breaking(found: RoutePlan, *, accepted: bool = False) -> list[str]:
    lines = [f"{'accepted ' if accepted else ''}breaking change: {change}" for change in found.breaking]
    if lines and not accepted:
        lines.append("give the event a new version, or run `seapost routes apply` with --accept-breaking")
    return lines


def _setting_changes(found: RoutePlan) -> list[str]:
    """A line for each declared destination setting that differs."""
    lanes = [f"fair_lanes of {name}: from {before} to {after}" for name, (before, after) in found.fair_lanes.items()]
    return lanes + [f"ordering of {name}: {'on' if ordered else 'off'}" for name, ordered in found.ordered.items()]


_COLUMNS = ("event type", "schema", "destination", "consumer", "receipt", "mandatory")


def _row(member: DeliverySetMember) -> tuple[object, ...]:
    return (
        member.event_type,
        member.event_schema_version,
        member.destination,
        member.consumer_name,
        f"{member.expected_receipt_type}@{member.expected_receipt_schema_version}",
        member.mandatory,
    )


def _members(members: Iterable[DeliverySetMember], title: str) -> Table:
    return Table(_COLUMNS, [_row(member) for member in members], title)
