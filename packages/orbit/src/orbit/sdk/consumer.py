"""The automatic consumer: pulls events, runs handlers, acknowledges the events they complete, and reconnects.

It acknowledges only after the handler has returned without an exception (SDK-09), so the handler commits its own
inbox first. Delivery is at least once, and the handler deduplicates with its inbox (SDK-10).
`Consumption` holds the protocol logic; this module has the asyncio I/O around it.
"""

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable, Coroutine
from contextvars import Context, copy_context
from typing import Any, Final

from websockets.asyncio.client import ClientConnection as AsyncSocket
from websockets.exceptions import ConnectionClosed as SocketClosed

from orbit.sdk.addresses import CertificateAuthority
from orbit.sdk.callbacks import CANCEL_SECONDS, complete, handler_context, is_pending
from orbit.sdk.consumer_base import OPEN_SECONDS, BaseConsumer
from orbit.sdk.consuming import GRACE_SECONDS, ErrorReport
from orbit.sdk.dialing import broken, closing, dial_async, ended_by, send_together
from orbit.sdk.errors import OrbitSdkError
from orbit.sdk.frames import BadFrame
from orbit.sdk.sentry import own_scope
from orbit.sdk.termination import delaying_sigterm
from orbit.sdk.threaded_consumer import EventConsumer
from orbit.sdk.values import ReceivedEvent

__all__ = ["AsyncEventConsumer", "EventConsumer"]

POLL_SECONDS: Final = 1.0
"""How often the asynchronous consumer checks that its connection is still responsive."""
QUICK_SECONDS: Final = 0.005
"""The ACK of a handler that took longer is sent before the next handler starts."""


class AsyncEventConsumer(BaseConsumer):
    """Awaits `handler` for each event and acknowledges the event when it returns.

    Args:
        handler: must store the event durably before returning. After an exception the event is redelivered.
        capacity: maximum concurrent handlers, 1 to 32.
        wait: long-poll timeout in seconds, at most 30.
        on_error: called with the error and the event when a handler fails, or with the error and None when the
            connection is lost. May be a coroutine function. By default, errors are logged to `orbit.sdk.consumer`.
        ca: PEM file of a private certificate authority, or an `ssl.SSLContext`.
        allow_http: permit an unencrypted `http://` URL of another host, on a trusted network.
    """

    def __init__(
        self,
        base_url: str,
        token: str,
        subscription_id: str,
        handler: Callable[[ReceivedEvent], Awaitable[object]],
        *,
        capacity: int = 8,
        wait: float = 20.0,
        on_error: ErrorReport | None = None,
        ca: CertificateAuthority = None,
        allow_http: bool = False,
    ) -> None:
        super().__init__(
            base_url,
            token,
            subscription_id,
            handler,
            capacity=capacity,
            wait=wait,
            on_error=on_error,
            ca=ca,
            allow_http=allow_http,
        )
        self._events: asyncio.Queue[ReceivedEvent] = asyncio.Queue()
        self._free_slots = asyncio.Event()
        self._nudge = asyncio.Event()
        self._ended = asyncio.Event()
        self._socket: AsyncSocket | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        self._acks: list[str] = []

    async def run(self) -> int:
        """Consume until `stop()`, and return the number of events abandoned without a confirmed ACK; normally 0.

        Raises if the server rejects the token, subscription or protocol.
        HistoryExpired is raised after running handlers and their ACKs finish. Events are never skipped automatically.
        In the main thread SIGTERM stops gracefully and then ends the process, unless the program handles that signal.
        """
        self._begin()
        with delaying_sigterm(self._terminated):
            return await self._run()

    async def _run(self) -> int:
        serving = asyncio.create_task(self._serve())
        try:
            await self._watch(serving)
            await self._end(serving)
            await self._wait_for_handlers()
        except OrbitSdkError:
            self._core.wind_down()
            await self._wait_for_handlers()
            raise
        finally:
            self._close()
            for task in (serving, *self._tasks):
                task.cancel()
            await asyncio.wait({serving, *self._tasks}, timeout=CANCEL_SECONDS)
            self._core.ended()
            self._ended.set()
        return self._result()

    async def stop(self, *, grace: float = GRACE_SECONDS) -> None:
        """Start no more handlers, give running ones `grace` seconds to finish, send their ACKs and close with 1000.

        Waits for shutdown, unless called from an event handler.
        """
        self._core.stop(grace)
        self._nudge.set()
        if self._has_run and asyncio.current_task() not in self._tasks:
            await self._ended.wait()

    def _spawn(self, coroutine: Coroutine[Any, Any, None], context: Context | None = None) -> asyncio.Task[None]:
        task = asyncio.create_task(coroutine, context=context)
        self._tasks.add(task)
        task.add_done_callback(self._forget)
        return task

    def _forget(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        self._reports.discard(task)
        self._free_slots.set()
        self._nudge.set()

    def _call_on_error(self, event: ReceivedEvent | None, error: Exception) -> None:
        async def finish(result: object) -> None:
            with self._guarding_on_error():
                await complete("on_error", result)

        with self._guarding_on_error():
            if is_pending("on_error", result := self._on_error(event, error)):
                self._reports.add(self._spawn(finish(result)))

    async def _watch(self, serving: asyncio.Task[None]) -> None:
        """Wait until draining has finished, dropping a connection that has become unresponsive."""
        was_silent = False
        serving.add_done_callback(lambda _: self._nudge.set())
        while not serving.done() and not self._core.finished_draining:
            while len(self._tasks) - len(self._reports) < self._capacity:  # also replaces a task that was cancelled
                self._spawn(self._work(), handler_context())
            self._core.log_slow_handlers()
            self._free_slots.set()  # the throttle's interval may be over
            until = self._core.deadline
            seconds = POLL_SECONDS if until is None else min(POLL_SECONDS, max(0.0, until - time.monotonic()))
            alarm = asyncio.get_running_loop().call_later(seconds, self._nudge.set)
            await self._nudge.wait()
            alarm.cancel()
            self._nudge.clear()
            silent = self._socket is not None and self._core.silent is not None
            if silent and was_silent and self._socket is not None:  # twice, as a handler may have kept the loop busy
                self._socket.transport.abort()
            was_silent = silent

    async def _end(self, serving: asyncio.Task[None]) -> None:
        """Close with 1000, and raise the error that ended the connection."""
        if self._socket is not None:
            self._send_acks()
            await self._socket.close()
        if not serving.done():
            serving.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await serving

    async def _wait_for_handlers(self) -> None:
        while self._is_finishing:
            self._nudge.clear()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(POLL_SECONDS):
                    await self._nudge.wait()

    async def _serve(self) -> None:
        """Connect, serve the connection, and reconnect."""
        while not self._core.finished_draining:
            try:
                await self._serve_connection(await dial_async(self._access, OPEN_SECONDS))
            except OrbitSdkError as error:
                await asyncio.sleep(self._core.lost(error))

    async def _serve_connection(self, socket: AsyncSocket) -> None:
        """Serve one connection until it ends, which is always an error."""
        puller = asyncio.create_task(self._keep_pulling())
        self._socket = socket
        try:
            await socket.send(self._core.hello(socket.subprotocol))
            while self._core.problem is None:
                event, replies = self._core.received(await socket.recv())
                if event is not None:
                    self._events.put_nowait(event)
                    continue
                for reply in replies:
                    await socket.send(reply)
                self._free_slots.set()
            raise ended_by(self._core.problem)
        except SocketClosed as error:
            raise closing(error, self._core.problem) from error
        except BadFrame as error:
            raise broken(error) from error
        finally:
            self._socket = None
            self._acks.clear()
            puller.cancel()
            await asyncio.wait({puller})
            await socket.close()

    async def _keep_pulling(self) -> None:
        """Pull as soon as slots are free; slots that become free together are filled by one pull."""
        while True:
            await self._free_slots.wait()
            self._free_slots.clear()
            self._send_acks(*self._core.requests())
            if self._core.draining:
                self._nudge.set()

    async def _work(self) -> None:
        """Run one handler after another. If one has set a context variable, a new task takes over."""
        untouched = copy_context()
        while not self._is_closed:
            if any(untouched.get(variable) is not value for variable, value in copy_context().items()):
                self._spawn(self._work(), untouched)
                return
            event = await self._events.get()
            started = time.monotonic()
            with own_scope():
                try:
                    await self._handle(event)
                except BaseException as error:
                    self._core.failed(event)
                    self._handler_raised(event, error)
                    if isinstance(error, asyncio.CancelledError):
                        raise
                else:
                    self._acknowledge(event)
            if time.monotonic() - started > QUICK_SECONDS:
                self._send_acks()  # further handlers that block the event loop would hold them back
            self._free_slots.set()
            if self._core.draining:
                self._nudge.set()

    async def _handle(self, event: ReceivedEvent) -> None:
        if not is_pending("handler", result := self._start_handler(event)):
            raise TypeError("handler must return an awaitable; use EventConsumer for a synchronous function")
        await complete("handler", result)
        if self._is_closed:  # it suppressed its cancellation, so returning does not show that its work is done
            raise asyncio.CancelledError

    def _acknowledge(self, event: ReceivedEvent) -> None:
        ack = self._core.finished(event)
        if self._socket is not None and self._core.is_connected:
            self._acks.append(ack)

    def _send_acks(self, *requests: str) -> None:
        """ACKs written together share a transaction. One that is lost is sent again on the next connection."""
        acks, self._acks = self._acks, []
        if self._socket is not None:
            send_together(self._socket, [*acks, *requests])
