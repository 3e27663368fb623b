"""The event connection with manual pull, acknowledgement and ping; `orbit.sdk.consumer` automates these.

Both classes behave alike, and the synchronous one is thread-safe. Closing a connection changes no delivery: leases
continue, and their proofs remain valid on another connection (WSS-13, LSE-30). Nothing is acknowledged implicitly,
whether by leaving the context manager or by garbage collection (F58).
"""

import asyncio
import concurrent.futures
import threading
from collections.abc import Callable
from types import TracebackType
from typing import Any, Final, Self, cast

from websockets.asyncio.client import ClientConnection as AsyncSocket
from websockets.exceptions import ConnectionClosed as SocketClosed
from websockets.sync.client import ClientConnection as Socket

from orbit.model.limits import CAPACITY_MAX, PULL_MAX, PULL_WAIT_MS_MAX
from orbit.sdk.addresses import Access, CertificateAuthority
from orbit.sdk.dialing import BROKEN, broken, closing, dial, dial_async
from orbit.sdk.errors import Unreachable
from orbit.sdk.frames import BadFrame
from orbit.sdk.pending import Future, PendingRequests
from orbit.sdk.values import AckResult, Proof, ReceivedEvent
from orbit.wire.frames import HelloOk
from orbit.wire.nack import NACK_PROTOCOL

WAIT_SECONDS_MAX: Final = PULL_WAIT_MS_MAX / 1000

Request = Callable[[PendingRequests], tuple[str | None, Future]]
"""Builds a frame and the future of its response."""


def checked_capacity(capacity: int) -> int:
    """Return the capacity, or raise ValueError if the server would reject it."""
    if not 1 <= capacity <= CAPACITY_MAX:
        raise ValueError(f"capacity must be 1 to {CAPACITY_MAX}")
    return capacity


def _checked_pull(most: int, wait: float) -> None:
    if not 1 <= most <= PULL_MAX:
        raise ValueError(f"max must be 1 to {PULL_MAX}")
    if not 0 <= wait <= WAIT_SECONDS_MAX:
        raise ValueError(f"wait must be 0 to {WAIT_SECONDS_MAX:g} seconds")


def _proof(event: ReceivedEvent | Proof) -> Proof:
    return event if isinstance(event, Proof) else event.proof


def _no_answer(seconds: float) -> Unreachable:
    return Unreachable(f"the server did not respond within {seconds:g} s; the outcome is unknown")


class AsyncEventConnection:
    """A WebSocket connection to one subscription, with manual pull and acknowledgement.

    Attributes:
        connection_id: server-assigned connection ID.
    """

    connection_id: str

    def __init__(self, socket: AsyncSocket, *, timeout: float) -> None:
        """Internal; use `connect`."""
        self._socket = socket
        self._timeout = timeout
        self._pending = PendingRequests(asyncio.get_running_loop().create_future)
        self._reader = asyncio.create_task(self._read())

    @classmethod
    async def connect(
        cls,
        base_url: str,
        token: str,
        subscription_id: str,
        *,
        capacity: int,
        timeout: float = 10.0,  # noqa: ASYNC109 - part of the interface
        ca: CertificateAuthority = None,
        allow_http: bool = False,
    ) -> AsyncEventConnection:
        """Open a connection. `timeout` is in seconds and applies to the handshake and each response.

        Raises OrbitApiError if the handshake is rejected, ConnectionClosed if the subscription is rejected, and
        Unreachable if the server does not respond.
        """
        access = Access.of(base_url, token, ca, allow_http=allow_http)
        checked_capacity(capacity)
        connection = cls(await dial_async(access, timeout), timeout=timeout)
        try:
            answer: HelloOk = await connection._ask(*connection._pending.hello(subscription_id, capacity))
        except BaseException:
            await connection.close()
            raise
        connection.connection_id = answer.connection_id
        return connection

    async def pull(self, max: int, *, wait: float = 0.0) -> list[ReceivedEvent]:  # noqa: A002 - part of the interface
        """Lease up to `max` deliveries for 30 seconds, waiting up to `wait` seconds for the first.

        Raises HistoryExpired if the position is older than the retained history.
        """
        _checked_pull(max, wait)
        return await self._ask(*self._pending.pull(max, wait), extra_seconds=wait)

    async def ack(self, event: ReceivedEvent | Proof) -> AckResult:
        """Acknowledge a durably stored event. Raises DeliveryLeaseLost if a newer lease has replaced this one."""
        return await self._ask(*self._pending.ack(_proof(event)))

    async def nack(self, event: ReceivedEvent | Proof) -> bool:
        """End a lease early, so that the event is redelivered after its backoff.

        Returns False if the proof is no longer current, or if the server lacks the extension and the lease must expire.
        """
        if self._socket.subprotocol != NACK_PROTOCOL:
            return False
        return (await self._ask(*self._pending.nack(_proof(event)))).code is None

    async def ping(self) -> None:
        """Send a ping and wait for the pong."""
        await self._ask(*self._pending.ping())

    async def close(self) -> None:
        """Close the connection with code 1000. Safe to call more than once."""
        await self._socket.close()
        await asyncio.wait({self._reader})

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()

    async def _ask(self, text: str | None, future: Future, *, extra_seconds: float = 0.0) -> Any:  # noqa: ANN401
        answer = cast("asyncio.Future[Any]", future)
        seconds = self._timeout + extra_seconds
        try:
            async with asyncio.timeout(seconds):
                if text is not None:
                    await self._socket.send(text)
                return await answer
        except TimeoutError:
            raise _no_answer(seconds) from None
        except SocketClosed as error:
            answer.cancel()
            raise closing(error, self._pending.problem) from error

    async def _read(self) -> None:
        try:
            while self._pending.problem is None:
                self._pending.received(await self._socket.recv())
            await self._socket.close()
            await self._socket.recv()
        except SocketClosed as error:
            self._pending.ended(closing(error, self._pending.problem))
        except BadFrame as error:
            self._pending.ended(broken(error))
            await self._socket.close(BROKEN)


class EventConnection:
    """Synchronous version of `AsyncEventConnection`.

    Attributes:
        connection_id: server-assigned connection ID.
    """

    connection_id: str

    def __init__(self, socket: Socket, *, timeout: float) -> None:
        """Internal; use `connect`."""
        self._socket = socket
        self._timeout = timeout
        self._pending = PendingRequests(concurrent.futures.Future)
        self._lock = threading.Lock()
        self._reader = threading.Thread(target=self._read, name="orbit-event-connection", daemon=True)
        self._reader.start()

    @classmethod
    def connect(
        cls,
        base_url: str,
        token: str,
        subscription_id: str,
        *,
        capacity: int,
        timeout: float = 10.0,
        ca: CertificateAuthority = None,
        allow_http: bool = False,
    ) -> EventConnection:
        """As `AsyncEventConnection.connect`."""
        access = Access.of(base_url, token, ca, allow_http=allow_http)
        checked_capacity(capacity)
        connection = cls(dial(access, timeout), timeout=timeout)
        try:
            answer: HelloOk = connection._ask(lambda pending: pending.hello(subscription_id, capacity))
        except BaseException:
            connection.close()
            raise
        connection.connection_id = answer.connection_id
        return connection

    def pull(self, max: int, *, wait: float = 0.0) -> list[ReceivedEvent]:  # noqa: A002 - part of the interface
        """As `AsyncEventConnection.pull`."""
        _checked_pull(max, wait)
        return self._ask(lambda pending: pending.pull(max, wait), extra_seconds=wait)

    def ack(self, event: ReceivedEvent | Proof) -> AckResult:
        """As `AsyncEventConnection.ack`."""
        return self._ask(lambda pending: pending.ack(_proof(event)))

    def nack(self, event: ReceivedEvent | Proof) -> bool:
        """As `AsyncEventConnection.nack`."""
        if self._socket.subprotocol != NACK_PROTOCOL:
            return False
        return self._ask(lambda pending: pending.nack(_proof(event))).code is None

    def ping(self) -> None:
        """Send a ping and wait for the pong."""
        self._ask(PendingRequests.ping)

    def close(self) -> None:
        """Close the connection with code 1000. Safe to call more than once."""
        self._socket.close()
        self._reader.join()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _ask(self, request: Request, *, extra_seconds: float = 0.0) -> Any:  # noqa: ANN401
        seconds = self._timeout + extra_seconds
        with self._lock:
            text, future = request(self._pending)
        answer = cast("concurrent.futures.Future[Any]", future)
        try:
            if text is not None:
                self._socket.send(text)
            return answer.result(seconds)
        except TimeoutError:
            raise _no_answer(seconds) from None
        except SocketClosed as error:
            raise closing(error, self._pending.problem) from error
        finally:
            answer.cancel()

    def _read(self) -> None:
        try:
            while self._pending.problem is None:
                text = self._socket.recv()
                with self._lock:
                    self._pending.received(text)
            self._socket.close()
            self._socket.recv()
        except SocketClosed as error:
            with self._lock:
                self._pending.ended(closing(error, self._pending.problem))
        except BadFrame as error:
            with self._lock:
                self._pending.ended(broken(error))
            self._socket.close(BROKEN)
