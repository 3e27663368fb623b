"""Sends and receives the text frames of a session's WebSocket; every write has a timeout.

Works on any ASGI server. If the server offers the `orbit.batch` extension (`protocol.py`), related frames are sent in
one write and the session is notified of a server shutdown.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, MutableMapping
from dataclasses import dataclass
from typing import Any, Final, Literal

from orbit.server.ws.protocol import BATCH
from orbit.wire.frames import PROTOCOL
from orbit.wire.nack import NACK_PROTOCOL

Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]

BATCH_CHARACTERS: Final = 262_144
"""Batches are split near this size, so that the write timeout applies to a limited amount of data."""
REASON_BYTES_MAX: Final = 123
"""The maximum length of the reason in a close frame."""


class Gone(Exception):
    """The client disconnected or read nothing for `write_seconds`, so no more frames can be sent."""


@dataclass(frozen=True, slots=True)
class Heard:
    """An incoming event other than a text frame.

    Attributes:
        what: the client disconnected, it sent a binary frame, or the server is shutting down.
    """

    what: Literal["left", "binary", "stop"]


class Channel:
    """Both directions of one connection. Several coroutines may send; one receives."""

    def __init__(self, scope: Message, receive: Receive, send: Send, *, write_seconds: float) -> None:
        self._receive = receive
        self._send = send
        self._write_seconds = write_seconds
        self._batches = BATCH in scope.get("extensions", {})
        self._gone = False
        self.allows_nack = NACK_PROTOCOL in scope.get("subprotocols", ())

    async def accept(self) -> None:
        """Accept the handshake."""
        message = await self._receive()
        if message["type"] != "websocket.connect":
            self._gone = True
            raise Gone
        await self._deliver(
            {"type": "websocket.accept", "subprotocol": NACK_PROTOCOL if self.allows_nack else PROTOCOL}
        )

    async def receive(self) -> str | Heard:
        """The next text frame, or what came instead."""
        message = await self._receive()
        match message["type"]:
            case "websocket.receive":
                text = message.get("text")
                return Heard("binary") if text is None else text
            case "websocket.shutdown":
                return Heard("stop")
            case _:
                self._gone = True
                return Heard("left")

    async def send(self, texts: Iterable[str]) -> None:
        """Send text frames in this order.

        Raises:
            Gone: the client has disconnected or is not reading.
        """
        if self._batches:
            batch: list[str] = []
            size = 0
            for text in texts:
                batch.append(text)
                size += len(text)
                if size >= BATCH_CHARACTERS:
                    await self._deliver({"type": "orbit.send", "texts": batch})
                    batch, size = [], 0
            if batch:
                await self._deliver({"type": "orbit.send", "texts": batch})
        else:
            for text in texts:
                await self._deliver({"type": "websocket.send", "text": text})

    async def close(self, code: int, reason: str) -> None:
        """Close with a code; does nothing if the client has disconnected."""
        try:
            await self._deliver({"type": "websocket.close", "code": code, "reason": _short(reason)})
        except Gone:
            return

    async def _deliver(self, message: Message) -> None:
        if self._gone:
            raise Gone
        try:
            async with asyncio.timeout(self._write_seconds):
                await self._send(message)
        except OSError as error:  # includes TimeoutError
            self._gone = True
            raise Gone from error


def _short(reason: str) -> str:
    return reason.encode()[:REASON_BYTES_MAX].decode(errors="ignore")
