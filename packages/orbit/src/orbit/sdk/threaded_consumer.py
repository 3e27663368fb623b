"""The automatic consumer for synchronous handlers: threads and a blocking socket around `Consumption`."""

import contextlib
import queue
import signal
import threading
import time
from collections.abc import Callable
from typing import Final

from websockets.exceptions import ConnectionClosed as SocketClosed
from websockets.sync.client import ClientConnection as Socket

from orbit.sdk.addresses import CertificateAuthority
from orbit.sdk.callbacks import CallbackLoop, handler_context
from orbit.sdk.consumer_base import OPEN_SECONDS, BaseConsumer
from orbit.sdk.consuming import GRACE_SECONDS, ErrorReport
from orbit.sdk.dialing import broken, closing, dial, ended_by
from orbit.sdk.errors import OrbitSdkError
from orbit.sdk.frames import BadFrame
from orbit.sdk.sentry import own_scope
from orbit.sdk.values import ReceivedEvent

TICK_SECONDS: Final = 0.1
"""How often the synchronous consumer interrupts its wait on the socket."""


class EventConsumer(BaseConsumer):
    """Synchronous version of `AsyncEventConsumer` that runs `handler` in a pool of `capacity` threads.

    `run` blocks. The threads are daemons: a handler still running at process exit is aborted and its event is
    redelivered. If `handler` or `on_error` is a coroutine function, it runs on one shared event loop.
    """

    def __init__(
        self,
        base_url: str,
        token: str,
        subscription_id: str,
        handler: Callable[[ReceivedEvent], object],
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
        self._events: queue.SimpleQueue[ReceivedEvent | None] = queue.SimpleQueue()
        self._lock = threading.Lock()
        self._ended = threading.Event()
        self._socket: Socket | None = None
        self._inside: set[int] = set()
        self._errors: queue.SimpleQueue[Exception | None] = queue.SimpleQueue()
        self._loop = CallbackLoop(self._exit_with)

    def run(self) -> int:
        """As `AsyncEventConsumer.run`; blocks.

        In the main thread SIGTERM stops gracefully, and a second one at once, unless the program handles that signal.
        """
        self._begin()
        with contextlib.ExitStack() as stack:
            is_main = threading.current_thread() is threading.main_thread()
            if is_main and signal.getsignal(signal.SIGTERM) is signal.SIG_DFL:
                stack.callback(signal.signal, signal.SIGTERM, signal.signal(signal.SIGTERM, self._terminated))
            return self._run()

    def _run(self) -> int:
        self._inside.add(threading.get_ident())
        for number in range(self._capacity):
            threading.Thread(target=self._work, name=f"orbit-handler-{number}", daemon=True).start()
        threading.Thread(target=self._report_connection_errors, name="orbit-on-error", daemon=True).start()
        try:
            self._serve()
            self._wait_for_handlers()
        except OrbitSdkError:
            self._core.wind_down()
            self._wait_for_handlers()
            raise
        finally:
            self._close()
            for _ in range(self._capacity):
                self._events.put(None)
            self._errors.put(None)
            self._core.ended()
            self._loop.close()
            self._ended.set()
        return self._result()

    def stop(self, *, grace: float = GRACE_SECONDS) -> None:
        """As `AsyncEventConsumer.stop`. Does not wait when called from an event handler or a signal handler."""
        self._core.stop(grace)
        if self._has_run and threading.get_ident() not in self._inside and not self._loop.is_current:
            self._ended.wait()

    def _call_on_error(self, event: ReceivedEvent | None, error: Exception) -> None:
        if event is None:  # the connection's thread holds the lock and must not wait for the application
            self._reports.add(error)
            self._errors.put(error)
            return
        with self._guarding_on_error():
            self._loop.complete("on_error", self._on_error(event, error))

    def _report_connection_errors(self) -> None:
        self._inside.add(threading.get_ident())
        while (error := self._errors.get()) is not None:
            with self._guarding_on_error():
                try:
                    raise error  # so that `logging.exception` in the callback finds it
                except Exception:  # noqa: BLE001
                    self._loop.complete("on_error", self._on_error(None, error))
            self._reports.discard(error)

    def _wait_for_handlers(self) -> None:
        while self._is_finishing:
            time.sleep(TICK_SECONDS)

    def _serve(self) -> None:
        """Connect, serve the connection, and reconnect."""
        while not self._core.finished_draining:
            try:
                self._serve_connection(dial(self._access, OPEN_SECONDS))
            except OrbitSdkError as error:
                with self._lock:
                    until = time.monotonic() + self._core.lost(error)
                while (left := until - time.monotonic()) > 0 and not self._core.finished_draining:
                    time.sleep(min(left, TICK_SECONDS))

    def _serve_connection(self, socket: Socket) -> None:
        """Serve one connection until it ends or draining has finished."""
        self._socket = socket
        try:
            with self._lock:
                hello = self._core.hello(socket.subprotocol)
            socket.send(hello)
            while self._core.problem is None:
                if self._core.finished_draining:
                    return
                self._take_frame(socket)
            raise ended_by(self._core.problem)
        except SocketClosed as error:
            raise closing(error, self._core.problem) from error
        except BadFrame as error:
            raise broken(error) from error
        finally:
            self._socket = None
            socket.close()

    def _take_frame(self, socket: Socket) -> None:
        try:
            text = socket.recv(TICK_SECONDS)
        except TimeoutError:
            if (silent := self._core.silent) is not None:
                raise silent from None
            with self._lock:
                self._core.log_slow_handlers()
            self._pull(socket)  # the last one may not have been sent because a handler had yet to take its event
            return
        with self._lock:
            event, replies = self._core.received(text)
        if event is not None:
            self._events.put(event)
            return
        for reply in replies:
            socket.send(reply)
        self._pull(socket)

    def _pull(self, socket: Socket) -> None:
        """Pull as soon as slots are free; slots that become free together are filled by one pull."""
        if self._events.empty():
            with self._lock:
                requests = self._core.requests()
            for request in requests:
                socket.send(request)

    def _handle(self, event: ReceivedEvent) -> None:
        self._loop.complete("handler", self._start_handler(event))

    def _work(self) -> None:
        """Run one handler after another."""
        self._inside.add(threading.get_ident())
        while (event := self._events.get()) is not None:
            with own_scope():
                try:
                    handler_context().run(self._handle, event)
                except BaseException as error:  # noqa: BLE001 - the user's code
                    self._reports.add(threading.current_thread())
                    with self._lock:
                        self._core.failed(event)
                    self._handler_raised(event, error)
                    self._reports.discard(threading.current_thread())
                    ack = None
                else:
                    with self._lock:
                        ack = self._core.finished(event)
            socket = self._socket
            if socket is None or not self._core.is_connected:
                continue
            with contextlib.suppress(SocketClosed):  # it is sent again on the next connection
                if ack is not None:
                    socket.send(ack)
                self._pull(socket)
