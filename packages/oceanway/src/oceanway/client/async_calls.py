"""The block of `AsyncClient.meter`, which closes its run wherever a cancellation lands."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from uuid import UUID, uuid4

from oceanway.client import calls, operations
from oceanway.client.errors import ApiError, Conflict, InvalidRequest, Unavailable
from oceanway.client.transport import GRACE_SECONDS, AsyncTransport
from oceanway.wire import Run

_Send = Callable[[object], Awaitable[Run]]


class AsyncMeteredCall(calls.CallState):
    """The run of an `AsyncClient.meter` block.

    Attributes:
        id: the run's ID.
        has_usage: whether a final report was sent.
    """

    def __init__(
        self, run_id: str, close: _Send, report_interim: _Send | None = None, attempt_id: UUID | None = None
    ) -> None:
        super().__init__(run_id, attempt_id)
        self._close = close
        self._report_interim = report_interim

    async def report(self, usage: object, *, interim: bool = False) -> Run:
        """Report the usage, as `MeteredCall.report` does. The final report is sent even if the task is cancelled."""
        if interim:
            if self._report_interim is None:
                raise InvalidRequest("interim: needs a call from AsyncClient.meter")
            with calls.keeping_refusal(self, usage, is_interim=True):
                return await self._report_interim(usage)
        with calls.reporting(self):
            return await self._close(usage)


class Block:
    """Sends its requests in tasks of their own.

    It is no generator, because the garbage collector could close that before the caller's generator has reported.
    """

    def __init__(
        self,
        api: AsyncTransport,
        admit: Callable[..., Awaitable[Run]],
        report: Callable[..., Awaitable[Run]],
        close_run: Callable[..., Awaitable[Run]],
        run_id: str,
    ) -> None:
        attempt_id = uuid4()
        self._api, self._admit = api, partial(admit, attempt_id=attempt_id)
        self._close_run = partial(close_run, run_id, attempt_id=attempt_id)
        report_interim = partial(report, run_id, interim=True, attempt_id=attempt_id)
        self._call = AsyncMeteredCall(run_id, self._close, report_interim, attempt_id)
        self._reports: list[asyncio.Task[Run]] = []

    async def __aenter__(self) -> AsyncMeteredCall:
        admission = await self._api.detach(self._admit, has_usage=False)
        try:
            calls.require_open(await _result(admission))
        except asyncio.CancelledError:
            admission.add_done_callback(_failure)  # `_release` may give up first
            await self._detach_ending(partial(self._release, admission))
            raise
        return self._call

    async def __aexit__(self, _kind: object, error: BaseException | None, _trace: object) -> None:
        calls.note_exit(self._call, error)
        ending = await self._detach_ending(self._end)
        if not self._reports and not isinstance(error, Exception | None):  # a cancellation, or a generator's exit
            await asyncio.wait([ending], timeout=GRACE_SECONDS)
            if not ending.done():
                return
        try:
            has_usage = await _result(ending)
        except ApiError as failure:
            if error is None:
                raise
            calls.note_not_closed(error, self._call, failure)
        else:
            if error is None and not has_usage:
                calls.require_report(self._call)

    async def _close(self, reported: object) -> Run:
        with calls.keeping_refusal(self._call, reported, is_interim=False):
            usage = operations.read_usage(reported)  # before any suspension, so that a cancelled task sees a refusal
        self._reports.append(await self._api.detach(partial(self._send_report, usage), has_usage=True))
        return await _result(self._reports[-1])

    async def _send_report(self, usage: object) -> Run:
        with calls.keeping_refusal(self._call, usage, is_interim=False):
            return await self._close_run(usage)

    async def _detach_ending[ResultT](self, request: Callable[[], Awaitable[ResultT]]) -> asyncio.Task[ResultT]:
        """Its failure is logged, because it may reach no caller."""
        ending = await self._api.detach(request, has_usage=bool(self._reports))
        ending.add_done_callback(lambda done: (error := _failure(done)) and calls.log_reservation(self._call, error))
        return ending

    async def _release(self, admission: asyncio.Task[Run]) -> None:
        """Close a run whose block never began."""
        await asyncio.wait([admission])
        if isinstance(failure := _failure(admission), Unavailable):  # it may have been stored
            calls.log_reservation(self._call, failure)
        elif failure is None and admission.result().outcome is None:
            await self._end()

    async def _end(self) -> bool:
        """Close a run that the block has left open, and return whether it has usage."""
        call = self._call
        if self._reports:  # a cancelled task has not seen their answers
            await asyncio.wait(self._reports)
            failures = [one.exception() for one in self._reports]
            call.is_refused = all(isinstance(one, InvalidRequest | Conflict) for one in failures)
            call.failure = failures[-1] if all(failures) else None
        calls.log_report(call)
        call.failure = None  # `close` may repeat this method
        if call.needs_closing:
            if call.refusal:
                with suppress(InvalidRequest, Conflict):  # it has an accepted report, or has failed
                    await self._api.send(operations.review(call, *call.refusal))
                    return False
            try:
                await self._close_run()
            except InvalidRequest, Conflict:  # it has no report, or has failed or expired
                if call.interruption:
                    with suppress(Conflict):  # it has failed
                        await self._api.send(operations.unanswered(call, call.interruption))
                else:
                    await self._close_run(outcome="failed")
                return False
        return True


def _failure[ResultT](task: asyncio.Task[ResultT]) -> BaseException | None:
    """Why a detached request has failed. Reading its exception keeps asyncio from logging it."""
    return Unavailable("OceanWay had not answered when the client closed.") if task.cancelled() else task.exception()


async def _result[ResultT](task: asyncio.Task[ResultT]) -> ResultT:
    """Await a task without passing a cancellation on. Unlike `shield`, this logs no error."""
    await asyncio.wait([task])
    if failure := _failure(task):
        raise failure
    return task.result()
