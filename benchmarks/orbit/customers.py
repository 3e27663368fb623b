"""`python -m benchmarks.orbit.customers`: the cost of one customer's result, alone and beside 59 quiet customers."""

import asyncio
import statistics
import time
from typing import Final

import psycopg

from benchmarks.formatting import table
from benchmarks.meters import scalar, server_cpu_seconds, tree_cpu_seconds
from benchmarks.orbit.clients import seconds_until, serving
from orbit.access.token import new_token
from orbit.bench.hosting import bench_database, bench_server
from orbit.model.states import Action
from orbit.sdk import AsyncEventConsumer, AsyncManagementClient, AsyncTaskClient, ReceivedEvent
from seapost.harness import free_port

COUNTS: Final = (1, 60)
CPU_RATIO_MAX: Final = 1.5
BOOTSTRAP: Final = "select orbit.access_bootstrap_v3('shop', %s, '{jobs}', 'c', sha256(%s), %s::text[], null, 'own')"


async def measure(dsn: str, count: int, seconds: float) -> tuple[float, float, float]:
    """Writing transactions and milliseconds of CPU per result, and results per second, of one sequential client."""
    port, tokens = free_port(), [new_token() for _ in range(count)]
    url, received = f"http://127.0.0.1:{port}", asyncio.Queue[ReceivedEvent]()
    consumers: list[AsyncEventConsumer] = []
    with psycopg.connect(dsn, autocommit=True) as connection:
        async with serving(dsn, port) as server, AsyncTaskClient(url, tokens[0]) as busy:
            for number, token in enumerate(tokens):
                connection.execute(BOOTSTRAP, (f"c{number}", token.encode(), [one.value for one in Action]))
                async with AsyncManagementClient(url, token, max_retries=20) as client:
                    made = await client.create_subscription(name=f"c{number}", queue="jobs")
                consumers.append(AsyncEventConsumer(url, token, made.subscription_id, received.put))
            running = asyncio.gather(*(one.run() for one in consumers))
            await seconds_until(lambda: all(one.stats.connected for one in consumers))

            async def work(seconds: float) -> int:
                end, results = time.monotonic() + seconds, 0
                while time.monotonic() < end:
                    await busy.submit("jobs", {})
                    await busy.confirm((await busy.claim("jobs"))[0], outcome="succeeded")
                    await received.get()
                    results += 1
                return results

            def read() -> tuple[float, ...]:
                cpu = server_cpu_seconds(connection) + tree_cpu_seconds(server)
                return scalar(connection, "select txid_current()"), cpu, time.monotonic()

            await work(seconds / 3)  # fills the plan caches
            before = read()
            results = await work(seconds)
            writes, cpu, took = (late - early for early, late in zip(before, read(), strict=True))
            await asyncio.gather(running, *(one.stop() for one in consumers))
    return writes / results, 1000 * cpu / results, results / took


def report(*, rounds: int = 3, seconds: float = 10) -> str:
    """The medians of alternating rounds on an embedded server, in Markdown. CPU covers PostgreSQL and Orbit."""
    found: dict[int, list[tuple[float, float, float]]] = {count: [] for count in COUNTS}
    with bench_server(None) as server:
        for count in COUNTS * rounds:
            with bench_database(server) as dsn:
                found[count].append(asyncio.run(measure(dsn, count, seconds)))
    rows = [
        [str(count), *(f"{statistics.median(column):.1f}" for column in zip(*turns, strict=True))]
        for count, turns in found.items()
    ]
    ratio = statistics.median(many[1] / one[1] for one, many in zip(*found.values(), strict=True))
    verdict = "met" if ratio <= CPU_RATIO_MAX else "**missed**"
    heads = ["customers", "writing transactions per result", "CPU per result, ms", "results/s"]
    return f"{table(heads, rows)}\n\nCPU beside quiet customers: {ratio:.2f} ×. Goal: {CPU_RATIO_MAX} ×, {verdict}."


if __name__ == "__main__":
    print(report())
