"""`seapost dispatch`: runs the dispatcher, which sends due deliveries to consumers and records the outcomes."""

from typing import Annotated

import typer

from seapost import runtime
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import ConfigOption, DsnOption, JsonOption, LogLevelOption, LoopOption
from seapost.runtime.cli.output import Output
from seapost.runtime.lifecycle.event_loop import Loop
from seapost.runtime.lifecycle.user_code import load
from seapost.runtime.processes.job import DispatchArguments
from seapost.runtime.settings import load_settings


def dispatch(
    destination: Annotated[
        list[str] | None,
        typer.Option("--destination", metavar="D", help="Deliver only to this destination; may be repeated."),
    ] = None,
    application: Annotated[
        list[str] | None,
        typer.Option(
            "--app",
            metavar="APP",
            help="module:attribute of a Queue, an Inbox, a Projection or a list, to run in this process on the "
            "\\[consumer] database, or of an Application to load receipt types from. May be repeated.",
        ),
    ] = None,
    monitor_port: Annotated[
        int | None,
        typer.Option(
            "--monitor-port", min=0, max=65_535, help="Port for health checks and /metrics; 0 picks a free port."
        ),
    ] = None,
    wait: Annotated[
        float, typer.Option("--wait", min=0, max=3600, help="Seconds to wait for the database at startup.")
    ] = 30.0,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
    log_level: LogLevelOption = None,
    loop: LoopOption = Loop.AUTO,
    maintain: Annotated[bool, typer.Option("--maintain", help="Also run `seapost maintain` periodically.")] = False,
    processes: Annotated[
        int, typer.Option("--processes", min=1, max=64, help="Dispatcher processes to run; crashed ones are restarted.")
    ] = 1,
) -> ExitCode:
    """Run the dispatcher, which delivers outbox events to consumers and takes in subscribed streams.

    SIGTERM or SIGINT starts a graceful shutdown: the dispatcher starts no new work, gives running deliveries
    dispatcher.drain_seconds to finish and releases its remaining leases. A second signal releases them immediately.
    The exit code is 0, 9 if running work was abandoned, or 1 if a handler hangs.

    Outbox connections per process: up to database.pool_size (8), and one for LISTEN. With --app, up to
    consumer.pool_size (16) handler transactions run at a time, on connections opened on demand.
    """
    settings = load_settings(
        file=config,
        flags={
            ("database", "dsn"): dsn,
            ("monitor", "port"): monitor_port,
            ("log", "level"): log_level and log_level.value,
        },
        destinations=tuple(destination or ()),
    )
    runtime.configure_logging(settings.log.level, output=settings.log.output)
    job = DispatchArguments(
        settings=settings,
        apps=application or (),
        destinations=destination or (),
        wait_seconds=wait,
        loop=loop,
        maintain=maintain,
        processes=processes,
    )
    report = _run(job)
    Output(as_json=as_json).emit(report, str(report["summary"]))
    return ExitCode.DONE if report["drained"] else ExitCode.NOT_DRAINED


def _run(job: DispatchArguments) -> dict[str, object]:
    if job.processes > 1:
        from seapost.runtime.processes.supervisor import DispatcherSupervisor  # noqa: PLC0415 - `--help` loads this module

        return DispatcherSupervisor(job).run()
    apps = [part for one in map(load, job.apps) for part in (one.application, one.inboxes) if part]
    return runtime.Worker(
        *apps,
        settings=job.settings,
        destinations=job.destinations,
        wait_seconds=job.wait_seconds,
        maintain=job.maintain,
        initializer=None,
    ).run(loop=job.loop)
