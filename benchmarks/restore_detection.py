"""`python -m benchmarks.restore_detection`: the CPU cost of detecting a restored consumer.

Two workers, each with its own server, deliver the same events at the same time, so that both see the same load on the
machine. One checks no receipts and records none. The figure is CPU time per event, of the worker and its server.

That difference is often smaller than the noise, so the parts are also measured alone: the cost of recording a receipt
is always printed, and with `--interval 0.15` every event causes one check.
"""

import argparse
import asyncio
import math
import multiprocessing
import re
import statistics
import time
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from threading import Barrier
from typing import Any, Final, NamedTuple
from unittest.mock import patch

import psycopg

from benchmarks import meters
from benchmarks.drain import DESTINATION, consumer
from benchmarks.events import Measured, kernel_database, prepare
from benchmarks.server import COUNTED, measured_server
from benchmarks.settling import Settling
from seapost.outbox.append import append_many_async
from seapost.runtime import Worker, load_settings
from seapost.runtime.workers import assembly
from seapost.store import reconcile
from seapost.telemetry import logging

WARM_UP: Final = 1_000
BATCH: Final = 100
CALLS: Final = 150
WAIT_SECONDS_MAX: Final = 120.0
_RECORDING: Final = re.compile(r"\n    latest as \(.*?on conflict do nothing\),", re.DOTALL)


class Sample(NamedTuple):
    """One round of one side."""

    microseconds: float
    checks: int


def main() -> None:
    """Print each round's pair, and the differences with their standard errors."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.restore_detection")
    parser.add_argument("--events", type=int, default=10_000, help="events per round")
    parser.add_argument("--rounds", type=int, default=16)
    parser.add_argument("--interval", type=float, default=0.0, help="seconds between appends; 0 drains a backlog")
    options = parser.parse_args()
    if options.events < 1 or options.rounds <= 1 or options.interval < 0:
        parser.error("--events must be at least 1, --rounds at least 2, and --interval not negative")
    with multiprocessing.Manager() as manager, ProcessPoolExecutor(2) as pool:
        barrier = manager.Barrier(2, timeout=WAIT_SECONDS_MAX)
        sides = [pool.submit(_side, options, barrier, is_on=is_on) for is_on in (False, True)]
        pairs = list(zip(*(side.result() for side in sides), strict=True))
    for off, on in pairs:
        print(f"off {off.microseconds:.1f} us, on {on.microseconds:.1f} us per event; {on.checks} checks")
    costs = [on.microseconds / off.microseconds - 1 for off, on in pairs]
    print(f"cost: median {statistics.median(costs):+.1%}, mean {statistics.mean(costs):+.1%} +- {_error(costs):.1%}")
    with measured_server(None, COUNTED) as server, kernel_database(server) as off, kernel_database(server) as on:
        _stop_recording(off)
        extra = asyncio.run(_recording_microseconds(off, on))
    print(f"recording: {statistics.mean(extra):.0f} +- {_error(extra):.0f} us per acknowledgement of {BATCH} events")


def _error(values: list[float]) -> float:
    return statistics.stdev(values) / math.sqrt(len(values))


def _stop_recording(dsn: str) -> None:
    with psycopg.connect(dsn, autocommit=True) as connection:
        source = meters.scalar(connection, "select pg_get_functiondef('seapost.delivery_acknowledge_v1'::regproc)")
        changed, count = _RECORDING.subn("", source)
        if count != 1:
            raise RuntimeError("delivery_acknowledge_v1 has changed; update _RECORDING")
        connection.execute(changed.encode())


async def _recording_microseconds(off: str, on: str) -> list[float]:
    """Acknowledge batches in the two databases by turns; return the differences in the backends' CPU time."""
    async with (
        await psycopg.AsyncConnection.connect(off, autocommit=True) as first,
        await psycopg.AsyncConnection.connect(on, autocommit=True) as second,
    ):
        sides = [(one, Settling(one, DESTINATION), sign) for one, sign in ((first, -1), (second, 1))]
        differences: list[float] = []
        for _ in range(CALLS):
            events, difference = prepare(Measured, 0, BATCH), 0.0
            sides.reverse()
            for connection, settling, sign in sides:
                async with connection.transaction():
                    await append_many_async(connection, events)
                claims = await settling.claim(BATCH)
                start = await _backend_microseconds(connection)
                await settling.acknowledge(claims)
                difference += sign * (await _backend_microseconds(connection) - start)
            differences.append(difference)
    return differences[CALLS // 10 :]


async def _backend_microseconds(connection: psycopg.AsyncConnection[Any]) -> float:
    await asyncio.sleep(0.002)  # the kernel updates the figure when the backend goes to sleep
    text = await asyncio.to_thread(Path(f"/proc/{connection.info.backend_pid}/schedstat").read_text)
    return int(text.split()[0]) / 1_000


def _side(options: argparse.Namespace, barrier: Barrier, *, is_on: bool) -> list[Sample]:
    logging.configure("error")
    with ExitStack() as stack:
        server = stack.enter_context(measured_server(None, COUNTED))
        outbox, inbox = (stack.enter_context(kernel_database(server)) for _ in range(2))
        watcher = stack.enter_context(psycopg.connect(outbox, autocommit=True))
        if not is_on:
            stack.enter_context(patch.object(assembly, "local_lookup", return_value=None))
            _stop_recording(outbox)
        samples = asyncio.run(_rounds(options, barrier, watcher, outbox, inbox))
        has_recorded = meters.scalar(watcher, "select exists (select from seapost.latest_receipt)")
    if {has_recorded, any(one.checks for one in samples)} != {is_on}:
        raise RuntimeError(f"detection was not entirely {'on' if is_on else 'off'}")
    return samples


async def _rounds(
    options: argparse.Namespace, barrier: Barrier, watcher: meters.Connection, outbox: str, inbox: str
) -> list[Sample]:
    settings = load_settings({"database": {"dsn": outbox}, "consumer": {"dsn": inbox}}, environment={})
    arrived: list[tuple[int, float]] = []
    samples: list[Sample] = []

    def cpu_seconds() -> float:
        return time.process_time() + meters.server_cpu_seconds(watcher)

    async with (
        await psycopg.AsyncConnection.connect(outbox, autocommit=True) as producer,
        Worker(consumer(arrived), settings=settings),
    ):
        for number, count in enumerate([WARM_UP] + [options.events] * options.rounds):
            events, is_paced = prepare(Measured, 0, count), bool(number and options.interval)
            watcher.execute("select seapost.destination_set_paused_v1(%s, true, 'bench')", (DESTINATION,))
            for first in range(0, 0 if is_paced else count, WARM_UP):
                async with producer.transaction():
                    await append_many_async(producer, events[first : first + WARM_UP])
            arrived.clear()
            await asyncio.to_thread(barrier.wait)
            start = cpu_seconds()
            with patch.object(reconcile, "latest_receipts", wraps=reconcile.latest_receipts) as checks:
                watcher.execute("select seapost.destination_set_paused_v1(%s, false, 'bench')", (DESTINATION,))
                for event in events if is_paced else ():
                    await asyncio.sleep(options.interval)
                    async with producer.transaction():
                        await append_many_async(producer, [event])
                async with asyncio.timeout(WAIT_SECONDS_MAX):
                    while len(arrived) < count:  # noqa: ASYNC110 - an event would add work to the handler
                        await asyncio.sleep(0.05)
            samples.append(Sample((cpu_seconds() - start) / count * 1e6, checks.call_count))
            await asyncio.to_thread(barrier.wait)
    return samples[1:]


if __name__ == "__main__":
    main()
