"""One run from set-up to evidence: a server, three databases, five processes, and the chaos among them."""

import shutil
import tempfile
import time
from collections.abc import Generator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from rich.console import Console

from examples.flights import databases as databases_of_run
from examples.flights.chaos import WIPE, Chaos, Measure, make_plan
from examples.flights.databases import SOURCE, Databases
from examples.flights.drill import Drilled, drill
from examples.flights.events import MILEAGE, PUNCTUALITY
from examples.flights.evidence import Evidence, judge
from examples.flights.expected import Expected, compute
from examples.flights.facts import Facts, gather
from examples.flights.interrupts import held_back
from examples.flights.producer import ProducerSettings
from examples.flights.progress import ProgressView, Standing
from examples.flights.report import ProcessRecord, Run, show
from examples.flights.settings import LEASE_SECONDS, DemoSettings, measure_for
from examples.flights.stream import StreamRun
from examples.flights.workers import CONSUMERS, DISPATCHERS, PAUSE_SECONDS, PRELOAD, PRODUCER, Workers
from seapost.database import EmbeddedServer
from seapost.harness import Deadline, DemoFailed, NatsCluster, Supervisor

SERVER_SETTINGS: Final = {"log_min_messages": "fatal", "max_connections": "100"}
STANDSTILL_SECONDS_MAX: Final = 45.0
SETTLE_LEASES: Final = 3
"""Leases of time that stay for the last deliveries once everything else is done."""


@dataclass(frozen=True, slots=True)
class Outcome:
    """What a run came to, for the caller that prints the last line; `drilled` only where a drill was asked for."""

    evidence: Evidence
    run: Run | None
    drilled: Drilled | None


def run(settings: DemoSettings, console: Console) -> Outcome:
    """Run the demo, print its report, and leave nothing behind.

    Raises:
        DemoFailed: it could not be run to its end.
    """
    if settings.transport == "stream":
        return _run_stream(settings, console)
    with ExitStack() as stack:
        expected = compute(settings.selection)
        measure = measure_for(expected.events)
        console.print(
            f"[bold]{expected.events:,} flights from New York in 2013, {expected.cancelled:,} of them cancelled[/]\n"
            f"planned with seed {settings.seed}: {measure.kills} × SIGKILL, {measure.halts} × SIGSTOP, "
            f"{measure.terminations} × pg_terminate_backend"
        )
        with console.status("setting up: PostgreSQL, three databases, two consumers, two dispatchers"):
            folder = stack.enter_context(_folder())
            databases = stack.enter_context(_databases(settings, folder))
            broker = stack.enter_context(NatsCluster(folder / "private/nats")) if settings.transport == "nats" else None
            supervisor = Supervisor(folder / "private", preload=PRELOAD)
            stack.callback(supervisor.close)
            workers = Workers(folder / "private", databases, broker.url if broker else None)
            workers.start(supervisor)
        started = time.monotonic()
        chaos = _deliver(settings, console, workers, supervisor, databases, expected, measure, broker)
        supervisor.end(DISPATCHERS)
        supervisor.end(CONSUMERS)
        seconds = time.monotonic() - started
        facts = gather_from(databases)
        evidence = judge(facts, expected, kills=supervisor.kills)
        if broker is not None:
            evidence = replace(evidence, broker_wipes=sum(one.what == WIPE for one in chaos.incidents))
        records = [
            ProcessRecord(worker.name, worker.starts, worker.kills, worker.crashes)
            for worker in supervisor.members.values()
        ]
        record = Run(expected, facts, evidence, chaos.incidents, records, seconds)
        show(console, record)
        drilled = None
        if settings.drills:
            with console.status("archiving everything, and restoring it on a second server"):
                drilled = drill(databases, folder)
        return Outcome(evidence, record, drilled)


def _run_stream(settings: DemoSettings, console: Console) -> Outcome:
    expected = compute(settings.selection)
    console.print(f"[bold]{expected.events:,} flights from New York in 2013, on a stream[/]; seed {settings.seed}")
    with (
        _folder() as folder,
        _databases(settings, folder) as databases,
        NatsCluster(folder / "private/nats") as broker,
        closing(Supervisor(folder / "private", preload=PRELOAD)) as supervisor,
    ):
        evidence = StreamRun(settings, console, folder / "private", databases, supervisor).run(broker, expected)
    for finding in evidence.findings:
        console.print(finding, style="red", markup=False)
    return Outcome(evidence, None, None)


def gather_from(databases: Databases) -> Facts:
    """Read the facts of a run out of its databases."""
    with (
        closing(databases.observe(SOURCE)) as source,
        closing(databases.observe(PUNCTUALITY)) as punctuality,
        closing(databases.observe(MILEAGE)) as mileage,
    ):
        return gather(source, punctuality, mileage)


def _deliver(
    settings: DemoSettings,
    console: Console,
    workers: Workers,
    supervisor: Supervisor,
    databases: Databases,
    expected: Expected,
    measure: Measure,
    broker: NatsCluster | None,
) -> Chaos:
    """Append, deliver and strike until every delivery has found its end."""
    pace = ProducerSettings(str(settings.selection), settings.seed, expected.events / measure.seconds)
    workers.start_producer(supervisor, pace)
    chaos = Chaos(
        make_plan(settings.seed, measure, dispatchers=DISPATCHERS, consumers=CONSUMERS),
        seed=settings.seed,
        supervisor=supervisor,
        databases=databases,
        is_ready=workers.is_up,
        name_of=workers.name_in_facts,
        lease_seconds=LEASE_SECONDS,
    )
    if broker is not None:
        chaos.wipe_during(broker, expected.deliveries)
    with (
        closing(chaos),
        closing(databases.observe(SOURCE)) as source,
        ProgressView(console, source, events=expected.events, deliveries=expected.deliveries) as view,
    ):
        clock = _Standstill()
        while True:
            supervisor.tend()
            chaos.tend()
            standing = view.refresh(chaos.latest)
            if chaos.is_over and not supervisor.members[PRODUCER].is_running and _is_done(standing, expected):
                return chaos
            clock.look(standing)
            time.sleep(PAUSE_SECONDS)


def _is_done(standing: Standing, expected: Expected) -> bool:
    return standing.events >= expected.events and standing.under_way == 0


class _Standstill:
    """Gives up when no progress for long: the evidence then says what is missing."""

    def __init__(self) -> None:
        self._standing = Standing()
        self._deadline = Deadline(STANDSTILL_SECONDS_MAX)

    def look(self, standing: Standing) -> None:
        """Raise `DemoFailed` when the standing has been the same for too long."""
        if standing != self._standing:
            self._standing = standing
            self._deadline = Deadline(STANDSTILL_SECONDS_MAX)
        elif self._deadline.is_over:
            message = (
                f"no progress for {STANDSTILL_SECONDS_MAX:.0f} s: {standing.events:,} events appended, "
                f"{standing.acknowledged:,} deliveries acknowledged, {standing.under_way:,} outstanding"
            )
            raise DemoFailed(message)


@contextmanager
def _folder() -> Generator[Path]:
    """A folder for this run: open at the top, so that the server's own user can pass, private where secrets lie."""
    folder = Path(tempfile.mkdtemp(prefix="seapost-flights-"))
    try:
        folder.chmod(0o755)
        (folder / "private").mkdir(mode=0o700)
        yield folder
    finally:
        shutil.rmtree(folder, ignore_errors=True)


@contextmanager
def _databases(settings: DemoSettings, folder: Path) -> Generator[Databases]:
    """The run's databases on the user's server, or on one made for the run and as durable as any."""
    is_stream = settings.transport == "stream"
    with ExitStack() as stack:
        if settings.server_dsn is None:
            server = EmbeddedServer(folder / "data", settings=SERVER_SETTINGS)
            stack.callback(server.stop)
            with held_back():
                server.start()
            databases = databases_of_run.choose_names(server.dsn(), is_stream=is_stream)
        else:
            databases = databases_of_run.choose_names(settings.server_dsn, is_stream=is_stream)
            stack.callback(databases_of_run.drop, databases)
        databases_of_run.create(databases)
        yield databases
