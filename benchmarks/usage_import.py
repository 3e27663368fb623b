"""Bill CSV files of token counts while killing `oceanway up` and `oceanway import`, and check the totals.

    python -m benchmarks.usage_import FILE... --input ContextTokens --output GeneratedTokens

Each file needs a time or ID column. The expected totals come from `csv` and `Decimal` alone.
"""

import argparse
import csv
import json
import sys
import time
from contextlib import ExitStack, closing, suppress
from decimal import Context, Decimal, Inexact, localcontext
from pathlib import Path
from typing import Final

import psutil

from oceanway.client import Client
from seapost.database.embedded import EmbeddedServer
from seapost.harness.scratch import free_port, scratch_folder
from seapost.harness.supervisor import DemoFailed, Supervisor

PROGRAM: Final = ("-c", "from oceanway.cli.main import main; main()")
PRICES: Final = {"small": ("0.15", "0.60"), "large": ("2.50", "10")}
"""USD per million input and output tokens."""
SHORT_LEASES: Final = {"OCEANWAY_WORK_LEASE_SECONDS": "5", "OCEANWAY_DISPATCH_LEASE_SECONDS": "5"}
READY_SECONDS_MAX: Final = 120


def expected(file: Path, options: argparse.Namespace, level: str) -> tuple[int, Decimal]:
    """The number of rows and their exact cost."""
    first, second = map(Decimal, PRICES[level])
    with file.open(newline="", encoding="utf-8-sig") as stream, localcontext(Context(prec=60, traps=[Inexact])):
        costs = [
            Decimal(row[options.input]) * first + Decimal(row[options.output]) * second
            for row in csv.DictReader(stream)
        ]
        return len(costs), sum(costs, Decimal(0)) / 1_000_000


class Installation:
    """`oceanway up` in a temporary directory, until `stack` closes."""

    def __init__(self, stack: ExitStack, options: argparse.Namespace) -> None:
        folder = stack.enter_context(scratch_folder("oceanway-import-"))
        self._options = options
        self.config = folder / "oceanway.toml"
        self._server = EmbeddedServer(folder / ".oceanway/postgres")
        stack.callback(self._stop_server)
        self.processes = stack.enter_context(closing(Supervisor(folder / "private")))
        started = time.monotonic()
        arguments = ("up", f"--config={self.config}", f"--port={free_port()}")
        self.processes.start("up", *PROGRAM, *arguments, environment=SHORT_LEASES, restarts=False)
        while "ready" not in self.processes.members["up"].last_lines():
            self.processes.tend()
            if time.monotonic() - started > READY_SECONDS_MAX:
                raise DemoFailed("oceanway up did not start")
            time.sleep(0.05)
        print(f"ready after {time.monotonic() - started:.1f} s; {self.memory()}", flush=True)
        saved = json.loads((folder / ".oceanway/client.json").read_bytes())
        self._environment = {"OCEANWAY_API_URL": saved["url"], "OCEANWAY_API_KEY": saved["key"]}
        self.client = stack.enter_context(Client(saved["url"], saved["key"]))

    def _stop_server(self) -> None:
        if self._server.process_id is not None:  # it outlives a killed `up`
            self._server.start()
            self._server.stop(immediate=True)

    def memory(self) -> str:
        """Proportional set sizes, where the platform reports them, or else resident sizes."""
        server, up = psutil.Process(self._server.process_id), self.processes.members["up"].process
        own = [] if up is None else [psutil.Process(up.pid)]
        return f"OceanWay {_mib(own):.0f} MiB, PostgreSQL {_mib([server, *server.children()]):.0f} MiB"

    def bill(self, file: Path, level: str, cost: Decimal, kills: int) -> int:
        """Import a file, killing the server and the importer in turn as it progresses. Returns the kills."""
        options, before = self._options, self.client.account(level).charged
        arguments = [str(file.absolute()), f"--account={level}", f"--price-book={level}"]
        arguments += [f"--column=input_tokens={options.input}", f"--column=output_tokens={options.output}"]
        arguments += ["--run-per-row"] * options.run_per_row
        self.processes.start("import", *PROGRAM, "import", *arguments, environment=self._environment, restarts=False)
        done = 0
        while self.processes.members["import"].is_running:
            self.processes.tend()
            if done < kills:
                account = self.client.account(level)
                progress = account.reserved / 2 + account.charged - before
                if progress > cost * done / (kills + 1):
                    done += self.processes.kill(("import", "up")[done % 2])
            time.sleep(0.5 if options.run_per_row else 0.05)
        self.processes.tend()
        return done


def _mib(processes: list[psutil.Process]) -> float:
    total = 0
    for process in processes:
        with suppress(psutil.NoSuchProcess):
            total += process.memory_full_info().pss if sys.platform == "linux" else process.memory_info().rss
    return total / 2**20


def check(installation: Installation, options: argparse.Namespace, level: str) -> bool:
    """Import every file twice at one price level, and compare the statement and the balance with the exact sum."""
    client, files = installation.client, {file: expected(file, options, level) for file in options.files}
    rows, total = sum(rows for rows, _ in files.values()), sum((cost for _, cost in files.values()), Decimal(0))
    client.create_account(level)
    client.top_up(level, 3 * total, reference=level)  # enough for double billing to show
    client.publish_prices(level, dict(zip(("input_tokens", "output_tokens"), PRICES[level], strict=True)), per=10**6)
    started = time.monotonic()
    kills = sum(installation.bill(file, level, cost, options.kills) for file, (_, cost) in files.items())
    seconds = time.monotonic() - started
    for file in files:
        installation.bill(file, level, Decimal(0), 0)
    statement, account = client.statement(level), client.account(level)
    is_exact = (statement.total, account.available, account.reserved) == (total, 2 * total, 0)
    print(
        f"{' / '.join(PRICES[level])}: {rows} rows in {statement.runs} runs, {kills} kills, "
        f"{rows / seconds:.0f} rows/s; expected {total}, billed {statement.total}: {'exact' if is_exact else 'WRONG'}",
        flush=True,
    )
    return is_exact


def main() -> int:
    """Exit with 0 if both price levels are exact."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("files", type=Path, nargs="+")
    parser.add_argument("--input", default="input_tokens", help="heading of the input tokens")
    parser.add_argument("--output", default="output_tokens", help="heading of the output tokens")
    parser.add_argument("--kills", type=int, default=2, help="per file and price level")
    parser.add_argument("--run-per-row", action="store_true")
    options = parser.parse_args()
    results: list[bool] = []
    for level in PRICES:
        with ExitStack() as stack:
            installation = Installation(stack, options)
            results.append(check(installation, options, level))
            print(f"afterwards: {installation.memory()}", installation.processes.warnings(), sep="\n")
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
