"""`seapost projection prove`, `status` and `waive`."""

import asyncio
from contextlib import suppress
from dataclasses import asdict
from enum import StrEnum
from functools import partial
from typing import Annotated
from uuid import UUID

import psycopg
import typer

from seapost.cli.projection_producers import (
    LocalOption,
    ProjectionArgument,
    connected,
    database_of,
    outboxes_of,
    producers_of,
    retire_deliveries,
)
from seapost.model.delivery_set import ProjectionTarget
from seapost.model.errors import InvalidArgument, SeapostError
from seapost.projections import completeness
from seapost.projections.changes import describe
from seapost.projections.completeness import Proof
from seapost.projections.problems import doubts
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import ActorOption, ConfigOption, ConsumerOption, DsnOption, JsonOption, actor_name
from seapost.runtime.cli.output import Block, Fields, Output, Table
from seapost.runtime.lifecycle.user_code import load_projection
from seapost.runtime.operator.client import Operator
from seapost.runtime.settings import DatabaseSettings
from seapost.store import completeness as store
from seapost.store import projection_changes, projection_routes, projections
from seapost.upkeep.origins import LISTED_MAX


class LostEvents(StrEnum):
    """What a version does with the events that a producer has lost."""

    KEEP = "keep"
    DROP = "drop"


def prove(
    projection: ProjectionArgument,
    rehash: Annotated[
        bool, typer.Option("--rehash", help="Also recompute the digest of every event and receipt.")
    ] = False,
    local: LocalOption = False,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Verify that a version has applied every due event of its types, and store the result.

    Also consults the producers that the settings name. Exits with 7 and names the causes if the version is incomplete.
    Requires the role seapost_verifier.
    """
    found = load_projection(projection)
    with connected(database_of(consumer, dsn, config)) as connection:
        if (changes := projection_changes.changes(connection, found.target, found.pairs)).keys() - {"unbuilt"}:
            Output(as_json=as_json).note(describe(found.target, changes, projection + " --consumer" * consumer))
            return ExitCode.CHECK_FAILED
        covered = producers_of(consumer=consumer, dsn=dsn, config=config, local=local).consult(connection, found)
        proof = completeness.prove(connection, found, rehash=rehash, producers=covered)
    _show(Output(as_json=as_json), proof)
    return ExitCode.DONE if proof.is_complete else ExitCode.CHECK_FAILED


def status(
    projection: ProjectionArgument,
    local: LocalOption = False,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Check whether the last result of `projection prove` is still current.

    Exits with 7 unless the result is current and the version is complete.
    """
    found = load_projection(projection)
    with connected(database_of(consumer, dsn, config)) as connection:
        covered = producers_of(consumer=consumer, dsn=dsn, config=config, local=local).consult(connection, found)
        answer = completeness.compare(connection, found, producers=covered)
    output = Output(as_json=as_json)
    output.emit(asdict(answer), Fields(asdict(answer)))
    for doubt in doubts(covered):
        output.note(doubt)
    is_verified = (answer.snapshot_currency, answer.completeness) == ("verified_current", completeness.COMPLETE)
    return ExitCode.DONE if is_verified else ExitCode.CHECK_FAILED


def _show(output: Output, proof: Proof) -> None:
    """Its counts, the producers and streams that it covers, its waivers, and the causes of a failure."""
    document = proof.document
    shown: dict[str, object] = {name: value for name, value in document.items() if isinstance(value, int | str)}
    shown["covers"] = [
        "this database",
        *(
            f"the events that {one['name']} has now" if one.get("untraced") else one["name"]
            for one in document["producers"]
            if one["isCovered"]
        ),
        *(f"stream {one['stream']} from {one.get('startAt', 'its beginning')}" for one in document.get("streams", ())),
    ]
    if dismissed := [text for one in document.get("streams", ()) for text in one.get("dismissed", ())]:
        shown["dismissed"] = dismissed
    blocks: list[Block] = [Fields(shown)]
    if waivers := document.get("waivers"):
        rows = [(one["kind"], one["subject"], one["case"], one["actor"]) for one in waivers]
        blocks.append(Table(("waived", "subject", "case", "by"), rows))
    output.emit(document, *blocks)
    for problem in (*proof.problems, *doubts(document["producers"])):
        output.note(problem)


def waive(
    projection: ProjectionArgument,
    case: Annotated[str, typer.Option("--case", metavar="ID", help="The incident or ticket.")],
    events: Annotated[
        list[UUID] | None, typer.Option("--event", metavar="ID", help="An unusable event; may be repeated.")
    ] = None,
    revisions: Annotated[
        list[str] | None,
        typer.Option(
            "--revision",
            metavar="PRODUCER/KIND/ID/N",
            help="An awaited revision that has no event, or `all` for every one.",
        ),
    ] = None,
    archives: Annotated[
        list[str] | None, typer.Option("--archive", metavar="NAME", help="A lost archive, with all its events.")
    ] = None,
    legacy_rows: Annotated[
        bool, typer.Option("--legacy-rows", help="The legacy rows quarantined so far, for every version.")
    ] = False,
    lost: Annotated[
        LostEvents | None, typer.Option("--lost", help="Keep or drop the events that a producer has lost in a restore.")
    ] = None,
    local: LocalOption = False,
    actor: ActorOption = None,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Let a version go without something that it can never apply.

    A waiver is permanent and audited, and every proof lists it. A delivery of a waived event to this version is
    retired, so that later deliveries go on. If a rebuild had stopped, run it again. A revision is not waived while a
    producer that the settings name has its event.
    """
    # Revisions come last, because waiving an event or archive frees its revisions.
    named = {"event": [str(one) for one in events or ()], "archive": archives, "revision": revisions}
    chosen = {kind: subjects for kind, subjects in named.items() if subjects}
    if legacy_rows:
        chosen["legacy_rows"] = []
    if not chosen and lost is None:
        raise typer.BadParameter("give --event, --revision, --archive, --legacy-rows or --lost")
    found, output = load_projection(projection), Output(as_json=as_json)
    producers = producers_of(consumer=consumer, dsn=dsn, config=config, local=local)
    target, waived, existing = found.target, 0, list[str]()
    with connected(database_of(consumer, dsn, config)) as connection, connection.transaction():
        waive_these = partial(store.waive, connection, target=target, case_id=case, actor=actor_name(actor))
        if lost is not None:
            gone = [str(one) for part in producers.origins(connection, found).lost.values() for one in part]
            if not gone:
                raise InvalidArgument(
                    "--lost: nothing shows that a producer in the settings has lost an event of this version; after "
                    "a restore, run `seapost destination reconcile` first"
                )
            waived += waive_these(kind="lost_event" if lost is LostEvents.KEEP else "event", subjects=gone[:LISTED_MAX])
        for kind, subjects in chosen.items():
            if kind == "revision":
                existing = producers.existing_revisions(connection, found)
            remote = producers.legacy_rows(connection, found) if kind == "legacy_rows" else existing
            waived += waive_these(kind=kind, subjects=subjects, existing=remote)
    if existing and revisions == ["all"]:
        output.note(
            f"Revisions that are not waived, because a producer has their events: {len(existing)}, such as "
            f"{existing[0]}. `seapost projection rebuild` fetches each once it is due."
        )
    document = {"projection": target.name, "version": target.version, "waived": waived}
    output.emit(document, Fields(document))
    outboxes = outboxes_of(consumer=consumer, dsn=dsn, config=config, local=local) if events else []
    return _retire_waived([Operator(settings=one, actor=actor) for one in outboxes], target, events or [], case, output)


def _retire_waived(
    outboxes: list[Operator], target: ProjectionTarget, events: list[UUID], case: str, output: Output
) -> ExitCode:
    """The first outbox is the projection's own database. One that fails does not keep the others waiting."""
    code = ExitCode.DONE
    for operator in outboxes:
        try:
            if count := _end_deliveries(operator, outboxes[0].settings.database, target, events, case):
                output.note(f"Retired deliveries: {count}.")
        except psycopg.errors.InvalidSchemaName:
            continue  # the application's database has no outbox
        except (psycopg.Error, SeapostError) as error:
            code = ExitCode.PARTIAL
            output.note(
                f"The waiver is stored, but deliveries could not be retired ({type(error).__name__}), so the version "
                "may still wait. Run this again, or run `seapost destination retire DESTINATION --event ID` in the "
                "producer's database."
            )
    return code


def _end_deliveries(
    operator: Operator, own: DatabaseSettings, target: ProjectionTarget, events: list[UUID], case: str
) -> int:
    """Retire one outbox's deliveries of waived events, and return their number.

    The version passes over an event's revision only if its `own` database has the event. One that kills its worker
    never arrives there, so it is copied first. Without the consumer's role, that revision remains a gap to waive.
    """
    with connected(operator.settings.database) as outbox:
        found = projection_routes.unfinished(outbox, target, events)
        envelopes = store.envelopes(outbox, event_ids=[one for part in found.values() for one in part])
    with connected(own) as connection, suppress(psycopg.errors.InsufficientPrivilege):
        projections.accept(connection, events=envelopes)
    return asyncio.run(retire_deliveries(operator, found, case=case))
