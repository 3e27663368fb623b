"""`orbit events`: show the status of streams and subscriptions, and verify recorded histories."""

import asyncio
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from typing import Annotated, Final

import typer

from orbit.cli.commands import history, retention
from orbit.cli.databases import Session, looking
from orbit.cli.exit_codes import ExitCode
from orbit.cli.options import DsnOption, JsonOption, dsn_of
from orbit.store import diagnosis, inspection
from orbit.store import status as store
from orbit.store.status import SnapshotRecord, StreamRecord, SubscriptionRecord, WaitRecord
from seapost.internal import Block, Fields, Output, Table, redact_dsn, rendered

app = typer.Typer(help="Inspect and verify result streams and subscriptions.", no_args_is_help=True)

MOVING: Final = "moving"
_PROBLEM: Final = ("kind", "namespace", "name", "state", "cause", "remedy")


@dataclass(frozen=True, slots=True)
class Picture:
    """One snapshot of the data that `events status` shows."""

    at: datetime
    streams: Sequence[StreamRecord]
    subscriptions: Sequence[SubscriptionRecord]
    waits: Sequence[WaitRecord]
    snapshots: Sequence[SnapshotRecord]
    queues: Sequence[inspection.Queue] = ()


@app.command("status")
def status(
    namespace: Annotated[
        str | None, typer.Option("--namespace", metavar="N", help="Limit to this namespace. Default: all.")
    ] = None,
    watch: Annotated[bool, typer.Option("--watch", help="Refresh until interrupted.")] = False,
    every: Annotated[
        float, typer.Option("--every", min=0.5, max=3600, help="Refresh interval for --watch, in seconds.")
    ] = 2.0,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Show stream positions and what each subscription is waiting for.

    A subscription is `moving` only while deliveries are acknowledged, and IDLE only if nothing is pending.
    Subscriptions and queues that need attention are listed with their cause and remedy, as in the console. The cursor
    is the scan position in the result journal, not the acknowledged position.

    Also lists blocked sessions with their blockers, and sessions with a snapshot older than a minute. All queries are
    bounded to keep the load on the database low.
    """
    database = redact_dsn(dsn_of(dsn))
    output = Output(as_json=as_json)

    async def look() -> ExitCode:
        async with looking(dsn) as connection:
            if watch:
                await _watch(output, connection, namespace, every)
            picture = await _picture(connection, namespace)
        if namespace is not None and not picture.streams:
            output.note(f"orbit: namespace {namespace} does not exist")
            return ExitCode.NOT_FOUND
        output.emit({"database": database, **_document(picture)}, Fields({"database": database}), *_blocks(picture))
        return ExitCode.DONE

    return asyncio.run(look())


async def _watch(output: Output, connection: Session, namespace: str | None, every: float) -> None:
    """Refresh until interrupted: in place on a terminal, otherwise by printing each snapshot."""
    if output.as_json or not output.is_terminal:
        while True:
            picture = await _picture(connection, namespace)
            output.emit(_document(picture), *_blocks(picture), "")
            await asyncio.sleep(every)
    with output.picture() as show:
        while True:
            picture = await _picture(connection, namespace)
            show("".join(rendered(block) for block in _blocks(picture)))
            await asyncio.sleep(every)


async def _picture(connection: Session, namespace: str | None) -> Picture:
    return Picture(
        at=datetime.now(UTC),
        streams=await store.streams(connection, namespace),
        subscriptions=await store.subscriptions(connection, namespace),
        waits=await store.waits(connection),
        snapshots=await store.snapshots(connection),
        queues=await inspection.first_queues(connection, namespace),
    )


def _document(picture: Picture) -> dict[str, object]:
    """Return the JSON output, with the member names of the HTTP API and the specification."""
    return {
        "at": picture.at,
        "streams": [asdict(one) for one in picture.streams],
        "subscriptions": [asdict(one) for one in picture.subscriptions],
        "problems": [dict(zip(_PROBLEM, one, strict=True)) for one in _problems(picture)],
        "waits": [asdict(one) for one in picture.waits],
        "snapshots": [asdict(one) for one in picture.snapshots],
    }


def _problems(picture: Picture) -> list[tuple[str, ...]]:
    found = [("subscription", one, diagnosis.of_subscription(one)) for one in picture.subscriptions]
    found += [("queue", one, diagnosis.of_queue(one)) for one in picture.queues]
    return [
        (kind, one.namespace, one.name, said.label, said.cause, said.remedy)
        for kind, one, said in found
        if said.needs_attention
    ]


def _blocks(picture: Picture) -> list[Block]:
    blocks: list[Block] = [
        Fields({"at": picture.at}),
        "",
        Table(
            ("namespace", "head", "retained from", "results"),
            [(one.namespace, one.last_sequence, one.retained_from_sequence, one.results) for one in picture.streams],
        ),
        "",
        Table(
            (
                "namespace",
                "subscription",
                "queue",
                "reason",
                "cursor",
                "behind",
                "pending",
                "leased",
                "overdue",
                "expired",
            ),
            [
                (
                    one.namespace,
                    one.name,
                    one.queue,
                    why(one),
                    one.cursor_sequence,
                    one.lag,
                    f"{one.pending_count}/{one.max_pending or '-'}",
                    one.leased,
                    one.overdue,
                    one.expired,
                )
                for one in picture.subscriptions
            ],
        ),
    ]
    if problems := _problems(picture):
        blocks += ["", *("{} {}/{}: {}. {} {}".format(*one) for one in problems)]
    if picture.waits:
        blocks += [
            "",
            Table(
                ("blocked session", "wait seconds", "blocked by", "state", "transaction seconds"), _waits(picture.waits)
            ),
        ]
    if picture.snapshots:
        rows = [
            (_session(one.process_id, one.application), one.state, _whole(one.transaction_seconds))
            for one in picture.snapshots
        ]
        blocks += ["", Table(("old snapshot", "state", "transaction seconds"), rows)]
    return blocks


def why(one: SubscriptionRecord) -> str:
    """Format a subscription's reason with its details."""
    match one.reason:
        case None:
            return MOVING
        case "WINDOW_FULL":
            return f"WINDOW_FULL ({one.expired} EXPIRED)"
        case "BACKOFF" if one.next_available_at is not None:
            return f"BACKOFF until {one.next_available_at.astimezone(UTC):%H:%M:%S}Z"
        case _:
            return one.reason


def _waits(waits: Sequence[WaitRecord]) -> list[tuple[object, ...]]:
    return [
        (
            _session(one.process_id, one.application),
            _whole(one.waiting_seconds),
            _session(one.holder_process_id, one.holder_application)
            if one.holder_process_id
            else "a prepared transaction",
            one.holder_state,
            _whole(one.holder_transaction_seconds),
        )
        for one in waits
    ]


def _session(process_id: int, application: str | None) -> str:
    return f"{process_id} {application or '?'}"


def _whole(seconds: float | None) -> int | None:
    return None if seconds is None else round(seconds)


app.command("cleanup")(retention.cleanup)
app.command("verify")(history.verify)
app.command("export")(history.export)
