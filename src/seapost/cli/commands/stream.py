"""`seapost stream`: shows what a subscriber is missing, and repairs it from the producer."""

import asyncio
from enum import StrEnum
from typing import Annotated, Final

import typer

from seapost.cli.commands.redelivery import AuthorizationOption
from seapost.cli.commands.start_redelivery import CaseOption, DryRunOption, SinceOption, UntilOption, YesOption, confirm
from seapost.model.errors import InvalidArgument, UnknownDelivery
from seapost.model.streams import SubscriptionStatus
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import (
    ActorOption,
    ConfigOption,
    DsnOption,
    JsonOption,
    actor_name,
)
from seapost.runtime.cli.output import Output, Table
from seapost.runtime.databases import Session, acting, looking
from seapost.runtime.settings import Settings, load_settings
from seapost.store import streams as store
from seapost.streams import republish as republishing

app = typer.Typer(help="Find and repair what a stream's broker has lost.", no_args_is_help=True)

LISTED_MAX: Final = 100


class StreamProblem(StrEnum):
    """What an operator can dismiss."""

    GAPS = "gaps"
    LATE = "late"
    ORDER = "order"
    FORKED = "forked"
    REJECTED = "rejected"
    MISSED = "missed"
    START = "start"
    RESTORED = "restored"
    SILENT = "silent"
    STOPPED = "stopped"
    DISAGREEMENT = "disagreement"


@app.command()
def status(
    stream: Annotated[
        str | None,
        typer.Argument(metavar="[STREAM]", help="Also list its first problems, and their keys."),
    ] = None,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Show the subscriptions of a subscriber's database. Exits with 7 unless each is `ok`."""
    settings = load_settings(file=config, flags={("database", "dsn"): dsn})

    async def read() -> tuple[list[SubscriptionStatus], dict[str, object], list[Table]]:
        async with looking(settings.database) as connection:
            found = [one for one in await store.subscriptions(connection) if stream in {None, one.stream}]
            return (found, *await _details(connection, stream)) if stream else (found, {}, [])

    found, details, tables = asyncio.run(read())
    expected = {stream} if stream else settings.subscriptions.keys()
    if (absent := sorted(expected - {one.stream for one in found})) or not found:
        raise UnknownDelivery(f"No subscription to {', '.join(absent) or 'a stream'} has started in this database.")
    names = (
        "stream",
        "state",
        "lag",
        "producers",
        "missing_events",
        "missing_manifests",
        "awaited",
        "held",
        "rejected",
    )
    headings = tuple(name.replace("_", " ") for name in names)
    Output(as_json=as_json).emit(
        {"subscriptions": [one.to_json() for one in found], **details},
        Table(headings, [[getattr(one, name) for name in names] for one in found]),
        *tables,
        *(f"{one.stream}: {one.advice}" for one in found if one.advice),
    )
    return ExitCode.DONE if all(one.state == "ok" for one in found) else ExitCode.CHECK_FAILED


async def _details(connection: Session, stream: str) -> tuple[dict[str, object], list[Table]]:
    missing = await store.missing_events(connection, stream, LISTED_MAX)
    rejected = [
        (one.reason, one.event_id, one.received_at, one.size, one.digest)
        for one in await store.rejections(connection, stream, LISTED_MAX)
    ]
    held = await store.held_keys(connection, stream, LISTED_MAX)
    keys = ("reason", "eventId", "receivedAt", "bytes", "sha256")
    document: dict[str, object] = {
        "missing": [{"eventId": event_id, "eventType": event_type} for event_id, event_type in missing],
        "rejected": [dict(zip(keys, row, strict=True)) for row in rejected],
        "keys": [dict(zip(("key", "reason", "releasedRevision", "held"), row, strict=True)) for row in held],
    }
    tables = (
        (("missing event", "type"), missing),
        (("key", "state", "released revision", "held"), held),
        (("rejected as", "event", "received", "bytes", "sha256"), rejected),
    )
    return document, [Table(headings, rows) for headings, rows in tables if rows]


@app.command()
def republish(
    destination: Annotated[
        str | None, typer.Argument(metavar="[DESTINATION]", help="Name of the destination; or pass --stream.")
    ] = None,
    stream: Annotated[
        str | None, typer.Option("--stream", metavar="NAME", help="Every destination that publishes to this stream.")
    ] = None,
    subscriber: Annotated[
        str | None, typer.Option("--subscriber", metavar="NAME", help="The one that needs them; all if omitted.")
    ] = None,
    since: SinceOption = None,
    until: UntilOption = None,
    case: CaseOption = None,
    dry_run: DryRunOption = False,
    yes: YesOption = False,
    authorization: AuthorizationOption = None,
    actor: ActorOption = None,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """At a producer, queue the events and manifests of a stream destination again, from the outbox or its archives.

    --since and --until refer to the time of publication. Subscribers ignore what they already have. Exits with 8 if
    something was left out. If it is interrupted, run it again.
    """
    if case is None and not dry_run:
        raise typer.BadParameter("--case is required unless you pass --dry-run.")
    if (destination is None) == (stream is None):
        raise typer.BadParameter("Pass either DESTINATION or --stream.")
    settings, output = load_settings(file=config, flags={("database", "dsn"): dsn}), Output(as_json=as_json)

    async def run(case: str | None) -> republishing.Republished:
        done = republishing.Republished()
        async with acting(settings.database) as connection:
            for name in [destination] if destination else await _publishers(connection, stream or "", settings):
                done = await republishing.republish(
                    connection,
                    name,
                    since=since,
                    until=until,
                    case=case,
                    actor=actor_name(actor),
                    authorization=authorization,
                    subscriber=subscriber,
                    done=done,
                )
        return done

    if not (yes or dry_run):
        audience = subscriber or "every subscriber, because --subscriber names none"
        confirm(output, f"Up to {asyncio.run(run(None)).events} events will be published again for {audience}.")
    with output.progress("republishing"):
        done = asyncio.run(run(None if dry_run else case))
    document = {"events": done.events, "manifests": done.manifests, "leftOut": dict(done.left_out)}
    output.emit(
        document | {"expiredAt": done.expired_at, "jobs": done.jobs, "dryRun": dry_run},
        f"Up to {done.events} events to queue."
        if dry_run
        else f"{done.events} events and {done.manifests} manifests queued.",
        *(f"{count} events left out: {reason}" for reason, count in done.left_out.items()),
        *([f"Manifests up to {done.expired_at.isoformat()} are beyond the horizon."] if done.expired_at else []),
    )
    return ExitCode.DONE if done.is_complete else ExitCode.PARTIAL


async def _publishers(connection: Session, stream: str, settings: Settings) -> list[str]:
    configured = [name for name, entry in settings.destinations.items() if entry.address.stream == stream]
    if names := await store.destinations(connection, stream, configured):
        return names
    raise InvalidArgument(f"No destination of this database publishes to {stream}. Run this at a producer.")


@app.command()
def dismiss(
    stream: Annotated[str, typer.Argument(metavar="STREAM", help="The stream's name.")],
    what: Annotated[StreamProblem, typer.Argument(metavar="WHAT", help="The problem to clear.")],
    case: Annotated[str, typer.Option("--case", metavar="ID", help="The incident or ticket.")],
    yes: YesOption = False,
    actor: ActorOption = None,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """At a subscriber, clear a problem that cannot be repaired. Recorded in the audit log.

    gaps gives up the missing events, and lets their keys continue without them. late skips the late events, and order
    delivers them out of order. forked lets a restored producer's keys continue. rejected deletes the rejected messages.
    missed lets new routes go without their history. start goes on from now although the first start was earlier.
    restored accepts that a restore of both sides may have lost events. silent stops expecting heartbeats from producers
    that are gone. stopped removes a subscription that has ended, with the events that it holds. disagreement forgets
    those of the disagreeing settings that no process runs.
    """
    settings, output = load_settings(file=config, flags={("database", "dsn"): dsn}), Output(as_json=as_json)

    async def run() -> int:
        async with acting(settings.database) as connection:
            return await store.dismiss(connection, stream, what.value, case=case, actor=actor_name(actor))

    if not yes:
        verb, state = ("delivers", "late") if what is StreamProblem.ORDER else ("dismisses", what.value)
        also = " It drops the events that the subscription holds." if what is StreamProblem.STOPPED else ""
        confirm(output, f"This {verb} all that `seapost stream status {stream}` reports as {state}.{also}")
    count = asyncio.run(run())
    output.emit({"stream": stream, "what": what.value, "dismissed": count}, f"{count} dismissed.")
    return ExitCode.DONE
