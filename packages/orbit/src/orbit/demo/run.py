"""Runs the demo: a database, `orbit serve`, two workers, three subscribers, fault injection and verification."""

import asyncio
import contextlib
import time
from collections.abc import AsyncGenerator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any, Final

import httpx
import psycopg
from psycopg import AsyncConnection
from rich.console import Console

from orbit.demo.chaos import FAULTS_SECONDS, SERVER, WORKERS, Chaos, make_plan
from orbit.demo.evidence import Evidence, judge
from orbit.demo.flights import Fate, Flight, fate_of, read_flights
from orbit.demo.maintenance import record_deletions
from orbit.demo.people import Office, produce, review
from orbit.demo.platform import OBSERVER, ROLES, Platform, open_database, set_up
from orbit.demo.report import show
from orbit.demo.standing import Standing, View, look
from orbit.history.checker import check_history
from orbit.history.exporting import export_history
from orbit.history.reading import read_history
from orbit.history.verdict import Verdict
from orbit.sdk import AsyncManagementClient
from seapost.errors import InvalidSetting
from seapost.harness import FLIGHTS_MAX, DemoFailed, Incident, Supervisor
from seapost.internal import scratch_folder
from seapost.runtime.signals import interruptible

FLIGHTS_DEFAULT: Final = 800
KILLS_DEFAULT: Final = 8
READY_SECONDS_MAX: Final = 30.0
STANDSTILL_SECONDS_MAX: Final = 50.0
"""Longer than a lease plus its backoff, during which a run may make no progress."""
POLL_SECONDS: Final = 0.25
ORBIT: Final = "from orbit.cli.main import main; main()"
"""Runs the `orbit` program with the current interpreter."""
PAUSE_SECONDS: Final = 0.05
PRELOAD: Final = ("orbit.cli.main", "orbit.cli.commands.serve", "orbit.sdk", "orbit.server.run")


@dataclass(frozen=True, slots=True)
class DemoSettings:
    """Settings of a run.

    Attributes:
        flights: number of flights to submit as tasks.
        seed: seed of the fault plan.
        kills: times to kill one subscriber; unless 0, each worker and the server are also killed once.
        seconds: the period over which submissions and faults are spread.
        server_dsn: superuser connection string of a server; None starts an embedded one.
    """

    flights: int = FLIGHTS_DEFAULT
    seed: int = 1
    kills: int = KILLS_DEFAULT
    seconds: float = FAULTS_SECONDS
    server_dsn: str | None = None

    def __post_init__(self) -> None:
        if not 1 <= self.flights <= FLIGHTS_MAX:
            raise InvalidSetting(f"flights: must be 1 to {FLIGHTS_MAX}, not {self.flights}")


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of a run: the inbox checks and the verdict on the history."""

    evidence: Evidence
    verdict: Verdict

    @property
    def holds(self) -> bool:
        """Whether all guarantees held."""
        return self.evidence.holds and self.verdict.holds


def run_demo(settings: DemoSettings, console: Console) -> Outcome:
    """Run the demo, print its report and clean up; the caller prints `evidence.line()` last.

    Raises:
        DataMissing: the flight data is not installed.
        DemoFailed: the run could not be completed.
        KeyboardInterrupt: interrupted; all started processes have been stopped.
    """
    flights = read_flights(settings.flights)
    reviewed = sum(fate_of(flight.task_input) is Fate.REVIEWED for flight in flights)
    kills = f"{settings.kills} × SIGKILL to one subscriber, one to each worker and to the server"
    console.print(
        f"[bold]{len(flights):,} flights from New York in 2013 as tasks, {reviewed:,} needing review[/]\nfaults "
        f"with seed {settings.seed}: {kills if settings.kills else 'no kills'}; one subscriber is paused and one "
        "is slow; a credential is rotated and the journal is cleaned"
    )
    with contextlib.ExitStack() as stack:
        stack.enter_context(interruptible())
        with console.status("setting up: PostgreSQL, schema, credentials"):
            folder = stack.enter_context(scratch_folder("orbit-demo-"))
            dsn = stack.enter_context(open_database(folder, settings.server_dsn))
            record_deletions(dsn)
            platform = asyncio.run(set_up(folder, dsn))
            processes = Supervisor(platform.folder, preload=PRELOAD)
            stack.callback(processes.close)
        started = time.monotonic()
        try:
            incidents = asyncio.run(_deliver(settings, console, platform, processes, flights))
        except* DemoFailed as failed:
            raise failed.exceptions[0] from None
        seconds = time.monotonic() - started
        processes.end([*WORKERS, *(role.name for role in ROLES)])
        processes.end([SERVER])
        evidence = judge(platform, flights, kills=processes.kills)
        verdict = _verify(platform)
        show(console, incidents=incidents, processes=processes, evidence=evidence, verdict=verdict, seconds=seconds)
        return Outcome(evidence, verdict)


def _verify(platform: Platform) -> Verdict:
    """Check the clients' history together with an export of the database."""
    facts = platform.folder / "database.jsonl"
    with psycopg.connect(platform.dsn) as connection:
        export_history(connection, facts)
    return check_history(read_history(facts, platform.client_history))


async def _deliver(
    settings: DemoSettings, console: Console, platform: Platform, processes: Supervisor, flights: Sequence[Flight]
) -> list[Incident]:
    """Run the workload and inject faults until every subscriber has acknowledged all results."""
    await _start_server(platform, processes)
    subscriptions = await _subscribe(platform)
    _start_others(platform, processes, subscriptions)
    async with _observer(platform) as eye, _observer(platform) as second_eye, contextlib.AsyncExitStack() as stack:
        observer = stack.enter_context(psycopg.connect(platform.dsn, autocommit=True, application_name=OBSERVER))
        plan = make_plan(settings.seed, kills=settings.kills, seconds=settings.seconds)
        chaos = Chaos(plan, processes, platform, observer, subscriptions)
        headers = {"Authorization": f"Bearer {platform.tokens['operator']}"}
        async with httpx.AsyncClient(base_url=platform.base_url, headers=headers, timeout=10.0) as client:
            office = Office(client)
            async with asyncio.TaskGroup() as group:
                busy = [
                    group.create_task(produce(office, flights, seconds=settings.seconds)),
                    group.create_task(chaos.carry_out()),
                ]
                operator = group.create_task(review(office, second_eye))
                await _watch(console, processes, eye, chaos, busy, tasks=len(flights))
                operator.cancel()
    return chaos.incidents


async def _watch(
    console: Console,
    processes: Supervisor,
    eye: AsyncConnection[Any],
    chaos: Chaos,
    busy: Sequence[asyncio.Task[None]],
    *,
    tasks: int,
) -> None:
    """Show progress until the run is complete.

    Raises:
        DemoFailed: there was no progress for `STANDSTILL_SECONDS_MAX`.
    """
    moved_at, before = time.monotonic(), None
    with View(console, tasks=tasks) as view:
        while True:
            processes.tend()
            standing = await look(eye)
            view.refresh(standing, chaos.latest)
            if all(task.done() for task in busy) and standing.is_done(tasks):
                return
            if standing != before:
                moved_at, before = time.monotonic(), standing
            elif time.monotonic() - moved_at > STANDSTILL_SECONDS_MAX:
                raise DemoFailed(f"no progress for {STANDSTILL_SECONDS_MAX:.0f} s: {_missing(standing, tasks)}")
            await asyncio.sleep(POLL_SECONDS)


def _missing(standing: Standing, tasks: int) -> str:
    shares = ", ".join(f"{name} {share.acked} of {share.results}" for name, share in standing.shares.items())
    return f"{standing.final} of {tasks} tasks finished; acknowledged: {shares}"


async def _start_server(platform: Platform, processes: Supervisor) -> None:
    processes.start(
        SERVER,
        *("-c", ORBIT, "serve", "--port", str(platform.port), "--role", "orbit_server", "--no-access-log"),
        environment={"ORBIT_DATABASE_URL": platform.dsn},
    )
    deadline, said = time.monotonic() + READY_SECONDS_MAX, "no response"
    async with httpx.AsyncClient(base_url=platform.base_url) as client:
        while True:
            with contextlib.suppress(httpx.TransportError):
                answer = await client.get("/readyz")
                if answer.status_code == httpx.codes.OK:
                    return
                said = answer.text
            if time.monotonic() > deadline or not processes.members[SERVER].is_running:
                raise DemoFailed(f"the server did not become ready: {said}\n{processes.members[SERVER].last_lines()}")
            await asyncio.sleep(PAUSE_SECONDS)


async def _subscribe(platform: Platform) -> dict[str, str]:
    """Create each subscription with its subscriber's credential, starting at the beginning of the journal."""
    subscriptions: dict[str, str] = {}
    for role in ROLES:
        async with AsyncManagementClient(platform.base_url, platform.tokens[role.name]) as client:
            subscription = await client.create_subscription(
                name=role.name, queue=role.queue, from_sequence=0, max_pending=role.max_pending, max_attempts=100
            )
            subscriptions[role.name] = subscription.subscription_id
    return subscriptions


def _start_others(platform: Platform, processes: Supervisor, subscriptions: dict[str, str]) -> None:
    for name in WORKERS:
        processes.start(
            name,
            *("-m", "orbit.demo.worker"),
            *(platform.base_url, name, str(platform.client_history)),
            environment={"ORBIT_TOKEN": platform.tokens["worker"]},
        )
    for role in ROLES:
        file, numbers = str(platform.inbox_file(role)), (str(role.capacity), str(role.pause_ms))
        processes.start(
            role.name,
            *("-m", "orbit.demo.subscriber"),
            *(platform.base_url, subscriptions[role.name], file, *numbers),
            environment={"ORBIT_TOKEN": platform.tokens[role.name]},
        )


@asynccontextmanager
async def _observer(platform: Platform) -> AsyncGenerator[AsyncConnection[Any]]:
    """Open a session for monitoring queries."""
    async with await AsyncConnection.connect(platform.dsn, autocommit=True, application_name=OBSERVER) as connection:
        yield connection
