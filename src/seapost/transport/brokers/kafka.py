"""A stream on Kafka: one topic, with the message's key as record key.

The client blocks, so every call that can wait runs in a thread. A client that has failed is replaced: after a wipe,
it would go on expecting the lost cluster's topic IDs and leader epochs.
"""

# pyright: reportUnknownMemberType=false, reportUnknownVariableType=false

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final

import confluent_kafka
from confluent_kafka import KafkaError, KafkaException, Producer, TopicCollection
from confluent_kafka.admin import AclOperation, AdminClient, ConfigResource  # pyright: ignore[reportPrivateImportUsage]
from confluent_kafka.cimpl import NewTopic

from seapost.transport.brokers.interface import (
    Broker,
    BrokerUnavailable,
    Confirmed,
    Message,
    Start,
    Subscription,
    Unconfirmed,
    start_time,
)
from seapost.transport.brokers.kafka_calls import CALL_SECONDS, Problems, partitions_of
from seapost.transport.brokers.kafka_options import client_options, describe
from seapost.transport.brokers.kafka_subscription import KafkaSubscription
from seapost.transport.brokers.settings import BrokerSettings

POLL_SECONDS: Final = 0.002
REPLICAS: Final = 3

_PRODUCER: Final = {
    "acks": "all",
    "enable.idempotence": True,
    "partitioner": "murmur2_random",  # as the Java client, so that both put a key into the same partition
    "linger.ms": 2,
    "message.timeout.ms": 30_000,
    "topic.metadata.propagation.max.ms": 3_000,
}
_TOO_LARGE: Final = (KafkaError.MSG_SIZE_TOO_LARGE, KafkaError.RECORD_LIST_TOO_LARGE)

Results = list[Confirmed | Unconfirmed | None]


def create(stream: str, url: str, settings: BrokerSettings, ca_file: Path | None) -> Broker:
    """Validate the settings; nothing connects yet."""
    return KafkaBroker(f"seapost.{stream}", client_options(url, settings, ca_file), settings)


class KafkaBroker:
    """Only publishers create the topic, so that their settings decide its shape."""

    keeps_history = True

    def __init__(self, topic: str, options: dict[str, Any], settings: BrokerSettings) -> None:
        self._topic, self._settings, self._problems = topic, settings, Problems()
        self._options: dict[str, Any] = {**options, "error_cb": self._problems.add}
        self._starting: asyncio.Task[Producer | Unconfirmed] | None = None

    async def publish(self, messages: Sequence[Message], *, timeout_seconds: float) -> list[Confirmed | Unconfirmed]:
        """Wait until all in-sync replicas have each message."""
        deadline = time.monotonic() + timeout_seconds
        starting = self._starting = self._starting or asyncio.create_task(asyncio.to_thread(self._start))
        if not (await asyncio.wait([starting], timeout=timeout_seconds))[0]:
            return [Unconfirmed("unavailable", self._problems.explain())] * len(messages)
        producer = starting.result()
        if isinstance(producer, Unconfirmed):
            results = [producer] * len(messages)
        else:
            results = await self._send(producer, messages, deadline)
            # The broker refuses a whole batch that is too large, so only a message sent alone is at fault.
            for index in [index for index, result in enumerate(results) if _kind(result) == "too_large"]:
                (results[index],) = await self._send(producer, [messages[index]], deadline)
        if self._starting is starting and (isinstance(producer, Unconfirmed) or "unavailable" in map(_kind, results)):
            await self.close()
        return list(results)

    async def subscribe(self, name: str, start: Start) -> Subscription:
        """Join the consumer group, or do so as soon as the topic exists."""
        subscription = KafkaSubscription(self._topic, f"{self._topic}:{name}", self._options, start_time(start))
        try:
            await subscription.join()
        except BaseException:
            await subscription.close()
            raise
        return subscription

    async def recall(self, name: str) -> bool:
        """Whether the group has committed an offset."""
        subscription = KafkaSubscription(self._topic, f"{self._topic}:{name}", self._options, None)
        try:
            return await subscription.has_committed()
        finally:
            await subscription.close()

    async def check(self, subscriber: str | None = None) -> str:
        """Ask for the role's permissions, and describe the topic."""
        partitions = await asyncio.to_thread(self._ensure_topic, is_trial=True, subscriber=subscriber)
        state = f"has {partitions} partitions" if partitions else "does not exist yet"
        return f"Kafka; the topic {self._topic} {state}"

    async def close(self) -> None:
        """Drop what has not been sent, and the producer."""
        starting, self._starting = self._starting, None
        if starting is not None and starting.done() and not isinstance(producer := starting.result(), Unconfirmed):
            producer.purge(blocking=False)
            producer.poll(0)

    def _start(self) -> Producer | Unconfirmed:
        limit = self._settings.kafka_message_bytes_max
        try:
            self._ensure_topic()
            return Producer({**_PRODUCER, **self._options, "message.max.bytes": limit})
        except BrokerUnavailable as error:
            return Unconfirmed("unavailable", str(error))
        except KafkaException as error:
            return Unconfirmed("unavailable", describe(error.args[0]))

    def _ensure_topic(self, *, is_trial: bool = False, subscriber: str | None = None) -> int:
        """The number of partitions that the topic had before. A trial creates nothing."""
        settings, admin = self._settings, None
        try:
            admin = AdminClient(self._options)
            partitions, cluster = partitions_of(admin, self._topic)
            has_controller = cluster.controller_id in cluster.brokers
            if partitions and has_controller and is_trial:
                _check_permissions(admin, self._topic, subscriber)
            if partitions and has_controller and _is_compacted(admin, self._topic):
                raise BrokerUnavailable(
                    f"the topic {self._topic} is compacted, which would drop events; set its cleanup.policy to delete"
                )
            if not partitions and not settings.kafka_provision:
                raise BrokerUnavailable(f"the topic {self._topic} is missing, and kafka_provision is off")
            if not partitions and subscriber is None and (has_controller or not is_trial):
                replicas = settings.kafka_replicas or min(REPLICAS, len(cluster.brokers))
                in_sync = 1 if replicas == 2 else replicas // 2 + 1  # noqa: PLR2004 - one of two may restart
                config = {"min.insync.replicas": in_sync, "max.message.bytes": _topic_limit(settings)}
                texts = {name: str(value) for name, value in config.items()}
                topic = NewTopic(self._topic, settings.kafka_partitions, replicas, config=texts)
                admin.create_topics([topic], request_timeout=CALL_SECONDS, validate_only=is_trial)[self._topic].result()
            return len(partitions)
        except KafkaException as error:
            if error.args[0].code() == KafkaError.TOPIC_ALREADY_EXISTS:
                return 0
            if admin is not None:
                admin.poll(0)
            raise BrokerUnavailable(self._problems.explain(error.args[0])) from None

    async def _send(
        self, producer: Producer, messages: Sequence[Message], deadline: float
    ) -> list[Confirmed | Unconfirmed]:
        results: Results = [None] * len(messages)
        for index, message in enumerate(messages):
            headers = [(_spelled(name), value.encode()) for name, value in message.all_headers().items()]
            report = partial(_report, results, index)
            try:
                key = message.key.encode() or None
                producer.produce(self._topic, message.body, key, headers=list(headers), on_delivery=report)
            except KafkaException as error:
                results[index] = _failure(error.args[0])
            except BufferError:
                results[index] = Unconfirmed("unavailable", "too many messages are waiting for the broker")
        try:
            producer.poll(0)  # an outage that was reported while the producer was idle may be over
            self._problems.is_down = False
            while None in results and time.monotonic() < deadline and not self._problems.is_down:
                await asyncio.sleep(POLL_SECONDS)
                producer.poll(0)
        except (KafkaException, SystemError):  # the client raises a fatal error from within its callback
            self._problems.is_down = True
        return [result or Unconfirmed("unavailable", self._problems.explain(), is_sent=True) for result in results]


def _check_permissions(admin: AdminClient, topic: str, subscriber: str | None) -> None:
    """A cluster that does not list the authorized operations passes."""
    options: dict[str, Any] = {"include_authorized_operations": True, "request_timeout": CALL_SECONDS}
    answers = {f"topic {topic}": admin.describe_topics(TopicCollection([topic]), **options)[topic]}
    if subscriber is not None:
        group = f"{topic}:{subscriber}"
        answers[f"group {group}"] = admin.describe_consumer_groups([group], **options)[group]
    needed = AclOperation.WRITE if subscriber is None else AclOperation.READ
    for name, answer in answers.items():
        try:
            allowed = answer.result().authorized_operations
        except KafkaException as error:
            if "AUTHORIZATION" in error.args[0].name():
                raise
            continue
        if allowed and needed not in allowed and AclOperation.ALL not in allowed:
            raise BrokerUnavailable(f"the login may not {needed.name.lower()} the {name}")


def _is_compacted(admin: AdminClient, topic: str) -> bool:
    """False if the login may not read the topic's configuration."""
    resource = ConfigResource(ConfigResource.Type.TOPIC, topic)
    try:
        found = admin.describe_configs([resource], request_timeout=CALL_SECONDS)[resource].result()
    except KafkaException:
        return False
    policy = found.get("cleanup.policy")
    return policy is not None and "compact" in (policy.value or "")


def _spelled(name: str) -> str:
    """A header's name in the CloudEvents binding for Kafka."""
    return f"ce_{name[3:]}" if name.startswith("ce-") else name


def _topic_limit(settings: BrokerSettings) -> int:
    """The topic's limit also counts the headers of a batch."""
    return settings.kafka_message_bytes_max + 1_024


def _kind(result: Confirmed | Unconfirmed) -> str | None:
    return result.kind if isinstance(result, Unconfirmed) else None


def _report(results: Results, index: int, error: KafkaError | None, record: confluent_kafka.Message) -> None:
    results[index] = Confirmed(f"{record.partition()}-{record.offset() or 0}") if error is None else _failure(error)


def _failure(error: KafkaError) -> Unconfirmed:
    is_refused = error.code() in _TOO_LARGE
    return Unconfirmed("too_large" if is_refused else "unavailable", describe(error), is_sent=not is_refused)
