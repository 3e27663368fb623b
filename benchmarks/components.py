"""What one delivery over NATS costs each component, with outbox and consumer on separate PostgreSQL servers."""

import os
import signal
from contextlib import ExitStack
from dataclasses import dataclass, replace
from typing import Final

import psycopg

from benchmarks import entrants, meters
from benchmarks.handlers.measure import ANALYZE, DRAIN_SECONDS_MAX, SEAPOST, SUCCEEDED, verify
from benchmarks.handlers.workers import Workers, missing_broker
from benchmarks.handlers.workloads import SCHEMA, WORKLOADS
from benchmarks.hosting import Hosted, SystemFailed
from benchmarks.rounds import Say
from benchmarks.server import fresh_database, measured_server
from benchmarks.settings import Settings
from benchmarks.systems.seapost import LEFT

PRODUCER: Final = "producer"
OUTBOX: Final = "outbox PostgreSQL"
DISPATCHER: Final = "dispatcher"
BROKER: Final = "broker"
CONSUMER: Final = "consumer"
INBOX: Final = "consumer PostgreSQL"
BROKER_NODES: Final = 3
REPETITIONS: Final = 3
SCENARIOS: Final = {
    "One event per transaction and handler call": ("insert", 1, 2_000),
    "100 events per transaction, batch handler": ("batch", 100, 8_000),
}
"""The handler workload, the events per append transaction and the events per repetition."""


@dataclass(frozen=True, slots=True)
class Usage:
    """The resources of one component.

    Attributes:
        stored_bytes: size of a database, with indexes.
        written_bytes: what the broker wrote to sockets and files.
    """

    cpu_seconds: float
    wal_bytes: float = 0.0
    stored_bytes: float = 0.0
    written_bytes: float = 0.0

    def since(self, before: Usage, deliveries: int) -> Usage:
        """The growth per delivery."""
        return Usage(
            (self.cpu_seconds - before.cpu_seconds) / deliveries,
            (self.wal_bytes - before.wal_bytes) / deliveries,
            (self.stored_bytes - before.stored_bytes) / deliveries,
            (self.written_bytes - before.written_bytes) / deliveries,
        )


Costs = dict[str, list[Usage]]
"""By component, the usage per delivery in each repetition."""


def missing() -> str | None:
    """Why this machine cannot run the measurement; None when it can."""
    return "needs Linux process accounting" if meters.cpu_seconds(os.getpid()) is None else missing_broker()


def measure(settings: Settings, say: Say) -> dict[str, Costs]:
    """The costs of each scenario. The servers are always embedded, because their processes must be visible."""
    found: dict[str, Costs] = {}
    with measured_server(None) as outbox, measured_server(None) as inbox:
        for name, (handler, batch, events) in SCENARIOS.items():
            say(name)
            count = max(batch, round(events * settings.scale))
            with ExitStack() as stack:
                pipeline = _Pipeline(stack, outbox, inbox, handler, warm_up=max(1, count // 5))
                runs = [pipeline.deliver(count, batch) for _ in range(REPETITIONS)]
            found[name] = {component: [run[component] for run in runs] for component in runs[0]}
    return found


class _Pipeline:
    """Every component, running and warmed up."""

    def __init__(self, stack: ExitStack, outbox_server: str, inbox_server: str, handler: str, *, warm_up: int) -> None:
        outbox, inbox = (stack.enter_context(fresh_database(one)) for one in (outbox_server, inbox_server))
        self._outbox, self._inbox = (
            stack.enter_context(psycopg.connect(one, autocommit=True)) for one in (outbox, inbox)
        )
        self._inbox.execute(SCHEMA.encode())
        self._workload = replace(WORKLOADS[handler], transport="NATS")
        self._workers = Workers(stack, outbox, self._workload, inbox)
        self._dispatcher = self._workers.start_seapost(broker_nodes=BROKER_NODES)
        self._producer = stack.enter_context(Hosted(entrants.SEAPOST))
        self._producer.call("setup", dsn=outbox, install=False)
        self._workers.append_seapost(self._outbox, range(warm_up))
        self._outbox.execute(ANALYZE[SEAPOST])
        self._appended = warm_up
        self._wait()

    def deliver(self, count: int, batch: int) -> dict[str, Usage]:
        """Append a backlog while the dispatcher is suspended, then drain it: batches are full, as under high load."""
        self._inbox.execute("truncate effect")
        before = self._usage()
        os.kill(self._dispatcher, signal.SIGSTOP)
        self._producer.call("append", count=count, batch=batch)
        os.kill(self._dispatcher, signal.SIGCONT)
        self._appended += count
        self._wait()
        after = self._usage()
        verify(self._inbox, self._workload, count)
        if (done := meters.scalar(self._outbox, SUCCEEDED[SEAPOST])) != self._appended:
            raise SystemFailed(f"{done} deliveries are acknowledged, not {self._appended}")
        return {name: usage.since(before[name], count) for name, usage in after.items()}

    def _wait(self) -> None:
        def is_done() -> bool:
            return self._workers.progress.returns >= self._appended and not meters.scalar(self._outbox, LEFT)

        if not self._workers.wait(is_done, DRAIN_SECONDS_MAX):
            raise self._workers.failure(f"did not finish within {DRAIN_SECONDS_MAX:g} s")

    def _usage(self) -> dict[str, Usage]:
        nodes = self._workers.broker_ids
        return {
            PRODUCER: Usage(meters.tree_cpu_seconds(self._producer.process_id)),
            OUTBOX: database_usage(self._outbox),
            DISPATCHER: Usage(meters.tree_cpu_seconds(self._dispatcher)),
            BROKER: Usage(
                sum(map(meters.tree_cpu_seconds, nodes)), written_bytes=sum(map(meters.written_bytes, nodes))
            ),
            CONSUMER: Usage(meters.tree_cpu_seconds(self._workers.consumer_id)),
            INBOX: database_usage(self._inbox),
        }


def database_usage(connection: meters.Connection) -> Usage:
    """What a database and its local server have used so far."""
    size = meters.scalar(connection, "select pg_database_size(current_database())")
    return Usage(meters.server_cpu_seconds(connection), meters.wal_position(connection), size)
