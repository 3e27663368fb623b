"""`python -m benchmarks.streams`: what a stream costs its producer with one subscriber and with ten.

Two pipelines run by turns. Each has its own stream, a server for its producer and one for its subscribers; they share
a three-node NATS cluster. A round ends when every subscriber has applied every event, and the producer's cost counts
until it has published the last one. Subscribers are suspended until then, as if they had machines of their own. Fails
if the producer's cost with ten exceeds `RATIO_MAX`.

`--together` adds two cases in which ten subscribers compete with the producer for the cores: its own, and as a control
those of the other stream. The first may exceed the second by no more than `RATIO_MAX` either.
"""

import argparse
import os
import signal
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from statistics import median
from typing import Any, Final, NamedTuple

import psycopg

import seapost
from benchmarks import capacity, meters
from benchmarks.components import BROKER, CONSUMER, DISPATCHER, INBOX, OUTBOX, PRODUCER, Usage, database_usage
from benchmarks.events import Measured
from benchmarks.server import ROOMY, fresh_database, measured_server
from seapost.database import migrate
from seapost.harness import Deadline, DemoFailed, NatsCluster, Supervisor
from seapost.runtime import apply_routes
from seapost.runtime.keys import ensure_pair

RATIO_MAX: Final = 1.1
MANY: Final = 10
BATCH: Final = 100
ROUND_SECONDS_MAX: Final = 180.0
_SEAPOST: Final = ("-c", "from seapost.cli.main import main; main()", "dispatch")
_PUBLISH: Final = (
    '[workload]\nprivate_key_file = "private.pem"\n[destinations.out]\nurl = "{url}"\nstream = "{stream}"\n'
)
_PAUSE: Final = "select seapost.destination_set_paused_v1('out', %s, 'bench')"
_PUBLISHED: Final = "select not exists (select from seapost.delivery_queue union all select from seapost.stream_unsent)"
_APPLIED: Final = "select count(*) = %s and not exists (select from seapost.delivery_queue) from effect"
_COUNTING: Final = {**ROOMY, "shared_preload_libraries": "pg_stat_statements"}
_COUNTS: Final = "select array[sum(calls), sum(shared_blks_hit + shared_blks_read)]::float8[] from pg_stat_statements"
_ONE, _TEN = "one, suspended", "ten, suspended"
_CONTROL, _TOGETHER = "one, beside ten of another stream", "ten, reading"
_SUBSCRIBE: Final = (
    '[subscriptions.{stream}]\nurl = "{url}"\nsubscriber = "{name}"\npublic_key_files = ["public.pem"]\n'
)

inbox: Final = seapost.Inbox("effects")


@inbox.batch(Measured)
async def insert(transaction: psycopg.AsyncConnection[Any], events: list[Measured]) -> None:
    """One row per event; the primary key refuses a second."""
    await transaction.execute("insert into effect select unnest(%s::int[])", ([one.number for one in events],))


class Cost(NamedTuple):
    """What the producer's database has used."""

    cpu: float
    statements: float
    buffers: float
    wal: float
    storage: float


class _Pipeline:
    """A producer, its dispatcher and its subscribers."""

    def __init__(self, stack: ExitStack, folder: Path, broker: NatsCluster, subscribers: int) -> None:
        self._folder, self._appended = folder, 0
        self._names = {"url": broker.url, "stream": f"bench{subscribers}"}
        inbox_server = stack.enter_context(measured_server(None))
        databases = [stack.enter_context(fresh_database(inbox_server)) for _ in range(subscribers)]
        outbox = stack.enter_context(fresh_database(stack.enter_context(measured_server(None, _COUNTING))))
        self._outbox = _install(stack, outbox, seapost.Destination("out", publish_only=True))
        self._observer = stack.enter_context(psycopg.connect(outbox, autocommit=True))
        self._observer.execute("create extension pg_stat_statements; set pg_stat_statements.track = none")
        self._inboxes = [_install(stack, one, seapost.Destination("effects")) for one in databases]
        self._supervisor = Supervisor(folder, preload=("seapost.cli.main",))
        stack.callback(self._supervisor.close)
        self._start(f"dispatcher{subscribers}", _PUBLISH, outbox)
        for number, dsn in enumerate(databases):
            self._inboxes[number].execute("create table effect (number int primary key)")
            self._start(f"subscriber{subscribers}-{number}", _SUBSCRIBE, dsn, "--app", "benchmarks.streams:inbox")

    def _start(self, name: str, settings: str, dsn: str, *options: str) -> None:
        file = self._folder / f"{name}.toml"
        file.write_text(settings.format(name=name, **self._names), encoding="utf-8")
        environment = {"SEAPOST_CONFIG": str(file), "SEAPOST_DATABASE_DSN": dsn}
        self._supervisor.start(name, *_SEAPOST, *options, environment=environment)

    def publish(self, count: int, *reading: _Pipeline) -> Cost:
        """Append a backlog while the destination is paused, so that batches are full, as under high load.

        Its subscribers stay suspended, but those of `reading` resume when publishing starts.
        """
        self._signal(signal.SIGSTOP)
        before = self._cost()
        self._outbox.execute(_PAUSE, (True,))
        for first in range(self._appended, self._appended + count, BATCH):
            with self._outbox.transaction():
                seapost.append_many(self._outbox, [_event(number) for number in range(first, first + BATCH)])
        self._appended += count
        self._outbox.execute(_PAUSE, (False,))
        for pipeline in reading:
            pipeline._signal(signal.SIGCONT)  # noqa: SLF001
        self._wait(self._observer, _PUBLISHED)
        return Cost(*((after - start) / count for after, start in zip(self._cost(), before, strict=True)))

    def finish(self) -> None:
        """Let every subscriber apply every event."""
        self._signal(signal.SIGCONT)
        for connection in self._inboxes:
            self._wait(connection, _APPLIED, self._appended)

    def deliver(self, count: int) -> tuple[Cost, dict[str, Usage]]:
        """Publish, then finish. Also returns what each component used per event."""
        before, started = self._usage(), time.process_time()
        cost = self.publish(count)
        producing, dispatcher = time.process_time() - started, self._usage()[DISPATCHER]
        self.finish()
        after = self._usage() | {DISPATCHER: dispatcher}
        usage = {PRODUCER: Usage(producing / count), OUTBOX: Usage(cost.cpu, cost.wal, cost.storage)}
        return cost, usage | {name: after[name].since(before[name], count) for name in after}

    def _signal(self, number: signal.Signals) -> None:
        _, *subscribers = self._supervisor.members.values()
        for one in subscribers:
            one.send_signal(number)

    def _cost(self) -> Cost:
        """Leaves out the benchmark's own polling, which grows with the time that a round takes."""
        statements, buffers = meters.scalar(self._observer, _COUNTS)
        used = database_usage(self._observer)
        polling = meters.tree_cpu_seconds(self._observer.info.backend_pid)
        return Cost(used.cpu_seconds - polling, statements, buffers, used.wal_bytes, used.stored_bytes)

    def _wait(self, connection: meters.Connection, query: str, *arguments: object) -> None:
        deadline = Deadline(ROUND_SECONDS_MAX)
        while not meters.scalar(connection, query, *arguments):
            self._supervisor.tend()
            if deadline.is_over:
                raise DemoFailed(f"the round did not finish\n{self._supervisor.warnings()}")
            time.sleep(0.2)

    def _usage(self) -> dict[str, Usage]:
        """The consumer's figures are those of the first subscriber, but its server's CPU and WAL are of all."""
        dispatcher, subscriber, *_ = (one.process.pid for one in self._supervisor.members.values() if one.process)
        nodes = [
            one for one in meters.children(os.getpid()) if Path(f"/proc/{one}/comm").read_text() == "nats-server\n"
        ]
        return {
            DISPATCHER: Usage(meters.tree_cpu_seconds(dispatcher)),
            BROKER: Usage(
                sum(map(meters.tree_cpu_seconds, nodes)), written_bytes=sum(map(meters.written_bytes, nodes))
            ),
            CONSUMER: Usage(meters.tree_cpu_seconds(subscriber)),
            INBOX: database_usage(self._inboxes[0]),
        }


def _event(number: int) -> seapost.PreparedEvent:
    """Each has its own key, because each event of one key awaits the broker's confirmation."""
    return seapost.prepare(Measured(number=number, filler="x" * 480), key=f"bench-{number}", revision=1)


def _install(stack: ExitStack, dsn: str, destination: seapost.Destination) -> meters.Connection:
    migrate(dsn)
    application = seapost.Application("bench")
    application.route(Measured, destination)
    apply_routes(application, dsn)
    return stack.enter_context(psycopg.connect(dsn, autocommit=True))


def _round(one: _Pipeline, many: _Pipeline, count: int, *, together: bool) -> tuple[dict[str, Cost], dict[str, Usage]]:
    """The producer's cost in each case, and the usage of all components with one subscriber."""
    alone, usage = one.deliver(count)
    costs = {_ONE: alone, _TEN: many.publish(count)}
    if together:
        costs[_CONTROL] = one.publish(count, many)
        one.finish()
        many.finish()
        costs[_TOGETHER] = many.publish(count, many)
    many.finish()
    return costs, usage


def _report(rounds: list[dict[str, Cost]]) -> bool:
    """Print the medians of each round's ratios; return whether those that have a limit keep it."""
    print("\nThe producer's database, per event:\n")
    print("| subscribers | against | CPU | statements | buffer accesses | WAL | storage |\n" + "| --- " * 7 + "|")
    is_within = True
    for case, base in ((_TEN, _ONE), (_TOGETHER, _ONE), (_CONTROL, _ONE), (_TOGETHER, _CONTROL)):
        if case in rounds[0]:
            ratios = [Cost(*(a / b for a, b in zip(costs[case], costs[base], strict=True))) for costs in rounds]
            middle, cpu = Cost(*map(median, zip(*ratios, strict=True))), [one.cpu for one in ratios]
            cells = [f"{middle.cpu:.2f} ({min(cpu):.2f} to {max(cpu):.2f})", *(f"{one:.2f}" for one in middle[1:])]
            print(f"| {' | '.join((case, base, *cells))} |")
            if case == _TEN or base == _CONTROL:
                is_within &= max(middle.cpu, middle.wal, middle.storage) <= RATIO_MAX
    return is_within


def main() -> int:
    """Print the ratios, and the figures of the scaling page for one subscriber."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.streams")
    parser.add_argument("--events", type=int, default=2_000, help=f"events per round, a multiple of {BATCH}")
    parser.add_argument("--rounds", type=int, default=25, help="fewer cannot resolve 10%% of CPU time")
    parser.add_argument("--together", action="store_true", help="add the cases with competing subscribers")
    options = parser.parse_args()
    if options.events < BATCH or options.events % BATCH or options.rounds < 1:
        parser.error(f"--events must be a positive multiple of {BATCH}, and --rounds at least 1")
    if meters.cpu_seconds(os.getpid()) is None:
        parser.error("needs Linux process accounting")
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        ensure_pair(folder / "private.pem", folder / "public.pem")
        broker = stack.enter_context(NatsCluster(folder / "nats"))
        pipelines: list[_Pipeline] = []
        for subscribers in (1, MANY):
            pipelines.append(_Pipeline(stack, folder, broker, subscribers))
            pipelines[-1].deliver(5 * BATCH)
        one, many = pipelines
        rounds = [_round(one, many, options.events, together=options.together) for _ in range(options.rounds)]
    print(capacity.figures({"Stream, one subscriber": {name: [u[name] for _, u in rounds] for name in rounds[0][1]}}))
    return int(not _report([costs for costs, _ in rounds]))


if __name__ == "__main__":
    sys.exit(main())
