"""`make bench-ordering`: the drain rate of an ordered destination, as a ratio of the unordered rate in the same run.

Each scenario has its own database, default dispatcher settings and an in-process inbox whose handler only records
arrivals. Rounds alternate between the scenarios, and the median rate counts.
"""

import argparse
import asyncio
import os
import statistics
import sys
import time
from contextlib import ExitStack
from itertools import pairwise
from typing import Final

import psycopg

import seapost
from benchmarks import drain, fill
from benchmarks.events import Measured, kernel_database
from benchmarks.server import measured_server
from seapost.dispatcher.settings import DestinationSettings, DispatcherSettings
from seapost.outbox.append import EVENTS_PER_CALL_MAX
from seapost.telemetry import logging

KEYS: Final = 1_000
GOAL: Final = 0.7
UNORDERED: Final = "unordered"

_QUARANTINE_HEAD: Final = """
    select seapost.delivery_quarantine_v4(
        %(name)s, array[event_id], array[attempt_id], array[token], '{schema_invalid}', '{null}',
        null, null, null, null)
    from seapost.delivery_claim_v5(%(name)s, 1, 'bench', '1 minute')"""


def _enable(dsn: str, blocked: int) -> None:
    """Turn ordering on, with `blocked` deliveries behind a quarantined one."""
    with psycopg.connect(dsn, autocommit=True) as connection:
        if blocked:
            fill.waiting(connection, drain.DESTINATION, blocked + 1, envelope_bytes=64)
        started = time.monotonic()
        connection.execute("select seapost.destination_set_ordered_v1(%s, true, 'bench')", (drain.DESTINATION,))
        print(f"enabling ordering on a backlog of {blocked:,}: {time.monotonic() - started:.2f} s")
        connection.execute(_QUARANTINE_HEAD, {"name": drain.DESTINATION})


async def _drain(dsn: str, count: int, *, ordered: bool) -> float:
    """Deliveries per second; raises if one is missing or out of order."""
    arrived: list[tuple[int, float]] = []
    defaults = DestinationSettings(name=drain.DESTINATION).resolved()
    async with drain.inbox_transport(dsn, drain.consumer(arrived)) as transport:
        counted = drain.CountingTransport(transport)
        async with drain.dispatching(
            dsn, counted, batch=defaults.batch_size, lanes=defaults.lanes, listening=True, settings=DispatcherSettings()
        ):
            started = time.monotonic()
            await drain.until_applied(counted, count, idle_seconds=10)
            seconds = time.monotonic() - started
    by_key = sorted((number for number, _ in arrived), key=lambda number: number % KEYS)
    overtaken = any(a > b for a, b in pairwise(by_key) if a % KEYS == b % KEYS)
    counted.require(count)
    if ordered and overtaken:
        message = "the events of a key arrived out of order"
        raise RuntimeError(message)
    return count / seconds


def main() -> int:
    """Print the rates; return 1 if a ratio misses the goal."""
    parser = argparse.ArgumentParser(prog="benchmarks.ordering")
    for name, default in (("--events", 20_000), ("--blocked", 100_000), ("--rounds", 3)):
        parser.add_argument(name, type=int, default=default)
    options = parser.parse_args()
    logging.configure("error")
    behind = f"ordered, {options.blocked:,} blocked"
    rates: dict[str, list[float]] = {UNORDERED: [], "ordered": [], behind: []}
    with measured_server(os.environ.get("BENCH_DSN") or None) as server, ExitStack() as stack:
        databases = {name: stack.enter_context(kernel_database(server)) for name in rates}
        _enable(databases["ordered"], 0)
        _enable(databases[behind], options.blocked)
        for first in range(0, options.rounds * options.events, options.events):
            events = [
                seapost.prepare(Measured(number=n, filler="x" * 600), key=str(n % KEYS), revision=n // KEYS + 1)
                for n in range(first, first + options.events)
            ]
            for name, dsn in databases.items():
                with psycopg.connect(dsn) as connection:
                    for start in range(0, len(events), EVENTS_PER_CALL_MAX):
                        seapost.append_many(connection, events[start : start + EVENTS_PER_CALL_MAX])
                rates[name].append(asyncio.run(_drain(dsn, len(events), ordered=name != UNORDERED)))
    medians = {name: statistics.median(values) for name, values in rates.items()}
    for name, rate in medians.items():
        rounds = ", ".join(f"{value:.0f}" for value in rates[name])
        print(f"{name}: {rate:,.0f} deliveries/s, ratio {rate / medians[UNORDERED]:.2f} (rounds: {rounds})")
    return int(min(medians.values()) < GOAL * medians[UNORDERED])


if __name__ == "__main__":
    sys.exit(main())
