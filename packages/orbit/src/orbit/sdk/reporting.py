"""Sends a task runner's heartbeats and batched results to the server."""

import asyncio
import logging
import re
from contextlib import suppress
from http import HTTPStatus
from itertools import dropwhile
from pathlib import Path
from time import monotonic
from traceback import TracebackException
from typing import Final, Literal

from orbit.sdk import tasks
from orbit.sdk.batches import TaskResult
from orbit.sdk.blocking import LoopWatch
from orbit.sdk.dialing import is_terminal
from orbit.sdk.errors import Conflict, OrbitApiError, OrbitSdkError, Unauthenticated
from orbit.sdk.outages import OutageLog
from orbit.sdk.requests import RETRIES_MAX
from orbit.sdk.sentry import prepare_report
from orbit.sdk.values import Receipt, TaskClaim
from orbit.sdk.waiting import Backoff
from orbit.sdk.worker import AsyncTaskClient
from orbit.wire.answers import mark_cancelled, progress_of

HEARTBEAT_SECONDS_MIN: Final = 1.5
"""Safe for the shortest lease, 5 seconds. Used until a heartbeat has shown the real length, and after a failed one."""
HEARTBEAT_SECONDS_MAX: Final = 20.0
RETRY_SECONDS_MAX: Final = 5.0
PROGRESS_SECONDS: Final = 2.0
"""New progress brings the next heartbeat forward to a multiple of this time."""

_RUNNER: Final = re.compile(r"orbit/sdk/|/lib/python[\d.]+/(?!site-packages|dist-packages)")
_LIBRARY: Final = re.compile(r"orbit/sdk/|/lib/python[\d.]+/|^<")
_PASSWORD: Final = re.compile(r"(?i)(://[^\s:/@]*:(?=[^\s/]+@)|password\s*=\s*|bearer\s+)[^\s@]+")
_log: Final = logging.getLogger("orbit.sdk.runner")


class ReportedFailure(TaskResult):
    """A failure that Sentry gets at the task's first attempt, or else once its receipt shows that it was the last."""

    def __init__(
        self, claim: TaskClaim, error: BaseException | None, result: object, effect: Literal["none", "unknown"]
    ) -> None:
        super().__init__(claim, outcome="failed", effect=effect, retryable=effect == "none", result=result)
        self._report = None if error is None else prepare_report(error)
        if self._report is not None and claim.number == 1:
            self._report()

    def confirmed(self, receipt: Receipt) -> None:
        """Report it unless the task is retried."""
        if self._report is not None and self.claim.number > 1 and receipt.task_state != "queued":
            self._report()


def unknown_failure(claim: TaskClaim, error: BaseException, *, details: bool = False) -> TaskResult:
    """A failure that may have had an effect. Subscribers see it, so only `details` adds more than the error's class."""
    result = {"error": type(error).__name__} | (_details(error) if details else {})
    return ReportedFailure(claim, None if claim.cancelled else error, result, "unknown")


def _details(error: BaseException) -> dict[str, str]:
    """The application's innermost line, the message, and the traceback without the runner's own frames."""
    found = TracebackException.from_exception(error)
    found.stack[:] = dropwhile(lambda frame: _RUNNER.search(frame.filename), found.stack)
    own = [one for one in found.stack if not _LIBRARY.search(one.filename)] or found.stack
    texts = {"at": f"{Path(own[-1].filename).name}:{own[-1].lineno}"} if own else {}
    trace = "".join(_masked(part)[:2_000] for part in found.format())  # a long message must not displace the frames
    return texts | {"message": _masked(str(found))[:500], "traceback": trace[-8_000:]}


def _masked(text: str) -> str:
    return _PASSWORD.sub(r"\1(withheld)", text).encode(errors="backslashreplace").decode()


async def _sleep_until_progress(claim: TaskClaim, reported: str | None, seconds_max: float) -> None:
    deadline = monotonic() + seconds_max
    while (left := deadline - monotonic()) > 0:
        await asyncio.sleep(min(left, PROGRESS_SECONDS))
        if progress_of(claim) != reported:
            return


class Reporter:
    """Reports through a client that does not retry by itself, and waits through outages.

    Attributes:
        is_rejected: the server has refused the token for a heartbeat, so it will refuse results too.
    """

    def __init__(self, client: AsyncTaskClient, watch: LoopWatch) -> None:
        self.is_rejected = False
        self._client = client
        self._watch = watch
        self._outages = OutageLog(_log)
        self._lock = asyncio.Lock()
        self._waiting: list[TaskResult] = []
        self._next_batch: asyncio.Task[dict[TaskResult, Receipt | OrbitApiError]] | None = None

    async def keep_lease(self, claim: TaskClaim) -> None:
        """Renew a lease three times per lease period. Returns only when the function should stop."""
        pause, reported, has_failed = HEARTBEAT_SECONDS_MIN, None, False
        while True:
            await _sleep_until_progress(claim, reported, pause)
            # After a failure one heartbeat goes without progress, which a proxy's filter may have refused.
            progress = None if has_failed or progress_of(claim) == reported else progress_of(claim)
            try:
                lease_seconds = await self._renew(claim, max(pause, RETRY_SECONDS_MAX), progress)
                reported, has_failed = progress or reported, False
            except Conflict as lost:
                reported = progress_of(claim)  # only a running attempt has progress
                if lost.extensions.get("result_awaited"):
                    pause = HEARTBEAT_SECONDS_MAX  # keep asking, because an operator may decide the task
                    continue
                mark_cancelled(claim)
                return
            except (OrbitSdkError, TimeoutError) as error:
                _log.info("the heartbeat of task %s failed: %s", claim.task_id, error)
                self.is_rejected |= isinstance(error, Unauthenticated)
                lease_seconds, has_failed = 0.0, True
            pause = min(max(lease_seconds / 3, HEARTBEAT_SECONDS_MIN), HEARTBEAT_SECONDS_MAX)

    async def _renew(self, claim: TaskClaim, seconds_max: float, progress: str | None = None) -> float:
        was_blocked = self._watch.was_blocked(claim)
        try:
            async with asyncio.timeout(seconds_max):
                lease_seconds = await self._client.send(tasks.renew(claim, progress))
        except Conflict:
            self._watch.lost(claim)
            raise
        if was_blocked:
            self._watch.renewed(claim)
        return lease_seconds

    async def can_release(self, claim: TaskClaim) -> bool:
        """Whether the task is known to have another attempt. Releasing its last one would fail it permanently."""
        try:
            async with asyncio.timeout(HEARTBEAT_SECONDS_MIN):
                return await self._client.send(tasks.outlives_stop(claim))
        except (OrbitSdkError, TimeoutError) as error:
            _log.info("cannot read the attempts of task %s: %s", claim.task_id, error)
            return False

    async def confirm(self, result: TaskResult) -> Receipt:
        """Confirm a result together with all that arrive while a request is in flight. Raises OrbitApiError.

        The callers of one batch resume in the same event loop iteration, so one claim refills all their slots.
        Cancelling one of them cancels the batch.
        """
        receipt = await self._confirm(result)
        if isinstance(result, ReportedFailure):
            result.confirmed(receipt)
        return receipt

    async def _confirm(self, result: TaskResult) -> Receipt:
        if self._watch.was_blocked(result.claim):  # the receipt of a late result would not show a lost lease
            with suppress(OrbitSdkError, TimeoutError):
                await self._renew(result.claim, HEARTBEAT_SECONDS_MIN)
        self._watch.remove(result.claim)
        self._waiting.append(result)
        if self._next_batch is None:
            self._next_batch = asyncio.create_task(self._send_waiting())
        outcome = (await self._next_batch).get(result)
        if isinstance(outcome, OrbitApiError):
            raise outcome
        if outcome is not None:
            return outcome
        try:
            return await self._confirm_alone(result)
        except OrbitApiError as error:
            if error.status != HTTPStatus.REQUEST_ENTITY_TOO_LARGE:
                raise
            _log.warning("the result of task %s exceeds a proxy's body limit", result.claim.task_id)
            named = {"error": type(error).__name__}
            return await self._confirm_alone(TaskResult(result.claim, outcome="failed", effect="unknown", result=named))

    async def _send_waiting(self) -> dict[TaskResult, Receipt | OrbitApiError]:
        """After a failed batch each result is sent alone, which finds a bad one."""
        async with self._lock:
            batch, self._waiting, self._next_batch = self._waiting, [], None
            try:
                return dict(zip(batch, await self._client.confirm_many(batch), strict=True))
            except OrbitSdkError as error:
                _log.info("a batch of %d results failed: %s", len(batch), error)
                return {}

    async def _confirm_alone(self, result: TaskResult) -> Receipt:
        item, backoff, server_errors = result.item, Backoff(most=RETRY_SECONDS_MAX), 0
        while True:
            try:
                receipt = await self._client.confirm(
                    result.claim,
                    outcome=item.outcome,
                    effect=item.effect or "none",
                    retryable=bool(item.retryable),
                    result_text=item.result,
                )
            except OrbitSdkError as error:
                # A result that the server always fails on must not hold its slot indefinitely.
                server_errors += isinstance(error, OrbitApiError) and error.status == HTTPStatus.INTERNAL_SERVER_ERROR
                if is_terminal(error) or server_errors > RETRIES_MAX:
                    raise
                self._outages.warning("cannot confirm task %s, retrying: %s", result.claim.task_id, error)
            else:
                self._outages.ended("confirming works again")
                return receipt
            await asyncio.sleep(backoff.after_failure())
