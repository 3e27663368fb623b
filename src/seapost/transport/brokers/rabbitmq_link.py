"""The connection to RabbitMQ: it tries each server, limits each call's time, and is replaced after a failure."""

import asyncio
import re
import ssl
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from typing import Final

import aio_pika
from aio_pika.abc import AbstractChannel, AbstractConnection, AbstractExchange
from yarl import URL

from seapost.database.cancellation import shielded
from seapost.transport.brokers.interface import (
    BrokerUnavailable,
)
from seapost.transport.causes import network_cause

CALL_SECONDS: Final = 10.0
CLOSE_SECONDS: Final = 1.0


@dataclass(frozen=True, slots=True)
class Address:
    """A stream's exchange, and the servers that have it."""

    exchange: str
    urls: list[URL] = field(repr=False)
    context: ssl.SSLContext | None


class Link:
    """A connection with one channel, which is replaced as a whole after any failure."""

    def __init__(self, address: Address) -> None:
        self._address = address
        self._lock = asyncio.Lock()
        self._connection: asyncio.Task[AbstractConnection] | None = None
        self._closing: set[asyncio.Task[None]] = set()
        self._channel: AbstractChannel | None = None
        self._exchange: AbstractExchange | None = None

    async def channel(self) -> AbstractChannel:
        """The open channel, or else a new one on the next server."""
        async with self._lock:
            if self._channel is None or self._channel.is_closed:
                await self.aclose()
                url = self._address.urls[0]
                self._address.urls.append(self._address.urls.pop(0))  # the next attempt goes to the next server
                # A task of its own: the client keeps a connection open if it is cancelled just as the login ends.
                self._connection = asyncio.create_task(aio_pika.connect(url, ssl_context=self._address.context))
                connection = await shielded(self._connection)
                self._channel = await connection.channel(publisher_confirms=True, on_return_raises=True)
            return self._channel

    async def exchange(self, *, declare: bool = False) -> AbstractExchange:
        """The stream's exchange. It is declared once for each channel, and again with `declare`."""
        channel = await self.channel()
        if self._exchange is None or declare:
            name, kind = self._address.exchange, aio_pika.ExchangeType.FANOUT
            self._exchange = await channel.declare_exchange(name, kind, durable=True)
        return self._exchange

    async def reach(self) -> AbstractChannel:
        """The channel, after trying each server if there is none."""
        for _ in self._address.urls[1:]:
            with suppress(OSError):
                async with asyncio.timeout(CALL_SECONDS / len(self._address.urls)):
                    return await self.channel()
        return await self.channel()

    async def connection(self) -> AbstractConnection:
        """The connection of the open channel."""
        await self.reach()
        assert self._connection is not None  # noqa: S101 - it has a channel
        return await self._connection

    async def is_blocked(self) -> bool:
        """Whether the server has sent `connection.blocked`, after which the client is not ready."""
        if self._channel is None or self._connection is None or not (link := self._connection.result().transport):
            return False
        try:
            async with asyncio.timeout(0):
                await link.ready()
        except TimeoutError:
            return not link.connection.is_closed
        return False

    @asynccontextmanager
    async def calling(self, seconds: float = 0) -> AsyncGenerator[None]:
        """Limit the time, and turn a failure into `BrokerUnavailable`."""
        try:
            async with asyncio.timeout(seconds + CALL_SECONDS):
                yield
        except (Exception, asyncio.CancelledError) as error:
            if (task := asyncio.current_task()) and task.cancelling():
                raise
            await self.aclose()  # the client also cancels calls, when their connection is lost
            raise BrokerUnavailable(describe(error)) from None

    async def aclose(self) -> None:
        """Disconnect. The next use connects again."""
        connection, self._connection, self._channel, self._exchange = self._connection, None, None, None
        if connection is not None:
            self._closing.add(closing := asyncio.create_task(_close(connection)))
            closing.add_done_callback(self._closing.discard)
        if self._closing:
            await asyncio.wait(self._closing)


async def _close(connection: asyncio.Task[AbstractConnection]) -> None:
    """Let a login in progress end, briefly, and disconnect."""
    with suppress(Exception):
        async with asyncio.timeout(CLOSE_SECONDS):
            opened = await connection
        async with asyncio.timeout(CLOSE_SECONDS):
            await asyncio.gather(opened.close(), return_exceptions=True)


def describe(error: BaseException) -> str:
    """Only the server's own replies are quoted, since the client's messages can hold a URL or a payload."""
    if reply := re.search(r"\b(ACCESS_REFUSED|NOT_ALLOWED|NOT_FOUND|PRECONDITION_FAILED) - [^\"\n]{1,200}", str(error)):
        return reply[0]
    if isinstance(error, TimeoutError):
        return "the server did not answer in time"
    return network_cause(error.__cause__ or error.__context__ or error) or f"connection lost ({type(error).__name__})"
