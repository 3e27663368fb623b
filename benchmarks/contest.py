"""Every system against PgQueuer: latency, drain and append, each system in one process with a database of its own.

The jobs of a turn follow from a system's own speed, so that all turns of a workload take about as long.
"""

import statistics
from collections.abc import Collection, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from typing import Final

import psycopg

from benchmarks.entrants import APPEND_MANY, APPEND_ONE, ASYNCPG, DRAIN, DRAIN_TWO, LATENCY, PGQUEUER, SEAPOST, Entrant
from benchmarks.hosting import Hosted, SystemFailed
from benchmarks.meters import CpuMeter
from benchmarks.rounds import NotRun, Rounds, Sample, Say, Turns, alternate
from benchmarks.server import fresh_database
from benchmarks.settings import Settings

WORKLOADS: Final = (LATENCY, DRAIN, DRAIN_TWO, APPEND_ONE, APPEND_MANY)
"""In this order, because the appends leave their jobs in the queue."""
APPEND_SECONDS: Final = 0.25
DRAIN_SECONDS: Final = 1.2
"""Long enough that a completion recorded 0.1 s late, as PgQueuer's is, costs less than a tenth."""
JOBS_MAX: Final = 20_000
FILL_BATCH: Final = 1_000
ANSWER_SECONDS_MAX: Final = 45.0
LATENCY_EVENTS: Final = 30
LATENCY_WARM_UP_EVENTS: Final = 5
LATENCY_PER_SECOND: Final = 50.0


@dataclass(slots=True)
class Contest:
    """Attributes: described: by system, its versions and its settings."""

    workloads: dict[str, Rounds] = field(default_factory=dict[str, Rounds])
    described: dict[str, tuple[str, str]] = field(default_factory=dict[str, tuple[str, str]])


def run(
    settings: Settings, dsn: str, entrants: Sequence[Entrant], say: Say, workloads: Collection[str] = WORKLOADS
) -> Contest:
    """Measure the workloads with every entrant that is there."""
    contest = Contest()
    budgets = {one.name: settings.goal if one in {SEAPOST, ASYNCPG} else settings.survey for one in entrants}
    with ExitStack() as stack:
        systems = {one: _System(one, settings, stack, dsn, contest) for one in entrants}
        for workload in (name for name in WORKLOADS if name in workloads):
            say(workload)
            turns = {one.name: system.turns(workload) for one, system in systems.items() if workload in one.workloads}
            contest.workloads[workload] = alternate(Rounds(PGQUEUER.name), turns, budgets, say)
    return contest


class _System:
    """One entrant, whose process starts with its first workload and serves all of them."""

    def __init__(self, entrant: Entrant, settings: Settings, stack: ExitStack, dsn: str, contest: Contest) -> None:
        self._entrant, self._settings, self._stack, self._dsn, self._contest = entrant, settings, stack, dsn, contest
        self._host: Hosted | None = None
        self._database = ""
        self._error: Exception | None = None

    def turns(self, workload: str) -> Turns:
        """A system that failed stays out, because its queue may still hold jobs."""
        if self._error is not None:
            raise self._error
        try:
            host = self._host = self._host or self._start()
            meter = CpuMeter(self._dsn, [host.process_id])
            if workload == LATENCY:
                yield from self._latencies(host)
            elif workload == DRAIN:
                yield from self._drains([host], meter)
            elif workload == DRAIN_TWO:
                second = self._stack.enter_context(Hosted(self._entrant, ANSWER_SECONDS_MAX))
                second.call("setup", dsn=self._database, install=False)
                yield from self._drains([host, second], CpuMeter(self._dsn, [host.process_id, second.process_id]))
            else:
                yield from self._appends(host, meter, 100 if workload == APPEND_MANY else 1)
        except Exception as error:
            self._error = error
            raise

    def _start(self) -> Hosted:
        if reason := self._entrant.missing():
            raise NotRun(reason)
        self._database = self._stack.enter_context(fresh_database(self._dsn))
        host = self._stack.enter_context(Hosted(self._entrant, ANSWER_SECONDS_MAX))
        about = host.call("setup", dsn=self._database, install=True)
        versions = ", ".join(f"{name} {version}" for name, version in about["versions"].items())
        self._contest.described[self._entrant.name] = versions, about["settings"]
        return host

    def _latencies(self, host: Hosted) -> Turns:
        events = 1
        while True:
            found: list[float] = host.call(
                "latency", count=LATENCY_WARM_UP_EVENTS + events, per_second=LATENCY_PER_SECOND
            )
            del found[:LATENCY_WARM_UP_EVENTS]
            yield Sample(statistics.median(found), times_ms=tuple(found))
            events = self._settings.scaled(LATENCY_EVENTS, 1)

    def _appends(self, host: Hosted, meter: CpuMeter, batch: int) -> Turns:
        jobs = 10 * batch
        while True:
            meter.start()
            sample = meter.sample(jobs, host.call("append", count=jobs, batch=batch))
            yield sample
            jobs = batch * self._settings.scaled(min(JOBS_MAX, round(sample.value * APPEND_SECONDS)) // batch, 2)

    def _drains(self, hosts: Sequence[Hosted], meter: CpuMeter) -> Turns:
        jobs = jobs_min = self._settings.scaled(self._entrant.drain_jobs_min)
        while True:
            hosts[0].call("append", count=jobs, batch=FILL_BATCH)
            with psycopg.connect(self._database, autocommit=True) as connection:
                connection.execute("analyze")  # or a system's plans would depend on when autovacuum last ran
            meter.start()
            for host in hosts:
                host.ask("drain", count=jobs if len(hosts) == 1 else 0)
            done = [answer for host in hosts if (answer := host.answer("drain"))["handled"]]
            if (handled := sum(one["handled"] for one in done)) != jobs:
                raise SystemFailed(f"handled {handled} of {jobs} jobs")
            sample = meter.sample(jobs, min(one["last"] for one in done) - min(one["first"] for one in done))
            yield sample
            jobs = self._settings.scaled(min(JOBS_MAX, round(sample.value * DRAIN_SECONDS)), jobs_min)
