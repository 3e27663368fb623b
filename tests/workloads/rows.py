"""The rows of the table, their jobs, and the time that an ideal queue needs for them. It imports no product code."""

import heapq
import random
from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

HANG_SECONDS = 500.0
CEILING = 1_000
LEASE_SECONDS = 3
DRAIN_SECONDS = 0.2


def constant(seconds):
    """Every call takes so long."""
    return lambda _rng: seconds


def log_normal(median, sigma=0.8):
    """As calls to a language model, up to six times the median."""
    return lambda rng: median * min(6.0, rng.lognormvariate(0, sigma))


def bimodal(short, long, share=0.5):
    """This share of the calls is long."""
    return lambda rng: long if rng.random() < share else short


def hanging(seconds, share):
    """This share of the calls outlasts the row."""
    return bimodal(seconds, HANG_SECONDS, share)


@dataclass(frozen=True)
class Work:
    """The events of one type.

    Attributes:
        kind: effect, prepare, handler, batch, prepared batch, task or webhook. A row's tasks share one queue.
        per_second: the mean rate of random arrivals; by default they are one burst.
        at: when the arrivals begin.
        flaky: the share of calls that fail.
        malformed: the share of events that always fail.
        refuses_above, queues_above: the calls that the service takes from a worker at once.
        outage: from when to when every call fails.
        is_quick: its longest wait is reported, instead of its time.
        priority: of a task.
        body: a task awaits its time, sleeps or computes in a thread, or blocks the event loop.
        tenant: of its events, which then share their type with the row's first work.
    """

    kind: str
    events: int
    seconds: Callable[[random.Random], float]
    concurrency: int | None = None
    batch_size: int = 1
    per_second: float | None = None
    at: float = 0.0
    flaky: float = 0.0
    malformed: float = 0.0
    refuses_above: int | None = None
    queues_above: int | None = None
    outage: tuple[float, float] = (0.0, 0.0)
    is_quick: bool = False
    priority: int = 0
    body: str = "await"
    tenant: str | None = None

    @property
    def holds_connection(self):
        """Whether its time is spent in a transaction."""
        return self.kind in {"handler", "batch"}


class Job(NamedTuple):
    """One event of the row's work number `work`, whose first `failures` attempts fail."""

    at: float
    work: int
    seconds: float
    failures: int

    @property
    def can_finish(self):
        """Whether the row waits for it."""
        return self.seconds < HANG_SECONDS and self.failures < CEILING


class Row:
    """Work of one inbox. `latency` is the round trip to the database, in seconds.

    At `kill_at`, a worker is killed and another starts. Leases then last `LEASE_SECONDS`. At each time in `deploy_at`,
    the worker, or with `http` the consumer, gets SIGTERM and `DRAIN_SECONDS`, and another starts once it has ended.
    `route` has the options of the destination. With `idle_seconds`, a queue has an adapter whose `idle` takes so long.
    """

    def __init__(
        self, *works, workers=1, connections=16, http=False, latency=0.0, kill_at=None, deploy_at=(), **route
    ) -> None:
        self.idle_seconds = route.pop("idle_seconds", 0.0)
        self.kill_at, self.deploy_at, self.route = kill_at, deploy_at, route
        self.works, self.workers, self.connections, self.http, self.latency = works, workers, connections, http, latency

    def jobs(self, seed):
        """In the order of their arrival."""
        rng, jobs = random.Random(seed), []
        for number, work in enumerate(self.works):
            at = work.at
            for _ in range(work.events):
                at += rng.expovariate(work.per_second) if work.per_second else 0
                failures = CEILING if rng.random() < work.malformed else 0
                while rng.random() < work.flaky:
                    failures += 1
                jobs.append(Job(at, number, work.seconds(rng), failures))
        return sorted(jobs, key=lambda job: job.at)

    def ideal_seconds(self, seed):
        """First come, first served, with full batches, and no time for claims, failures or backoff."""
        places, last = {}, 0.0
        for job in self.jobs(seed):
            work = self.works[job.work]
            if work.is_quick or job.failures >= CEILING:
                continue
            key, limit = job.work, work.concurrency or work.refuses_above or work.queues_above or CEILING
            if work.kind == "task":
                key = "queue"
            elif work.holds_connection:
                key, limit = "connections", self.connections * work.batch_size
            free = places.setdefault(key, [0.0] * limit * self.workers)
            start = max(heapq.heappop(free), job.at)
            end = (work.outage[1] if work.outage[0] <= start < work.outage[1] else start) + job.seconds
            heapq.heappush(free, end)
            last = max(last, end * job.can_finish)
        return last


def quick(kind, per_second=2):
    """Work that takes no time, and arrives for about 20 s."""
    return Work(kind, 20 * per_second, constant(0), per_second=per_second, at=2, is_quick=True)


def behind(kind, at, **options):
    """Five events that take no time, and arrive together."""
    return Work(kind, 5, constant(0), at=at, is_quick=True, **options)


def backlog(kind, places=16, **options):
    """About 20 s of work, whose places come free singly."""
    return Work(kind, 10 * places, log_normal(2, 0.2), concurrency=places, **options)


def sleeping(events, seconds, **options):
    """Tasks that are a plain `def`, 16 at once."""
    return Work("task", events, constant(seconds), concurrency=16, body="sleep", **options)


REPORTS = Work("handler", 24, log_normal(5, 0.2))
EXPORT = Work("task", 1, constant(8), concurrency=4)
ROWS = {
    "long-jobs-3-workers": Row(
        Work("effect", 1, constant(180)), Work("handler", 1, constant(180)), quick("handler"), workers=3
    ),
    "default-constant": Row(Work("effect", 600, constant(2))),
    "default-log-normal": Row(Work("effect", 500, log_normal(2)), quick("effect")),
    "default-bimodal": Row(Work("prepare", 400, bimodal(1, 6))),
    "default-hanging": Row(Work("effect", 400, hanging(2, 0.03))),
    "default-flaky": Row(Work("effect", 400, log_normal(2, 0.3), flaky=0.2)),
    "default-malformed-3-workers": Row(Work("effect", 500, log_normal(3), per_second=14, malformed=0.05), workers=3),
    "default-refusing": Row(Work("effect", 400, constant(0.5), refuses_above=10)),
    "default-queueing": Row(Work("effect", 200, constant(0.5), queues_above=4), quick("effect")),
    "default-outage": Row(Work("effect", 500, constant(2), per_second=20, outage=(8, 14))),
    "default-http": Row(Work("effect", 400, log_normal(2, 0.3), flaky=0.2), http=True),
    "limit-200": Row(Work("effect", 600, constant(4), concurrency=200)),
    "limit-16-log-normal": Row(Work("effect", 250, log_normal(1), concurrency=16), quick("handler")),
    "limit-4-bimodal": Row(Work("prepare", 90, bimodal(0.1, 4, 0.2), concurrency=4)),
    "limit-16-hanging": Row(Work("effect", 250, hanging(1, 0.015), concurrency=16)),
    "limit-2-3-workers": Row(Work("effect", 42, constant(3), concurrency=2), workers=3),
    "limit-1-steady-3-workers": Row(Work("effect", 20, log_normal(2), concurrency=1, per_second=0.8), workers=3),
    "limit-1-killed": Row(Work("effect", 125, constant(0.2), concurrency=1), kill_at=3.1),
    "limit-4-distant": Row(Work("effect", 600, constant(0.1), concurrency=4), latency=0.02),
    "limit-16-http": Row(Work("effect", 250, log_normal(1), concurrency=16), quick("effect"), http=True),
    "handlers": Row(Work("handler", 250, log_normal(1))),
    "handlers-two-types": Row(Work("handler", 15, constant(8)), Work("handler", 90, bimodal(2, 12, 0.02), at=1)),
    "handlers-short": Row(Work("handler", 160, constant(0.6)), quick("handler"), connections=4),
    "handlers-long": Row(REPORTS, quick("handler"), connections=4),
    "handlers-long-busy": Row(REPORTS, quick("handler", 15), connections=4),
    "handlers-long-http": Row(REPORTS, quick("handler"), connections=4, http=True),
    "batches": Row(Work("batch", 2_000, constant(2), batch_size=50), quick("handler"), connections=4),
    "batches-prepared": Row(Work("prepared batch", 56, constant(3), concurrency=8, batch_size=256)),
    "batch-neighbour-3-workers": Row(
        Work("effect", 84, constant(3), concurrency=4),
        Work("batch", 20, constant(0), batch_size=256, per_second=1, is_quick=True),
        workers=3,
    ),
    "threads-computing": Row(
        Work("task", 3, constant(HANG_SECONDS), concurrency=19, body="compute"), sleeping(300, 0.05, at=1)
    ),
    "threads-blocked-loop": Row(sleeping(2_400, 0.1), Work("task", 15, constant(0.3), per_second=1, body="block")),
    "threads-slow-idle": Row(
        *(sleeping(1, 0.1, at=at) for at in (0, 5, 10, 15)),
        *(sleeping(8, 0.1, at=at + 0.7, is_quick=True) for at in (0, 5, 10)),
        idle_seconds=2,
    ),
    "tasks-urgent-distant": Row(
        Work("task", 6_000, constant(0.01), concurrency=4), behind("task", 6, priority=100), latency=0.02
    ),
    "killed-tasks": Row(backlog("task"), kill_at=1),
    "killed-tasks-urgent": Row(backlog("task"), behind("task", 6, priority=100), kill_at=1),
    "killed-handlers": Row(backlog("handler"), kill_at=1),
    "killed-batches": Row(Work("batch", 2_000, log_normal(2, 0.2), batch_size=50), connections=4, kill_at=1),
    "killed-ordered": Row(backlog("effect"), kill_at=1, ordered=True),
    "killed-webhooks": Row(backlog("webhook"), kill_at=1, webhook=True),
    "killed-tenant": Row(
        backlog("effect", 8, tenant="large"), behind("effect", 6, tenant="small"), kill_at=1, tenant_concurrency=8
    ),
    "deployed-tasks": Row(EXPORT, backlog("task", 4), behind("task", 4, priority=100), deploy_at=(2,)),
    "deployed-ordered": Row(backlog("effect"), deploy_at=(0.2,), ordered=True),
    "deployed-http": Row(Work("effect", 56, log_normal(3.5, 0.2), concurrency=8), http=True, deploy_at=(1,)),
    "deployed-endless": Row(Work("task", 2, constant(8), concurrency=2), behind("task", 0.5), deploy_at=(1, 5, 9, 13)),
}
