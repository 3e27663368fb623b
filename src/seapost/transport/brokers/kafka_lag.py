"""Measures a consumer group's lag with a client and a thread of its own.

Kafka answers one request at a time on a connection, so a member's own requests wait behind its fetches and rebalances.
"""

# pyright: reportUnknownMemberType=false, reportUnknownVariableType=false, reportUnknownArgumentType=false

import asyncio
import math
import time
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from typing import Any, Final

from confluent_kafka import Consumer, KafkaException, TopicPartition

from seapost.transport.brokers.interface import SubscriptionBacklog
from seapost.transport.brokers.kafka_calls import CALL_SECONDS, Problems, cause_of, committed_offsets, partitions_of

_NO_ANSWER: Final = (0, math.inf)


class LagMeter:
    """Its client never joins the group."""

    def __init__(self, topic: str, options: dict[str, Any]) -> None:
        self._topic, self._options, self._problems = topic, options, Problems()
        self._thread = ThreadPoolExecutor(1, "seapost-kafka-lag")
        self._client: Consumer | None = None
        self._measuring: Future[int] | None = None
        self._lag: int | None = None
        self.backlog: SubscriptionBacklog | None = None

    async def read(self) -> int:
        """Start a measurement and return the previous one. Wait only if there is none, or it has failed."""
        if self._measuring is None or self._measuring.done():
            self._measuring = self._thread.submit(self._measure)
        return await asyncio.wrap_future(self._measuring) if (lag := self._lag) is None else lag

    def close(self) -> None:
        """Disconnect in the background."""
        with suppress(RuntimeError):  # closed before
            self._thread.submit(self._disconnect)
            self._thread.shutdown(wait=False)

    def _measure(self) -> int:
        """A partition that does not answer adds nothing to the lag."""
        began_at = time.monotonic()
        try:
            client = self._client = self._client or Consumer({**self._options, "error_cb": self._problems.add})
            client.poll(0)
            leaders = partitions_of(client, self._topic)[0]
            led = [number for number, leader in leaders.items() if leader >= 0]
            offsets, deadline = committed_offsets(client, self._topic, led), time.monotonic() + CALL_SECONDS
            spans = {one.partition: span for one in offsets if (span := _unread(client, one, deadline))}
            self.backlog = SubscriptionBacklog(began_at, {number: spans.get(number, _NO_ANSWER) for number in leaders})
            self._lag = sum(end - position for position, end in spans.values())
        except KafkaException as error:
            self._lag, cause = None, cause_of(error.args[0], self._client)
            self._disconnect()
            raise self._problems.of_reading(cause, self._topic, self._options["group.id"]) from None
        return self._lag

    def _disconnect(self) -> None:
        client, self._client = self._client, None
        if client is not None:
            with suppress(KafkaException):
                client.poll(0)  # for the report that explains a failure
                client.close()


def _unread(client: Consumer, committed: TopicPartition, deadline: float) -> tuple[int, int] | None:
    """The group's next offset and the end, if the partition answers."""
    with suppress(KafkaException):
        asked, seconds = TopicPartition(committed.topic, committed.partition), deadline - time.monotonic()
        if seconds > 0 and (watermarks := client.get_watermark_offsets(asked, timeout=seconds)):
            low, high = watermarks
            return (committed.offset if low <= committed.offset <= high else low), high
    return None
