"""Creates a destination's stream and durable consumer when they are missing. Existing ones keep their settings."""

# pyright: reportUnknownMemberType=false

import asyncio
import re
from dataclasses import replace
from typing import Final

from nats import errors
from nats.js.api import AckPolicy, ConsumerConfig, DiscardPolicy, RetentionPolicy, StreamConfig, StreamInfo
from nats.js.errors import APIError, NotFoundError

from seapost.transport.brokers.interface import BrokerUnavailable
from seapost.transport.nats.address import Address
from seapost.transport.nats.connection import Connection

DURABLE: Final = "seapost"
REQUEST_SECONDS_MAX: Final = 30
"""Longer than a dispatcher waits for an offer, and shorter than a token's lifetime."""
ACK_WAIT_SECONDS: Final = 2
PULLS_MAX: Final = 10_000

_NOT_CLUSTERED: Final = 10074
_ACK_PENDING_LIMIT: Final = re.compile(r"max ack pending exceeds system limit of (\d+)")


class Stream:
    """One destination's stream."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._address = connection.address
        self._config: StreamConfig | None = None
        self._lock = asyncio.Lock()

    async def prepare(self) -> int:
        """Wait for the connection and ensure that the stream exists. Return the size of its largest message."""
        await self._connection.opened()
        async with self._lock:
            config = self._config = self._config or (await self._ensure()).config
        limits = (self._connection.max_payload, config.max_msg_size, config.max_bytes)
        return min(limit for limit in limits if limit and limit > 0)

    def forget(self) -> None:
        """Make the next `prepare` ask the server again."""
        self._config = None

    def refuse(self, size: int, bytes_max: int) -> str:
        """Explain that a message is too large, and read the limits again so that a raised one is noticed."""
        self.forget()
        self._connection.is_limit_stale = True
        return f"needs {size} bytes; the server, account or stream allows {bytes_max}"

    async def check(self) -> str:
        """Describe the server and the stream without creating anything; raises `BrokerUnavailable`."""
        connection, name = self._connection, self._address.stream
        async with connection.calling():
            try:
                info = await connection.jetstream.stream_info(name)
                state = f"has {info.state.messages} messages and {info.config.num_replicas} replicas"
            except NotFoundError:
                if not self._address.settings.nats_provision:
                    raise BrokerUnavailable(f"the stream {name} is missing, and nats_provision is off") from None
                state = "does not exist yet"
        return f"NATS with max_payload {connection.max_payload}; the stream {name} {state}"

    async def publish(self, subject: str, body: bytes, headers: dict[str, str], seconds: float) -> int:
        """Store a message and return its sequence number.

        There is no `Nats-Msg-Id`: the server would drop a repetition even if it has lost the original (BRK-03).
        """
        try:
            return (await self._connection.jetstream.publish(subject, body, seconds, headers=headers)).seq
        except Exception:
            self.forget()
            raise

    async def trim(self) -> bool:
        """Delete up to a tenth of a stream's messages, from those that every consumer has acknowledged.

        Returns whether there were any. A stream without consumers, or one that Seapost does not provision, keeps all.
        """
        jetstream, name, floors = self._connection.jetstream, self._address.stream, list[int]()
        if not self._address.settings.nats_provision:
            return False
        try:
            state = (await jetstream.stream_info(name)).state
            while len(floors) < state.consumer_count:
                if not (page := await jetstream.consumers_info(name, offset=len(floors))):
                    return False  # a consumer has not answered
                floors += [one.ack_floor.stream_seq if one.ack_floor else 0 for one in page]
            last = min(*floors, state.first_seq + state.messages // 10) if floors else 0
            return state.messages > 0 and last >= state.first_seq and await jetstream.purge_stream(name, seq=last + 1)
        except (errors.Error, OSError) as error:
            reason = self._connection.explain(error)
            self._connection.report(f"the full stream {name} keeps its consumed messages: {reason}")
            return False

    async def ensure_consumer(self, config: ConsumerConfig | None = None) -> None:
        """Ensure that a durable consumer exists and agrees with the stream.

        Without `config` it is the destination's own consumer, for which a missing stream is created too.
        """
        jetstream, name, is_own = self._connection.jetstream, self._address.stream, config is None
        config = config or ConsumerConfig(durable_name=DURABLE, ack_wait=ACK_WAIT_SECONDS)
        durable = config.durable_name or DURABLE
        if not self._address.settings.nats_provision:
            await jetstream.consumer_info(name, durable)
            return
        try:
            delivered = (await jetstream.consumer_info(name, durable)).delivered
        except NotFoundError:
            await self._ensure(may_create=is_own)
        else:
            if delivered is None or delivered.stream_seq <= (await self._ensure(may_create=is_own)).state.last_seq:
                return
            # The stream lost writes that the consumer has seen, so the consumer would skip as many new ones.
            await jetstream.delete_consumer(name, durable)
        config = replace(config, ack_policy=AckPolicy.EXPLICIT, max_waiting=PULLS_MAX)
        try:
            await jetstream.add_consumer(name, config)
        except APIError as error:
            if not (found := _ACK_PENDING_LIMIT.search(error.description or "")):
                raise
            await jetstream.add_consumer(name, replace(config, max_ack_pending=int(found[1])))

    async def _ensure(self, *, may_create: bool = True) -> StreamInfo:
        jetstream, settings = self._connection.jetstream, self._address.settings
        try:
            return await jetstream.stream_info(self._address.stream)
        except NotFoundError:
            if not (may_create and settings.nats_provision):
                raise
        config = stream_config(self._address)
        try:
            return await jetstream.add_stream(config)
        except APIError as error:
            if error.err_code != _NOT_CLUSTERED or settings.nats_replicas:
                raise
        return await jetstream.add_stream(replace(config, num_replicas=1))


def stream_config(address: Address) -> StreamConfig:
    """The stream that Seapost creates for this address."""
    settings, is_queue = address.settings, address.kind == "requests"
    return StreamConfig(
        name=address.stream,
        subjects=[address.subject("events.>" if address.kind == "events" else address.kind)],
        retention=RetentionPolicy.WORK_QUEUE if is_queue else RetentionPolicy.LIMITS,
        discard=DiscardPolicy.NEW,
        max_age=REQUEST_SECONDS_MAX if is_queue else settings.nats_keep_seconds,
        max_bytes=settings.nats_stream_bytes_max or (64 * 2**20 if is_queue else 2**30),
        num_replicas=settings.nats_replicas or 3,
    )
