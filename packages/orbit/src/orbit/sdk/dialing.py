"""Opens the event connection with the `websockets` library and maps its failures to SDK errors.

Compression is off because frames carry secrets. The maximum frame size is the server's 2 MiB (WSS-16). The library logs
frames and headers at debug level, so it is given a logger with that level disabled (SDK-08).
"""

import logging
import ssl
from collections.abc import Callable, Sequence
from http import HTTPStatus
from typing import Any, Final, cast

from websockets.asyncio.client import ClientConnection as AsyncSocket
from websockets.asyncio.client import connect as connect_async
from websockets.exceptions import ConnectionClosed as SocketClosed
from websockets.exceptions import InvalidHandshake, InvalidStatus
from websockets.protocol import State
from websockets.sync.client import ClientConnection as Socket
from websockets.sync.client import connect
from websockets.typing import Subprotocol

from orbit.model.codes import CODES, ErrorCode
from orbit.model.limits import PING_INTERVAL_SECONDS, PONG_SECONDS, SERVER_FRAME_BYTES_MAX
from orbit.sdk.addresses import CLIENT_NAME, Access
from orbit.sdk.answers import error_in
from orbit.sdk.errors import ConnectionClosed, OrbitApiError, OrbitSdkError, Unreachable, cause_of, is_unrouted
from orbit.sdk.frames import BadFrame
from orbit.sdk.tls_socket import SharedTlsSocket
from orbit.sdk.waiting import retry_after
from orbit.wire.frames import PROTOCOL
from orbit.wire.nack import NACK_PROTOCOL

LOST: Final = 1006
"""The code of a connection that ended without one (RFC 6455)."""
BROKEN: Final = 1002
"""The close code that is sent when the server violates the protocol."""
CLOSE_SECONDS: Final = 5.0

RECONNECT_CODES: Final = frozenset({1000, 1001, 1005, LOST, 1011, 1012, 1013, 1014, 4408, 4503})
"""Close codes of transient server or network failures, after which to reconnect with backoff (section 16)."""


_PASSING: Final = frozenset({HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_EARLY, HTTPStatus.TOO_MANY_REQUESTS})
"""Transient 4xx statuses that a proxy may return."""
_NOT_OPENED: Final = (OSError, EOFError, InvalidHandshake, SocketClosed)
"""What a failed handshake raises. The last means that the connection ended before the request was sent."""


class _QuietLogger(logging.LoggerAdapter[logging.Logger]):
    """A logger without a debug level, where the library would write frames and headers."""

    def isEnabledFor(self, level: int) -> bool:  # noqa: N802 - the name that logging calls
        return level > logging.DEBUG and super().isEnabledFor(level)


class _Connect(connect_async):
    """Follows no redirect, so that the token is sent only to the configured host."""

    def process_redirect(self, exc: Exception) -> Exception:
        return exc


class _Socket(Socket):
    """Shares TLS safely with the library's reader thread and, like `_Connect`, follows no redirect."""

    def __init__(self, raw: object, *args: Any, **kwargs: Any) -> None:
        shared: Any = SharedTlsSocket(raw) if isinstance(raw, ssl.SSLSocket) else raw
        super().__init__(shared, *args, **kwargs)

    def handshake(self, *args: Any, **kwargs: Any) -> None:
        try:
            super().handshake(*args, **kwargs)
        except InvalidStatus as error:
            raise _refusal(error) from error


def _options(access: Access, timeout: float) -> dict[str, Any]:
    return {
        "ssl": access.tls_context(),
        "subprotocols": [Subprotocol(PROTOCOL), Subprotocol(NACK_PROTOCOL)],
        "additional_headers": access.headers(),
        "user_agent_header": CLIENT_NAME,
        "compression": None,
        "max_size": SERVER_FRAME_BYTES_MAX,
        "open_timeout": timeout,
        "close_timeout": CLOSE_SECONDS,
        "ping_interval": PING_INTERVAL_SECONDS,
        "ping_timeout": PONG_SECONDS,
        "proxy": None if access.direct else True,
        "logger": _QuietLogger(logging.getLogger("orbit.sdk.socket")),
    }


async def dial_async(access: Access, timeout: float) -> AsyncSocket:  # noqa: ASYNC109 - passed to the library
    """Open a socket with a supported subprotocol; raises OrbitApiError or Unreachable."""
    try:
        socket = await _Connect(access.events_url, **_options(access, timeout))
    except _NOT_OPENED as error:
        raise _refusal(error) from error
    if socket.subprotocol not in {PROTOCOL, NACK_PROTOCOL}:
        await socket.close()
        raise _wrong_protocol()
    return socket


def dial(access: Access, timeout: float) -> Socket:
    """As `dial_async`."""
    options = _options(access, timeout) | {"create_connection": _Socket}
    try:
        # Enter the context at once: in newer versions of the library, `connect` does not return the socket itself.
        socket = cast("Callable[..., Socket]", connect)(access.events_url, **options).__enter__()
    except _NOT_OPENED as error:
        raise _refusal(error) from error
    if socket.subprotocol not in {PROTOCOL, NACK_PROTOCOL}:
        socket.close()
        raise _wrong_protocol()
    return socket


def send_together(socket: AsyncSocket, texts: Sequence[str]) -> None:
    """Send text frames in one write, so that the server reads them at once. Drops them if the socket is closing."""
    if texts and socket.state is State.OPEN and not socket.transport.is_closing():
        for text in texts:
            socket.protocol.send_text(text.encode())
        socket.transport.write(b"".join(socket.protocol.data_to_send()))


def _wrong_protocol() -> OrbitApiError:
    return OrbitApiError(101, ErrorCode.SUBPROTOCOL_REQUIRED, f"the server does not support {PROTOCOL} at this address")


def _refusal(error: Exception) -> OrbitSdkError:
    if isinstance(error, InvalidStatus):
        response = error.response
        refused = error_in(response.status_code, response.headers, bytes(response.body or b""))
        refused.__cause__ = error
        return refused
    return Unreachable(f"the event connection cannot be opened: {cause_of(error)}")


def pause_asked_by(error: Exception) -> float:
    """Return the `Retry-After` delay of a rejected handshake in seconds, or 0 if there is none."""
    cause = error.__cause__
    return retry_after(cause.response.headers) if isinstance(cause, InvalidStatus) else 0.0


def closing(error: SocketClosed, problem: str | None) -> ConnectionClosed:
    """Return the exception for a closed socket; a preceding fatal error takes precedence over the close code."""
    if problem is not None:
        return ended_by(problem)
    close = error.rcvd or error.sent
    return ConnectionClosed(LOST if close is None else close.code)


def ended_by(problem: str) -> ConnectionClosed:
    """Return the exception for a connection ended by a fatal error, whether or not the close frame arrived."""
    code = CODES[ErrorCode(problem)].close if problem in CODES else None
    return ConnectionClosed(LOST if code is None else code, problem)


def broken(error: BadFrame) -> ConnectionClosed:
    """Return the exception for a connection whose server violated the protocol."""
    closed = ConnectionClosed(BROKEN)
    closed.__cause__ = error
    return closed


def is_terminal(error: OrbitSdkError, *, has_worked: bool = True) -> bool:
    """Whether a retry would fail in the same way (SDK-14). A proxy's 404 is an outage if the address has worked."""
    if is_unrouted(error):
        return not has_worked
    if isinstance(error, ConnectionClosed):
        return error.code not in RECONNECT_CODES
    if isinstance(error, OrbitApiError):
        return error.status < HTTPStatus.INTERNAL_SERVER_ERROR and error.status not in _PASSING
    return False
