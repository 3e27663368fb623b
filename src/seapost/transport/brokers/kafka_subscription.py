"""A subscription on Kafka: a consumer group whose offsets never pass a message that was not acknowledged."""

# pyright: reportUnknownMemberType=false, reportUnknownVariableType=false, reportUnknownArgumentType=false

import asyncio
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, suppress
from datetime import datetime
from typing import Any, Final

import confluent_kafka
from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.transport.brokers.interface import KEY, FetchedMessage, Message, SubscriptionBacklog
from seapost.transport.brokers.kafka_calls import (
    CALL_SECONDS,
    REPORT_SECONDS,
    Problems,
    cause_of,
    checked,
    committed_offsets,
    partitions_of,
)
from seapost.transport.brokers.kafka_lag import LagMeter

_log = get_logger("seapost.transport.kafka")

POLL_SECONDS: Final = 0.2
CONSUMER: Final = {
    "enable.auto.commit": False,
    "auto.offset.reset": "earliest",
    "fetch.wait.max.ms": 100,
    "fetch.queue.backoff.ms": 20,
    "queued.max.messages.kbytes": 16_384,
    "topic.metadata.refresh.interval.ms": 30_000,
}
CLASSIC: Final = {"group.protocol": "classic", "session.timeout.ms": 15_000, "heartbeat.interval.ms": 2_000}

_START: Final = "start"
_PASSING: Final = frozenset(
    {
        *("_TIMED_OUT", "_TIMED_OUT_QUEUE", "REQUEST_TIMED_OUT", "_TRANSPORT", "_MAX_POLL_EXCEEDED"),
        *("REBALANCE_IN_PROGRESS", "ILLEGAL_GENERATION", "UNKNOWN_MEMBER_ID", "_ASSIGNMENT_LOST"),
        *("_WAIT_COORD", "NOT_COORDINATOR", "COORDINATOR_NOT_AVAILABLE", "COORDINATOR_LOAD_IN_PROGRESS"),
        *("LEADER_NOT_AVAILABLE", "NOT_LEADER_FOR_PARTITION"),
    }
)
"""Errors from which a member recovers by itself. Leaving the group would start another rebalance."""


class KafkaSubscription:
    """All work and all changes of state happen in one thread, so a cancelled call cannot lose track of a message."""

    def __init__(self, topic: str, group: str, options: dict[str, Any], since: datetime | None) -> None:
        self._topic, self._options, self._since = topic, {**CONSUMER, **options, "group.id": group}, since
        if options.get("group.protocol", "classic").lower() == "classic":  # the other protocol refuses these times
            self._options = CLASSIC | self._options
        self._thread = ThreadPoolExecutor(1, "seapost-kafka")
        self._problems, self._meter = Problems(), LagMeter(topic, self._options)
        self._consumer: Consumer | None = None
        self._is_joined = False
        self._reported_at = -REPORT_SECONDS
        self._held: dict[FetchedMessage, tuple[int, int]] = {}
        self._ends: dict[int, int] = {}

    async def join(self) -> None:
        """Join the group if the topic exists."""
        await self._call(self._join)

    async def has_committed(self) -> bool:
        """Look at the group's offsets without joining it."""
        return any(one.offset >= 0 for one in await self._call(self._committed))

    async def fetch(self, limit: int, wait_seconds: float) -> list[FetchedMessage]:
        """Poll in short steps, so that the thread is soon free after a cancellation."""
        deadline = time.monotonic() + wait_seconds
        if not await self._call(self._join):
            await asyncio.sleep(wait_seconds)
            return []
        while True:
            seconds = min(max(deadline - time.monotonic(), 0), POLL_SECONDS)
            batch = await self._call(lambda consumer, seconds=seconds: self._poll(consumer, limit, seconds))
            if batch or time.monotonic() >= deadline:
                return batch

    async def acknowledge(self, received: Sequence[FetchedMessage]) -> None:
        """Commit each partition up to its first message that is still held."""

        def commit(consumer: Consumer) -> None:
            if done := {one: self._held.pop(one) for one in received if one in self._held}:
                offsets = self._ends | self._first_held()
                try:
                    self._commit(consumer, {partition: offsets[partition] for partition, _ in done.values()})
                except KafkaException:
                    self._held |= done  # so that they are fetched, and committed, again
                    raise

        await self._call(commit)

    async def lag(self) -> int:
        """The distance between the committed offsets and the ends of the partitions, as last measured."""
        return await self._meter.read()

    def partitions(self) -> SubscriptionBacklog | None:
        """They are read at different paces, so a manifest can come long before or after its events."""
        return self._meter.backlog

    async def acknowledged(self) -> dict[str, int]:
        """The committed offsets, except those that only record the start."""
        async with self._aside() as call:
            committed = await call(self._committed)
        return {str(one.partition): one.offset - 1 for one in committed if one.offset > 0 and one.metadata != _START}

    async def reread(self, offsets: Mapping[str, int], limit: int) -> AsyncGenerator[Sequence[Message]]:
        """All partitions at once, so that events stay near their manifests."""
        lasts = await self.acknowledged()
        async with self._aside() as call:
            left = await call(lambda consumer: self._assign(consumer, offsets, lasts))
            while left:
                yield await call(lambda consumer: self._poll_up_to(consumer, left, limit))

    @asynccontextmanager
    async def _aside(self) -> AsyncGenerator[Callable[[Callable[[Consumer], Any]], Awaitable[Any]]]:
        """Calls on a client outside the group, whose requests do not wait behind a rebalance."""
        options = self._options | {"enable.partition.eof": True}
        aside = KafkaSubscription(self._topic, str(options["group.id"]), options, self._since)
        try:
            aside._problems = self._problems
            yield aside._call
        finally:
            await aside.close()

    def _assign(self, consumer: Consumer, firsts: Mapping[str, int], lasts: Mapping[str, int]) -> dict[int, int]:
        """Return the last offset of each partition that has something to read."""
        starts = {int(one): firsts.get(one, 0) for one, last in lasts.items() if firsts.get(one, 0) <= last}
        if self._since is not None and (unread := [one for one in starts if str(one) not in firsts]):
            starts |= self._offsets_at(consumer, self._since, unread)
        consumer.assign([TopicPartition(self._topic, partition, offset) for partition, offset in starts.items()])
        return {partition: lasts[str(partition)] for partition in starts}

    def _poll_up_to(self, consumer: Consumer, left: dict[int, int], limit: int) -> list[Message]:
        """Remove the partitions from `left` as they end."""
        records, messages = consumer.consume(limit, POLL_SECONDS), list[Message]()
        if not records and self._problems.is_down:
            raise KafkaException(KafkaError(KafkaError.BROKER_NOT_AVAILABLE, self._problems.explain()))
        for record in records:
            error, partition, offset = record.error(), record.partition() or 0, record.offset() or 0
            if error is not None and error.name() != "_PARTITION_EOF":
                raise KafkaException(error)
            if error is None and offset <= left.get(partition, -1):
                messages.append(_message(record))
            if partition in left and (error is not None or offset >= left[partition]):
                del left[partition]
                consumer.pause([TopicPartition(self._topic, partition)])
        return messages

    async def close(self) -> None:
        """Leave the group. Without a broker that takes a while, and goes on in the background."""
        self._meter.close()
        with suppress(RuntimeError):  # closed before
            leaving = asyncio.wrap_future(self._thread.submit(self._leave))
            self._thread.shutdown(wait=False)
            await asyncio.wait([leaving], timeout=CALL_SECONDS)

    async def _call[ResultT](self, work: Callable[[Consumer], ResultT]) -> ResultT:
        def run() -> ResultT:
            try:
                if self._consumer is None:
                    self._problems.is_down = False
                    self._consumer = Consumer({**self._options, "error_cb": self._problems.add})
                return work(self._consumer)
            except KafkaException as error:
                cause = cause_of(error.args[0], None if self._is_joined else self._consumer)
                if not self._is_joined or cause.name() not in _PASSING:
                    self._leave()
                raise self._problems.of_reading(cause, self._topic, str(self._options["group.id"])) from None

        return await asyncio.wrap_future(self._thread.submit(run))

    def _leave(self) -> None:
        """The next consumer starts at the committed offsets."""
        consumer, self._consumer, self._is_joined, self._held, self._ends = self._consumer, None, False, {}, {}
        if consumer is not None:
            with suppress(KafkaException):
                consumer.close()

    def _committed(self, consumer: Consumer) -> list[TopicPartition]:
        return committed_offsets(consumer, self._topic, partitions_of(consumer, self._topic)[0])

    def _join(self, consumer: Consumer) -> bool:
        """A new group first commits its start, so that it also holds for partitions from which nothing is read."""
        if self._is_joined:
            return True
        if not (committed := self._committed(consumer)):
            if time.monotonic() - self._reported_at > REPORT_SECONDS:
                self._reported_at = time.monotonic()
                reason = f"the topic {self._topic} does not exist; its first publisher creates it"
                _log.warning(LogEvent.TRANSPORT_FAILED, destination=self._topic, reason=reason)
            return False
        if self._since is not None and all(one.offset < 0 for one in committed):
            ends = {one.partition: self._watermarks(consumer, one.partition)[1] for one in committed}
            self._commit(consumer, ends | self._offsets_at(consumer, self._since, list(ends)), _START)
        consumer.subscribe([self._topic])
        self._is_joined = True
        return True

    def _offsets_at(self, consumer: Consumer, since: datetime, partitions: Sequence[int]) -> dict[int, int]:
        asked = [TopicPartition(self._topic, one, max(int(since.timestamp() * 1000), 0)) for one in partitions]
        found = checked(consumer.offsets_for_times(asked, timeout=CALL_SECONDS))
        return {one.partition: one.offset for one in found if one.offset >= 0}

    def _poll(self, consumer: Consumer, limit: int, seconds: float) -> list[FetchedMessage]:
        if held := self._first_held():
            for partition in held.keys() & {one.partition for one in consumer.assignment()}:
                consumer.seek(TopicPartition(self._topic, partition, held[partition]))
        self._held, self._ends = {}, {}
        first = consumer.poll(seconds)  # `consume` would wait until it has `limit` records
        if first is None and self._problems.is_down:
            raise KafkaException(KafkaError(KafkaError.BROKER_NOT_AVAILABLE, self._problems.explain()))
        for record in [] if first is None else [first, *(consumer.consume(limit - 1, 0) if limit > 1 else ())]:
            if (error := record.error()) is not None:
                if error.name() in _PASSING:
                    continue
                raise KafkaException(error)
            partition, offset = record.partition() or 0, record.offset() or 0
            self._held[FetchedMessage(_message(record), f"{partition}-{offset}", (str(partition), offset))] = (
                partition,
                offset,
            )
            self._ends[partition] = offset + 1
        return list(self._held)

    def _first_held(self) -> dict[int, int]:
        return dict(sorted(self._held.values(), reverse=True))

    def _watermarks(self, consumer: Consumer, partition: int) -> tuple[int, int]:
        watermarks = consumer.get_watermark_offsets(TopicPartition(self._topic, partition), timeout=CALL_SECONDS)
        if not watermarks:
            raise KafkaException(KafkaError(KafkaError.REQUEST_TIMED_OUT))
        return watermarks

    def _commit(self, consumer: Consumer, offsets: dict[int, int], note: str = "") -> None:
        positions = [TopicPartition(self._topic, partition, offset, note) for partition, offset in offsets.items()]
        checked(consumer.commit(offsets=positions, asynchronous=False))


def _message(record: confluent_kafka.Message) -> Message:
    headers = {KEY: _text(record.key())}
    try:
        for name, value in dict(record.headers() or ()).items():
            headers[f"ce-{name[3:].lower()}" if name.lower().startswith("ce_") else name.lower()] = _text(value)
    except UnicodeDecodeError, SystemError:  # a header's name is not UTF-8; the body is still kept
        headers = {}
    return Message.of(record.value() or b"", headers)


def _text(value: object) -> str:
    return value.decode(errors="replace") if isinstance(value, bytes) else str(value or "")
