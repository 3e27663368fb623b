"""Carries the messages that follow a request, over core NATS, and detects a disconnected peer."""

import asyncio
import secrets
import time
from collections.abc import Callable, Generator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from typing import Final

from nats import errors
from nats.aio.client import Client
from nats.aio.msg import Msg

from seapost.model.errors import InvalidToken
from seapost.telemetry.log_events import LogEvent
from seapost.transport.nats.address import Address
from seapost.transport.nats.connection import Connection
from seapost.transport.nats.messages import (
    BODY_BYTES_MAX,
    LIMIT_FLAG,
    PROGRESS_SUFFIX,
    Keys,
    MessageKind,
    NatsMessage,
)

PROBE_SECONDS: Final = 1
RECONNECT_SECONDS: Final = 5.0
"""How long a peer may be disconnected before it counts as crashed."""

_OPEN, _CLOSED = b"open", b"closed"


@dataclass(slots=True)
class Channel:
    """One side of one exchange. `peer` is the other side's subject, and `answer` its one complete message."""

    subject: str
    peer: asyncio.Future[str] = field(default_factory=asyncio.Future[str])
    answer: asyncio.Future[NatsMessage] = field(default_factory=asyncio.Future[NatsMessage])
    on_report: Callable[[bytes], None] | None = None
    _body: bytearray = field(default_factory=bytearray)

    def add(self, part: NatsMessage) -> None:
        """Append the peer's next part. Repeated parts, and those after a lost one, are ignored."""
        if self.answer.done() or not self.peer.done() or part.sender != self.peer.result():
            return
        if part.kind is MessageKind.PROGRESS:
            if self.on_report is not None and not (part.offset or part.remaining):
                self.on_report(part.body)
        elif part.offset + len(part.body) + part.remaining > BODY_BYTES_MAX:
            self.answer.set_result(replace(part, kind=MessageKind.FAILED))
        elif part.offset == len(self._body):
            self._body += part.body
            if not part.remaining:
                self.answer.set_result(replace(part, body=bytes(self._body)))


class Channels:
    """The open channels of one dispatcher or consumer, on one subscription that survives reconnects."""

    def __init__(self, address: Address, keys: Keys, side: str) -> None:
        self.connection = Connection(address, self._subscribe)
        self.keys = keys
        self._prefix = address.subject(f"{side}.{secrets.token_hex(8)}")
        self._open: dict[str, Channel] = {}

    @contextmanager
    def open(self, on_report: Callable[[bytes], None] | None = None, *, is_limited: bool = False) -> Generator[Channel]:
        """A channel with a subject that is never used again."""
        suffix = (LIMIT_FLAG if is_limited else "") + ("" if on_report is None else PROGRESS_SUFFIX)
        channel = Channel(f"{self._prefix}.{secrets.token_hex(16)}{suffix}", on_report=on_report)
        self._open[channel.subject] = channel
        try:
            yield channel
        finally:
            del self._open[channel.subject]

    async def send(self, channel: Channel, kind: MessageKind, body: bytes = b"", timeout_ms: int = 0) -> None:
        """Send a message of any size to the channel's peer. It may be lost."""
        await self._publish(NatsMessage(kind, channel.peer.result(), channel.subject, body, timeout_ms))

    async def receive(self, channel: Channel) -> NatsMessage | None:
        """Wait for the peer's answer: `WITHDRAWN` if it was lost, None if the peer has disconnected.

        The server reports a disconnected peer, so a handler that blocks its event loop is not mistaken for a crash.
        """
        peer, state, seen_at = channel.peer.result(), _OPEN, time.monotonic()
        while not (await asyncio.wait([channel.answer], timeout=PROBE_SECONDS))[0]:
            if state == _CLOSED:
                return NatsMessage(MessageKind.WITHDRAWN, channel.subject, peer)
            if state is not None:
                seen_at = time.monotonic()
            elif time.monotonic() - seen_at > RECONNECT_SECONDS:
                return None
            state = await self._probe(peer)
        return channel.answer.result()

    def verify(self, raw: Msg) -> NatsMessage | None:
        """The message if it is authentic."""
        try:
            return self.keys.verify(raw.subject, raw.data, raw.headers)
        except InvalidToken as error:
            self.connection.report(str(error), LogEvent.REQUEST_REFUSED)
            return None

    async def _probe(self, peer: str) -> bytes | None:
        client = self.connection.client
        try:
            with suppress(TimeoutError):
                return (await client.request(peer, timeout=PROBE_SECONDS)).data
            await client.flush(PROBE_SECONDS)  # is the peer silent, or the server?
        except errors.NoRespondersError:
            return None
        except errors.Error, OSError:
            self.connection.interruptions += 1
        return _OPEN if self.connection.is_open else None

    async def _publish(self, message: NatsMessage) -> None:
        for part in message.parts(self.connection.body_bytes_max):
            await self.connection.client.publish(part.subject, part.body, headers=self.keys.sign(part))

    async def _subscribe(self, client: Client) -> None:
        await client.subscribe(f"{self._prefix}.*", cb=self._arrived)  # pyright: ignore[reportUnknownMemberType]

    async def _arrived(self, raw: Msg) -> None:
        channel = self._open.get(raw.subject)
        if raw.reply.startswith("_INBOX."):
            await self.connection.client.publish(raw.reply, _CLOSED if channel is None else _OPEN)
        elif (message := self.verify(raw)) is None:
            return
        elif message.kind is not MessageKind.OFFER:
            if channel is not None:
                channel.add(message)
        elif channel is not None and not channel.peer.done():
            channel.peer.set_result(message.sender)
        elif channel is None or channel.peer.result() != message.sender:  # a stale or duplicate request (BRK-05)
            await self._publish(NatsMessage(MessageKind.WITHDRAWN, message.sender, message.subject))
