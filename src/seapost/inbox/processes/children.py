"""The pool of child processes that run one queue's tasks with `process=True` (DLV-29).

Each child is an `Interpreter`. It starts on demand, runs one job at a time, and is reused. The job also has a thread in
the worker, which calls `run`. That takes a permit, which limits the number of busy children (`effects/permits.py`),
sends the job to a child, and waits while `Supervision` reads the child's reports and enforces the deadline.

A child is reused only if the job's end was *orderly*: the child had imported the task, and was not told to stop. So
after an ordinary exception it gets the next job, and after a timeout it is ended. It is also ended if its memory has
grown too much, if it has been idle for a minute, or if a failed job has left "programs", its subprocesses, running.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from contextvars import Context, copy_context
from threading import Lock, Thread
from time import monotonic
from typing import TYPE_CHECKING, Final
from uuid import UUID

from seapost.database.pool import AsyncPool
from seapost.inbox.effects.caller import Caller
from seapost.inbox.failures import NoProcess, Paused
from seapost.inbox.inbox import Inbox
from seapost.inbox.link import one_statement
from seapost.inbox.processes.messages import Job, Order
from seapost.inbox.processes.spawning import INITIALIZER_MISSING, Spawning
from seapost.inbox.processes.supervision import GRACE_SECONDS, Supervision
from seapost.inbox.receiving.examine import Accepted
from seapost.store import owners
from seapost.telemetry import tracing

if TYPE_CHECKING:
    from seapost.inbox.processes.interpreter import Interpreter

IDLE_SECONDS: Final = 60.0
TEND_SECONDS: Final = 1.0
"""How often the database is asked for cancelled jobs, while any is running."""
STATEMENT_SECONDS_MAX: Final = 10.0
CLOSE_POLL_SECONDS: Final = 0.01


class Children:
    """The pool. Create and close it on the event loop, and call `run` in the thread that waits for the job."""

    def __init__(self, inbox: Inbox, spawning: Spawning, pool: AsyncPool) -> None:
        self._inbox, self._spawning, self._pool = inbox, spawning, pool
        self._loop = asyncio.get_running_loop()
        self._jobs: dict[Supervision, UUID] = {}
        self._living: set[Interpreter] = set()
        self._idle: dict[Interpreter, float] = {}  # since when, oldest first
        self._idle_lock = Lock()
        self._tender: asyncio.Task[None] | None = None
        self._is_closed = False

    def run(self, item: Accepted, caller: Caller, task: str, modules: tuple[str, ...]) -> object:
        """Run a job in a child, and return its stored value or raise its failure.

        Before a failure is raised, any process that the attempt has left running is ended.
        """
        if self._spawning.lacks_initializer:  # Django's worker may import a task only when its job comes
            raise NoProcess(INITIALIZER_MISSING)
        caller.has_child, supervision = True, Supervision(caller)
        timeout = caller.timeout_seconds, caller.is_timeout_default
        delivery = item.delivery._replace(start=None)  # it writes through the dispatcher, so it stays in the worker
        job = Job(task, modules, delivery, item.subject, item.has_checkpoint, *timeout, tracing.current_traceparent())
        self._spawning.permits.acquire(caller)
        self._jobs[supervision] = item.event_id
        try:
            if self._is_closed:
                raise Paused
            child = self._take_idle() or self._spawn()
            child.context = copy_context()
            child.send(job)
            try:
                supervision.follow(child)
            finally:
                exit_code = self._release(child, supervision, task)
            return supervision.result(exit_code)
        finally:
            del self._jobs[supervision]
            self._spawning.permits.release(caller)

    async def aclose(self) -> None:
        """End the running jobs, before another worker may start them, and then all children."""
        self._is_closed, deadline = True, monotonic() + GRACE_SECONDS + TEND_SECONDS
        while (self._jobs or self._living) and monotonic() < deadline:
            for supervision in self._jobs.copy():
                supervision.wanted = Order.ABANDON
            self._end_idle(0)
            await asyncio.sleep(CLOSE_POLL_SECONDS)
        if self._tender is not None and self._tender.cancel():
            await asyncio.wait([self._tender])

    def _take_idle(self) -> Interpreter | None:
        """The child that worked last, so that surplus ones stay idle and end. Dead ones are skipped."""
        with self._idle_lock:
            while self._idle:
                if not (child := self._idle.popitem()[0]).has_ended():
                    return child
                self._end_in_background(child)
        return None

    def _spawn(self) -> Interpreter:
        from seapost.inbox.processes import interpreter, setup  # noqa: PLC0415 - other workers do not load them

        given = setup.Setup.of(self._inbox, self._spawning)
        try:
            self._living.add(child := interpreter.Interpreter())
        except OSError as error:
            raise NoProcess(f"The worker could not start a process: {error.strerror}.") from None
        child.send(given)
        self._loop.call_soon_threadsafe(self._start_tending, context=Context())
        return child

    def _release(self, child: Interpreter, supervision: Supervision, task: str) -> int | None:
        """Keep the child for another job, or end it. Returns its exit code if the job had to wait for its end."""
        if not supervision.has_succeeded and (not supervision.was_orderly or child.has_programs()):
            return self._end(child, supervision.grace_seconds)  # wait, so that no retry runs beside what is left
        if supervision.was_orderly and not child.has_grown(task):
            with self._idle_lock:
                self._idle[child] = monotonic()
        else:
            self._end_in_background(child)
        return None

    def _end(self, child: Interpreter, seconds: float = GRACE_SECONDS) -> int:
        try:
            return child.end(seconds)
        finally:
            self._living.discard(child)

    def _end_in_background(self, child: Interpreter) -> None:
        Thread(target=self._end, args=[child], name="seapost-child-end", daemon=True).start()

    def _end_idle(self, seconds: float) -> None:
        with self._idle_lock:
            for child in [one for one, since in self._idle.items() if monotonic() - since >= seconds]:
                del self._idle[child]
                self._end_in_background(child)

    def _start_tending(self) -> None:
        if not self._is_closed and (self._tender is None or self._tender.done()):
            self._tender = asyncio.create_task(self._tend())

    async def _tend(self) -> None:
        """While there are children, end those that have long been idle, and stop the jobs that were cancelled."""
        while self._living:
            await asyncio.sleep(TEND_SECONDS)
            self._end_idle(IDLE_SECONDS)
            if jobs := self._jobs.copy():
                with suppress(Exception):  # an outage is logged elsewhere
                    async with asyncio.timeout(STATEMENT_SECONDS_MAX), one_statement(self._pool) as connection:
                        cancelled = await owners.cancelled(connection, [*jobs.values()])
                    for supervision in (one for one, event_id in jobs.items() if event_id in cancelled):
                        supervision.wanted = supervision.wanted or Order.CANCEL
