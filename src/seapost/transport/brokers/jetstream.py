"""A stream on NATS JetStream: one subject, and one durable pull consumer for each subscription."""

# pyright: reportUnknownMemberType=false, reportUnknownArgumentType=false

import asyncio
import re
import string
import time
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Final
from urllib.parse import quote, unquote

import orjson
from nats import errors
from nats.aio.msg import Msg
from nats.js.api import ConsumerConfig, DeliverPolicy
from nats.js.errors import APIError, NotFoundError

from seapost.database.cancellation import shielded
from seapost.transport.brokers.interface import (
    CONTENT_TYPE,
    Broker,
    Confirmed,
    FetchedMessage,
    Message,
    Start,
    Subscription,
    Unconfirmed,
    start_time,
)
from seapost.transport.brokers.jetstream_check import try_role
from seapost.transport.brokers.publishing import publish_by_key
from seapost.transport.brokers.settings import BrokerSettings
from seapost.transport.nats.address import Address
from seapost.transport.nats.connection import API_SECONDS, STORE_FAILED, Connection, is_refusal
from seapost.transport.nats.streams import Stream
from seapost.transport.tasks import cancel

PUBLISH_SECONDS: Final = 5.0
ACK_WAIT_SECONDS: Final = 15
UNACKNOWLEDGED_MAX: Final = 100_000
FETCH_BYTES_MAX: Final = 32 * 2**20
VERIFY_SECONDS: Final = 2.0
"""How often an idle subscription checks that its consumer still exists."""

_NO_STREAM: Final = 10059
_CONTENT_TYPE_ATTRIBUTE: Final = "ce-datacontenttype"
_BATCH_LIMIT: Final = re.compile(r"MaxRequestBatch of (\d+)")
_UNESCAPED: Final = string.punctuation.replace('"', "").replace("%", "")


def create(stream: str, url: str, settings: BrokerSettings, ca_file: Path | None) -> Broker:
    """Validate the settings; nothing connects yet."""
    return JetStreamBroker(replace(Address.of(stream, url, settings, ca_file), kind="stream"))


class JetStreamBroker:
    """Only publishers create the stream, so that their settings decide how long it keeps messages."""

    keeps_history = True

    def __init__(self, address: Address) -> None:
        self._connection = Connection(address)
        self._stream = Stream(self._connection)

    async def publish(self, messages: Sequence[Message], *, timeout_seconds: float) -> list[Confirmed | Unconfirmed]:
        """Wait for the stream's acknowledgement of each message."""
        preparing = asyncio.create_task(self._stream.prepare())
        trimming: list[asyncio.Task[bool]] = []
        sent: list[Message] = []

        async def send(message: Message) -> Confirmed | Unconfirmed:
            headers = {name: _escaped(name, value) for name, value in message.all_headers().items()}
            if CONTENT_TYPE in headers:
                headers[_CONTENT_TYPE_ATTRIBUTE] = _escaped(_CONTENT_TYPE_ATTRIBUTE, headers[CONTENT_TYPE])
            size = len(message.body) + sum(len(name + value) + 4 for name, value in headers.items()) + 12
            if size > (bytes_max := await preparing):
                return Unconfirmed("too_large", f"the message {self._stream.refuse(size, bytes_max)}")
            subject = self._connection.address.subject("stream")
            sent.append(message)
            while True:
                try:
                    return Confirmed(str(await self._stream.publish(subject, message.body, headers, PUBLISH_SECONDS)))
                except APIError as error:
                    if error.err_code != STORE_FAILED:
                        raise
                    if not trimming or (trimming[-1].done() and trimming[-1].result()):
                        trimming.append(asyncio.create_task(self._stream.trim()))
                    if not await shielded(trimming[-1]):
                        raise

        try:
            return await publish_by_key(messages, send, partial(self._unconfirmed, sent), timeout_seconds)
        finally:
            await cancel([preparing, *trimming])

    async def subscribe(self, name: str, start: Start) -> Subscription:
        """Create the durable consumer, or do so as soon as the stream exists."""
        since = start_time(start)
        config = ConsumerConfig(
            durable_name=_durable(name),
            deliver_policy=DeliverPolicy.BY_START_TIME if since else DeliverPolicy.ALL,
            opt_start_time=since,
            ack_wait=ACK_WAIT_SECONDS,
            max_ack_pending=UNACKNOWLEDGED_MAX,
        )
        subscription = _Subscription(self._connection, self._stream, config)
        async with self._connection.calling():
            await subscription.verify()
        return subscription

    async def recall(self, name: str) -> datetime | bool:
        """The consumer's start time, unless someone else has chosen it."""
        address = self._connection.address
        async with self._connection.calling():
            try:
                info = await self._connection.jetstream.consumer_info(address.stream, _durable(name))
            except NotFoundError:
                return False
        if address.settings.nats_provision and info.config.opt_start_time:
            return info.config.opt_start_time
        return bool(info.delivered and info.delivered.consumer_seq)

    async def check(self, subscriber: str | None = None) -> str:
        """Try the role's subjects and limits, and describe the server and the stream."""
        description = await self._stream.check()
        await try_role(self._connection, subscriber and _durable(subscriber))
        return description

    async def close(self) -> None:
        """Disconnect."""
        await self._connection.aclose()

    def _unconfirmed(self, sent: Sequence[Message], error: Exception | None) -> Unconfirmed:
        self._stream.forget()
        is_full = isinstance(error, APIError) and error.err_code == STORE_FAILED
        is_sent = bool(sent) and not is_refusal(error)
        return Unconfirmed("full" if is_full else "unavailable", self._connection.explain(error), is_sent)


class _Subscription:
    def __init__(self, connection: Connection, stream: Stream, config: ConsumerConfig) -> None:
        self._connection, self._stream, self._config = connection, stream, config
        self._names = (connection.address.stream, config.durable_name or "")
        self._held: dict[FetchedMessage, str] = {}
        self._verified_at: float | None = None
        self._batch_max: int | None = None

    async def verify(self) -> bool:
        """Ensure that the consumer exists. False while the stream does not."""
        self._verified_at = None
        try:
            await self._stream.ensure_consumer(self._config)
        except NotFoundError as error:
            if error.err_code != _NO_STREAM:
                raise
            self._connection.report(f"the stream {self._names[0]} does not exist; its first publisher creates it")
            return False
        self._verified_at = time.monotonic()
        return True

    async def fetch(self, limit: int, wait_seconds: float) -> list[FetchedMessage]:
        async with self._connection.calling():
            await self._give_back()
            if self._verified_at is None and not await self.verify():
                await asyncio.sleep(wait_seconds)
                return []
            await self._pull(limit, 0)
            if not self._held and wait_seconds > 0:
                await self._pull(1, wait_seconds)  # a larger pull would wait until it is full
                if self._held and limit > 1:
                    await self._pull(limit - 1, 0)
            if not self._held and time.monotonic() - (self._verified_at or 0) > VERIFY_SECONDS:
                await self.verify()
            return list(self._held)

    async def acknowledge(self, received: Sequence[FetchedMessage]) -> None:
        if replies := [self._held.pop(one) for one in received if one in self._held]:
            async with self._connection.calling():
                for reply in replies[:-1]:
                    await self._connection.client.publish(reply)
                await self._connection.client.request(replies[-1], timeout=API_SECONDS)

    async def lag(self) -> int:
        async with self._connection.calling():
            if not await self.verify():
                return 0
            info = await self._connection.jetstream.consumer_info(*self._names)
            return (info.num_pending or 0) + (info.num_ack_pending or 0)

    def partitions(self) -> None:
        return None

    async def acknowledged(self) -> dict[str, int]:
        async with self._connection.calling():
            if not await self.verify():
                return {}
            floor = (await self._connection.jetstream.consumer_info(*self._names)).ack_floor
        return {"": floor.stream_seq} if floor and floor.consumer_seq else {}

    async def reread(self, offsets: Mapping[str, int], limit: int) -> AsyncGenerator[Sequence[Message]]:
        connection = self._connection
        async with connection.calling():
            if not await self.verify():
                return
            last = (await connection.jetstream.consumer_info(*self._names)).delivered
            kept = (await connection.jetstream.stream_info(self._names[0])).state.first_seq
        if last is None:
            return
        first = max(offsets.get("", last.stream_seq - last.consumer_seq + 1), kept, 1)
        step, refusals = min(limit, max(FETCH_BYTES_MAX // connection.client.max_payload, 1)), connection.refusals
        for at in range(first, last.stream_seq + 1, step):
            async with connection.calling():
                numbers = range(at, min(at + step, last.stream_seq + 1))
                found = await asyncio.gather(*map(self._stored, numbers), return_exceptions=True)
                if failure := next((one for one in found if isinstance(one, BaseException)), None):
                    if at > first or connection.refusals == refusals:
                        raise failure
                    connection.report(f"nothing is read again without $JS.API.STREAM.MSG.GET.{self._names[0]}")
                    return
            yield [one for one in found if isinstance(one, Message)]

    async def _stored(self, sequence: int) -> Message | None:
        try:
            raw = await self._connection.jetstream.get_msg(self._names[0], sequence)
        except NotFoundError:
            return None
        is_own = raw.subject == self._connection.address.subject("stream")
        return _message(raw.data or b"", raw.headers) if is_own else None

    async def close(self) -> None:
        with suppress(errors.Error, OSError):
            await self._give_back()

    async def _give_back(self) -> None:
        held, self._held = self._held, {}
        for reply in held.values():
            await self._connection.client.publish(reply, b"-NAK")

    async def _pull(self, limit: int, seconds: float) -> None:
        """Add the messages of one pull to `_held`.

        A status, which has no reply subject, ends the pull and says how much of it is unused. It can overtake the
        messages, because a cluster of newer servers sends those only after it has replicated their delivery.
        """
        client, limit = self._connection.client, min(limit, self._batch_max or limit)
        request = {"batch": limit, "max_bytes": max(FETCH_BYTES_MAX, 2 * client.max_payload)}
        request |= {"expires": max(round(seconds * 1e9), 10**6)} if seconds else {"no_wait": True}
        subject = ".".join([self._connection.address.api_prefix, "CONSUMER.MSG.NEXT", *self._names])
        inbox = await client.subscribe(client.new_inbox())
        try:
            await client.publish(subject, orjson.dumps(request), reply=inbox.subject)
            arrived, sent = 0, limit
            while arrived < sent:
                raw = await inbox.next_msg(seconds + API_SECONDS)
                if raw.reply:
                    self._held[_received(raw)] = raw.reply
                    arrived += 1
                    continue
                headers = raw.headers or {}
                sent = limit - int(headers.get("Nats-Pending-Messages", limit))
                if found := _BATCH_LIMIT.search(headers.get("Description", "")):
                    self._batch_max = int(found[1])
                elif not sent and headers.get("Status") not in ("404", "408"):
                    self._verified_at = None
        except TimeoutError:
            self._verified_at = None
        finally:
            with suppress(errors.Error):
                await inbox.unsubscribe()


def _durable(subscriber: str) -> str:
    return subscriber.replace(".", "~")


def _escaped(name: str, value: str) -> str:
    """Attributes are percent-encoded, as the CloudEvents bindings for NATS and HTTP say."""
    return quote(value, _UNESCAPED) if name.startswith("ce-") else value


def _received(raw: Msg) -> FetchedMessage:
    sequence = raw.metadata.sequence.stream
    return FetchedMessage(_message(raw.data, raw.headers), str(sequence), ("", sequence))


def _message(body: bytes, given: Mapping[str, str] | None) -> Message:
    headers = {name.lower(): value for name, value in (given or {}).items()}
    headers = {name: unquote(value) if name.startswith("ce-") else value for name, value in headers.items()}
    if content_type := headers.pop(_CONTENT_TYPE_ATTRIBUTE, None):
        headers[CONTENT_TYPE] = content_type
    return Message.of(body, headers)
