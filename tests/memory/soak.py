"""Sends lone events to a real `seapost dispatch` process and samples its resources from /proc.

Each destination has one producer, which appends the next event only after the previous one has arrived. So no claim
finds two events, however busy the machine is.
"""

import json
import os
import random
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from statistics import median
from threading import Semaphore, Thread
from typing import NamedTuple

import psycopg

import seapost
from seapost.runtime import apply_routes, migrate
from tests.kit.eventually import eventually
from tests.memory import app

DESTINATIONS = list(app.EVENTS)
FAULTS = {
    **dict.fromkeys(app.HANDLERS, ("error", "retry", "reject", "sql")),
    **dict.fromkeys(app.EFFECTS, ("error", "retry", "reject")),
    **dict.fromkeys(app.WEBHOOKS, ("error", "hang up")),
}
FAILING, SLOW, SLOW_SECONDS_MAX = 0.02, 0.005, 2.0
SAMPLES = 600
PATIENCE_SECONDS = 300
SECRET = "whsec_" + "A" * 43 + "="


class Usage(NamedTuple):
    """The resources of a process."""

    megabytes: float
    threads: float
    descriptors: float


GROWTH_MAX = Usage(megabytes=2, threads=4, descriptors=4)
"""Pools grow and shrink by a few. Over 200,000 events, 2 MB is a leak of 20 bytes per event."""


def usage(process_id):
    """What the process holds now."""
    folder = Path(f"/proc/{process_id}")
    resident = int((folder / "statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")
    return Usage(resident / 1e6, len(list((folder / "task").iterdir())), len(list((folder / "fd").iterdir())))


def sixths(samples):
    """The median usage in each sixth of a run."""
    parts = [samples[len(samples) * part // 6 : len(samples) * (part + 1) // 6] for part in range(6)]
    return [Usage(*map(median, zip(*part, strict=True))) for part in parts]


def growing(samples):
    """The resources that are not flat over the last two thirds."""
    _, _, first, *later = sixths(samples)
    return [
        name
        for index, name in enumerate(Usage._fields)
        if max(one[index] for one in later) - first[index] > GROWTH_MAX[index]
    ]


class Endpoint(BaseHTTPRequestHandler):
    """The webhooks' receiver."""

    protocol_version = "HTTP/1.1"

    def do_POST(self):
        """Fail as the event says, or report its arrival."""
        job, soak = json.loads(self.rfile.read(int(self.headers["content-length"])))["data"], self.server.soak
        is_failing = job["fault"] and job["number"] not in soak.refused
        if is_failing:
            soak.refused.add(job["number"])
        else:
            soak.arrive(job["number"])
            time.sleep(job["seconds"])
        if is_failing and job["fault"] == "hang up":
            self.close_connection = True
        else:
            self.wfile.write(b"HTTP/1.1 %d -\r\nContent-Length: 0\r\n\r\n" % (500 if is_failing else 200))


class Soak:
    """One run on an empty database. Event `n` goes to destination `n` modulo their number."""

    def __init__(self, dsn, events, seed):
        self.dsn, self.events, self.seed = dsn, events, seed
        self.samples, self.arrived, self.refused, self.rejected = [], set(), set(), set()
        self._turns = [Semaphore(0) for _ in DESTINATIONS]
        self._worker, self._is_over = None, False

    def run(self, log):
        """Send every event, and check that each was delivered. The worker writes to the file `log`."""
        migrate(self.dsn)
        apply_routes(app.shop, self.dsn)
        with ExitStack() as stack:
            connection = stack.enter_context(psycopg.connect(self.dsn, autocommit=True))
            connection.execute("create table handled (number int not null)")
            self._start_worker(stack, log)
            producers = stack.enter_context(ThreadPoolExecutor(len(DESTINATIONS)))
            stack.callback(setattr, self, "_is_over", True)  # noqa: FBT003 - the value
            list(producers.map(self._produce, range(len(DESTINATIONS))))
            self._check_delivery(connection)

    def arrive(self, number):
        """Let the event's producer go on."""
        if number not in self.arrived:
            self.arrived.add(number)
            self._turns[number % len(DESTINATIONS)].release()

    def _start_worker(self, stack, log):
        server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Endpoint))
        server.soak = self
        Thread(target=server.serve_forever, daemon=True).start()
        stack.callback(server.shutdown)
        reading, writing = os.pipe()
        Thread(target=self._read_arrivals, args=(reading,), daemon=True).start()
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("SEAPOST_", "GLIBC_"))}
        environment |= {"SEAPOST_DATABASE_DSN": self.dsn, "ARRIVALS_FD": str(writing)}
        for name in app.WEBHOOKS:
            url = f"http://127.0.0.1:{server.server_port}/{name}"
            settings = {"URL": url, "ALLOW_NETWORKS": "127.0.0.1", "WEBHOOK_SECRETS": SECRET}
            environment |= {f"SEAPOST_DESTINATIONS_{name.upper()}_{key}": value for key, value in settings.items()}
        command = [Path(sys.executable).with_name("seapost"), "dispatch", "--app", f"{app.__name__}:inboxes"]
        self._worker = stack.enter_context(
            subprocess.Popen(
                command, cwd=Path(__file__).parents[2], env=environment, pass_fds=[writing], stdout=log, stderr=log
            )
        )
        stack.callback(self._worker.terminate)
        os.close(writing)

    def _read_arrivals(self, descriptor):
        with os.fdopen(descriptor, "rb") as lines:
            for line in lines:
                self.arrive(int(line))

    def _produce(self, index):
        name = DESTINATIONS[index]
        choice = random.Random(f"{self.seed} {name}")
        with psycopg.connect(self.dsn) as connection:
            for number in range(index, self.events, len(DESTINATIONS)):
                fault = choice.choice(FAULTS[name]) if choice.random() < FAILING else ""
                seconds = choice.uniform(0, SLOW_SECONDS_MAX) if choice.random() < SLOW else 0.0
                if fault == "reject":
                    self.rejected.add(number)
                text = choice.randbytes(choice.randrange(500)).hex()
                seapost.append(connection, app.EVENTS[name](number=number, fault=fault, seconds=seconds, text=text))
                connection.commit()
                self._await_arrival(number)

    def _await_arrival(self, number):
        deadline = time.monotonic() + PATIENCE_SECONDS
        while not self._turns[number % len(DESTINATIONS)].acquire(timeout=1):
            assert self._worker.poll() is None, "the worker has exited"
            assert time.monotonic() < deadline, f"event {number} did not arrive"
        assert not self._is_over
        if len(self.samples) * self.events < len(self.arrived) * SAMPLES:
            self.samples.append(usage(self._worker.pid))

    def _check_delivery(self, connection):
        query = "select status, count(*) from seapost.outbox_deliveries group by 1"
        expected = {"acknowledged": self.events - len(self.rejected), "quarantined": len(self.rejected)}
        expected = {status: count for status, count in expected.items() if count}
        eventually(
            lambda: dict(connection.execute(query).fetchall()) == expected, what=str(expected), deadline_seconds=60
        )
        assert self.arrived == set(range(self.events))
        handled = [number for (number,) in connection.execute("select number from handled order by 1")]
        is_handled = [name in app.HANDLERS for name in DESTINATIONS]
        assert handled == [one for one in sorted(self.arrived - self.rejected) if is_handled[one % len(DESTINATIONS)]]
