"""Runs the demo: a driver starts runs, fourteen processes settle them, and an auditor checks the result.

The demo ends when the driver has exited, every fault has been injected, and no delivery or work item is pending. If a
work item needs an operator, it ends once there has been no progress for longer than any backoff or lease.
"""

import time
from collections.abc import Generator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from threading import Event
from typing import Any, Final, Self

import psycopg
from rich.console import Console

from oceanway.api.keys import create_key
from oceanway.demo import store_platform, supervise
from oceanway.demo.audit import audit
from oceanway.demo.chaos import Chaos, make_plan
from oceanway.demo.renewal import Renewal, Renewed
from oceanway.demo.report import Evidence, Standing, View, show
from oceanway.demo.supervise import Platform
from oceanway.installation.layout import DISPATCHED, Database
from seapost.errors import InvalidSetting
from seapost.harness import DemoFailed, Supervisor, free_ports
from seapost.internal import ForkedProcess, inherited_environment, last_lines
from seapost.runtime.signals import interruptible

RUNS_DEFAULT: Final = 2_000
RUNS_MAX: Final = 100_000
KILLS_DEFAULT: Final = 12
DRIVE_SECONDS_MIN: Final = 12.0
"""The highest rate at which the driver starts runs."""
RUNS_PER_SECOND: Final = 60
"""The assumed rate, from which the period for the kills is calculated."""
POLL_SECONDS: Final = 0.5
POLL_SHARE_MAX: Final = 0.015
"""The largest share of the time that progress queries may take."""
STANDSTILL_SECONDS_MAX: Final = 25.0
"""Longer than any lease, backoff or poll interval of the processes."""
PAUSE_SECONDS: Final = 0.05
API: Final = "api"
OBSERVER: Final = "oceanway-demo"
LINGER: Final = supervise.Linger(delivery=0.3, work=0.5)
"""Billing latency does not matter in the demo."""


@dataclass(frozen=True, slots=True)
class DemoSettings:
    """The demo's options.

    Attributes:
        runs: agent runs that are admitted, metered and settled.
        seed: determines the workload and the faults.
        kills: the number of SIGKILLs sent to workers.
        server_dsn: a PostgreSQL server to use, as a superuser; None starts a temporary one.
        rebuild: whether to rebuild the operations view and cut over to it during the demo.
    """

    runs: int = RUNS_DEFAULT
    seed: int = 1
    kills: int = KILLS_DEFAULT
    server_dsn: str | None = None
    rebuild: bool = False

    def __post_init__(self) -> None:
        if not 1 <= self.runs <= RUNS_MAX:
            raise InvalidSetting(f"runs: must be 1 to {RUNS_MAX}, not {self.runs}")
        if self.kills < 0:
            raise InvalidSetting(f"kills: must be at least 0, not {self.kills}")

    @property
    def seconds(self) -> float:
        """The period over which the kills are spread."""
        return max(DRIVE_SECONDS_MIN, self.runs / RUNS_PER_SECOND)


def run_demo(settings: DemoSettings, console: Console) -> Evidence:
    """Run the demo, print its report and remove its data; the caller prints `Evidence.line()` last.

    Raises:
        DemoFailed: the demo could not finish.
        KeyboardInterrupt: interrupted; all child processes have been stopped.
    """
    console.print(
        f"[bold]{settings.runs:,} runs with seed {settings.seed}[/]; {settings.kills} kills across "
        f"{len(supervise.WORKERS) + 1} processes"
    )
    with ExitStack() as stack:
        stack.enter_context(interruptible())
        with console.status("setting up: PostgreSQL, five databases, fourteen processes"):
            folder = stack.enter_context(supervise.open_folder())
            processes = Supervisor(folder / supervise.PRIVATE, preload=supervise.PRELOAD)
            stack.enter_context(closing(processes))
            platform = stack.enter_context(supervise.open_platform(folder, settings.server_dsn, linger=LINGER))
            stack.callback(processes.close)  # before the databases are dropped
            started = time.monotonic()
            credentials = _start_api(platform, processes)
            supervise.start(platform, processes)
            driver = stack.enter_context(_driving(platform, settings, credentials))
        with _Day(settings, console, platform, processes, driver) as day:
            day.run()
            seconds = time.monotonic() - started
            renewed = day.renewed()
        codes = processes.end([API]) | supervise.stop(processes)
        unclean = {name: code for name, code in codes.items() if code != 0}
        if unclean:
            console.print(f"[yellow]did not shut down cleanly: {unclean}[/]")
        with console.status("auditing the five databases"):
            found = audit({name.value: dsn for name, dsn in platform.dsns.items()}, platform.ledger)
        if renewed is not None:
            for version in renewed.incomplete:
                found.lose(f"version {version} of the operations view is not complete")
        evidence = Evidence(found, processes.kills, renewed)
        show(console, incidents=day.incidents, processes=processes, evidence=evidence, seconds=seconds)
        return evidence


class _Day:
    """Injects the faults, and monitors the workers and the driver."""

    def __init__(
        self,
        settings: DemoSettings,
        console: Console,
        platform: Platform,
        processes: Supervisor,
        driver: ForkedProcess,
    ) -> None:
        self._settings = settings
        self._driver = driver
        self._console = console
        self._platform = platform
        self._processes = processes
        self._stack = ExitStack()
        self._observers: dict[Database, psycopg.Connection[Any]] = {}
        self._look_at = 0.0
        self._standing = Standing()
        self._chaos = Chaos([], processes, self._holders)
        self._renewal: Renewal | None = None

    def __enter__(self) -> Self:
        for name, dsn in self._platform.dsns.items():
            session = psycopg.connect(dsn, autocommit=True, application_name=OBSERVER)
            self._observers[name] = self._stack.enter_context(session)
        return self

    def __exit__(self, *_exception: object) -> None:
        self._stack.close()

    @property
    def incidents(self) -> Sequence[Any]:
        """The faults injected so far."""
        return self._chaos.incidents

    def renewed(self) -> Renewed | None:
        """The result of the rebuild, if one was requested."""
        return None if self._renewal is None else self._renewal.end()

    def run(self) -> None:
        """Run until nothing is pending.

        Raises:
            DemoFailed: the driver failed, a worker keeps crashing, or there is no progress.
        """
        settings, driver = self._settings, self._driver
        plan = make_plan(settings.seed, list(self._processes.members), kills=settings.kills, seconds=settings.seconds)
        self._chaos = Chaos(plan, self._processes, self._holders)
        if settings.rebuild:
            renewal = Renewal(self._platform, self._processes, runs=settings.runs)
            self._renewal = self._stack.enter_context(renewal)
        pause = Event()
        moved_at, before = time.monotonic(), self._standing
        with View(self._console, runs=settings.runs) as view:
            while True:
                self._processes.tend()
                self._chaos.tend()
                standing = self._poll()
                if self._renewal is not None:
                    self._renewal.tend(standing.finalized)
                view.refresh(standing, self._chaos.latest)
                now = time.monotonic()
                if standing != before:
                    moved_at, before = now, standing
                _check(driver, self._platform)
                still = now - moved_at
                is_over = self._chaos.is_over and (self._renewal is None or self._renewal.is_switched)
                is_done = driver.poll() == 0 and is_over and standing.under_way == 0
                if is_done and (still > STANDSTILL_SECONDS_MAX or store_platform.is_quiet(self._observers)):
                    return  # the auditor reports any work item that needs an operator
                if still > STANDSTILL_SECONDS_MAX:
                    what = f"no progress for {STANDSTILL_SECONDS_MAX:.0f} s: {standing}"
                    raise DemoFailed(f"{what}\n{self._processes.warnings()}")
                pause.wait(PAUSE_SECONDS)

    def _poll(self) -> Standing:
        """Refresh the progress counts if they are due."""
        now = time.monotonic()
        if now < self._look_at:
            return self._standing
        flows = [store_platform.flow(session) for session in self._observers.values()]
        self._standing = Standing(
            finalized=store_platform.finalized(self._observers[Database.BILLING]),
            events=sum(one.events for one in flows),
            acknowledged=sum(one.acknowledged for one in flows),
            under_way=sum(one.under_way for one in flows),
            works=sum(one.waiting for one in self._works()),
            opened=store_platform.opened(self._observers[Database.BILLING]),
        )
        took = time.monotonic() - now
        # After one slow query, the pause must not itself look like a standstill.
        self._look_at = now + min(max(POLL_SECONDS, took / POLL_SHARE_MAX), STANDSTILL_SECONDS_MAX / 5)
        return self._standing

    def _works(self) -> list[store_platform.Works]:
        """The work item counts of every loop."""
        metering, billing = self._observers[Database.METERING], self._observers[Database.BILLING]
        return [*store_platform.metering_works(metering), *store_platform.billing_works(billing)]

    def _holders(self) -> list[tuple[str, int]]:
        """The processes that hold leases on deliveries or work items, with the highest count first."""
        found = [
            (name, store_platform.leased(self._observers[one.database], list(DISPATCHED[one.database])))
            for name, one in supervise.dispatchers().items()
        ]
        found += [(one.process, one.leased) for one in self._works()]
        return sorted(((name, count) for name, count in found if count), key=lambda pair: -pair[1])


def _start_api(platform: Platform, processes: Supervisor) -> dict[str, str]:
    """Start the HTTP API, and return the environment variables for its client."""
    taken = set(platform.addresses.values())
    port = next(port for port in free_ports(len(taken) + 1) if f"http://{supervise.HOST}:{port}" not in taken)
    processes.start(API, *supervise.OCEANWAY, "api", "--port", str(port), "--config", str(platform.config))
    with psycopg.connect(platform.dsns[Database.BILLING]) as connection:
        return {"OCEANWAY_API_URL": f"http://{supervise.HOST}:{port}", "OCEANWAY_API_KEY": create_key(connection)}


@contextmanager
def _driving(platform: Platform, settings: DemoSettings, credentials: dict[str, str]) -> Generator[ForkedProcess]:
    """The driver's process, which is stopped on exit."""
    arguments: Mapping[str, object] = {
        "--config": platform.config,
        "--runs": settings.runs,
        "--seed": settings.seed,
        "--seconds": DRIVE_SECONDS_MIN,
        "--ledger": platform.ledger,
    }
    command = ["-m", "oceanway.demo.drive", "--api", *(str(one) for pair in arguments.items() for one in pair)]
    driver = ForkedProcess.logging_to(platform.folder / "driver.log", command, inherited_environment() | credentials)
    try:
        yield driver
    finally:
        driver.kill()
        driver.wait()


def _check(driver: ForkedProcess, platform: Platform) -> None:
    code = driver.poll()
    if code not in {None, 0}:
        raise DemoFailed(f"the load generator exited with code {code}:\n" + last_lines(platform.folder / "driver.log"))
