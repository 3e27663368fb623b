"""The blocking calls that Kafka's clients share, and the explanation of their failures."""

# pyright: reportUnknownMemberType=false, reportUnknownVariableType=false, reportUnknownArgumentType=false

import time
from collections.abc import Generator, Iterable
from contextlib import contextmanager, suppress
from typing import Final

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, ClusterMetadata  # pyright: ignore[reportPrivateImportUsage]

from seapost.transport.brokers.interface import BrokerDenied, BrokerUnavailable
from seapost.transport.brokers.kafka_options import describe

CALL_SECONDS: Final = 5.0
REPORT_SECONDS: Final = 10.0


class Problems:
    """What a client reports in the background, which explains a timeout better than the timeout does."""

    def __init__(self) -> None:
        self.is_down = False
        self._latest, self._until = "", 0.0

    def add(self, error: KafkaError) -> None:
        """The client's `error_cb`."""
        if error.name() == "_ALL_BROKERS_DOWN":
            self.is_down = True
        else:
            self._latest, self._until = describe(error), time.monotonic() + REPORT_SECONDS

    def explain(self, error: KafkaError | None = None) -> str:
        """Why a call failed with this error, or without an answer."""
        is_vague = error is None or error.name() in ("_TRANSPORT", "_TIMED_OUT")
        if is_vague and time.monotonic() < self._until:
            return self._latest
        return "the brokers did not answer in time" if error is None else describe(error)

    def of_reading(self, error: KafkaError, topic: str, group: str) -> BrokerUnavailable:
        """What to raise for an error of a subscriber's client."""
        if _is_denied(error):
            return BrokerDenied("Read", f"group {group}" if error.name().startswith("GROUP") else f"topic {topic}")
        return BrokerUnavailable(self.explain(error))


def _is_denied(error: KafkaError) -> bool:
    """Whether the login lacks an ACL."""
    return "AUTHORIZATION" in error.name()


@contextmanager
def needing(right: str, resource: str) -> Generator[None]:
    """Kafka's refusals do not name the ACL, so the caller does."""
    try:
        yield
    except KafkaException as error:
        if _is_denied(error.args[0]):
            raise BrokerDenied(right, resource) from None
        raise


def cause_of(error: KafkaError, outsider: Consumer | None) -> KafkaError:
    """A call for a refused group times out, and only a poll tells why. In a member, that poll could take a message."""
    if outsider is not None and error.name() == "_TIMED_OUT":
        with suppress(KafkaException):
            return ((record := outsider.poll(0)) is not None and record.error()) or error
    return error


def partitions_of(client: AdminClient | Consumer, topic: str) -> tuple[dict[int, int], ClusterMetadata]:
    """The leader of each partition, or -1; none if the topic is missing. And the cluster."""
    cluster = client.list_topics(topic, timeout=CALL_SECONDS)
    found = cluster.topics[topic]
    if found.error is not None and found.error.code() != KafkaError.UNKNOWN_TOPIC_OR_PART:
        raise KafkaException(found.error)
    return {number: one.leader for number, one in found.partitions.items()}, cluster


def committed_offsets(consumer: Consumer, topic: str, partitions: Iterable[int]) -> list[TopicPartition]:
    """The group's offsets; negative where it has none."""
    asked = [TopicPartition(topic, partition) for partition in partitions]
    return checked(consumer.committed(asked, timeout=CALL_SECONDS)) if asked else []


def checked(partitions: list[TopicPartition]) -> list[TopicPartition]:
    """The answers, unless one of them is an error."""
    if failed := [one.error for one in partitions if one.error is not None]:
        raise KafkaException(failed[0])
    return partitions
