"""`orbit bench`: measure how fast results are confirmed and delivered (P6-05)."""

from __future__ import annotations

import asyncio
from dataclasses import asdict, astuple
from typing import TYPE_CHECKING, Annotated, Final

import typer

from orbit.cli.exit_codes import ExitCode
from orbit.cli.options import JsonOption
from orbit.model.limits import RESULT_BYTES_MAX
from orbit.tasks.fence import CommitMode
from seapost.internal import Block, Fields, Output, Table, require_extras

if TYPE_CHECKING:
    from orbit.bench.tables import OrbitFigures

app = typer.Typer(help="Run benchmarks on a temporary database.", no_args_is_help=True)

WRITERS: Final = (1, 4, 8, 16, 32)

ServerOption = Annotated[
    str | None,
    typer.Option(
        "--dsn",
        metavar="DSN",
        help=(
            "Superuser connection string of the server on which to create a temporary database. Default: an embedded "
            "server with fsync on."
        ),
    ),
]
SecondsOption = Annotated[float, typer.Option("--seconds", min=0.5, max=3600, help="Duration of each measurement.")]
CommitOption = Annotated[
    CommitMode,
    typer.Option("--commit", help="Commit mode: plain flushes each result; fenced shares one WAL flush among several."),
]
SnapshotOption = Annotated[
    bool, typer.Option("--hold-snapshot", help="Hold a REPEATABLE READ snapshot during the run, as pg_dump does.")
]
BytesOption = Annotated[
    int, typer.Option("--result-bytes", min=2, max=RESULT_BYTES_MAX, help="Size of each result, in bytes.")
]


@app.command("result-stream")
def stream(
    writers: Annotated[
        list[int] | None,
        typer.Option(
            "--writers", min=1, max=128, metavar="W", help="Concurrent writers; repeatable. Default: 1 4 8 16 32."
        ),
    ] = None,
    namespaces: Annotated[int, typer.Option("--namespaces", min=1, max=64, help="Namespaces.")] = 1,
    queues: Annotated[
        int,
        typer.Option(
            "--queues", min=1, max=64, help="Queues per namespace. Writers of one queue contend for its row lock."
        ),
    ] = 1,
    seconds: SecondsOption = 10.0,
    result_bytes: BytesOption = 1024,
    commit: CommitOption = CommitMode.PLAIN,
    commit_delay: Annotated[
        int | None,
        typer.Option(
            "--commit-delay",
            min=0,
            max=100_000,
            metavar="MICROSECONDS",
            help="Set PostgreSQL's commit_delay, with commit_siblings = 0.",
        ),
    ] = None,
    hold_snapshot: SnapshotOption = False,
    submit: Annotated[
        bool, typer.Option("--submit", help="Measure task submissions under a quota instead of confirmations.")
    ] = False,
    dsn: ServerOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Measure confirmation throughput, latency and lock waits.

    Waits for queue, stream and quota rows are sampled from pg_locks every 5 ms. The report gives the mean wait per
    transaction and percentiles of the time already waited when sampled.
    """
    _require()
    from orbit.bench import hosting, result_stream, tables  # noqa: PLC0415 - needs the extra `server`

    plans = [
        result_stream.StreamSettings(
            namespaces=namespaces,
            queues=queues,
            writers=number,
            seconds=seconds,
            result_bytes=result_bytes,
            commit=commit,
            commit_delay=commit_delay,
            submits=submit,
            hold_snapshot=hold_snapshot,
        )
        for number in writers or WRITERS
    ]
    output = Output(as_json=as_json)
    with hosting.bench_server(dsn) as server, output.progress("measuring", len(plans)) as advance:
        found: list[result_stream.StreamFigures] = []
        for plan in plans:
            with hosting.bench_database(server) as database:
                found.append(asyncio.run(result_stream.measure(database, plan)))
            advance()
        settings = hosting.server_settings(server)
    return _show(
        output, settings, tables.OrbitFigures(streams=found), Table(tables.STREAM_HEADS, tables.stream_rows(found))
    )


@app.command("deliveries")
def delivered(
    subscriptions: Annotated[int, typer.Option("--subscriptions", min=1, max=64, help="Subscriptions.")] = 1,
    number: Annotated[
        int, typer.Option("--deliveries", min=100, max=10_000_000, help="Deliveries per subscription.")
    ] = 20_000,
    connections: Annotated[int, typer.Option("--connections", min=1, max=64, help="Consumers per subscription.")] = 1,
    result_bytes: BytesOption = 1024,
    commit: CommitOption = CommitMode.FENCED,
    hold_snapshot: SnapshotOption = False,
    dsn: ServerOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Measure how fast SDK consumers drain a backlog over WebSockets."""
    _require()
    from orbit.bench import deliveries, hosting, tables  # noqa: PLC0415 - needs the extra `server`

    plan = deliveries.DeliverySettings(
        subscriptions=subscriptions,
        deliveries=number,
        connections=connections,
        result_bytes=result_bytes,
        commit=commit,
        hold_snapshot=hold_snapshot,
    )
    output = Output(as_json=as_json)
    with (
        hosting.bench_server(dsn) as server,
        hosting.bench_database(server) as database,
        output.progress("measuring"),
    ):
        found = [asyncio.run(deliveries.measure(database, plan))]
        settings = hosting.server_settings(server)
    table = Table(tables.DELIVERY_HEADS, tables.delivery_rows(found))
    return _show(output, settings, tables.OrbitFigures(deliveries=found), table)


@app.command("latency")
def latency(
    per_second: Annotated[
        float, typer.Option("--per-second", min=1, max=10_000, help="Results confirmed per second.")
    ] = 100.0,
    seconds: SecondsOption = 10.0,
    commit: CommitOption = CommitMode.FENCED,
    dsn: ServerOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Measure latency from result commit to handler start at a fixed rate."""
    _require()
    from orbit.bench import deliveries, hosting, tables  # noqa: PLC0415 - needs the extra `server`

    output = Output(as_json=as_json)
    with (
        hosting.bench_server(dsn) as server,
        hosting.bench_database(server) as database,
        output.progress("measuring"),
    ):
        measuring = deliveries.measure_latency(database, per_second=per_second, seconds=seconds, commit=commit)
        found = [asyncio.run(measuring)]
        settings = hosting.server_settings(server)
    table = Table(tables.LATENCY_HEADS, tables.latency_rows(found))
    return _show(output, settings, tables.OrbitFigures(latencies=found), table)


@app.command("storage")
def stored(
    rounds: Annotated[
        int, typer.Option("--rounds", min=1, max=1000, help="Rounds; each is one retention period.")
    ] = 10,
    tasks: Annotated[int, typer.Option("--tasks", min=1, max=1_000_000, help="Tasks per round.")] = 800,
    retain: Annotated[
        bool, typer.Option("--retention/--no-retention", help="Apply retention after each round.")
    ] = True,
    dsn: ServerOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Measure database size while tasks are submitted, confirmed, delivered and acknowledged."""
    _require()
    from orbit.bench import hosting, storage  # noqa: PLC0415 - needs the extra `server`

    output = Output(as_json=as_json)
    with hosting.bench_server(dsn) as server, hosting.bench_database(server) as database, output.progress("measuring"):
        found = asyncio.run(storage.measure(database, rounds=rounds, tasks=tasks, retain=retain))
    table = Table(("tasks", "bytes", "work seconds", "retention seconds"), [astuple(one) for one in found])
    output.emit({"rounds": [asdict(one) for one in found]}, table)
    return ExitCode.DONE


def _require() -> None:
    require_extras("`orbit bench`", "server")


def _show(output: Output, settings: dict[str, str], figures: OrbitFigures, *blocks: Block) -> ExitCode:
    output.emit({"server": settings, **figures.document()}, Fields(settings), "", *blocks)
    return ExitCode.DONE
