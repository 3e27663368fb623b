"""A stream on RabbitMQ: a fanout exchange, and one quorum queue for each subscription.

A queue holds only what is published after it is bound. Messages are `mandatory`: without a queue, none is confirmed.
"""

import asyncio
import re
import time
from collections.abc import AsyncGenerator, Generator, Mapping, Sequence
from contextlib import aclosing, contextmanager, suppress
from pathlib import Path
from typing import Any, Final
from weakref import WeakValueDictionary

import aio_pika
from aio_pika import exceptions
from aio_pika.abc import AbstractChannel, AbstractIncomingMessage, AbstractQueue
from yarl import URL

from seapost.model.errors import InvalidSetting
from seapost.transport.brokers.interface import (
    CONTENT_TYPE,
    Broker,
    BrokerUnavailable,
    Confirmed,
    FetchedMessage,
    Message,
    Start,
    Subscription,
    Unconfirmed,
)
from seapost.transport.brokers.publishing import publish_by_key
from seapost.transport.brokers.rabbitmq_check import try_exchange, try_publishing, try_queue
from seapost.transport.brokers.rabbitmq_link import CALL_SECONDS, Address, Link, describe
from seapost.transport.brokers.settings import BrokerSettings
from seapost.transport.tls import tls_context

HEARTBEAT_SECONDS: Final = 10
VERIFY_SECONDS: Final = 2.0
"""How often an idle subscription checks that its queue is still bound."""
LIMIT_SECONDS: Final = 60.0
"""How long the server's `max_message_size` is remembered. It tells it only by closing the channel."""

_URL_RULE: Final = "url: must be amqp://HOST[:PORT][/VHOST] or amqps://…, or several of these separated by commas."
_ALARM: Final = "the server has a memory or disk alarm, and blocks publishers"
_TOO_LARGE: Final = re.compile(r"larger than (?:configured )?max size (\d+)")
# RabbitMQ 4 drops a message after 20 deliveries by default, and RabbitMQ 3 has no value for "never".
_QUEUE: Final = {"x-queue-type": "quorum", "x-delivery-limit": 2**31 - 1}


def create(stream: str, url: str, settings: BrokerSettings, ca_file: Path | None) -> Broker:
    """Validate the settings; nothing connects yet."""
    urls = [_server(part.strip(), settings) for part in url.split(",")]
    certificate, key = settings.amqp_certificate_file, settings.amqp_key_file
    context = None
    if ca_file or certificate or key or any(one.scheme == "amqps" for one in urls):
        if any(one.scheme != "amqps" for one in urls):
            raise InvalidSetting("url: must use amqps:// for every server if any of them or a setting needs TLS.")
        context = tls_context(ca_file, "amqp", certificate, key)
    return RabbitBroker(Address(f"seapost.{stream}", urls, context))


def _server(text: str, settings: BrokerSettings) -> URL:
    try:
        url = URL(text)
        if url.scheme not in ("amqp", "amqps") or not url.host or url.port == 0 or url.query_string or url.fragment:
            raise InvalidSetting(_URL_RULE)
    except ValueError:
        raise InvalidSetting(_URL_RULE) from None
    if (settings.amqp_user is None) != (settings.amqp_password is None):
        raise InvalidSetting("amqp_user: must be set together with amqp_password.")
    if settings.amqp_password is not None:
        if url.user or url.password:
            raise InvalidSetting("url: use only one of credentials in the URL and amqp_user.")
        url = url.with_user(settings.amqp_user).with_password(settings.amqp_password.get_secret_value())
    return url.with_query(heartbeat=HEARTBEAT_SECONDS)


class RabbitBroker:
    """Publishes on one connection, and gives each subscription another."""

    keeps_history = False

    def __init__(self, address: Address) -> None:
        self._address, self._link = address, Link(address)
        self._bytes_max, self._limit_until = 0, 0.0
        self._sending = WeakValueDictionary[str, asyncio.Lock]()

    async def publish(self, messages: Sequence[Message], *, timeout_seconds: float) -> list[Confirmed | Unconfirmed]:
        """Wait for the publisher confirm of each message, which follows its write to every bound queue's quorum."""
        deadline, limit_until = time.monotonic() + timeout_seconds, self._limit_until
        results = await self._publish(messages, timeout_seconds)
        if self._limit_until != limit_until:  # one message closed the channel under the others
            again = [index for index, result in enumerate(results) if isinstance(result, Unconfirmed)]
            repeated = await self._publish([messages[index] for index in again], deadline - time.monotonic())
            for index, result in zip(again, repeated, strict=True):
                results[index] = result
        return results

    async def subscribe(self, name: str, start: Start) -> Subscription:
        """Declare the queue and bind it. There is no history, so the start only decides whether it is marked."""
        queue = f"{self._address.exchange}:{name}"
        subscription = _Subscription(Link(self._address), queue, is_flagged=start != "beginning")
        try:
            await subscription.lag()
        except asyncio.CancelledError:
            await subscription.close()
            raise
        return subscription

    async def recall(self, name: str) -> bool:
        """Whether the queue exists, and the exchange of the same name that tells it from one made in advance."""
        link, queue = Link(self._address), f"{self._address.exchange}:{name}"
        async with aclosing(link), link.calling():
            with suppress(exceptions.ChannelNotFoundEntity):
                channel = await link.reach()
                await channel.declare_queue(queue, passive=True)
                await channel.get_exchange(queue)
                return True
        return False

    async def check(self, subscriber: str | None = None) -> str:
        """Log in, try the role's calls, and describe the exchange and the queue."""
        link, name = Link(self._address), self._address.exchange
        async with aclosing(link), link.calling():
            connection = await link.connection()
            found = f"the exchange {name} {'exists' if await try_exchange(connection, name) else 'does not exist yet'}"
            if subscriber is not None:
                return f"RabbitMQ; {found}; {await try_queue(connection, name, f'{name}:{subscriber}', _QUEUE)}"
            with suppress(TimeoutError):
                async with asyncio.timeout(CALL_SECONDS / 2):
                    await try_publishing(connection, name)
                return f"RabbitMQ; {found}"
            reason = _ALARM if await link.is_blocked() else describe(TimeoutError())
        raise BrokerUnavailable(reason)

    async def close(self) -> None:
        """Disconnect."""
        await self._link.aclose()

    async def _publish(self, messages: Sequence[Message], seconds: float) -> list[Confirmed | Unconfirmed]:
        began = time.monotonic()
        try:
            async with self._link.calling(), asyncio.timeout(seconds):
                await self._link.reach()
                exchange = await self._link.exchange()
        except BrokerUnavailable as error:
            return [Unconfirmed("unavailable", str(error))] * len(messages)
        failures: list[Exception | None] = []

        async def send(message: Message) -> Confirmed | Unconfirmed:
            if time.monotonic() < self._limit_until and (size := len(message.body)) > self._bytes_max:
                return Unconfirmed("too_large", f"the message has {size} bytes; the server allows {self._bytes_max}")
            try:
                # The client matches a return by `message_id`: of two returned copies, it would confirm the first.
                async with self._sending.setdefault(message.id, asyncio.Lock()):
                    await exchange.publish(_outgoing(message), message.headers.get("ce-type", ""), mandatory=True)
            except exceptions.ChannelPreconditionFailed as error:
                if found := _TOO_LARGE.search(str(error)):
                    self._bytes_max, self._limit_until = int(found[1]), time.monotonic() + LIMIT_SECONDS
                raise
            return Confirmed("")

        def explain(error: Exception | None) -> Unconfirmed:
            if isinstance(error, exceptions.PublishError):
                return Unconfirmed("unavailable", f"no subscriber has bound a queue to {exchange.name} yet")
            if isinstance(error, exceptions.DeliveryError):
                return Unconfirmed("full", "a subscriber's queue refused the message", is_sent=True)  # others have it
            failures.append(error)
            return Unconfirmed("unavailable", describe(error or TimeoutError()), is_sent=True)

        results = await publish_by_key(messages, send, explain, seconds - (time.monotonic() - began))
        return await self._after_failure(results) if failures else results

    async def _after_failure(self, results: list[Confirmed | Unconfirmed]) -> list[Confirmed | Unconfirmed]:
        if await self._link.is_blocked():
            alarm = Unconfirmed("full", _ALARM, is_sent=True)
            results = [one if isinstance(one, Confirmed) or one.kind != "unavailable" else alarm for one in results]
        await self._link.aclose()
        return results


class _Subscription:
    def __init__(self, link: Link, name: str, *, is_flagged: bool) -> None:
        self._link, self._name, self._is_flagged = link, name, is_flagged
        self._arrived: asyncio.Queue[AbstractIncomingMessage] = asyncio.Queue()
        self._held: dict[FetchedMessage, AbstractIncomingMessage] = {}
        self._consumer: tuple[AbstractChannel, str] | None = None
        self._has_consumed = self._is_foreign = False
        self._prefetch = 0
        self._verified_at = 0.0

    async def fetch(self, limit: int, wait_seconds: float) -> list[FetchedMessage]:
        async with self._link.calling(wait_seconds):
            if limit > self._prefetch or not await self._is_consuming():
                await self._consume(limit)
            held, self._held = self._held, {}
            with self._settling():
                for raw in held.values():
                    await raw.nack(requeue=True)
            batch: list[AbstractIncomingMessage] = []
            with suppress(TimeoutError):
                async with asyncio.timeout(wait_seconds):
                    batch.append(await self._arrived.get())
            batch += [self._arrived.get_nowait() for _ in range(min(limit - len(batch), self._arrived.qsize()))]
            self._held = {_received(raw): raw for raw in batch}
            if not batch and time.monotonic() - self._verified_at > VERIFY_SECONDS:
                await self._declare()
            return list(self._held)

    async def acknowledge(self, received: Sequence[FetchedMessage]) -> None:
        async with self._link.calling():
            with self._settling():
                for raw in [self._held.pop(one) for one in received if one in self._held]:
                    await raw.ack()

    async def lag(self) -> int:
        """The server does not count what it has sent to other processes."""
        async with self._link.calling():
            ready = (await self._declare()).declaration_result.message_count or 0
            return ready + (self._arrived.qsize() + len(self._held) if await self._is_consuming() else 0)

    def partitions(self) -> None:
        return None

    async def acknowledged(self) -> dict[str, int]:
        return {}

    async def reread(self, offsets: Mapping[str, int], limit: int) -> AsyncGenerator[Sequence[Message]]:  # noqa: ARG002
        """A queue deletes what is acknowledged."""
        yield []

    async def close(self) -> None:
        await self._link.aclose()

    @contextmanager
    def _settling(self) -> Generator[None]:
        """After an interruption, the next fetch starts anew: unsettled messages would fill the prefetch window."""
        prefetch, self._prefetch = self._prefetch, 0
        yield
        self._prefetch = prefetch

    async def _is_consuming(self) -> bool:
        if self._consumer is None or self._consumer[0].is_closed:
            return False
        channel: Any = await self._consumer[0].get_underlay_channel()  # its abstract type omits `consumers`
        return self._consumer[1] in channel.consumers

    async def _consume(self, limit: int) -> None:
        """Start on a new channel, which releases everything that was delivered on the old one."""
        if self._has_consumed:
            await self._link.aclose()
        self._has_consumed, self._consumer, self._held, self._arrived = True, None, {}, asyncio.Queue()
        queue, channel = await self._declare(), await self._link.channel()
        await channel.set_qos(prefetch_count=min(2 * limit, 65_535))
        self._consumer, self._prefetch = (channel, await queue.consume(self._arrived.put)), limit

    async def _declare(self) -> AbstractQueue:
        """A queue that was made with other arguments is used as it is, for as long as it exists."""
        channel, is_foreign, self._is_foreign = await self._link.reach(), self._is_foreign, False
        try:
            queue = await channel.declare_queue(self._name, durable=True, arguments=dict(_QUEUE), passive=is_foreign)
        except exceptions.ChannelPreconditionFailed:
            await self._link.aclose()
            queue, is_foreign = await (await self._link.reach()).declare_queue(self._name, passive=True), True
        self._is_foreign = is_foreign
        await queue.bind(await self._link.exchange(declare=True), routing_key="")
        if self._is_flagged:
            await (await self._link.channel()).declare_exchange(self._name, durable=True, internal=True)
        self._verified_at = time.monotonic()
        return queue


def _outgoing(message: Message) -> aio_pika.Message:
    headers = message.all_headers()
    content_type = headers.pop(CONTENT_TYPE, None)
    persistent = aio_pika.DeliveryMode.PERSISTENT
    return aio_pika.Message(
        message.body, headers=dict(headers), content_type=content_type, delivery_mode=persistent, message_id=message.id
    )


def _received(raw: AbstractIncomingMessage) -> FetchedMessage:
    headers = {
        name.lower(): value.decode(errors="replace") if isinstance(value, bytes | bytearray) else str(value)
        for name, value in raw.headers.items()
        if not name.startswith("x-")  # the server's own, such as a count of deliveries
    }
    return FetchedMessage(
        Message.of(raw.body, headers | ({CONTENT_TYPE: raw.content_type} if raw.content_type else {})), ""
    )
