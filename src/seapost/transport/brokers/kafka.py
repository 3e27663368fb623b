"""A stream on Kafka: one topic, with the message's key as record key.

The client blocks, so every call that can wait runs in a thread. A client that has failed is replaced: after a wipe,
it would go on expecting the lost cluster's topic IDs and leader epochs.
"""

# pyright: reportUnknownMemberType=false, reportUnknownVariableType=false

import asyncio
import time
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

import confluent_kafka
from confluent_kafka import KafkaError, KafkaException, Producer, TopicCollection
from confluent_kafka.admin import AclOperation, AdminClient, ConfigResource  # pyright: ignore[reportPrivateImportUsage]
from confluent_kafka.cimpl import NewTopic

from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.transport.brokers.interface import (
    Broker,
    BrokerDenied,
    BrokerUnavailable,
    Confirmed,
    Message,
    Start,
    Subscription,
    Unconfirmed,
    start_time,
)
from seapost.transport.brokers.kafka_calls import CALL_SECONDS, Problems, needing, partitions_of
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
_LIMITS: Final = "the limits are the topic's max.message.bytes and the setting kafka_message_bytes_max"
_log = get_logger("seapost.transport.kafka")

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
            return _unsent(error)
        except KafkaException as error:
            return Unconfirmed("unavailable", describe(error.args[0]))

    def _ensure_topic(self, *, is_trial: bool = False, subscriber: str | None = None) -> int:
        """The number of partitions that the topic had before. A trial creates nothing."""
        admin = None
        try:
            admin = AdminClient(self._options)
            with needing("Write" if subscriber is None else "Read", f"topic {self._topic}"):
                partitions, cluster = partitions_of(admin, self._topic)
            has_controller = cluster.controller_id in cluster.brokers
            if has_controller and is_trial:
                _check_permissions(admin, self._topic, subscriber)
            if has_controller:  # also for a missing topic, or a publisher would work only until its first restart
                with suppress(*[BrokerDenied] * (subscriber is not None)):
                    _refuse_compaction(admin, self._topic)
            if not partitions and not self._settings.kafka_provision:
                raise BrokerUnavailable(f"the topic {self._topic} is missing, and kafka_provision is off")
            if not partitions and subscriber is None and (has_controller or not is_trial):
                self._create_topic(admin, len(cluster.brokers), is_trial=is_trial)
            return len(partitions)
        except KafkaException as error:
            if error.args[0].code() == KafkaError.TOPIC_ALREADY_EXISTS:
                return 0
            if admin is not None:
                admin.poll(0)
            raise BrokerUnavailable(self._problems.explain(error.args[0])) from None

    def _create_topic(self, admin: AdminClient, brokers: int, *, is_trial: bool) -> None:
        """Kafka lists only the brokers that are up, so a small cluster looks like one with a broker down."""
        settings = self._settings
        replicas = settings.kafka_replicas or min(REPLICAS, brokers)
        in_sync = 1 if replicas == 2 else replicas // 2 + 1  # noqa: PLR2004 - one of two may restart
        config = {"min.insync.replicas": in_sync, "max.message.bytes": _topic_limit(settings)}
        texts = {name: str(value) for name, value in config.items()} | {"cleanup.policy": "delete"}
        topic = NewTopic(self._topic, settings.kafka_partitions, replicas, config=texts)
        with needing("Create", f"topic {self._topic}"):
            admin.create_topics([topic], request_timeout=CALL_SECONDS, validate_only=is_trial)[self._topic].result()
        if settings.kafka_replicas is None and replicas < REPLICAS and not is_trial:
            reason = (
                f"the new topic {self._topic} has only {replicas} of {REPLICAS} replicas, because no more brokers are "
                "up. If one is down, add replicas with kafka-reassign-partitions once it is back, and set the topic's "
                "min.insync.replicas to 2. For a cluster of this size, set kafka_replicas"
            )
            _log.warning(LogEvent.TRANSPORT_FAILED, destination=self._topic, reason=reason)

    async def _send(
        self, producer: Producer, messages: Sequence[Message], deadline: float
    ) -> list[Confirmed | Unconfirmed]:
        results: Results = [None] * len(messages)
        for index, message in enumerate(messages):
            headers = [(_spelled(name), value.encode()) for name, value in message.all_headers().items()]
            report = partial(_report, self._topic, results, index)
            try:
                key = message.key.encode() or None
                producer.produce(self._topic, message.body, key, headers=list(headers), on_delivery=report)
            except KafkaException as error:
                results[index] = _failure(error.args[0], self._topic)
            except BufferError:
                results[index] = Unconfirmed("unavailable", "too many messages are waiting for the broker")
        try:
            producer.poll(0)  # an outage that was reported while the producer was idle may be over
            self._problems.is_down = False
            while None in results and time.monotonic() < deadline and not self._problems.is_down:
                await asyncio.sleep(POLL_SECONDS)
                producer.poll(0)
        except KafkaException, SystemError:  # the client raises a fatal error from within its callback
            self._problems.is_down = True
        return [result or Unconfirmed("unavailable", self._problems.explain(), is_sent=True) for result in results]


def _check_permissions(admin: AdminClient, topic: str, subscriber: str | None) -> None:
    """A cluster that does not list the authorized operations passes, and so does a missing topic."""
    options: dict[str, Any] = {"include_authorized_operations": True, "request_timeout": CALL_SECONDS}
    answers = {f"topic {topic}": admin.describe_topics(TopicCollection([topic]), **options)[topic]}
    if subscriber is not None:
        group = f"{topic}:{subscriber}"
        answers[f"group {group}"] = admin.describe_consumer_groups([group], **options)[group]
    needed = AclOperation.WRITE if subscriber is None else AclOperation.READ
    for name, answer in answers.items():
        with suppress(KafkaException), needing(needed.name.title(), name):
            allowed = answer.result().authorized_operations
            if allowed and needed not in allowed and AclOperation.ALL not in allowed:
                raise BrokerDenied(needed.name.title(), name)


def _refuse_compaction(admin: AdminClient, topic: str) -> None:
    """Manifests share one key, so compaction would delete them. A topic that cannot be inspected is refused too."""
    resource = ConfigResource(ConfigResource.Type.TOPIC, topic)
    try:
        with needing("DescribeConfigs", f"topic {topic}, to check that it is not compacted"):
            found = admin.describe_configs([resource], request_timeout=CALL_SECONDS)[resource].result()
    except KafkaException as error:
        if error.args[0].code() == KafkaError.UNKNOWN_TOPIC_OR_PART:
            return
        reason = f"cannot check that the topic {topic} is not compacted: {describe(error.args[0])}"
        raise BrokerUnavailable(reason) from None
    if (policy := found.get("cleanup.policy")) is not None and "compact" in (policy.value or ""):
        raise BrokerUnavailable(
            f"the topic {topic} is compacted, which would drop events; set its cleanup.policy to delete"
        )


def _spelled(name: str) -> str:
    """A header's name in the CloudEvents binding for Kafka."""
    return f"ce_{name[3:]}" if name.startswith("ce-") else name


def _topic_limit(settings: BrokerSettings) -> int:
    """The topic's limit also counts the headers of a batch."""
    return settings.kafka_message_bytes_max + 1_024


def _kind(result: Confirmed | Unconfirmed) -> str | None:
    return result.kind if isinstance(result, Unconfirmed) else None


def _report(
    topic: str, results: Results, index: int, error: KafkaError | None, record: confluent_kafka.Message
) -> None:
    position = f"{record.partition()}-{record.offset() or 0}"
    results[index] = Confirmed(position) if error is None else _failure(error, topic)


def _failure(error: KafkaError, topic: str) -> Unconfirmed:
    if error.code() in _TOO_LARGE:
        return Unconfirmed("too_large", f"{describe(error)}; {_LIMITS}")
    if error.code() == KafkaError.TOPIC_AUTHORIZATION_FAILED:
        return _unsent(BrokerDenied("Write", f"topic {topic}"))
    return Unconfirmed("unavailable", describe(error), is_sent=True)


def _unsent(error: BrokerUnavailable) -> Unconfirmed:
    return Unconfirmed("unavailable", str(error), right=error.right if isinstance(error, BrokerDenied) else "")
