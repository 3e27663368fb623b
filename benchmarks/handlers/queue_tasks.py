"""Tasks beside other queues on PostgreSQL: their rate, an urgent task's wait, and the bytes that one keeps."""

from collections.abc import Mapping
from functools import partial
from typing import Final

from benchmarks.handlers import steps
from benchmarks.handlers.measure import PROCRASTINATE, SEAPOST, TASKS_DB, budget_of, kept_bytes, missing, turns_of
from benchmarks.handlers.workloads import ATOMIC, DJANGO_TASK, KEPT, KEPT_DJANGO, PLAIN, PRIORITIES, URGENT, Workload
from benchmarks.rounds import Rounds, Say, alternate
from benchmarks.settings import Settings

BACKLOG: Final = "Drain of tasks"
DJANGO: Final = "Drain of Django's tasks"
RANKED: Final = "Drain with priorities"
WAIT: Final = f"An urgent task's wait behind {URGENT.events:,} others"
KEEPERS: Final = {
    "kept per finished task of a `Queue`": (KEPT, SEAPOST),
    "kept per finished task of Django, on Seapost": (KEPT_DJANGO, SEAPOST),
    "kept per finished task of Django, on django-tasks-db": (KEPT_DJANGO, TASKS_DB),
    "kept per finished task of Procrastinate": (KEPT, PROCRASTINATE),
}


def _rounds(reference: str, workloads: Mapping[str, Workload], settings: Settings, dsn: str, say: Say) -> Rounds:
    turns = {
        name: turns_of(settings, dsn, one, name if name in {PROCRASTINATE, TASKS_DB} else SEAPOST)
        for name, one in workloads.items()
    }
    budgets = {name: budget_of(settings, one) for name, one in workloads.items()}
    return alternate(Rounds(reference), turns, budgets, say)


COMPARISONS: Final = {
    "tasks": (BACKLOG, partial(_rounds, PROCRASTINATE, {PLAIN.name: PLAIN, ATOMIC.name: ATOMIC, PROCRASTINATE: PLAIN})),
    "django-task": (DJANGO, partial(_rounds, TASKS_DB, {SEAPOST: DJANGO_TASK, TASKS_DB: DJANGO_TASK})),
    "priorities": (RANKED, partial(_rounds, PLAIN.name, {PRIORITIES.name: PRIORITIES, PLAIN.name: PLAIN})),
    "urgent": (WAIT, partial(_rounds, PROCRASTINATE, {SEAPOST: URGENT, PROCRASTINATE: URGENT})),
    "steps": (steps.BESIDE_BARE, partial(steps.compare, steps.BARE)),
    "steps-dbos": (steps.BESIDE_DBOS, partial(steps.compare, steps.DBOS)),
}
"""By the name that `benchmarks.pair` takes: the title, and what measures it."""


def compare(settings: Settings, dsn: str, say: Say) -> dict[str, Rounds]:
    """Every comparison, by its title."""
    return {title: measure(settings, dsn, say) for title, measure in COMPARISONS.values()}


def kept(settings: Settings, dsn: str) -> dict[str, float | None]:
    """The bytes per finished task; None for a system that is not installed."""
    return {
        name: None if missing(system) else kept_bytes(dsn, workload, system, settings.scaled(workload.events))
        for name, (workload, system) in KEEPERS.items()
    }
