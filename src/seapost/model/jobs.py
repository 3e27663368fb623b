"""What every layer needs to know about the threads that run application code."""

from collections.abc import Callable
from contextvars import ContextVar
from enum import Enum, auto
from typing import Any, Final

JOB_ONLY: Final = "seapost_job_"
"""Begins the name of each context variable that guards a job's own work. The thread of the log handlers gets none."""
IN_JOB: Final = ContextVar(f"{JOB_ONLY}running", default=False)
"""Set for a call of a handler, effect or task."""
TO_WORKER: Final[list[Callable[[Callable[[], object]], Any]]] = []
"""Has an entry only in the child of a task with `process=True`: what calls a picklable function in its worker."""


def in_worker[ResultT](function: Callable[[], ResultT]) -> ResultT:
    """Call it here, or from a child in the worker."""
    return TO_WORKER[0](function) if TO_WORKER else function()


class Occasion(Enum):
    """When the `CLEAN_UPS` run."""

    BEFORE_CALL = auto()
    AFTER_SUCCESS = auto()
    AFTER_FAILURE = auto()
    THREAD_END = auto()


CLEAN_UPS: Final[set[Callable[[Occasion], None]]] = set()
"""What the frameworks of this process do between requests."""
