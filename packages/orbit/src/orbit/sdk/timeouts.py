"""Ends the attempt of a function that outlasts its timeout (SDK-01). A thread cannot be ended, so it runs on."""

import asyncio
import logging
from time import monotonic
from typing import Final, Literal

from orbit.sdk.batches import TaskResult
from orbit.sdk.callbacks import CANCEL_SECONDS
from orbit.sdk.consuming import GRACE_SECONDS
from orbit.sdk.reporting import ReportedFailure
from orbit.sdk.sentry import own_scope
from orbit.sdk.values import TaskClaim
from orbit.wire.answers import mark_cancelled

TIMED_OUT: Final = {"error": "TaskTimedOut"}

_log: Final = logging.getLogger("orbit.sdk.runner")


class Timeouts:
    """Each queue's timeout, and the functions that still run after theirs."""

    def __init__(self) -> None:
        self.seconds: dict[str, float | None] = {}
        self._overdue: dict[asyncio.Task[TaskResult], str] = {}
        self._newest_at: float = 0.0
        self._is_full: bool = False

    async def expire(
        self, queue: str, claim: TaskClaim, working: asyncio.Task[TaskResult], *, in_thread: bool
    ) -> TaskResult:
        """Ask the function to stop. What it then returns may be half a result, so the attempt fails in any case."""
        _log.warning("the handler of task %s timed out", claim.task_id)
        mark_cancelled(claim)
        if not in_thread:
            working.cancel()
        await asyncio.wait({working}, timeout=CANCEL_SECONDS)
        effect: Literal["none", "unknown"] = "unknown"
        if not working.done():
            self._overdue[working] = f"{claim.task_id} (queue {queue}, attempt {claim.number})"
            self._newest_at = monotonic()
            working.add_done_callback(self._overdue.pop)
        elif not working.cancelled() and working.result().item.outcome == "cancelled":  # nothing is left half done
            effect = "none"
        with own_scope():
            return ReportedFailure(claim, TimeoutError("the handler of a task timed out"), TIMED_OUT, effect)

    def slots(self, concurrency: int, *, is_busy: bool) -> int:
        """All slots, or none while `concurrency` functions are overdue, which bounds their threads.

        Raises once the other tasks have finished and these have had time to return: only a restart ends them.
        """
        was_full, self._is_full = self._is_full, len(self._overdue) >= concurrency
        if not self._is_full:
            return concurrency
        if not was_full:
            _log.warning("claiming no more tasks while %d handlers that timed out still run", len(self._overdue))
        if not is_busy and monotonic() - self._newest_at > GRACE_SECONDS:
            raise RuntimeError(
                "restart this worker: the handlers of these tasks timed out and have not returned: "
                + ", ".join(self._overdue.values())
            )
        return 0
