"""The consumer's side: pulls requests from the shared durable consumer and returns signed results."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from dataclasses import replace
from typing import Final

from nats.aio.msg import Msg

from seapost.model.outcome import Retryable
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.transport.capacity import Capacity, Slot
from seapost.transport.deadline import ANSWER_SECONDS_MIN, MARGIN_SECONDS_MAX
from seapost.transport.headers import with_last_attempts
from seapost.transport.lookup import ReceiptReader
from seapost.transport.nats.address import Address
from seapost.transport.nats.channel import RECONNECT_SECONDS, Channel, Channels
from seapost.transport.nats.connection import RETRY_SECONDS, describe
from seapost.transport.nats.messages import (
    BODY_BYTES_MAX,
    LAST_PREFIX,
    LIMIT_FLAG,
    PROGRESS_SUFFIX,
    READ_PREFIX,
    TEXT_BYTES_MAX,
    Keys,
    MessageKind,
    NatsMessage,
)
from seapost.transport.nats.streams import DURABLE, Stream
from seapost.transport.progress import SLOW_SECONDS, Progress
from seapost.transport.progress_wire import encode_progress
from seapost.transport.protocol import Receiver
from seapost.transport.tasks import cancel
from seapost.transport.wire import decode_request
from seapost.transport.wire_responses import encode_response

_log = get_logger("seapost.transport.nats")

CONCURRENCY: Final = 32
PULL_SECONDS: Final = 1.0
CHECK_SECONDS: Final = 3.0
"""An idle listener checks this often that the stream still exists; a pull from a missing one only times out."""

_PAUSED: Final = "the inbox is not ready; pulling is paused"


class NatsListener:
    """Passes one destination's requests to `receive`, at most `concurrency` at a time.

    After a batch in which every delivery failed, it pulls no more until `is_ready` is true, so that a process without
    its database leaves the work to the others.
    """

    def __init__(
        self,
        address: Address,
        keys: Keys,
        receive: Receiver,
        is_ready: Callable[[], Awaitable[bool]],
        concurrency: int | None = None,
        *,
        read: ReceiptReader | None = None,
    ) -> None:
        self._channels = Channels(address, keys, "consumers")
        self._connection = self._channels.connection
        self._stream = Stream(self._connection)
        self._receive, self._is_ready, self._read = receive, is_ready, read
        self._capacity = Capacity(concurrency or CONCURRENCY)
        self._pulling: list[asyncio.Task[None]] = []
        self._working: set[asyncio.Task[None]] = set()
        self._is_bound = False
        self._has_failed = False
        self._is_paused = False

    def start(self) -> None:
        """Connect and pull in the background, through any outage."""
        self._pulling.append(asyncio.create_task(self._run()))

    def problem(self) -> str | None:
        """Why no request can arrive, or None."""
        if self._is_paused:
            return _PAUSED
        return None if self._is_bound and self._connection.is_open else self._connection.problem

    async def aclose(self, drain_seconds: float) -> None:
        """Stop pulling, wait for running batches and disconnect."""
        try:
            await cancel(self._pulling)
            if self._working:
                await asyncio.wait(self._working, timeout=drain_seconds)
        finally:
            await cancel(self._working)
            await self._connection.aclose()

    async def _run(self) -> None:
        while True:
            try:
                await self._connection.opened()
                await self._stream.ensure_consumer()
                await self._pull()
            except Exception as error:  # noqa: BLE001 - no failure of the broker may end the consumer
                self._connection.report(describe(error))
                await asyncio.sleep(RETRY_SECONDS)

    async def _pull(self) -> None:
        """Pull until the connection is interrupted."""
        connection, interruptions = self._connection, self._connection.interruptions
        # Pulled batches contain payloads, so they avoid `_INBOX.>`, which other users of the account can often read.
        prefix = connection.address.subject("pulls.").encode()
        subscription = await connection.jetstream.pull_subscribe_bind(DURABLE, connection.address.stream, prefix)
        self._is_bound, checked_at = True, time.monotonic()
        try:
            while connection.interruptions == interruptions:
                await self._wait_for_capacity()
                try:
                    pulled = await subscription.fetch(1, timeout=PULL_SECONDS)
                except TimeoutError:
                    if connection.is_open and time.monotonic() - checked_at > CHECK_SECONDS:
                        try:
                            await self._stream.ensure_consumer()
                        except TimeoutError:  # a busy machine may have paused this process or the server
                            await self._stream.ensure_consumer()
                        checked_at = time.monotonic()
                    await asyncio.sleep(0.01)  # the client also reports a refused pull as a timeout, at once
                    continue
                for raw in pulled:
                    await self._accept(raw)
        finally:
            self._is_bound = False
            with suppress(Exception):
                await subscription.unsubscribe()

    async def _wait_for_capacity(self) -> None:
        while self._capacity.is_full:
            await asyncio.wait(self._working, timeout=SLOW_SECONDS, return_when=asyncio.FIRST_COMPLETED)
        while self._has_failed and not await self._is_ready():
            self._is_paused = True
            self._connection.report(_PAUSED)
            await asyncio.sleep(RETRY_SECONDS)
        self._has_failed = self._is_paused = False

    async def _accept(self, raw: Msg) -> None:
        # Acknowledged before it is handled: the outbox owns retries, and finds an event that crashes this process.
        if raw.reply.startswith("$JS.ACK."):
            await raw.ack()
        request = self._channels.verify(raw)
        if request is not None and request.kind is MessageKind.REQUEST:
            slot = self._capacity.take()
            self._spawn(self._exchange(request, slot)).add_done_callback(lambda _: slot.close())

    def _spawn(self, work: Coroutine[None, None, None]) -> asyncio.Task[None]:
        task = asyncio.create_task(work)
        self._working.add(task)
        task.add_done_callback(self._working.discard)
        return task

    async def _exchange(self, request: NatsMessage, slot: Slot) -> None:
        with self._channels.open() as channel:
            channel.peer.set_result(request.sender)
            offered_at = time.monotonic()
            await self._send(channel, MessageKind.OFFER)
            kind, body = MessageKind.WITHDRAWN, b""
            try:
                await asyncio.wait([channel.answer], timeout=RECONNECT_SECONDS)
                if channel.answer.done() and (start := channel.answer.result()).kind is MessageKind.START:
                    seconds = start.timeout_ms / 1000 - (time.monotonic() - offered_at)
                    if seconds >= ANSWER_SECONDS_MIN:
                        mask, rest = _split_start(start.body)
                        kind, body = (
                            MessageKind.RESULTS,
                            await self._handle(rest or request.body, mask, seconds, channel, slot),
                        )
            except Exception as error:  # noqa: BLE001 - the dispatcher retries the batch
                _log.error(LogEvent.REQUEST_FAILED, destination=self._connection.address.destination, exc_info=error)
                kind = MessageKind.FAILED
            finally:
                await self._send(channel, kind, body)

    async def _handle(self, body: bytes, mask: str, seconds: float, channel: Channel, slot: Slot) -> bytes:
        if self._read is not None and body.startswith(READ_PREFIX):
            try:
                async with asyncio.timeout(seconds):
                    return await self._read(body.removeprefix(READ_PREFIX))
            except Exception as error:  # noqa: BLE001 - the dispatcher asks again
                _log.warning(LogEvent.REQUEST_FAILED, destination=self._connection.address.destination, exc_info=error)
                self._has_failed = True
                return b"{}"
        flags = channel.peer.result().rpartition(".")[2]
        request = replace(decode_request(body, body_bytes_max=BODY_BYTES_MAX), has_tenant_limit=LIMIT_FLAG in flags)
        request = with_last_attempts(request, mask)

        def report(progress: Progress) -> None:
            slot.observe(request, progress)
            for line in encode_progress(request, progress, text_bytes_max=TEXT_BYTES_MAX):
                self._spawn(self._send(channel, MessageKind.PROGRESS, line))

        on_progress = report if channel.peer.result().endswith(PROGRESS_SUFFIX) else None
        async with asyncio.timeout(seconds + MARGIN_SECONDS_MAX):
            outcomes = await self._receive(replace(request, timeout_seconds=seconds, on_progress=on_progress))
        self._has_failed |= all(isinstance(outcome, Retryable) for outcome in outcomes)
        return encode_response(request, outcomes, text_bytes_max=TEXT_BYTES_MAX)

    async def _send(self, channel: Channel, kind: MessageKind, body: bytes = b"") -> None:
        try:
            await self._channels.send(channel, kind, body)
        except Exception as error:  # noqa: BLE001 - the same as a lost message
            self._connection.report(describe(error))


def _split_start(body: bytes) -> tuple[str, bytes]:
    """The mask of last attempts, and the rest of the body."""
    if not body.startswith(LAST_PREFIX):
        return "", body
    mask, _, rest = body.removeprefix(LAST_PREFIX).partition(b"\n")
    return mask.decode("latin-1"), rest
