"""The main results against other queues, as one table for the README and the manual."""

from typing import Final

from benchmarks.entrants import SEAPOST, TASKS_DB
from benchmarks.formatting import UNCONVERGED, paired, table
from benchmarks.handlers import peers, queue_tasks, workloads
from benchmarks.handlers.against_redis import EMPTY, ENQUEUE
from benchmarks.report import TASK_SECTIONS
from benchmarks.results import Results
from benchmarks.rounds import Rounds

NOTE: Final = (
    "Redis enqueues faster: it answers from memory, while Seapost waits for a durable commit. django-tasks-db runs one "
    "task at a time, and Seapost four."
)
MORE: Final = "The [benchmarks](docs/background/benchmarks.md) have other workloads and systems."


def summary(results: Results) -> str:
    """The README's text."""
    return f"{figures(results)} {MORE}"


def figures(results: Results) -> str:
    """Five rows, all from the sections about tasks. The rows are fixed, so that noise cannot hide a loss."""
    empty, enqueue = results.rounds(EMPTY), results.rounds(ENQUEUE)
    on_postgresql = Rounds(peers.PGQUEUER.name, samples=empty.samples)
    backlog, django = results.rounds(queue_tasks.BACKLOG), results.rounds(queue_tasks.DJANGO)
    rows = [
        (
            _fastest(empty),
            "Drain rate, empty `async def` and `def` tasks",
            ", ".join(paired(empty.ratio(one.name)) for one in (peers.ASYNC, peers.PLAIN)),
        ),
        ("Procrastinate", "Drain rate, tasks insert a row", paired(backlog.ratio(workloads.PLAIN.name))),
        (TASKS_DB.name, "Drain rate of Django's tasks", paired(django.ratio(SEAPOST.name))),
        ("PgQueuer", "Drain rate, empty `async def` tasks", paired(on_postgresql.ratio(peers.ASYNC.name))),
        (_fastest(enqueue), "Enqueue rate", paired(enqueue.ratio(peers.PLAIN.name))),
    ]
    note = f"; {UNCONVERGED} replaces one that did not converge" if any(UNCONVERGED in row[-1] for row in rows) else ""
    opening = f"{results.provenance(TASK_SECTIONS)} Ratios are medians of paired rounds{note}."
    return "\n\n".join((opening, table(("Peer", "Workload", "Seapost ÷ peer"), rows), NOTE))


def _fastest(rounds: Rounds) -> str:
    return f"Fastest on Redis ({rounds.reference.partition(',')[0] or 'not measured'})"
