"""`seapost routes`: shows, compares and applies an application's routes (SET-*)."""

import asyncio
from pathlib import Path
from typing import Annotated, Final

import psycopg
import typer

from seapost.cli.route_plans import (
    breaking_changes,
    members_table,
    plan_blocks,
    plan_document,
    removals,
    setting_changes,
    summary,
)
from seapost.contracts.delivery_set import DeliverySetDefinition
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
from seapost.runtime.cli.output import Output, Table
from seapost.runtime.databases import acting, looking
from seapost.runtime.deployment.routes import log_activation, readers_of
from seapost.runtime.lifecycle.user_code import load_application
from seapost.runtime.settings import DatabaseSettings, Settings, load_settings
from seapost.store import delivery_set as store
from seapost.telemetry.metrics import release

app = typer.Typer(
    help="Manage delivery sets, the versioned tables that route events to destinations.", no_args_is_help=True
)


_NOT_THE_PRODUCER: Final = (
    "nothing registered: only one database is configured, and these routes were never applied to it. If it is the "
    "producer's, apply them without --consumer. If it is the consumer's, its inboxes obtain them from the dispatcher; "
    "to register them anyway, pass the producer's --version."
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
            return await registry.plan(
                connection, routed, version=version, exclusive=exclusive, readers=readers_of(settings)
            )

    found = asyncio.run(look())
    unchecked = [f"{kind}: not checked; its JSON Schema is unrecorded or unavailable" for kind, _ in found.unchecked]
    Output(as_json=as_json).emit(plan_document(found), *plan_blocks(found), *breaking_changes(found), *unchecked)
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
            help="Register in the \\[consumer] database, or --dsn, for an inbox with require_registration or of an "
            "earlier release. The version comes from --version, or else from \\[database].",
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

    async def act() -> RoutePlan | DeliverySetDefinition | None:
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
                readers=readers_of(settings),
            )

    with output.progress("waiting for appends in flight" if activating else "registering"):
        done = asyncio.run(act())
    if done is None:
        output.emit({"registered": False, "activated": False, "reason": _NOT_THE_PRODUCER}, _NOT_THE_PRODUCER)
        return ExitCode.DONE
    if activating and isinstance(done, RoutePlan):
        log_activation(done)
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
) -> RoutePlan | DeliverySetDefinition | None:
    """With a version, the producer's database is optional, so there is no plan. None if the version is unknown."""
    found = None
    if version is None:
        async with looking(settings.database) as connection:
            found = await registry.plan(connection, routed, exclusive=exclusive)
            migrated = await registry.plan(connection, routed, exclusive=exclusive, keep_in_use=True)
            declared = await store.declarations(connection)
        # A consumer's database may have an active delivery set of its own, for the events that it produces.
        if settings.is_one_database and (found.active_version is None or (declared and routed.name not in declared)):
            return None
        definitions = [found.definition, migrated.definition]  # they differ if there are old types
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
    except psycopg.Error, SeapostError:
        return None


def _report(output: Output, done: RoutePlan | DeliverySetDefinition, *, activating: bool, accepted: bool) -> None:
    found, definition = (done, done.definition) if isinstance(done, RoutePlan) else (None, done)
    name = definition.delivery_set_version
    activated = activating and found is not None and found.active_version != name
    lines = [summary(name, activated=activated, activating=activating)]
    if found is not None:
        lines += setting_changes(found) if activating else []
        lines += [*removals(found), *found.warnings, *breaking_changes(found, accepted=accepted)]
    output.emit(
        {
            **(plan_document(found) if found else {}),
            "deliverySetVersion": name,
            "deliverySetDefinitionDigest": definition.delivery_set_definition_digest,
            "registered": True,
            "activated": activated,
        },
        *lines,
    )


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
        members_table(definition.members, f"delivery set {chosen.delivery_set_version}"),
    )
    return ExitCode.DONE


def _show_declared(output: Output, application: Application) -> ExitCode:
    members = list(application)
    output.emit(
        {"application": application.name, "members": [member.to_json() for member in members]},
        members_table(members, f"declared by {application.name}"),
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
