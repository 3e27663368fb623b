"""H14: a task starts no more often than its limit and its uncounted attempts allow (TSK-24)."""

from orbit.history.reading import History
from orbit.history.verdict import Invariant, Verdict
from orbit.model.limits import TASK_ATTEMPTS_MAX, UNCOUNTED_ATTEMPTS_MAX


def check_tasks(history: History, verdict: Verdict) -> None:
    """Check the stored tasks against H14."""
    for task in history.tasks:
        uncounted_max = min(task.failures, UNCOUNTED_ATTEMPTS_MAX) if task.max_attempts > 1 else 0
        is_capped = task.max_attempts == TASK_ATTEMPTS_MAX  # a rerun cannot raise it, and runs anyway (TSK-22)
        used = task.starts - task.spare_attempts
        holds = task.spare_attempts <= uncounted_max and (used <= task.max_attempts or is_capped)
        detail = f"{task.starts} starts, {task.failures} failures, limit {task.max_attempts} + {task.spare_attempts}"
        verdict.expect(holds, Invariant.H14, task.task, detail)
