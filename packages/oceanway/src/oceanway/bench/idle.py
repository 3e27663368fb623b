"""Measures what a default `oceanway up` costs while it receives nothing, and how quickly it works afterwards.

Several releases run side by side, so that other load on the machine affects them alike. CPU time comes from `/proc`.
"""

import os
import time
from collections import defaultdict
from collections.abc import Generator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Final

import psycopg

from oceanway.bench import store_bench as store
from oceanway.bench.up import Up, started
from oceanway.client import Client
from oceanway.demo import supervise
from oceanway.installation.layout import Database
from oceanway.installation.settings import DEFAULT_FILE, load_settings
from seapost.database import EmbeddedServer
from seapost.errors import InvalidSetting

PROC: Final = Path("/proc")
SETTLE_SECONDS: Final = 10.0
LATER_SECONDS: Final = 60.0
BURST_SECONDS: Final = 5.0
CALLERS: Final = 8
BILLS: Final = 5
NAME: Final = "idle"


@dataclass(frozen=True, slots=True)
class Cost:
    """CPU time as a share of one core, and the client connections at the end of the measurement."""

    python: float
    postgres: float
    connections: int


@dataclass(frozen=True, slots=True)
class Idle:
    """The results for one release.

    Attributes:
        early, later: from `SETTLE_SECONDS` and `LATER_SECONDS` after the start.
        first_bill_seconds: from the admission of the first call, which has its own run, to its bill in the ledger.
        next_bill_seconds: the median for the calls that follow it.
        calls_per_second: during a burst of concurrent callers.
        after_burst: from `SETTLE_SECONDS` after the burst.
    """

    early: Cost
    later: Cost
    first_bill_seconds: float
    next_bill_seconds: float
    calls_per_second: float
    after_burst: Cost


class Site:
    """`oceanway up` on its embedded server."""

    def __init__(self, up: Up, server: EmbeddedServer, client: Client) -> None:
        self._up = up
        self._server = server
        self._client = client
        self.settings = load_settings(up.folder / DEFAULT_FILE, {})

    def connections(self) -> int:
        """The installation's client connections."""
        with psycopg.connect(self.settings.dsn(Database.CORE)) as connection:
            return store.other_connections(connection)

    def cpu_seconds(self) -> tuple[float, float]:
        """The CPU time so far of OceanWay, and of PostgreSQL with its running and ended processes."""
        own, children = _cpu_seconds()
        server = self._server.process_id or 0
        return own[self._up.process.pid], own[server] + children[server]

    def fund(self) -> None:
        """Create the price book and the account of the calls."""
        self._client.publish_prices(NAME, {"input_tokens": "1"}, per=10**6)
        self._client.create_account(NAME)
        self._client.top_up(NAME, 10**6, reference=NAME)

    def bill_seconds(self) -> float:
        """Pass one call through the whole pipeline, and return how long that took."""
        began = time.monotonic()
        self._client.bill(self._call(own_run=True))
        return time.monotonic() - began

    def burst(self) -> float:
        """Make calls as fast as possible, and return their number per second."""
        began = time.monotonic()

        def caller(_: int) -> int:
            count = 0
            while time.monotonic() - began < BURST_SECONDS:
                self._call(own_run=False)
                count += 1
            return count

        with ThreadPoolExecutor(CALLERS) as threads:
            return sum(threads.map(caller, range(CALLERS))) / (time.monotonic() - began)

    def _call(self, *, own_run: bool) -> str:
        with self._client.meter(NAME, NAME, reserve=1, own_run=own_run) as call:
            call.report({"input_tokens": 100})
        return call.id


def measure(seconds: float, sources: Sequence[Path | None]) -> list[Idle]:
    """Measure each release, given as its `src` directory or as None for this one.

    Raises:
        InvalidSetting: the system has no `/proc`.
        DemoFailed: a release did not start.
    """
    if not (PROC / "self/stat").exists():
        raise InvalidSetting("--idle: needs Linux, because it reads CPU times from /proc.")
    with open_sites(sources) as sites:
        began = time.monotonic()
        time.sleep(SETTLE_SECONDS)
        early = _costs(sites, seconds)
        for site in sites:
            site.fund()
        time.sleep(max(SETTLE_SECONDS, began + LATER_SECONDS - time.monotonic()))
        later = _costs(sites, seconds)
        with ThreadPoolExecutor(len(sites)) as threads:
            first, *rounds = (list(threads.map(Site.bill_seconds, sites)) for _ in range(1 + BILLS))
        following = [median(times) for times in zip(*rounds, strict=True)]
        rates = [site.burst() for site in sites]
        time.sleep(SETTLE_SECONDS)
        return [Idle(*one) for one in zip(early, later, first, following, rates, _costs(sites, seconds), strict=True)]


@contextmanager
def open_sites(sources: Sequence[Path | None]) -> Generator[list[Site]]:
    """Start a temporary installation of each release at the same time."""
    with ExitStack() as stack:
        running: list[tuple[Up, EmbeddedServer]] = []
        for source in sources:
            folder = stack.enter_context(supervise.open_folder())
            server = EmbeddedServer(folder / ".oceanway/postgres")
            stack.callback(_stop_orphan, server)
            running.append((stack.enter_context(started(folder, source)), server))
        yield [Site(up, server, stack.enter_context(up.client())) for up, server in running]


def _stop_orphan(server: EmbeddedServer) -> None:
    """The server outlives a killed `up`, and only a user of it can stop it."""
    if server.process_id is not None:
        server.start()
        server.stop(immediate=True)


def _costs(sites: Sequence[Site], seconds: float) -> list[Cost]:
    before = [(time.monotonic(), site.cpu_seconds()) for site in sites]
    time.sleep(seconds)
    costs: list[Cost] = []
    for site, (began, earlier) in zip(sites, before, strict=True):
        elapsed = time.monotonic() - began
        python, postgres = ((now - then) / elapsed for now, then in zip(site.cpu_seconds(), earlier, strict=True))
        costs.append(Cost(python, postgres, site.connections()))
    return costs


def _cpu_seconds() -> tuple[dict[int, float], defaultdict[int, float]]:
    """By process ID: its CPU time with that of its ended children, and the CPU time of its running children."""
    own: dict[int, float] = {}
    children: defaultdict[int, float] = defaultdict(float)
    for file in PROC.glob("[0-9]*/stat"):
        with suppress(OSError):  # the process has ended
            fields = file.read_bytes().rpartition(b")")[2].split()
            seconds = sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")
            own[int(file.parent.name)] = seconds
            children[int(fields[1])] += seconds
    return own, children
