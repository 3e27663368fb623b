"""The pages of results: every table for `design/`, and an overview for the manual."""

from collections.abc import Mapping
from statistics import median
from typing import Final

from benchmarks import burst, in_django
from benchmarks.counters import COUNTERS
from benchmarks.entrants import APPEND_MANY, APPEND_ONE, DRAIN, DRAIN_TWO, LATENCY, PGQUEUER, PROCRASTINATE
from benchmarks.formatting import UNCONVERGED, paired, quantity, rough, table
from benchmarks.handlers import queue_tasks
from benchmarks.handlers.against_celery import CPU
from benchmarks.handlers.against_outbox import BACKLOG, BACKLOG_CPU, CALLER, CALLER_IN_TRANSACTION
from benchmarks.handlers.measure import REUSED
from benchmarks.handlers.peers import PEERS
from benchmarks.handlers.workloads import COMPARED, LONE, MEMORY, PROCRASTINATE_CONCURRENCY, STORAGE, WORKLOADS
from benchmarks.results import Results
from benchmarks.rounds import Rounds
from seapost.harness.percentiles import percentile

CHART: Final = "bench.svg"
TITLES: Final = {
    APPEND_ONE: "Append, 1 per transaction",
    APPEND_MANY: "Append, 100 per transaction",
    DRAIN: "Drain, empty handler",
    DRAIN_TWO: "Drain, empty handler, two processes",
    LATENCY: "Append to handler at 50 per second",
}
OPENING: Final = (
    "Each ratio is the median of paired rounds, so it need not equal the quotient of the median rates beside it. "
    "Absolute rates can vary twofold between runs; compare the ratios. The halves are the ratios of the first and the "
    f"second half of the rounds, and {UNCONVERGED} replaces a ratio whose halves did not agree within 10 %. CPU is per "
    "event: *server* is PostgreSQL, and *client* is every other process of the system."
)
SYSTEMS: Final = (
    "Handlers are empty and run in an embedded worker. Seapost's consumer shares the outbox database, and its figures "
    "include inbox receipts and per-destination delivery records, which the other systems do not keep."
)
HANDLERS: Final = (
    "One `seapost dispatch` process at default settings drains each backlog, and so does one PgQueuer process with "
    "the same handler. PgQueuer always runs its handler in the worker, one job per call, in the queue's database, so "
    "one PgQueuer row serves the rows above it. It uses asyncpg's default pool and batches of 100 (500 for an empty "
    "handler), has its limit on concurrent jobs turned off, holds no connection while it waits, and by default does "
    "not retry a failed job; Seapost does. "
    "PgQueuer commits each row. Seapost shares a commit among up to 256 events, except in `commit-each` and "
    "`django`. That runs under `manage.py seapost_worker`, and is compared with Procrastinate's Django "
    f"integration, at a concurrency of {PROCRASTINATE_CONCURRENCY}."
)
TASK_SECTIONS: Final = "tasks redis"
TASKS_HEADING: Final = "## Tasks of a `Queue`"
TASKS: Final = (
    "Each task writes a row. Seapost and Procrastinate run four at a time. Django's `@task` is compared with "
    "django-tasks-db, which runs one at a time; both have persistent connections and one worker at its defaults. "
    "Each step of a resumable task writes a row too, and is compared with a plain commit and with a step of DBOS."
)
REDIS_HEADING: Final = "## Tasks beside the queues on Redis"
REDIS: Final = (
    "Each system has one worker and the same concurrency. The reference is the fastest queue on Redis "
    "{redis}, and for those queues *server* is Redis. A job *on disk* was flushed before its enqueue returned. Redis, "
    "at its defaults, answers from memory, so its crash loses the jobs since its last snapshot. A job that *survives "
    "its worker* runs again if that dies. Memory is the peak resident set of the worker's largest process."
)
CELERY_HEADING: Final = "## Celery's tasks"
CELERY: Final = (
    "The same Celery task, which calls `update_or_create`, runs in three setups: under Celery's prefork worker on "
    "Redis, under `seapost_worker` without a broker, and under that prefork worker behind Seapost's relay. Each runs "
    "four tasks at a time and keeps its database connections open. With Seapost, `delay` waits for a durable commit; "
    "Redis, at its defaults, answers from memory. The CPU of all processes covers the caller, the workers, Redis and "
    "PostgreSQL. The tables with django-celery-outbox end at Redis, so Celery's worker does not run."
)
COSTS: Final = {
    CPU: "CPU of all processes",
    BACKLOG: "time per message",
    BACKLOG_CPU: "CPU of the relay, Redis and PostgreSQL",
    CALLER: "CPU of the caller",
    CALLER_IN_TRANSACTION: "CPU of the caller",
    in_django.TEST: "CPU of the test and PostgreSQL",
    in_django.HELP: "CPU",
}
"""The workloads whose figure is in microseconds, and what it measures."""
DJANGO: Final = (
    "The project has Django's admin, auth, content types and sessions, and one queue. `django` is that project "
    "without a queue. The test writes one row, and its cost includes the flush that follows it."
)
BURST: Final = (
    "One transaction appends a burst of jobs that each take a second. Every worker runs four jobs at a time. Each time "
    "is from one run, from the commit until the queue is empty."
)
DECAY: Final = (
    "Each case takes turns with a new database. These ratios compare total times, so that stalls count. Seapost's "
    "snapshot was held for {churn:,} deliveries before the first round, and Orbit's for {half:,} by the last."
)
ORBIT: Final = (
    "The SDK runs in one process and `orbit serve` in another; client CPU covers both. The other queues connect to "
    "PostgreSQL directly. The rate of deliveries on one subscription is under "
    "[old snapshots](#large-tables-and-old-snapshots)."
)
OVERVIEW_HEADING: Final = "## Events"
AFTER_CELERY: Final = "## More workers"
RIVAL_NAMES: Final = {PGQUEUER.name: "PgQueuer", PROCRASTINATE.name: "Procrastinate"}
HEADS: Final = ("ratio", "halves", "rounds", "server CPU", "client CPU")


def page(results: Results) -> str:
    """The tables in Markdown, without goals and without what `overview` has."""
    systems, churn = results.systems, results.settings.churn
    parts = [
        f"{results.provenance()} {OPENING}",
        "## Other systems",
        SYSTEMS,
        tables({title: systems.workloads[name] for name, title in TITLES.items() if name in systems.workloads}),
        "## Handlers",
        HANDLERS,
        handlers_table(results.handlers),
        tasks_sections(results),
        celery_section(results),
        AFTER_CELERY,
        BURST,
        burst.figures(results.bursts),
        django_section(results),
        "## Large tables and old snapshots",
        DECAY.format(churn=churn, half=churn // 2),
        tables(results.decay),
        "## Counters",
        table(("counter", "value"), [(one.unit, quantity(results.counters.get(one.name))) for one in COUNTERS]),
        "## Orbit",
        ORBIT,
        tables(results.orbit),
        _orbit_latency(results),
        "## Versions and settings",
        table(("system", "versions", "settings"), [(name, *about) for name, about in systems.described.items()]),
        table(("machine and server", "value"), [*results.machine.items(), *results.server.items()]),
    ]
    if results.problems():
        parts += ["## Not measured", table(("what", "reason"), results.problems())]
    return "\n\n".join(part for part in parts if part)


def overview(results: Results) -> str:
    """The chart, storage and memory."""
    parts = (
        OVERVIEW_HEADING,
        f"{results.provenance()} {SYSTEMS}",
        f"![Appends, drains and latency of every system]({CHART})",
        "## Storage and memory",
        sizes_table(results.sizes),
    )
    return "\n\n".join(parts)


def tasks_sections(results: Results, *, is_separate: bool = False) -> str:
    """The sections `tasks` and `redis`. `is_separate` if the rest of the page is from another run."""
    source = ""
    if is_separate:
        load = results.machine["load before the run"]
        source = f"A separate run, at an initial load average of {load}. {results.provenance(TASK_SECTIONS)} "
    parts = [TASKS_HEADING, source + TASKS, tables(results.tasks), REDIS_HEADING]
    if (found := results.redis) is None:
        return "\n\n".join((*parts, f"No figures ({results.failures.get('redis', 'not run')})."))
    described = {one.system: (found.versions[name], one.settings) for name, one in PEERS.items()}
    parts += [
        source + REDIS.format(redis=found.redis),
        *(_peers_table(title, rounds) for title, rounds in found.workloads.items()),
        table(("versions", "settings"), described.values()),
    ]
    return "\n\n".join(parts)


def _peers_table(title: str, rounds: Rounds) -> str:
    rows = [
        (name, *_cells(rounds, name), rough(rounds.median(name, lambda one: one.mib), "MiB"), PEERS[name].durability)
        for name in (*reversed(_ascending(rounds)), *rounds.failures)
    ]
    return table((title, "rate", *HEADS, "memory", "durability"), rows)


def celery_section(results: Results, *, is_separate: bool = False) -> str:
    """Celery's figures, under their own conditions. `is_separate` if the rest of the page is from another run."""
    if (found := results.celery) is None:
        return f"{CELERY_HEADING}\n\nNo figures ({results.failures.get('celery', 'not run')})."
    source = f"Measured by `{results.command()}`"
    if is_separate:
        source = f"These figures are from a separate run, of `{results.command('celery')}`"
        source += f" with Seapost {results.machine['seapost']},"
    return "\n\n".join((CELERY_HEADING, f"{source} {found.conditions}", CELERY, tables(found.workloads)))


def django_section(results: Results) -> str:
    """What a queue costs a project outside its workers."""
    heading = "## In a Django project"
    if (found := results.django) is None:
        return f"{heading}\n\nNo figures ({results.failures.get('django', 'not run')})."
    rows = [
        (title, *(quantity(one.get(name)) for name in in_django.QUEUES)) for title, one in found.round_trips.items()
    ]
    return "\n\n".join((heading, DJANGO, tables(found.workloads), table(("round trips", *in_django.QUEUES), rows)))


def tables(workloads: Mapping[str, Rounds]) -> str:
    """One table for each workload, best first; a contestant without figures has its reason instead."""
    kinds = {TITLES[LATENCY]: _latency_table, queue_tasks.WAIT: _latency_table, **dict.fromkeys(COSTS, _cost_table)}
    return "\n\n".join(kinds.get(title, _rate_table)(title, rounds) for title, rounds in workloads.items())


def _cost_table(title: str, rounds: Rounds) -> str:
    rows = [(name, *_cells(rounds, name, "µs")) for name in (*_ascending(rounds), *rounds.failures)]
    return table((title, f"{COSTS[title]} (lower is better)", *HEADS), rows)


def _rate_table(title: str, rounds: Rounds) -> str:
    names = [*reversed(_ascending(rounds)), *rounds.failures]
    if not any(map(rounds.times_ms, names)):
        return table((title, "rate", *HEADS), [(name, *_cells(rounds, name)) for name in names])
    claims = {name: rough(median(times) if (times := rounds.times_ms(name)) else None, "ms") for name in names}
    return table((title, "rate", *HEADS, "claim, p50"), [(name, *_cells(rounds, name), claims[name]) for name in names])


def _latency_table(title: str, rounds: Rounds) -> str:
    rows = [
        (name, *_cells(rounds, name, "ms")[:-2], rough(percentile(times, 99) if times else None, "ms"))
        for name in (*_ascending(rounds), *rounds.failures)
        for times in [rounds.times_ms(name)]
    ]
    return table((title, "p50", *HEADS[:-2], "p99"), rows)


def _ascending(rounds: Rounds) -> list[str]:
    return sorted(rounds.samples, key=lambda name: ratio.value if (ratio := rounds.ratio(name)) else 1)


def _cells(rounds: Rounds, name: str, unit: str = "/s") -> tuple[str, ...]:
    ratio = rounds.ratio(name)
    return (
        rounds.failures.get(name) or rough(rounds.median(name), unit),
        "reference" if name == rounds.reference else paired(ratio),
        ", ".join(map(rough, ratio.halves)) if ratio else "–",
        str(len(rounds.samples.get(name, ()))),
        rough(rounds.median(name, lambda one: one.server_us), "µs"),
        rough(rounds.median(name, lambda one: one.client_us), "µs"),
    )


def handlers_table(handlers: Mapping[str, Rounds]) -> str:
    """The workloads of each baseline, then the other queue's worker. The lone event has a table of its own."""
    rows: list[tuple[str, ...]] = []
    for baseline, rounds in handlers.items():
        if baseline == LONE.name:
            continue
        ran = [one for one in COMPARED if one.name in rounds.samples or one.name in rounds.failures]
        rows += [(f"`{one.name}`", one.description, *_cells(rounds, one.name)) for one in ran]
        like = f"as `{baseline}`" if WORKLOADS[baseline] in COMPARED else WORKLOADS[baseline].description
        rows.append((RIVAL_NAMES[rounds.reference], like, *_cells(rounds, rounds.reference)))
    found = [table(("workload", "handler", "rate", *HEADS), rows)] if rows else []
    if lone := handlers.get(LONE.name):
        sides = (("Seapost", LONE.name), (RIVAL_NAMES[lone.reference], lone.reference))
        heads = ("Lone event, handler inserts a row", "CPU (lower is better)", *HEADS)
        found.insert(0, table(heads, [(text, *_cells(lone, name, "µs")) for text, name in sides]))
    return "\n\n".join(found)


def sizes_table(sizes: Mapping[str, float | None]) -> str:
    """Storage per event and per task, and peak memory."""
    labels = {
        STORAGE.name: (STORAGE.description, "B"),
        REUSED: ("of that, emptied pages of the queue tables, which later events reuse", "B"),
        **{name: (name, "B") for name in queue_tasks.KEEPERS},
        **{one.name: (one.description, "MiB") for one in MEMORY},
    }
    rows = [(text, quantity(sizes[name], unit)) for name, (text, unit) in labels.items() if name in sizes]
    return table(("measurement", "value"), rows)


def _orbit_latency(results: Results) -> str:
    if (found := results.orbit_latency) is None:
        return ""
    return (
        f"At {found.made:.0f} results per second, the time from commit to handler was {rough(found.took.p50, 'ms')} "
        f"at p50 and {rough(found.took.p99, 'ms')} at p99. This is one run, which aimed at {found.asked:.0f} a second. "
        "A run that falls behind that rate has several times the latency of one that keeps up."
    )
