"""`make bench-cutover`: a thousand reads a second while two versions of a view change places again and again.

A read must find its row every time. Every second switch is a way back to the version that drains. Events are appended
meanwhile, so each version has something to catch up with.
"""

import argparse
import sys
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from hashlib import sha256
from typing import Any, Final, Self

import psycopg

from benchmarks.accounts import NAME, Moved, accounts, definition, fill, install, rebuild, table_of
from benchmarks.server import fresh_database, measured_server
from benchmarks.settings import Settings
from seapost.contracts.envelope import SINGLE_TENANT, build_envelope
from seapost.database.installer import migrate
from seapost.harness.percentiles import percentile
from seapost.outbox.append import append_many
from seapost.projections import reading
from seapost.projections.cutover import Cutover
from seapost.telemetry import logging

CUTOVERS: Final = 100
EVENTS: Final = 10_000
REVISIONS: Final = 10
READERS: Final = 2
READS_PER_SECOND: Final = 1_000
APPENDS_PER_SECOND: Final = 50
READ: Final = "select balance from public.balance where account = 'account-7'"
STOPPED, PROVED, SWITCHED = "caught up", "proved", "switched"


@dataclass
class Traffic:
    """Readers and a producer, each in a thread of its own, at a steady pace.

    Attributes:
        reads: milliseconds of each read that found its row.
        empty, failed: reads that found none, or raised.
    """

    dsn: str
    reads: list[float] = field(default_factory=list[float])
    empty: int = 0
    failed: list[str] = field(default_factory=list[str])
    _stop: threading.Event = field(default_factory=threading.Event)
    _threads: list[threading.Thread] = field(default_factory=list[threading.Thread])

    def __enter__(self) -> Self:
        works: list[tuple[Callable[[psycopg.Connection[Any], int], None], float]] = [
            *[(self._read, READERS / READS_PER_SECOND)] * READERS,
            (_append, 1 / APPENDS_PER_SECOND),
        ]
        self._threads = [threading.Thread(target=self._paced, args=one) for one in works]
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join()

    def _paced(self, work: Callable[[psycopg.Connection[Any], int], None], interval: float) -> None:
        """Do it at each interval; what is late is made up for."""
        start = time.monotonic()
        number = 0
        with psycopg.connect(self.dsn, autocommit=True) as connection:
            while not self._stop.wait(max(0.0, start + number * interval - time.monotonic())):
                number += 1
                try:
                    work(connection, number)
                except psycopg.Error as error:
                    self.failed.append(repr(error))

    def _read(self, connection: psycopg.Connection[Any], _: int) -> None:
        start = time.monotonic()
        if connection.execute(READ).fetchone() is None:
            self.empty += 1
        self.reads.append((time.monotonic() - start) * 1_000)


def _append(connection: psycopg.Connection[Any], number: int) -> None:
    event = build_envelope(Moved(amount=1), key=f"new-{number}", revision=1, tenant=SINGLE_TENANT)
    with connection.transaction():
        append_many(connection, [event])


@dataclass(frozen=True, slots=True)
class Switch:
    """Milliseconds of one switch.

    Attributes:
        moment: of the transaction that moves the pointer, with the check of its proof.
        pause: from when the version that is left applies nothing more to the end.
        whole: from the command to the end.
    """

    moment: float
    pause: float
    whole: float


def switch(dsn: str, number: int, version: str) -> Switch:
    """Switch readers to a version; new events freeze it from then on."""
    candidate = definition(str(number), projection_version=version)
    with psycopg.connect(dsn, autocommit=True) as connection:
        connection.execute("select seapost.delivery_set_register_v1(%s, 'bench', 'bench')", (candidate,))
    moments: dict[str, float] = {}

    def tell(text: str) -> None:
        moments[next((word for word in (STOPPED, PROVED, SWITCHED) if text.startswith(word)), text)] = time.monotonic()

    start = time.monotonic()
    Cutover(
        accounts(version),
        dsn,
        delivery_set_version=str(number),
        definition_digest=sha256(candidate).digest(),
        actor="bench",
    ).run(tell)
    end = moments[SWITCHED]
    return Switch(*((end - since) * 1_000 for since in (moments[PROVED], moments[STOPPED], start)))


def measure(dsn: str, cutovers: int) -> tuple[Traffic, list[Switch]]:
    """Switch to and fro under traffic, in a database of its own."""
    with fresh_database(dsn) as database:
        migrate(database)
        with psycopg.connect(database, autocommit=True) as connection:
            install(connection, "0", "1", "2")  # events are frozen to 0, so the feeds of the others bring them
            fill(connection, EVENTS, revisions=REVISIONS)
            tables = {version: f"public.{table_of(version)}" for version in ("1", "2")}
            connection.execute(reading.switching_view("public.balance", NAME, tables))
        for version in ("1", "2"):
            rebuild(database, version)
        switch(database, 2, "1")
        with Traffic(database) as traffic:
            found = [switch(database, number + 3, "21"[number % 2]) for number in range(cutovers)]
        return traffic, found


def main(arguments: list[str] | None = None) -> int:
    """Measure; exit code 1 when a read failed or found nothing."""
    parser = argparse.ArgumentParser(prog="benchmarks.cutover")
    parser.add_argument("--cutovers", type=int, default=CUTOVERS)
    options = parser.parse_args(arguments)
    logging.configure("error")
    with measured_server(Settings.from_environment(quick=True).dsn) as dsn:
        start = time.monotonic()
        traffic, switches = measure(dsn, options.cutovers)
    print(
        f"{len(traffic.reads):,} reads in {time.monotonic() - start:.0f} s with set-up: {len(traffic.failed)} failed,"
    )
    print(f"{traffic.empty} empty; {len(switches)} switches. Milliseconds:")
    columns = {
        "read": traffic.reads,
        "moment of the switch": [one.moment for one in switches],
        "deliveries held back": [one.pause for one in switches],
        "whole command": [one.whole for one in switches],
    }
    for name, values in columns.items():
        print(f"{name:22}p50{percentile(values, 50):9.1f}   p99{percentile(values, 99):9.1f}   max{max(values):9.1f}")
    return int(traffic.empty > 0 or bool(traffic.failed))


if __name__ == "__main__":
    sys.exit(main())
