"""Measures `oceanway up` as its users see it: metered calls over HTTP, imports and storage.

The load is a trace of token counts, spread over accounts and models with a fixed seed. The server can come from
another source tree, for a comparison with the last release in the same run. Every total is checked against a sum
computed here.
"""

import csv
import itertools
import random
import subprocess
import sys
import time
from collections.abc import Callable, Generator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path
from statistics import median
from typing import Any, Final, NamedTuple

import psycopg

from oceanway.bench import store_bench as store
from oceanway.bench.up import started
from oceanway.bench.waiting import wait_for
from oceanway.client import Client
from oceanway.contracts import money
from oceanway.demo import store_day, store_platform, supervise
from oceanway.installation.databases import named_dsn
from oceanway.installation.layout import Database
from seapost.database import EmbeddedServer
from seapost.errors import InvalidSetting
from seapost.harness import DemoFailed
from seapost.internal import percentile

ACCOUNTS: Final = [f"customer-{number}" for number in range(100)]
PRICES: Final = {"small": ("0.15", "0.60"), "medium": ("2.50", "10"), "large": ("15", "75")}
"""USD per million input and output tokens."""
MODEL_WEIGHTS: Final = (6, 3, 1)
COLUMNS: Final = ("TIMESTAMP", "ContextTokens", "GeneratedTokens")
CALLERS: Final = 8


class TraceRow(NamedTuple):
    """A row of the trace with its account and model."""

    time: str
    account: str
    model: str
    input_tokens: int
    output_tokens: int

    @property
    def cost(self) -> Decimal:
        """In USD."""
        first, second = map(Decimal, PRICES[self.model])
        return (self.input_tokens * first + self.output_tokens * second).scaleb(-6)


@dataclass(frozen=True, slots=True)
class Metered:
    """The results for one release. Times are in seconds.

    Attributes:
        calls_per_second: `meter` blocks of concurrent callers, until every bill is final.
        admission: p50 and p99 at half of that rate, from the time at which each call was due.
        rows_per_second: `oceanway import`, until it exits with every bill final.
        rows_per_second_posted: the same, until its windows are closed and the pipeline is idle.
        bytes_per_call: growth of the five databases, with indexes and free space, once all windows are closed.
        calls, rows: the numbers behind `bytes_per_call` and the import rates.
    """

    calls_per_second: float
    admission: tuple[float, float]
    rows_per_second: float
    rows_per_second_posted: float
    bytes_per_call: float
    calls: int
    rows: int


def read_trace(files: Sequence[Path]) -> list[TraceRow]:
    """The rows in time order. Account n gets a share proportional to 1/n."""
    rows: list[tuple[str, int, int]] = []
    for file in files:
        try:
            with file.open(newline="", encoding="utf-8-sig") as stream:
                rows += [
                    (row[COLUMNS[0]], int(row[COLUMNS[1]]), int(row[COLUMNS[2]])) for row in csv.DictReader(stream)
                ]
        except OSError, KeyError, TypeError, ValueError:
            raise InvalidSetting(f"--trace: {file} must be a CSV file with the columns {', '.join(COLUMNS)}.") from None
    if not rows:
        raise InvalidSetting("--trace: must have at least one row.")
    rng = random.Random(1)
    accounts = rng.choices(ACCOUNTS, [1 / rank for rank in range(1, len(ACCOUNTS) + 1)], k=len(rows))
    models = rng.choices(list(PRICES), MODEL_WEIGHTS, k=len(rows))
    return [
        TraceRow(at, account, model, *tokens)
        for (at, *tokens), account, model in zip(sorted(rows), accounts, models, strict=True)
    ]


def measure(trace: Sequence[TraceRow], seconds: float, source: Path | None = None) -> Metered:
    """Run each test on a temporary installation of this release, or of the one in the directory `source`.

    Raises:
        DemoFailed: a process failed, or a total is not exact.
    """
    with _installed(source) as site:
        size = site.size()
        began = time.monotonic()
        site.meter(trace, lambda _: time.monotonic(), began + seconds)
        site.wait_for_bills()
        rate = len(site.billed) / (time.monotonic() - began)
        began = time.monotonic()
        waits = site.meter(trace, lambda number: began + number / (rate / 2), began + seconds)
        if rest := trace[len(site.billed) :]:  # one call per row, in the same windows
            site.import_rows([one._replace(time="") for one in rest], "--run-per-row")
        site.post_windows()
        calls, growth = len(site.billed), site.size() - size
        began = time.monotonic()
        site.import_rows(trace)
        imported = time.monotonic() - began
        site.post_windows()
        posted = time.monotonic() - began
        site.check_totals()
    admission = (median(waits), percentile(waits, 99))
    return Metered(rate, admission, len(trace) / imported, len(trace) / posted, growth / calls, calls, len(trace))


class _Site:
    """A running installation with funded accounts."""

    def __init__(
        self,
        folder: Path,
        environment: dict[str, str],
        client: Client,
        sessions: dict[Database, psycopg.Connection[Any]],
    ) -> None:
        self._folder = folder
        self._environment = environment
        self._client = client
        self._sessions = sessions
        self.billed: list[TraceRow] = []
        for model, (first, second) in PRICES.items():
            client.publish_prices(model, {"input_tokens": first, "output_tokens": second}, per=10**6)
        for account in ACCOUNTS:
            client.create_account(account)
            client.top_up(account, 10**6, reference=account)

    def meter(self, trace: Sequence[TraceRow], due: Callable[[int], float], end: float) -> list[float]:
        """Meter the next calls of the trace, each at its due time, and return how long each admission took."""
        numbers, first = itertools.count(), len(self.billed)
        waits: list[float] = []

        def caller() -> None:
            while (start := due(number := next(numbers))) < end:
                one = trace[(first + number) % len(trace)]
                time.sleep(max(0.0, start - time.monotonic()))
                with self._client.meter(one.account, one.model, reserve=1) as call:
                    waits.append(time.monotonic() - start)
                    call.report({"input_tokens": one.input_tokens, "output_tokens": one.output_tokens})
                self.billed.append(one)

        with ThreadPoolExecutor(CALLERS) as threads:
            for future in [threads.submit(caller) for _ in range(CALLERS)]:
                future.result()
        return waits

    def import_rows(self, rows: Sequence[TraceRow], *options: str) -> None:
        """Run the installation's own `oceanway import`."""
        file, first = self._folder / "usage.csv", len(self.billed)
        with file.open("w", newline="", encoding="utf-8") as stream:
            skipped = 0 if rows[0].time else 1
            writer = csv.writer(stream)
            writer.writerow(("id", *TraceRow._fields[skipped:]))
            writer.writerows((f"row-{number:032x}", *one[skipped:]) for number, one in enumerate(rows, first))
        command = [sys.executable, *supervise.OCEANWAY, "import", str(file), *options]
        done = subprocess.run(  # noqa: S603 - our own program
            command, cwd=self._folder, env=self._environment, capture_output=True, text=True, check=False
        )
        if done.returncode != 0:
            raise DemoFailed(f"the import exited with code {done.returncode}:\n{done.stderr[-2000:]}")
        self.billed += rows

    def wait_for_bills(self) -> None:
        """Wait until every run is finalized. A call in a window has its bill already."""
        wait_for("bills", lambda: store.unbilled(self._sessions[Database.BILLING]))

    def post_windows(self) -> None:
        """Close all windows, and wait until the pipeline is idle."""
        billing = self._sessions[Database.BILLING]
        wait_for("windows", lambda: store_day.close_windows(billing))
        self.wait_for_bills()
        wait_for("the pipeline", lambda: not store_platform.is_quiet(self._sessions))

    def size(self) -> int:
        """Bytes in the five databases."""
        return sum(store.database_size(session) for session in self._sessions.values())

    def check_totals(self) -> None:
        """Compare each account's statement and balance, and the ledger, with the cost of its calls."""
        ledger = store.settled_by_account(self._sessions[Database.BILLING])
        for account in ACCOUNTS:
            cost = money.total(one.cost for one in self.billed if one.account == account)
            found = (
                self._client.statement(account).total,
                self._client.account(account).charged,
                ledger.get(account, 0),
            )
            if found != (cost, cost, cost):
                raise DemoFailed(f"{account} used {cost}, but its statement, balance and ledger have {found}")


@contextmanager
def _installed(source: Path | None) -> Generator[_Site]:
    with ExitStack() as stack:
        folder = stack.enter_context(supervise.open_folder())
        server = stack.enter_context(EmbeddedServer(folder / "data", settings=supervise.SERVER_SETTINGS))
        stack.callback(server.stop, immediate=True)
        private = folder / supervise.PRIVATE
        private.mkdir(mode=0o700, exist_ok=True)
        up = stack.enter_context(started(private, source, "--dsn", server.dsn()))
        client = stack.enter_context(up.client())
        sessions = {
            one: stack.enter_context(psycopg.connect(named_dsn(server.dsn(), f"oceanway_{one}"), autocommit=True))
            for one in Database
        }
        yield _Site(private, up.environment, client, sessions)
