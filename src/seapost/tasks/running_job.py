"""Applies the options `process` and `resumable` to the running job, for the tasks of a `Queue` and of Django.

The wrappers around a task's function call this module (`tasks/functions.py`, `django/_tasks/attempt.py`). It reads two
context variables that the inbox sets: `RUNNING` is the job, and `CALLER` is the state of this call of its function,
such as its deadline (`inbox/effects/caller.py`).

For example, with `process=True` the same wrappers run twice. In the worker, `in_child` returns a function that sends
the job to a child process and waits for it. In that child, `in_child` returns None, so the wrappers go on and call the
task's function inside `stoppable`.
"""

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from functools import partial

from seapost.inbox.effects.caller import CALLER
from seapost.inbox.failures import NotResumable
from seapost.inbox.handlers.metadata import RUNNING
from seapost.tasks.inbox import TESTED


def in_child(task: str, modules: tuple[str, ...]) -> Callable[[], object] | None:
    """For a task with `process=True`, return a function that runs the current job in a child process.

    The child imports `modules` to find the task. Returns None if the job must run in this process: because this is the
    child already, or because a test is running the queue's jobs with `run_until_idle`.
    """
    job, caller = RUNNING.get(), CALLER.get(None)
    if job is None or caller is None or caller.in_child is None or (TESTED and job.received.consumer in TESTED):
        return None
    return partial(caller.in_child, job, caller, task, modules)


def stoppable() -> AbstractContextManager[None]:
    """Return the block in which to call the task's function.

    In a child process, the worker's signal for a timeout or `cancel` raises an exception only inside this block, so
    that it does not interrupt Seapost's own code. In any other process the block does nothing.
    """
    return caller.stoppable() if (caller := CALLER.get(None)) else nullcontext()


def require_no_checkpoint(task: str) -> None:
    """For a task that is not resumable, raise `NotResumable` if the job has a checkpoint.

    A checkpoint records how far a resumable task has got. So another release has committed part of this job's work, and
    this one would repeat it. The job waits instead for a worker in which the task is resumable.
    """
    if (job := RUNNING.get()) and job.has_checkpoint:
        raise NotResumable(f"This job of {task} has committed steps, but this worker's task is not resumable.")
