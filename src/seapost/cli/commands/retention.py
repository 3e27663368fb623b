"""`seapost retention`: let old facts leave the hot tables, partition by partition, and say what has to stay.

`plan` only looks. `apply` can be run by a timer and again after any failure; a second one steps aside.
"""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated, Any, Final
from uuid import UUID

import psycopg
import typer

from seapost.cli.databases import direct_dsn_of, dsn_of
from seapost.cli.exit_codes import ExitCode
from seapost.cli.options import (
    ActorOption,
    ConfigOption,
    ConsumerOption,
    DsnOption,
    JsonOption,
    LimitOption,
    actor_name,
)
from seapost.cli.output import Block, Output, Table
from seapost.cli.settings import load_settings
from seapost.database.pool import RoleTimeouts, part_dsn
from seapost.database.sessions import SessionOptions, connect
from seapost.model.errors import EventsStay
from seapost.store import retention as store
from seapost.store.retention import Held, SourceStatus
from seapost.upkeep.retention import SOURCES, Removal, Retention, RetentionSettings, plan

app = typer.Typer(
    help="Let old facts leave the hot tables, by partition and only with every proof; hold what must stay.",
    no_args_is_help=True,
)

PART: Final = "retention"

ReasonOption = Annotated[str, typer.Option("--reason", metavar="TEXT", help="Why; it is kept in the audit.")]
WaitOption = Annotated[
    float, typer.Option("--patience", min=0, max=86_400, help="Seconds to try again while somebody holds the tables.")
]


@app.command("plan")
def plan_(
    limit: LimitOption = 20,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Show what the next `apply` would do, how far it is behind, and what would stay and why. Changes nothing."""
    output = Output(as_json=as_json)
    with _connected(consumer, dsn, config) as connection, output.progress("looking at old events"):
        found = store.status(connection)
        decided = store.settings(connection)
        removals = [one for source in found if (one := plan(connection, source)) is not None]
    output.emit(
        {
            "settings": decided._asdict(),
            "sources": [_source(one) for one in found],
            "removals": [_removal(one, limit) for one in removals],
        },
        f"events are kept for {decided.keep_days} days, receipts for {decided.receipt_days}"
        f" (decided by: {decided.decided_by})",
        _status_table(found),
        *(block for one in removals for block in _removal_blocks(one, limit, "would leave")),
        *(() if removals else ("nothing is old enough to leave",)),
    )
    return ExitCode.DONE


@app.command()
def apply(
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only look: the same as `plan`.")] = False,
    partitions: Annotated[int, typer.Option("--partitions", min=1, max=100, help="Most that leave in this run.")] = 12,
    patience: WaitOption = 60.0,
    limit: LimitOption = 20,
    actor: ActorOption = None,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Make the partitions that are to lie ready, then let old ones leave. Audited; run it again after any failure."""
    if dry_run:
        return plan_(limit, consumer, dsn, config, as_json)
    output = Output(as_json=as_json)
    done: list[Removal] = []
    refused: list[str] = []
    with _connected(consumer, dsn, config, direct=True) as connection:
        work = Retention(
            connection,
            actor=actor_name(actor),
            settings=RetentionSettings(patience_seconds=patience),
            told=output.note,
        )
        if not work.lead():
            output.emit({"removals": [], "refused": [], "steppedAside": True}, "another retention run is at work here")
            return ExitCode.DONE
        work.extend()
        for source in SOURCES:
            try:
                while len(done) < partitions and (removal := work.remove(source)) is not None:
                    done.append(removal)
            except EventsStay as error:
                refused.append(str(error))
        found = store.status(connection)
    output.emit(
        {
            "removals": [_removal(one, limit) for one in done],
            "refused": refused,
            "steppedAside": False,
            "sources": [_source(one) for one in found],
        },
        *(block for one in done for block in _removal_blocks(one, limit, "left")),
        *refused,
        _status_table(found),
    )
    return ExitCode.PARTIAL if refused else ExitCode.DONE


@app.command()
def partitions(
    patience: WaitOption = 60.0,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Only make the partitions that are to lie ready; nothing leaves."""
    output = Output(as_json=as_json)
    with _connected(consumer, dsn, config, direct=True) as connection:
        work = Retention(
            connection, actor=actor_name(None), settings=RetentionSettings(patience_seconds=patience), told=output.note
        )
        if work.lead():
            work.extend()
        found = store.status(connection)
    output.emit({"sources": [_source(one) for one in found]}, _status_table(found))
    return ExitCode.DONE


@app.command("set")
def set_(
    keep_days: Annotated[int, typer.Option("--keep-days", help="How long events stay in the hot tables.")],
    receipt_days: Annotated[
        int, typer.Option("--receipt-days", help="How long receipts of a retired projection stay; longer than events.")
    ],
    partition_days: Annotated[int, typer.Option("--partition-days", help="Length of a partition.")] = 30,
    ahead: Annotated[int, typer.Option("--ahead", help="Partitions that lie ready.")] = 2,
    actor: ActorOption = None,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Record what was decided about the time that facts stay. Audited."""
    with _connected(consumer, dsn, config) as connection:
        store.set_(
            connection,
            partition_days=partition_days,
            ahead_count=ahead,
            keep_days=keep_days,
            receipt_days=receipt_days,
            actor=actor_name(actor),
        )
        decided = store.settings(connection)
    said = f"events are kept for {keep_days} days, receipts for {receipt_days}"
    Output(as_json=as_json).emit(decided._asdict(), said)
    return ExitCode.DONE


@app.command()
def hold(
    reason: ReasonOption,
    event: Annotated[UUID | None, typer.Option("--event", metavar="ID", help="Hold this event.")] = None,
    event_type: Annotated[str | None, typer.Option("--event-type", metavar="TYPE", help="Hold this type.")] = None,
    aggregate: Annotated[
        str | None, typer.Option("--aggregate", metavar="KIND/ID", help="Hold every event of this aggregate.")
    ] = None,
    everything: Annotated[bool, typer.Option("--everything", help="Hold every event.")] = False,
    until: Annotated[
        datetime | None, typer.Option("--until", help="When it ends by itself, in UTC; by default when released.")
    ] = None,
    actor: ActorOption = None,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Keep events where they are, whatever their age: a legal hold. Audited."""
    if sum((event is not None, event_type is not None, aggregate is not None, everything)) != 1:
        raise typer.BadParameter("Give exactly one of --event, --event-type, --aggregate and --everything.")
    named = None
    if aggregate is not None:
        kind, slash, identity = aggregate.partition("/")
        if not (kind and slash and identity):
            raise typer.BadParameter(f"{aggregate!r} is no KIND/ID.")
        named = (kind, identity)
    held = Held(event_type=event_type, aggregate=named, event_id=event)
    until = None if until is None else until.replace(tzinfo=UTC)
    with _connected(consumer, dsn, config) as connection:
        hold_id = store.hold(connection, held, until=until, reason=reason, actor=actor_name(actor))
    Output(as_json=as_json).emit({"hold": hold_id, "scope": held.scope}, f"hold {hold_id} is placed")
    return ExitCode.DONE


@app.command()
def release(
    hold_id: Annotated[int, typer.Argument(metavar="HOLD", help="Number of the hold.")],
    reason: ReasonOption,
    actor: ActorOption = None,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Release a legal hold. Audited."""
    with _connected(consumer, dsn, config) as connection:
        store.release(connection, hold_id, reason=reason, actor=actor_name(actor))
    Output(as_json=as_json).emit({"hold": hold_id, "released": True}, f"hold {hold_id} is released")
    return ExitCode.DONE


@app.command()
def holds(
    all_: Annotated[bool, typer.Option("--all", help="Also those that have ended.")] = False,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """List the legal holds."""
    with _connected(consumer, dsn, config) as connection:
        found = store.holds(connection, all_=all_)
    rows = [
        (one.hold_id, _held(one), one.reason, one.placed_by, one.placed_at, one.hold_until, one.released_by)
        for one in found
    ]
    Output(as_json=as_json).emit(
        {"holds": [one._asdict() for one in found]},
        Table(("hold", "keeps", "reason", "placed by", "placed", "until", "released by"), rows),
    )
    return ExitCode.DONE


@app.command()
def receipts(
    projection: Annotated[str, typer.Argument(metavar="PROJECTION", help="Name of the projection.")],
    version: Annotated[str, typer.Argument(metavar="VERSION", help="A version of it that is retired.")],
    batch: Annotated[int, typer.Option("--batch", min=1, max=100_000, help="Receipts of one transaction.")] = 5_000,
    actor: ActorOption = None,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Delete receipts of a retired projection version whose events have left; no others ever go. Audited."""
    total = 0
    with _connected(consumer, dsn, config) as connection:
        while number := store.delete_receipts(connection, projection, version, limit=batch, actor=actor_name(actor)):
            total += number
    said = f"{total} receipts of {projection} {version} are deleted"
    Output(as_json=as_json).emit({"projection": projection, "version": version, "deleted": total}, said)
    return ExitCode.DONE


def _held(one: store.Hold) -> str:
    if one.aggregate_id is not None:
        return f"aggregate {one.aggregate_kind}/{one.aggregate_id}"
    return f"{one.scope} {one.event_type or one.event_id or ''}".strip()


def _source(one: SourceStatus) -> dict[str, object]:
    return {
        "source": one.source_kind,
        "partitions": one.partition_count,
        "ahead": one.ahead_count,
        "floorAt": one.floor_at,
        "dueAt": one.due_at,
        "behindEvents": one.behind_events,
        "behindHours": round(one.behind_seconds / 3600, 1),
    }


def _status_table(found: list[SourceStatus]) -> Table:
    columns = ("source", "partitions", "ahead", "left up to", "behind by about", "for hours")
    rows = [
        (
            one.source_kind,
            one.partition_count,
            f"{one.ahead_count} of {one.ahead_wanted}",
            one.floor_at,
            f"{one.behind_events} events",
            round(one.behind_seconds / 3600, 1),
        )
        for one in found
    ]
    return Table(columns, rows)


def _removal(one: Removal, limit: int) -> dict[str, object]:
    return {
        "source": one.source_kind,
        "run": one.run_id,
        "before": one.border_at,
        "examined": one.examined,
        "left": one.left,
        "stayed": one.stay_counts,
        "examples": [{"eventId": event_id, "reason": reason} for event_id, reason in one.examples[:limit]],
        "refusal": one.refusal,
        "archives": one.manifest_digests,
    }


def _removal_blocks(one: Removal, limit: int, verb: str) -> list[Block]:
    blocks: list[Block] = [f"{one.source_kind} before {one.border_at}: {one.left} of {one.examined} events {verb}"]
    if one.refusal is not None:
        blocks.append(f"refused: {one.refusal}")
    if one.examples:
        blocks.append(Table(("event", "stays because"), one.examples[:limit]))
    return blocks


@contextmanager
def _connected(
    consumer: bool, dsn: str | None, config: Path | None, *, direct: bool = False
) -> Generator[psycopg.Connection[Any]]:
    """One session; what leads keeps a session's lock, so it goes to the server itself, and may read for long."""
    section = "consumer" if consumer else "database"
    settings = load_settings(file=config, flags={(section, "dsn"): dsn})
    database = settings.consumer if consumer else settings.database
    address = direct_dsn_of(database, section) if direct and dsn is None else dsn_of(database, section)
    timeouts = RoleTimeouts(0, database.lock_timeout_seconds, database.idle_in_transaction_timeout_seconds)
    options = SessionOptions(
        timeouts if direct else database.timeouts, database.role, database.behind_pooler and not direct
    )
    with connect(part_dsn(address, PART), options, autocommit=True) as connection:
        yield connection
