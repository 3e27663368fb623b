"""Creates a destination's stream and durable consumer when they are missing. Existing streams are never changed."""

# pyright: reportUnknownMemberType=false

from __future__ import annotations

import asyncio
from dataclasses import replace
from typing import Final

from nats.js.api import AckPolicy, ConsumerConfig, DiscardPolicy, RetentionPolicy, StreamConfig, StreamInfo
from nats.js.errors import APIError, NotFoundError

from seapost.transport.nats.address import Address
from seapost.transport.nats.connection import Connection

DURABLE: Final = "seapost"
REQUEST_SECONDS_MAX: Final = 30
"""Longer than a dispatcher waits for an offer, and shorter than a token's lifetime."""
ACK_WAIT_SECONDS: Final = 2
PULLS_MAX: Final = 10_000

_NOT_CLUSTERED: Final = 10074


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
        limits = (self._connection.client.max_payload, config.max_msg_size, config.max_bytes)
        return min(limit for limit in limits if limit and limit > 0)

    def forget(self) -> None:
        """Make the next `prepare` ask the server again."""
        self._config = None

    async def publish(self, subject: str, body: bytes, headers: dict[str, str], seconds: float) -> int:
        """Store a message and return its sequence number.

        There is no `Nats-Msg-Id`: the server would drop a repetition even if it has lost the original (BRK-03).
        """
        try:
            return (await self._connection.jetstream.publish(subject, body, seconds, headers=headers)).seq
        except Exception:
            self.forget()
            raise

    async def ensure_consumer(self) -> None:
        """Ensure that the stream and its durable consumer exist and agree."""
        jetstream, name = self._connection.jetstream, self._address.stream
        if not self._address.settings.nats_provision:
            await jetstream.consumer_info(name, DURABLE)
            return
        try:
            delivered = (await jetstream.consumer_info(name, DURABLE)).delivered
        except NotFoundError:
            await self._ensure()
        else:
            if delivered is None or delivered.stream_seq <= (await self._ensure()).state.last_seq:
                return
            # The stream lost writes that the consumer has seen, so the consumer would skip as many new ones.
            await jetstream.delete_consumer(name, DURABLE)
        config = ConsumerConfig(
            durable_name=DURABLE, ack_policy=AckPolicy.EXPLICIT, ack_wait=ACK_WAIT_SECONDS, max_waiting=PULLS_MAX
        )
        await jetstream.add_consumer(name, config)

    async def _ensure(self) -> StreamInfo:
        jetstream, settings = self._connection.jetstream, self._address.settings
        try:
            return await jetstream.stream_info(self._address.stream)
        except NotFoundError:
            if not settings.nats_provision:
                raise
        config = _config(self._address)
        try:
            return await jetstream.add_stream(config)
        except APIError as error:
            if error.err_code != _NOT_CLUSTERED or settings.nats_replicas:
                raise
        return await jetstream.add_stream(replace(config, num_replicas=1))


def _config(address: Address) -> StreamConfig:
    settings = address.settings
    is_queue = settings.nats_mode == "receipts"
    return StreamConfig(
        name=address.stream,
        subjects=[address.subject("requests" if is_queue else "events.>")],
        retention=RetentionPolicy.WORK_QUEUE if is_queue else RetentionPolicy.LIMITS,
        discard=DiscardPolicy.NEW,
        max_age=REQUEST_SECONDS_MAX if is_queue else settings.nats_keep_seconds,
        max_bytes=settings.nats_stream_bytes_max or (64 * 2**20 if is_queue else 2**30),
        num_replicas=settings.nats_replicas or 3,
    )
