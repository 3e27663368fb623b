"""The worker runtime: claims tasks, runs the registered functions and confirms their results (SDK-01)."""

import asyncio
import inspect
import logging
import math
import signal
import threading
import time
from collections import deque
from collections.abc import Callable
from contextlib import ExitStack, suppress
from functools import partial
from typing import Final, cast

from orbit.model.codes import ErrorCode
from orbit.model.limits import WORKER_CLAIM_MAX
from orbit.sdk.addresses import Access, CertificateAuthority
from orbit.sdk.batches import TaskResult
from orbit.sdk.blocking import LoopWatch
from orbit.sdk.callbacks import CANCEL_SECONDS, check_callback, complete
from orbit.sdk.consuming import GRACE_SECONDS
from orbit.sdk.dialing import is_terminal
from orbit.sdk.errors import OrbitApiError, OrbitSdkError, Unauthenticated
from orbit.sdk.outages import OutageLog
from orbit.sdk.outcomes import TaskCancelled, TaskFailed
from orbit.sdk.reporting import RETRY_SECONDS_MAX, Reporter, unknown_failure
from orbit.sdk.sentry import in_this_scope, own_scope
from orbit.sdk.tasks import claim_tasks
from orbit.sdk.termination import buffer_by_line, delaying_sigterm
from orbit.sdk.threads import HandlerThreads
from orbit.sdk.timeouts import Timeouts
from orbit.sdk.values import Receipt, TaskClaim
from orbit.sdk.waiting import Backoff
from orbit.sdk.worker import AsyncTaskClient, worker_name
from orbit.wire.answers import mark_cancelled, saw_cancellation
from orbit.wire.bodies import WorkerClaim

CONCURRENCY_MAX: Final = 1000
REQUEST_SECONDS: Final = 30.0
"""Longer than the server's own timeouts: the tasks of an abandoned claim would wait for their leases to expire."""
TICK_SECONDS: Final = 0.05
STOPPED: Final = {"error": "WorkerStopped"}
HELD_BACK: Final = (
    "tasks wait because queue %s runs at most %d at once on all workers, although concurrency=%d allows more here; "
    "to raise its limit, use `orbit queues update --max-running`"
)

TaskHandler = Callable[[TaskClaim], object]

_log: Final = logging.getLogger("orbit.sdk.runner")


class TaskRunner:
    """Runs one function per queue, renews leases while it runs, and waits through server outages.

    A handler's return value is the task's result. An unexpected exception is a failure with an unknown
    effect: a `safe` task is retried and an `unsafe` one goes to `needs_review`.

    Args:
        concurrency: maximum tasks claimed and not yet confirmed, across all queues.
        worker_id: name recorded on each attempt; by default the host name and process ID.
        poll_seconds: pause after finding every queue empty.
        grace_seconds: time that running tasks get to finish after `stop()` or a signal. If unset, they get 25 seconds
            after `stop()`, and as long as they need after a signal.
        tasks_max: stop after this many attempts.
        on_receipt: called on the event loop with each receipt; may be a coroutine function.
        ca: PEM file of a private certificate authority, or an `ssl.SSLContext`.
        allow_http: permit an unencrypted `http://` URL of another host, on a trusted network.
        error_details: add an unexpected exception's file and line, message and traceback to the task's result. The
            console shows them, but subscribers and the task's owner get them too, so leave it off for customers.
    """

    def __init__(
        self,
        base_url: str,
        token: str,
        *,
        concurrency: int = 16,
        worker_id: str | None = None,
        poll_seconds: float = 0.5,
        grace_seconds: float | None = None,
        tasks_max: int | None = None,
        on_receipt: Callable[[Receipt], object] | None = None,
        ca: CertificateAuthority = None,
        allow_http: bool = False,
        error_details: bool = False,
    ) -> None:
        if not isinstance(concurrency, int) or not 1 <= concurrency <= CONCURRENCY_MAX:
            raise ValueError(f"concurrency must be an integer from 1 to {CONCURRENCY_MAX}")
        if not poll_seconds > 0:
            raise ValueError("poll_seconds must be more than 0")
        for name, value in (("grace_seconds", grace_seconds or 0), ("tasks_max", tasks_max or 0)):
            if not value >= 0:
                raise ValueError(f"{name} must be 0 or more")
        if on_receipt is not None:
            check_callback("on_receipt", on_receipt)
        self._connect = partial(
            AsyncTaskClient,
            base_url,
            token,
            ca=Access.of(base_url, token, ca, allow_http=allow_http).tls,
            allow_http=allow_http,
        )
        self._worker_id = worker_name(worker_id)
        self._concurrency = concurrency
        self._poll_seconds = poll_seconds
        self._grace_seconds = grace_seconds
        self._tasks_left = math.inf if tasks_max is None else tasks_max
        self._on_receipt = on_receipt
        self._error_details = error_details
        self._handlers: dict[str, TaskHandler] = {}
        self._timeouts = Timeouts()
        self._threads = HandlerThreads()
        self._watch = LoopWatch()
        self._attempts: set[asyncio.Task[None]] = set()
        self._unconfirmed: set[TaskClaim] = set()
        self._working: dict[TaskClaim, asyncio.Task[object]] = {}
        self._in_thread: set[TaskClaim] = set()
        self._noted_limits: dict[str, int] = {}
        self._is_signalled = False
        self._is_claiming = False
        self._wake = asyncio.Event()
        self._deadline: float | None = None
        self._error: BaseException | None = None
        self._has_run = False
        self._is_closed = False

    def task[HandlerT: TaskHandler](
        self, queue: str, *, timeout_seconds: float | None = None
    ) -> Callable[[HandlerT], HandlerT]:
        """Register the decorated function for a queue. A synchronous function runs in a thread.

        After `timeout_seconds` the attempt fails. A coroutine is cancelled; a thread only sees `task.cancelled`.
        """
        if timeout_seconds is not None and not (isinstance(timeout_seconds, int | float) and timeout_seconds > 0):
            raise ValueError("timeout_seconds must be a number above 0")
        WorkerClaim(queue=queue, worker_id=self._worker_id)  # validates both names

        def register(handler: HandlerT) -> HandlerT:
            check_callback("handler", handler)
            if self._has_run:
                raise RuntimeError("register handlers before run()")
            if queue in self._handlers:
                raise ValueError(f"queue {queue} already has a handler")
            self._handlers[queue] = handler
            self._timeouts.seconds[queue] = timeout_seconds
            return handler

        return register

    def run(self) -> int:
        """Work until stopped, and return the number of tasks that were interrupted or left unconfirmed; normally 0.

        An unanswered claim counts as one. In the main thread SIGINT or SIGTERM stops gracefully, and a second
        signal at once.
        """
        with ExitStack() as stack:
            if threading.current_thread() is threading.main_thread():
                for number in (signal.SIGINT, signal.SIGTERM):
                    stack.callback(signal.signal, number, signal.signal(number, self._signalled))
            return asyncio.run(self.run_async())

    async def run_async(self) -> int:
        """Like `run`, on the current event loop.

        In the main thread SIGTERM stops gracefully and then ends the process, unless the program handles that signal.
        Raises OrbitApiError, after the grace period for running tasks, if the server rejects the token or a queue.
        """
        if not self._handlers:
            raise RuntimeError('register a handler with @runner.task("queue") before run()')
        if self._has_run:
            raise RuntimeError("run() can be called only once; create a new runner")
        self._has_run = True
        buffer_by_line()
        with delaying_sigterm(self._signalled):
            return await self._run()

    async def _run(self) -> int:
        async with self._connect(worker_id=self._worker_id, timeout=REQUEST_SECONDS, max_retries=0) as client:
            claiming = asyncio.create_task(self._keep_claiming(client))
            claiming.add_done_callback(self._finished)
            try:
                while self._attempts or not claiming.done():
                    if self._deadline is not None:
                        self._wake.set()
                        if time.monotonic() >= self._deadline:
                            break
                    await asyncio.sleep(TICK_SECONDS)
                    self._watch.tick()
            finally:
                abandoned = await self._close(claiming)
        if self._error is not None:
            raise self._error
        return abandoned

    def stop(self, *, grace: float | None = None) -> None:
        """Start no more tasks and give running ones `grace` seconds. Returns at once; safe in any thread."""
        if grace is None:
            grace = GRACE_SECONDS if self._grace_seconds is None else self._grace_seconds
        deadline = time.monotonic() + grace
        self._deadline = deadline if self._deadline is None else min(deadline, self._deadline)

    def _signalled(self, _number: int, _frame: object) -> None:
        self._is_signalled = True
        grace = math.inf if self._grace_seconds is None else self._grace_seconds
        self.stop(grace=grace if self._deadline is None else 0)

    def _stop_with(self, error: BaseException) -> None:
        self._error = self._error or error
        self.stop()

    def _finished(self, task: asyncio.Task[None]) -> None:
        self._attempts.discard(task)
        self._wake.set()
        if not task.cancelled() and (error := task.exception()) is not None:
            self._stop_with(error)

    async def _close(self, claiming: asyncio.Task[None]) -> int:
        """Interrupt the running handlers, and give their attempts a moment to report."""
        self._is_closed = True
        if unanswered := int(self._is_claiming):
            _log.warning("stopping with an unanswered claim; the leases of any tasks it took will expire")
        claiming.cancel()
        abandoned = self._working.keys() & self._unconfirmed  # an overdue function's attempt has ended
        if not self._is_signalled:  # the process may live on with its threads, so their tasks must not restart yet
            self._unconfirmed -= self._in_thread
        for claim, working in self._working.items():
            mark_cancelled(claim)
            working.cancel()
        self._threads.close()
        try:
            await asyncio.wait({claiming, *self._attempts}, timeout=CANCEL_SECONDS)
        finally:
            abandoned |= self._unconfirmed
            self._unconfirmed.clear()
            for attempt in self._attempts:
                attempt.cancel()
        await asyncio.wait({claiming, *self._attempts}, timeout=TICK_SECONDS)
        if abandoned:
            _log.warning("gave up %d tasks: %s", len(abandoned), sorted(claim.task_id for claim in abandoned))
        return len(abandoned) + unanswered

    async def _keep_claiming(self, client: AsyncTaskClient) -> None:
        """Claim from the queues in turn."""
        reporter, backoff, outages = Reporter(client, self._watch), Backoff(most=RETRY_SECONDS_MAX), OutageLog(_log)
        queues, empty, has_worked = deque(self._handlers), 0, False
        while self._deadline is None and self._tasks_left:
            slots = self._timeouts.slots(self._concurrency, is_busy=bool(self._attempts))
            free = int(min(slots - len(self._attempts), WORKER_CLAIM_MAX, self._tasks_left))
            if free <= 0 or empty == len(queues):
                empty = 0
                await self._pause(self._poll_seconds)
                continue
            queues.rotate()
            try:
                claims = await self._claim(client, queues[0], free)
            except OrbitSdkError as error:
                while isinstance(error, Unauthenticated) and self._attempts and not reporter.is_rejected:
                    await self._pause(self._poll_seconds)  # a rotated token still finishes its attempts
                if is_terminal(error, has_worked=has_worked):
                    raise
                outages.warning("cannot claim from %s, retrying: %s", queues[0], error)
                await self._pause(backoff.after_failure())
                continue
            has_worked = True
            backoff.reset()
            outages.ended("claiming works again")
            empty = 0 if len(claims) == free else empty + 1  # a short claim has taken all that there is
            self._tasks_left -= len(claims)
            self._unconfirmed.update(claims)
            for claim in claims:
                attempt = asyncio.create_task(self._attempt(reporter, queues[0], claim))
                self._attempts.add(attempt)
                attempt.add_done_callback(self._finished)
        if self._is_signalled and self._attempts:
            _log.warning("finishing %d tasks before stopping; a second signal interrupts them", len(self._attempts))

    async def _claim(self, client: AsyncTaskClient, queue: str, most: int) -> list[TaskClaim]:
        """A disabled queue counts as empty, so that the runner resumes when an operator enables it."""
        self._is_claiming = True
        try:
            return await client.send(claim_tasks(queue, self._worker_id, most, partial(self._note_limit, queue)))
        except OrbitApiError as error:
            if error.code != ErrorCode.QUEUE_DISABLED:
                raise
            return []
        finally:
            self._is_claiming = False

    def _note_limit(self, queue: str, max_running: int) -> None:
        """Warn only once of each limit, because it may be intended."""
        if self._noted_limits.get(queue) != max_running:
            self._noted_limits[queue] = max_running
            _log.warning(HELD_BACK, queue, max_running, self._concurrency)

    async def _pause(self, seconds: float) -> None:
        """Wait until a task finishes or the time is over."""
        self._wake.clear()
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._wake.wait()

    async def _attempt(self, reporter: Reporter, queue: str, claim: TaskClaim) -> None:
        handler, seconds = self._handlers[queue], self._timeouts.seconds[queue]
        self._watch.add(claim, handler)
        lease = asyncio.create_task(reporter.keep_lease(claim))
        working = asyncio.create_task(self._run_or_release(reporter, handler, claim, lease))
        result: TaskResult | None = None
        try:
            if seconds is not None:
                await asyncio.wait({working}, timeout=seconds)
            if seconds is None or working.done():
                result = await working
            else:
                result = await self._timeouts.expire(queue, claim, working, in_thread=claim in self._in_thread)
            if claim not in self._unconfirmed:  # `_close` has left it to its lease
                return
            receipt = await reporter.confirm(result)
        except OrbitApiError as error:
            level = logging.INFO if result and result.item.outcome == "cancelled" else logging.WARNING
            _log.log(level, "the result of task %s was refused: %s", claim.task_id, error)
            return
        finally:
            lease.cancel()
            self._unconfirmed.discard(claim)
        if self._on_receipt is not None:
            try:
                await complete("on_receipt", self._on_receipt(receipt))
            except Exception:  # noqa: BLE001 - the user's code
                _log.exception("on_receipt failed")

    async def _run_or_release(
        self, reporter: Reporter, handler: TaskHandler, claim: TaskClaim, lease: asyncio.Task[None]
    ) -> TaskResult:
        if self._deadline is not None or self._is_closed:
            if await reporter.can_release(claim) or self._is_closed:
                return TaskResult(claim, outcome="failed", retryable=True, result=STOPPED)
            _log.info("starting task %s despite the stop: this may be its last attempt", claim.task_id)
        with own_scope():
            return await self._result_of(handler, claim, lease)

    async def _result_of(self, handler: TaskHandler, claim: TaskClaim, lease: asyncio.Task[None]) -> TaskResult:
        """Run a handler; whatever it returns or raises affects this task only."""
        try:
            try:
                return TaskResult(claim, outcome="succeeded", result=await self._call(handler, claim, lease))
            except TaskFailed as failed:
                return TaskResult(
                    claim, outcome="failed", effect=failed.effect, retryable=failed.retryable, result=failed.result
                )
        except TaskCancelled:
            if self._is_closed and not lease.done():
                return TaskResult(claim, outcome="failed", retryable=True, result=STOPPED)
            return TaskResult(claim, outcome="cancelled")
        except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001 - the user's code
            if self._is_closed:
                return TaskResult(claim, outcome="failed", effect="unknown", result=STOPPED)
            _log.warning("the handler of task %s failed", claim.task_id, exc_info=error)
            return unknown_failure(claim, error, details=self._error_details)
        except (SystemExit, KeyboardInterrupt) as error:
            self._stop_with(error)
            return unknown_failure(claim, error, details=self._error_details)

    async def _call(self, handler: TaskHandler, claim: TaskClaim, lease: asyncio.Task[None]) -> object:
        """A refused heartbeat cancels a coroutine. A thread cannot be, so it keeps its slot until its timeout."""
        working = self._working[claim] = cast("asyncio.Task[object]", asyncio.current_task())
        try:
            if inspect.iscoroutinefunction(handler):
                returned = handler(claim)
            else:
                self._in_thread.add(claim)
                returned = await self._threads.call(in_this_scope(partial(handler, claim)))
                self._in_thread.discard(claim)
            lease.add_done_callback(lambda _: working.cancel("the task was cancelled, or the attempt was superseded"))
            result = await self._watch.timed(claim, complete("handler", returned))
        finally:
            self._in_thread.discard(claim)
            del self._working[claim]
        if working.cancelling() and claim.cancelled:  # its return does not show that the work is done
            raise asyncio.CancelledError("the handler suppressed its cancellation; raise TaskCancelled instead")
        if result is None and saw_cancellation(claim):
            raise asyncio.CancelledError("the handler saw task.cancelled and returned nothing; raise TaskCancelled")
        return result
