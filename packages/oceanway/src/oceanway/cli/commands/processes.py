"""`oceanway serve`, `dispatch` and `work`: the processes of an installation.

The first SIGTERM or SIGINT stops a process gracefully; the exit code is 0 unless running work was abandoned. A second
signal stops it without waiting, and its leases expire.
"""

import asyncio
from enum import StrEnum
from typing import Annotated

import typer

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import ConfigOption, JsonOption, WaitOption, start_logging
from oceanway.installation.layout import Database
from oceanway.installation.settings import load_settings
from seapost.internal import LogLevelOption, Output


class Owner(StrEnum):
    """The services that have a port."""

    EXECUTION = "execution"
    GATEWAY = "gateway"
    METERING = "metering"
    BILLING = "billing"
    OPERATIONS = "operations"


class Loop(StrEnum):
    """The background workers."""

    METERING = "metering"
    FINALIZATION = "finalization"
    CATCH_UP = "catch-up"
    EXPIRY = "expiry"


OwnerArgument = Annotated[Owner, typer.Argument(metavar="SERVICE", help=f"Service to run: {', '.join(Owner)}.")]
ProducerArgument = Annotated[
    Database, typer.Argument(metavar="PRODUCER", help=f"Source database: {', '.join(Database)}.")
]
LoopArgument = Annotated[Loop, typer.Argument(metavar="WORKER", help=f"Worker to run: {', '.join(Loop)}.")]
MetricsPortOption = Annotated[
    int | None,
    typer.Option(
        "--metrics-port",
        min=1,
        max=65_535,
        help="Port for /metrics, /livez and /readyz. Without it, the database's server exports these metrics.",
    ),
]


def serve(
    owner: OwnerArgument,
    wait: WaitOption = 30.0,
    config: ConfigOption = None,
    as_json: JsonOption = False,
    log_level: LogLevelOption = None,
) -> ExitCode:
    """Run a service's HTTP server for event deliveries and read requests."""
    settings = load_settings(config)
    start_logging(log_level)
    from oceanway.runtime import serving  # noqa: PLC0415 - slow, and needed by this command alone

    report = asyncio.run(serving.run(settings, owner.value, wait_seconds=wait))
    return _stopped(report, as_json=as_json)


def _stopped(report: dict[str, object], *, as_json: bool) -> ExitCode:
    Output(as_json=as_json).emit(report, "stopped" if report["drained"] else "stopped; running work was abandoned")
    return ExitCode.DONE if report["drained"] else ExitCode.NOT_DRAINED


def dispatch(
    producer: ProducerArgument,
    config: ConfigOption = None,
    as_json: JsonOption = False,
    log_level: LogLevelOption = None,
    metrics_port: MetricsPortOption = None,
) -> ExitCode:
    """Deliver events from one database's outbox to their consumers."""
    settings = load_settings(config)
    start_logging(log_level)
    from oceanway.runtime import dispatching  # noqa: PLC0415 - slow, and needed by this command alone

    report = asyncio.run(dispatching.run(settings, producer, metrics_port=metrics_port))
    return _stopped(report, as_json=as_json)


def work(
    loop: LoopArgument,
    wait: WaitOption = 30.0,
    config: ConfigOption = None,
    as_json: JsonOption = False,
    log_level: LogLevelOption = None,
    metrics_port: MetricsPortOption = None,
) -> ExitCode:
    """Run a background worker for metering or billing.

    `metering` computes billable usage, `finalization` bills closed runs, `catch-up` posts late corrections, and
    `expiry` closes abandoned runs.
    """
    settings = load_settings(config)
    start_logging(log_level)
    from oceanway.runtime import working  # noqa: PLC0415 - slow, and needed by this command alone

    report = working.run(settings, loop.value, wait_seconds=wait, metrics_port=metrics_port)
    Output(as_json=as_json).emit(report, "stopped")
    return ExitCode.DONE
