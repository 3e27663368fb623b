"""`python -m benchmarks.orbit.clients [COUNT...]`: the cost of idle consumers, and their return after a restart."""

import asyncio
import gc
import logging
import os
import resource
import sys
import tempfile
import threading
import time
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager, closing
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path
from typing import Final

import psycopg

from benchmarks.meters import peak_mib, scalar, server_cpu_seconds, tree_cpu_seconds
from orbit.bench.stock import new_tenant, produce_results
from orbit.cli.commands.serve import GC_THRESHOLD
from orbit.sdk import AsyncEventConsumer, AsyncManagementClient, ReceivedEvent
from orbit.store.schema import orbit_tree
from seapost.database import EmbeddedServer, migrate
from seapost.harness import free_port

PER_NAMESPACE: Final = 50
SETTLE_SECONDS: Final = 15
"""PostgreSQL's counters lag by up to 10 s."""
IDLE_SECONDS: Final = 40
"""Two whole pulls."""
SERVE: Final = """
import resource
resource.setrlimit(resource.RLIMIT_NOFILE, (1024, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
from orbit.cli.main import main
main()"""
"""The server starts with the usual soft limit, not with that of the consumers' process."""
READY_EVERY_SECONDS: Final = 0.5
TRANSACTIONS: Final = "select xact_commit + xact_rollback from pg_stat_database where datname = current_database()"


@asynccontextmanager
async def serving(dsn: str, port: int) -> AsyncGenerator[int]:
    """Run `orbit serve`, and yield its process ID."""
    program = ("-c", SERVE, "serve", f"--port={port}")
    quiet = asyncio.subprocess.DEVNULL
    process = await asyncio.create_subprocess_exec(
        sys.executable, *program, env={**os.environ, "ORBIT_DATABASE_URL": dsn}, stdout=quiet, stderr=quiet
    )
    try:
        yield process.pid
    finally:
        process.terminate()
        await process.wait()


async def seconds_until(condition: Callable[[], bool]) -> float:
    """Wait for a condition, and return how long that took."""
    began = time.monotonic()
    async with asyncio.timeout(300):
        while not condition():  # noqa: ASYNC110 - consumers signal no change of state
            await asyncio.sleep(0.1)
    return time.monotonic() - began


def _watch_readiness(port: int, stop: threading.Event) -> str:
    """Ask as a load balancer would, on a new connection each time, from the server's first answer on."""
    checks: list[tuple[bool, float]] = []
    while not stop.wait(READY_EVERY_SECONDS) or not checks:
        began = time.monotonic()
        with closing(HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
            try:
                connection.request("GET", "/readyz")
                is_ready = connection.getresponse().status == HTTPStatus.OK
            except OSError as error:
                if isinstance(error, ConnectionRefusedError) and not (checks or stop.is_set()):
                    continue
                is_ready = False
        checks.append((is_ready, time.monotonic() - began))
    passed, slowest = sum(is_ready for is_ready, _ in checks), max(seconds for _, seconds in checks)
    return f"ready in {passed} of {len(checks)} checks, of which the slowest took {slowest:.1f} s"


async def _until_connected(consumers: list[AsyncEventConsumer], port: int) -> tuple[float, str]:
    """How long it took, and whether the server was ready meanwhile."""
    stop = threading.Event()
    watching = asyncio.create_task(asyncio.to_thread(_watch_readiness, port, stop))
    try:
        seconds = await seconds_until(lambda: all(one.stats.connected for one in consumers))
    finally:
        stop.set()
    return seconds, await watching


async def _idle_cost(dsn: str, server: int) -> str:
    await asyncio.sleep(SETTLE_SECONDS)
    with psycopg.connect(dsn, autocommit=True) as connection:

        def read() -> tuple[float, ...]:
            return scalar(connection, TRANSACTIONS), server_cpu_seconds(connection), tree_cpu_seconds(server)

        before = read()
        await asyncio.sleep(IDLE_SECONDS)
        rate, database, orbit = ((late - early) / IDLE_SECONDS for early, late in zip(before, read(), strict=True))
    return f"{rate:.1f} transactions/s; of one core, PostgreSQL {database:.1%} and Orbit {orbit:.1%}"


async def measure(dsn: str, count: int) -> None:
    """Print the figures for so many consumers, each with its own subscription."""
    port, received = free_port(), set[str]()
    url = f"http://127.0.0.1:{port}"
    tenants = {first: await new_tenant(dsn, f"n{first}", 1) for first in range(0, count, PER_NAMESPACE)}
    consumers: list[AsyncEventConsumer] = []

    async def handle(event: ReceivedEvent) -> None:
        received.add(event.subscription_id)

    async with serving(dsn, port) as server:
        for first, tenant in tenants.items():
            async with AsyncManagementClient(url, tenant.token, max_retries=20) as client:
                for number in range(first, min(first + PER_NAMESPACE, count)):
                    made = await client.create_subscription(name=f"s{number}", queue=tenant.queue_names[0])
                    consumers.append(AsyncEventConsumer(url, tenant.token, made.subscription_id, handle))
        running = asyncio.gather(*(one.run() for one in consumers))
        seconds, readiness = await _until_connected(consumers, port)
        print(f"{count} consumers connected at once in {seconds:.1f} s; {readiness}", flush=True)
        print(f"  idle: {await _idle_cost(dsn, server)}; {peak_mib(server):.0f} MiB", flush=True)
    await seconds_until(lambda: not any(one.stats.connected for one in consumers))
    async with serving(dsn, port) as server:
        seconds, readiness = await _until_connected(consumers, port)
        cpu = tree_cpu_seconds(server)
        print(f"  restart: all back in {seconds:.1f} s, for {cpu:.1f} s of Orbit's CPU; {readiness}", flush=True)
        for tenant in tenants.values():
            await asyncio.to_thread(produce_results, dsn, tenant, 1, "1")
        await seconds_until(lambda: len(received) == count)
        print("  each then received a result", flush=True)
        await asyncio.gather(running, *(one.stop() for one in consumers))


if __name__ == "__main__":
    logging.disable(logging.WARNING)
    gc.set_threshold(GC_THRESHOLD)  # this process stands for thousands, whose pauses would not add up
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    for size in map(int, sys.argv[1:] or (200, 1000)):
        with tempfile.TemporaryDirectory() as folder:
            Path(folder).chmod(0o755)
            with EmbeddedServer(Path(folder, "pg")) as postgres:
                migrate(postgres.dsn(), tree=orbit_tree())
                asyncio.run(measure(postgres.dsn(), size))
