"""A thousand webhook endpoints, ten of which hang with a backlog each: `python -m benchmarks.endpoints`.

The latency is from the commit of an append to the request's arrival at a healthy endpoint. `seapost dispatch` runs in
a process of its own, with default settings. Each endpoint is a port on loopback, and its URL comes from a table.
"""

import asyncio
import base64
import os
import resource
import sys
import time
from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack, asynccontextmanager, closing, suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import cycle
from pathlib import Path
from typing import Any, Final

import psycopg
from rich.console import Console
from rich.table import Table

import seapost
from benchmarks.server import fresh_database, measured_server
from seapost import runtime
from seapost.harness.percentiles import percentile

SECONDS: Final = float(os.environ.get("BENCH_SECONDS", "35"))  # longer than a request's timeout
BACKLOG: Final = int(os.environ.get("BENCH_BACKLOG", "1000"))
ENDPOINTS: Final = 1_000
HANGING: Final = 10
RATE: Final = 100
SECRET: Final = "whsec_" + base64.b64encode(bytes(32)).decode()
RUNS: Final[list[tuple[str, int, dict[str, int]]]] = [
    ("alone", 0, {}),
    (f"beside {HANGING} × {BACKLOG:,} that hang", BACKLOG, {}),
    ("the same with tenant_concurrency=4", BACKLOG, {"tenant_concurrency": 4}),
]


class Notified(seapost.Event, type="bench.notified@1", producer="bench"):
    """An event for one endpoint."""

    endpoint: int


def find(transaction: psycopg.Connection[Any], event: Notified) -> seapost.WebhookEndpoint | None:
    """The lookup."""
    row = transaction.execute("select url from endpoint where id = %s", [event.endpoint]).fetchone()
    return row and seapost.WebhookEndpoint(event.endpoint, row[0], [SECRET])


def _declare(**options: Any) -> seapost.Application:
    declared = seapost.Application("bench")
    declared.route(Notified, seapost.Destination("hooks", webhook=seapost.EndpointLookup(find), **options))
    return declared


application = _declare()


@dataclass(slots=True)
class Endpoints:
    """The servers' URLs, and what they have seen."""

    urls: list[str] = field(default_factory=list[str])
    arrived: dict[str, float] = field(default_factory=dict[str, float])
    connections: int = 0
    connections_max: int = 0

    async def serve(self, number: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answer the requests of one connection, unless the endpoint hangs."""
        self.connections += 1
        self.connections_max = max(self.connections_max, self.connections)
        with suppress(ConnectionError, asyncio.IncompleteReadError, asyncio.CancelledError), closing(writer):
            while True:
                lines = (await reader.readuntil(b"\r\n\r\n")).decode().lower().strip().split("\r\n")
                headers = dict(line.split(": ", 1) for line in lines[1:])
                await reader.readexactly(int(headers["content-length"]))
                self.arrived.setdefault(headers["webhook-id"], time.monotonic())
                if number >= HANGING:
                    writer.write(b"HTTP/1.1 204 No Content\r\n\r\n")
        self.connections -= 1


@asynccontextmanager
async def _running(dsn: str) -> AsyncGenerator[Endpoints]:
    endpoints = Endpoints()
    async with AsyncExitStack() as stack:
        for number in range(ENDPOINTS):
            server = await asyncio.start_server(partial(endpoints.serve, number), "127.0.0.1", 0)
            stack.callback(server.close)
            endpoints.urls.append(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/")
        command = ("dispatch", "--app", "benchmarks.endpoints:application", "--dsn", dsn)
        allowed = {"SEAPOST_DESTINATIONS_HOOKS_ALLOW_NETWORKS": "127.0.0.1"}
        process = await asyncio.create_subprocess_exec(
            Path(sys.executable).with_name("seapost"), *command, "--log-level", "error", env=os.environ | allowed
        )
        stack.push_async_callback(process.wait)
        stack.callback(process.kill)
        yield endpoints


def _event(number: int) -> seapost.PreparedEvent:
    return seapost.prepare(Notified(endpoint=number), tenant=seapost.Tenant("organization", f"c{number}", "main"))


async def _measure(dsn: str, backlog: int) -> tuple[list[float], int]:
    """Milliseconds for each healthy event, of which one that still waits counts as of now; the most connections."""
    committed: dict[str, float] = {}
    async with _running(dsn) as endpoints, await psycopg.AsyncConnection.connect(dsn, autocommit=True) as connection:

        async def append(*events: seapost.PreparedEvent) -> None:
            async with connection.transaction():
                await seapost.append_many_async(connection, events)

        await connection.execute("create table endpoint (id int primary key, url text not null)")
        await connection.cursor().executemany("insert into endpoint values (%s, %s)", list(enumerate(endpoints.urls)))
        await append(*(_event(HANGING + number) for number in range(HANGING)))
        async with asyncio.timeout(60):
            while len(endpoints.arrived) < HANGING:  # noqa: ASYNC110 - the dispatcher is starting
                await asyncio.sleep(0.05)
        waiting = [_event(number) for _ in range(backlog) for number in range(HANGING)]
        for start in range(0, len(waiting), 10_000):
            await append(*waiting[start : start + 10_000])
        started, healthy = time.monotonic(), cycle(range(HANGING, ENDPOINTS))
        for count in range(int(SECONDS * RATE)):
            await asyncio.sleep(started + count / RATE - time.monotonic())
            await append(event := _event(next(healthy)))
            committed[str(event.event_id)] = time.monotonic()
        await asyncio.sleep(0.5)
        now = time.monotonic()
        found = [(endpoints.arrived.get(event_id, now) - at) * 1_000 for event_id, at in committed.items()]
        return found, endpoints.connections_max


def main() -> None:
    """Measure and print."""
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(4 * ENDPOINTS, files_max), files_max))
    table = Table("", "p50", "p95", "p99", "most connections", title=f"commit to arrival, ms, {SECONDS:g} s each")
    alone: list[float] = []
    with measured_server(os.environ.get("BENCH_DSN")) as server:
        for name, backlog, options in RUNS:
            with fresh_database(server) as dsn:
                runtime.migrate(dsn)
                runtime.apply_routes(_declare(**options), dsn)
                found, connections = asyncio.run(_measure(dsn, backlog))
            alone = alone or found
            values = [(percentile(found, percent), percentile(alone, percent)) for percent in (50, 95, 99)]
            table.add_row(name, *(f"{one:,.1f} ({one / base:.1f} ×)" for one, base in values), str(connections))
    Console(width=120).print(table)


if __name__ == "__main__":
    main()
