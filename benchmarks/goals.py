"""The goals of speed and size: what was asked, what a run measured, and whether it was met."""

from dataclasses import dataclass
from typing import Final

from benchmarks import in_django
from benchmarks.decay import HELD
from benchmarks.entrants import APPEND_MANY, APPEND_ONE, ASYNCPG, DRAIN, LATENCY, SEAPOST
from benchmarks.formatting import paired, quantity, table
from benchmarks.handlers import against_redis, peers, steps
from benchmarks.handlers.queue_tasks import BACKLOG, RANKED, WAIT
from benchmarks.handlers.workloads import ATOMIC, LONE, PLAIN, PRIORITIES, STORAGE
from benchmarks.results import ORBIT_SNAPSHOT, SEAPOST_SNAPSHOT, Results

STORED_BYTES_MAX: Final = 1_700
WORKER_MIB_MAX: Final = 65
BURST_FACTOR_MIN: Final = 3.5
ROUND_TRIPS_MAX: Final = {in_django.MIGRATE: 600, in_django.UNIQUE: 2}
_CEILINGS: Final = frozenset({LATENCY, LONE.name, WAIT, in_django.TEST, in_django.HELP})


@dataclass(frozen=True, slots=True)
class Goal:
    """A limit on one contestant's ratio in one workload: a ceiling for latency and CPU time, otherwise a floor."""

    text: str
    limit: float
    workload: str
    contestant: str

    def row(self, results: Results) -> tuple[str, ...]:
        """Goal, target, measurement and verdict."""
        rounds, is_ceiling = results.rounds(self.workload), self.workload in _CEILINGS
        if (ratio := rounds.ratio(self.contestant)) is None:
            verdict = next(iter(filter(None, map(rounds.failures.get, (self.contestant, rounds.reference)))), None)
        else:
            verdict = _verdict(ratio.value, self.limit, is_ceiling=is_ceiling)
            verdict += "" if ratio.is_converged else "; did not converge"
        return self.text, f"{'≤' if is_ceiling else '≥'} {self.limit:g} ×", paired(ratio), verdict or "not measured"


GOALS: Final = (
    *(
        Goal(f"{text}, {driver}, against PgQueuer", limit, workload, entrant.name)
        for text, limit, workload in (
            ("Append, 1 per transaction", 0.9, APPEND_ONE),
            ("Append, 100 per transaction", 0.8, APPEND_MANY),
            ("Append to handler, p50", 1.1, LATENCY),
        )
        for driver, entrant in (("psycopg", SEAPOST), ("asyncpg", ASYNCPG))
    ),
    Goal("Lone event, CPU, against PgQueuer", 1.2, LONE.name, LONE.name),
    Goal("Drain, handler inserts a row, against PgQueuer", 2.2, "insert", "insert"),
    Goal("Drain, batch handler, against PgQueuer", 6, "insert", "batch"),
    Goal("Drain, empty handler, against PgQueuer", 1.5, DRAIN, SEAPOST.name),
    Goal("Drain, empty handler over HTTP, against PgQueuer", 1.2, "no-op", "http"),
    Goal("Drain, plain tasks, against Procrastinate", 3, BACKLOG, PLAIN.name),
    Goal("Drain, atomic tasks, against Procrastinate", 2.5, BACKLOG, ATOMIC.name),
    Goal("Drain, empty `async def` tasks, against the fastest on Redis", 2.2, against_redis.EMPTY, peers.ASYNC.name),
    Goal("Drain, empty `def` tasks, against the fastest on Redis", 2, against_redis.EMPTY, peers.PLAIN.name),
    Goal("Drain, empty tasks in children, against Celery", 1, against_redis.IN_CHILDREN, peers.IN_PROCESS.name),
    Goal("Drain, CPU-bound tasks in children, against Celery", 1, against_redis.COMPUTING, peers.IN_PROCESS.name),
    Goal("Rate kept with `keep_result`", 0.7, against_redis.RESULTS, peers.KEEPING.name),
    Goal("Rate kept with three priorities", 0.9, RANKED, PRIORITIES.name),
    Goal("An urgent task's wait, against Procrastinate", 15, WAIT, SEAPOST.name),
    Goal("Steps of a resumable task, against bare transactions", 0.45, steps.BESIDE_BARE, SEAPOST.name),
    Goal("Steps of a resumable task, against DBOS", 7, steps.BESIDE_DBOS, SEAPOST.name),
    Goal("A `TransactionTestCase`, CPU, against Django alone", 1.5, in_django.TEST, in_django.SEAPOST),
    Goal("`seapost --help`, CPU, against Celery's", 1, in_django.HELP, in_django.SEAPOST),
    Goal("Rate kept under an old snapshot, Seapost", 0.9, SEAPOST_SNAPSHOT, HELD),
    Goal("Rate kept under an old snapshot, Orbit", 0.9, ORBIT_SNAPSHOT, HELD),
)


def goals_table(results: Results) -> str:
    """Every goal, in Markdown."""
    found = results.bursts.get(SEAPOST.name)
    factor = found.one_seconds / found.four_seconds if found else None
    memory = results.rounds(against_redis.EMPTY).median(peers.PLAIN.name, lambda one: one.mib)
    stored = results.sizes.get(STORAGE.name)
    trips = (
        {title: one[in_django.SEAPOST] for title, one in results.django.round_trips.items()} if results.django else {}
    )
    rows = [
        *(goal.row(results) for goal in GOALS),
        *(_row(title, "≤", limit, trips.get(title), "round trips") for title, limit in ROUND_TRIPS_MAX.items()),
        _row("Burst of slow jobs, four workers against one", "≥", BURST_FACTOR_MIN, factor, "×"),
        _row("Peak memory of a worker of empty `def` tasks", "≤", WORKER_MIB_MAX, memory, "MiB"),
        _row("Stored per delivered event of 100 bytes, with its receipt", "≤", STORED_BYTES_MAX, stored, "B"),
    ]
    return table(("goal", "target", "measured", "result"), rows)


def _row(text: str, sign: str, limit: float, measured: float | None, unit: str) -> tuple[str, ...]:
    verdict = "not measured" if measured is None else _verdict(measured, limit, is_ceiling=sign == "≤")
    return text, f"{sign} {limit:,g} {unit}", quantity(measured, unit), verdict


def _verdict(measured: float, limit: float, *, is_ceiling: bool) -> str:
    is_met = measured <= limit if is_ceiling else measured >= limit
    return f"{'met' if is_met else '**missed**'}, by {abs(measured / limit - 1):.0%}"
