"""The WebSocket protocol of `orbit.events.v1`, for uvicorn's `ws` setting; `websockets` does the framing.

| Case | This protocol | uvicorn's own |
|---|---|---|
| no pong | 4408 (WSS-12) | 1011 |
| server shutdown | the session says why and closes with 1001; aborted after 10 s (WSS-14) | 1012 at once |
| oversized or broken frame | the close frame arrives, then the connection ends | a reset may overtake it |
| client never reads | the connection is aborted | it stays open |
| logs | contain no query string and no frame | may contain both |

It does not subclass uvicorn's protocol, whose state changes between minor releases.

The application learns of a shutdown by one more message, `websocket.shutdown`, and may send several frames in one
message, `orbit.send`; the scope announces both under `extensions`, so that the endpoint also runs on other servers.
"""

import asyncio
import logging
import secrets
from http import HTTPStatus
from typing import Any, Final, cast, override
from urllib.parse import unquote

from starlette.types import Message, Scope
from uvicorn import Config
from uvicorn.server import ServerState
from websockets.datastructures import Headers
from websockets.frames import CloseCode, Frame, Opcode
from websockets.http11 import Request, Response
from websockets.protocol import State
from websockets.server import ServerProtocol

from orbit.model.limits import SHUTDOWN_SECONDS
from orbit.server.catalog import LogEvent
from seapost.internal import get_logger

BATCH: Final = "orbit.batch"
"""The ASGI extension that announces support for `orbit.send` and `websocket.shutdown`."""
NO_PONG: Final = 4408
LINGER_SECONDS: Final = 2.0
"""How long a connection stays open after its last frame, so that the client can read it."""

_log: Final = get_logger("orbit.server")


class _WarningsOnly(logging.LoggerAdapter[logging.Logger]):
    """At debug level `websockets` logs headers and frames, which carry secrets."""

    @override
    def isEnabledFor(self, level: int) -> bool:
        return level >= logging.WARNING and super().isEnabledFor(level)


class EventSocketProtocol(asyncio.Protocol):
    """One WebSocket connection, from the upgrade request on."""

    transport: asyncio.Transport
    _response: Response

    def __init__(self, config: Config, server_state: ServerState, app_state: dict[str, Any], **_: object) -> None:
        self._config = config
        self._server = server_state
        self._app_state = app_state
        self._loop = asyncio.get_running_loop()
        self._wire = ServerProtocol(
            max_size=config.ws_max_size, logger=_WarningsOnly(logging.getLogger("uvicorn.error"))
        )
        self._incoming: asyncio.Queue[Message] = asyncio.Queue()
        self._partial = bytearray()
        self._partial_is_text = False
        self._writable = asyncio.Event()
        self._writable.set()
        self._ended = False
        self._awaited_pong: bytes | None = None
        self._keepalive: asyncio.TimerHandle | None = None
        self._abort: asyncio.TimerHandle | None = None

    @override
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)
        self._server.connections.add(cast("Any", self))

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        self._server.connections.discard(cast("Any", self))
        self._end()
        if self._abort is not None:
            self._abort.cancel()

    @override
    def pause_writing(self) -> None:
        if not self._ended:
            self._writable.clear()

    @override
    def resume_writing(self) -> None:
        self._writable.set()

    @override
    def eof_received(self) -> None:
        self._end()

    @override
    def data_received(self, data: bytes) -> None:
        self._wire.receive_data(data)
        for event in self._wire.events_received():
            if isinstance(event, Request):
                self._on_request(event)
            elif isinstance(event, Frame) and not self._ended:
                self._on_frame(event)
        self._flush()

    def shutdown(self) -> None:
        """Ask the application to close the connection; uvicorn calls this when it stops."""
        if self._ended:
            self.transport.close()
        else:
            self._incoming.put_nowait({"type": "websocket.shutdown"})
            self._abort_within(SHUTDOWN_SECONDS)

    def _on_request(self, request: Request) -> None:
        self._response = self._wire.accept(request)
        if self._response.status_code != HTTPStatus.SWITCHING_PROTOCOLS:
            self._wire.send_response(self._response)
            return
        self._deliver({"type": "websocket.connect"})
        task = self._loop.create_task(self._run(self._scope(request)))
        self._server.tasks.add(task)
        task.add_done_callback(self._server.tasks.discard)

    def _scope(self, request: Request) -> Scope:
        path = self._config.root_path + request.path.partition("?")[0]
        offered = ",".join(request.headers.get_all("Sec-WebSocket-Protocol"))
        return {
            "type": "websocket",
            "asgi": {"version": "3.0", "spec_version": "2.4"},
            "http_version": "1.1",
            "scheme": "wss" if self.transport.get_extra_info("sslcontext") else "ws",
            "server": _host_and_port(self.transport.get_extra_info("sockname")),
            "client": _host_and_port(self.transport.get_extra_info("peername")),
            "root_path": self._config.root_path,
            "path": unquote(path),
            "raw_path": _raw(path),
            "query_string": b"",
            "headers": [(_raw(name.lower()), _raw(value)) for name, value in request.headers.raw_items()],
            "subprotocols": offered.replace(",", " ").split(),
            "state": dict(self._app_state),
            "extensions": {"websocket.http.response": {}, BATCH: {}},
        }

    def _on_frame(self, frame: Frame) -> None:
        if frame.opcode is Opcode.PONG and frame.data == self._awaited_pong:
            self._schedule_ping()
        if frame.opcode in {Opcode.TEXT, Opcode.BINARY}:
            self._partial_is_text = frame.opcode is Opcode.TEXT
        elif frame.opcode is not Opcode.CONT:
            return
        self._partial += frame.data
        if not frame.fin:
            return
        data, self._partial = self._partial, bytearray()
        try:
            content = {"text": data.decode()} if self._partial_is_text else {"bytes": bytes(data)}
        except UnicodeDecodeError:
            self._fail(CloseCode.INVALID_DATA, "invalid UTF-8")
        else:
            self._deliver({"type": "websocket.receive", **content})

    def _deliver(self, message: Message) -> None:
        """Queue a message, and read no more until the application has caught up."""
        self._incoming.put_nowait(message)
        self.transport.pause_reading()

    async def _run(self, scope: Scope) -> None:
        try:
            await cast("Any", self._config).loaded_app(scope, self._receive, self._send)
        except Exception as error:  # noqa: BLE001 - no caller awaits this task
            if not (self._ended and isinstance(error, OSError)):
                _log.error(LogEvent.SESSION_FAILED, exc_info=error)
            if self._wire.state is State.OPEN:
                self._fail(CloseCode.INTERNAL_ERROR, "")
        finally:
            if not self._ended:
                if self._wire.state is State.CONNECTING:
                    self._wire.send_response(self._wire.reject(HTTPStatus.INTERNAL_SERVER_ERROR, ""))
                    self._flush()
                self._end()
                self.transport.close()

    async def _receive(self) -> Message:
        message = await self._incoming.get()
        if self._incoming.empty() and self._wire.state is State.OPEN:
            self.transport.resume_reading()
        return message

    async def _send(self, message: Message) -> None:
        await self._writable.wait()
        if self._ended:
            raise ConnectionResetError("The WebSocket connection is closed.")
        if self._wire.state is State.CONNECTING:
            self._answer_handshake(message)
        else:
            self._send_frames(message)
        self._flush()

    def _answer_handshake(self, message: Message) -> None:
        headers = [(name.decode("latin-1"), value.decode("latin-1")) for name, value in message.get("headers", ())]
        match message["type"]:
            case "websocket.accept":
                if subprotocol := message.get("subprotocol"):
                    headers.append(("Sec-WebSocket-Protocol", subprotocol))
                self._response.headers.update(headers)
                self._wire.send_response(self._response)
                self.transport.resume_reading()
                self._schedule_ping()
            case "websocket.close":
                self._wire.send_response(self._wire.reject(HTTPStatus.FORBIDDEN, ""))
            case "websocket.http.response.start":
                status = HTTPStatus(message["status"])
                fields = Headers(headers, Date=self._response.headers["Date"])
                fields.setdefault("Connection", "close")
                self._response = Response(status.value, status.phrase, fields, b"")
            case "websocket.http.response.body":
                self._response.body += message.get("body", b"")
                if not message.get("more_body"):
                    self._wire.send_response(self._response)
            case other:
                raise RuntimeError(f"The ASGI message {other} cannot answer a handshake.")

    def _send_frames(self, message: Message) -> None:
        match message["type"]:
            case "orbit.send":
                for text in message["texts"]:
                    self._wire.send_text(text.encode())
            case "websocket.send" if message.get("text") is not None:
                self._wire.send_text(message["text"].encode())
            case "websocket.send":
                self._wire.send_binary(message["bytes"])
            case "websocket.close":
                self._wire.send_close(message.get("code", CloseCode.NORMAL_CLOSURE), message.get("reason") or "")
                self._end()
            case other:
                raise RuntimeError(f"The ASGI message {other} cannot be sent on an open connection.")

    def _flush(self) -> None:
        """Write all pending output at once; an empty chunk is how `websockets` asks for a half-close."""
        chunks = self._wire.data_to_send()
        if not chunks or self.transport.is_closing():
            return
        self.transport.write(b"".join(chunks))
        if not chunks[-1]:
            self._end()
            try:
                self.transport.write_eof()
            except NotImplementedError, OSError:  # TLS has no half-close; or the client has reset the connection
                self.transport.close()

    def _schedule_ping(self) -> None:
        self._awaited_pong = None
        if self._keepalive is not None:
            self._keepalive.cancel()
        if self._config.ws_ping_interval:
            self._keepalive = self._loop.call_later(self._config.ws_ping_interval, self._ping)

    def _ping(self) -> None:
        self._awaited_pong = secrets.token_bytes(4)
        self._wire.send_ping(self._awaited_pong)
        if self._config.ws_ping_timeout is None:
            self._schedule_ping()
        else:
            self._keepalive = self._loop.call_later(self._config.ws_ping_timeout, self._fail, NO_PONG, "no pong")
        self._flush()

    def _fail(self, code: int, reason: str) -> None:
        self._wire.fail(code, reason)
        self._flush()

    def _end(self) -> None:
        """Tell the application, once, and keep reading until the client closes: unread bytes would cause a reset."""
        if self._ended:
            return
        self._ended = True
        close = self._wire.close_rcvd or self._wire.close_sent
        code, reason = (close.code, close.reason) if close else (CloseCode.ABNORMAL_CLOSURE, "")
        self._incoming.put_nowait({"type": "websocket.disconnect", "code": int(code), "reason": reason})
        self._writable.set()
        if self._keepalive is not None:
            self._keepalive.cancel()
        self.transport.resume_reading()
        self._abort_within(LINGER_SECONDS)

    def _abort_within(self, seconds: float) -> None:
        deadline = self._loop.time() + seconds
        if self._abort is not None:
            deadline = min(deadline, self._abort.when())
            self._abort.cancel()
        self._abort = self._loop.call_at(deadline, self.transport.abort)


def _raw(text: str) -> bytes:
    """The bytes received: `websockets` decodes them with surrogate escapes before version 17, since then as Latin-1."""
    return text.encode("latin-1", "surrogateescape")


def _host_and_port(address: tuple[str, int] | str | None) -> tuple[str, int] | None:
    return address[:2] if isinstance(address, tuple) else None
