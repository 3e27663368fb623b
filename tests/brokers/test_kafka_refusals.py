"""What Kafka refuses, and what Seapost refuses of Kafka.

The mock has no controller, configurations or ACLs, so these tests simulate the answers of a real broker.
"""

from concurrent.futures import Future
from types import SimpleNamespace

import pytest

from seapost.streams import publisher
from seapost.transport.brokers.interface import BrokerUnavailable, Confirmed, Message
from tests.brokers import conformance
from tests.brokers.conformance import numbered
from tests.brokers.servers import MockKafka
from tests.brokers.test_conformance import connect
from tests.brokers.test_roles import verdict
from tests.kit.eventually import eventually_async
from tests.kit.streams import Stream

library = pytest.importorskip("confluent_kafka", reason="the kafka extra is not installed")

from seapost.transport.brokers import kafka, kafka_lag, kafka_subscription  # noqa: E402 - needs the extra

pytestmark = pytest.mark.req("BRK-07", "STR-01")

TOPIC, GROUP = "seapost.orders", "seapost.orders:billing"
NEEDS = "the login is not authorized: it needs"


def error(name):
    """The client's error of this name."""
    return library.KafkaError(getattr(library.KafkaError, name))


def answer(key, value):
    """What an admin call returns. A text is the name of its error."""
    done = Future()
    done.set_exception(library.KafkaException(error(value))) if isinstance(value, str) else done.set_result(value)
    return {key: done}


def allowing(*names):
    """A description with these authorized operations."""
    return SimpleNamespace(authorized_operations=[kafka.AclOperation[name] for name in names])


def policy(value):
    """A topic's configuration."""
    return {"cleanup.policy": SimpleNamespace(value=value)}


@pytest.fixture
def cluster(monkeypatch):
    """The mock without a topic. The other attributes are the answers to admin calls."""
    mock = MockKafka()
    state = SimpleNamespace(url=f"kafka://127.0.0.1:{mock.port}", create=lambda: mock.create(TOPIC), up=3)
    state.topic = state.group = allowing("ALL")
    state.config, state.creation = policy("delete"), None

    class Admin(kafka.AdminClient):
        def list_topics(self, *arguments, **options):
            found = super().list_topics(*arguments, **options)
            found.brokers = dict(sorted(found.brokers.items())[: state.up])
            found.controller_id = min(found.brokers)
            return found

        def create_topics(self, topics, validate_only, **_):
            return answer(topics[0].topic, state.creation or validate_only or state.create())

        def describe_configs(self, resources, **_):
            return answer(resources[0], state.config)

        def describe_topics(self, topics, **_):
            return answer(*topics.topic_names, state.topic)

        def describe_consumer_groups(self, groups, **_):
            return answer(*groups, state.group)

    monkeypatch.setattr(kafka, "AdminClient", Admin)
    yield state
    mock.stop()


@pytest.fixture
def warned(monkeypatch):
    """The reasons that publishers have logged."""
    reasons = []
    log = SimpleNamespace(warning=lambda _, reason, **__: reasons.append(reason))
    monkeypatch.setattr(kafka, "_log", log)
    monkeypatch.setattr(publisher, "_LOG", log)
    return reasons


async def published(cluster, message=None, **settings):
    """The result of a new publisher's first message."""
    async with conformance.Stream(lambda _: connect("orders", cluster.url, **settings)) as stream:
        return (await stream.publisher.publish([message] if message else numbered([1]), timeout_seconds=30))[0]


@pytest.mark.scenario
async def test_events_wait_until_the_topic_can_be_inspected(cluster, database_server, tmp_path, warned):
    """They use no attempts, and the log and `status` name the right."""
    cluster.create()
    cluster.config = "TOPIC_AUTHORIZATION_FAILED"
    shop = await Stream(database_server, tmp_path, cluster.url).producer()
    shop.values["destinations"]["out"] |= {"max_attempts": 1}
    shop.append("a", 1)
    async with shop.worker():
        await eventually_async(lambda: len(shop.rows("select from seapost.delivery_attempt_finish")) > 1)
        assert "the right `DescribeConfigs` on the stream's topic" in str(await shop.run("status"))
        assert warned[0].startswith(f"{NEEDS} DescribeConfigs on the topic {TOPIC}")
        cluster.config = policy("delete")
        await shop.publishes()
    assert shop.rows("select status from seapost.outbox_deliveries") == [("acknowledged",)]
    shop.close()


@pytest.mark.parametrize(
    ("config", "exists", "words"),
    [
        (policy("compact,delete"), True, f"the topic {TOPIC} is compacted"),
        ("TOPIC_AUTHORIZATION_FAILED", True, f"{NEEDS} DescribeConfigs on the topic {TOPIC}, to check that it is not"),
        ("TOPIC_AUTHORIZATION_FAILED", False, f"{NEEDS} DescribeConfigs on the topic {TOPIC}"),
        ("_TIMED_OUT", True, f"cannot check that the topic {TOPIC} is not compacted"),
    ],
)
async def test_a_topic_that_may_be_compacted_is_refused(cluster, config, exists, words):
    """By `doctor` and by publishers. A subscriber need not be allowed to look."""
    cluster.config = config
    if exists:
        cluster.create()
    assert (await verdict(cluster.url)).startswith(f"!{words}")
    result = await published(cluster)
    assert (result.kind, result.reason.startswith(words), result.is_sent) == ("unavailable", True, False)
    assert (await verdict(cluster.url, "billing")).startswith("Kafka" if words.startswith(NEEDS) else f"!{words}")


async def test_doctor_names_the_right_and_the_resource(cluster):
    """Before and after the topic exists."""
    cluster.topic = cluster.config = "UNKNOWN_TOPIC_OR_PART"
    assert {await verdict(cluster.url, role) for role in (None, "billing")} == {
        f"Kafka; the topic {TOPIC} does not exist yet"
    }
    cluster.creation, cluster.group = "TOPIC_AUTHORIZATION_FAILED", "GROUP_AUTHORIZATION_FAILED"
    assert await verdict(cluster.url) == f"!{NEEDS} Create on the topic {TOPIC}"
    assert await verdict(cluster.url, "billing") == f"!{NEEDS} Read on the group {GROUP}"
    cluster.create()
    cluster.topic, cluster.group, cluster.config = allowing("READ"), allowing("DESCRIBE"), policy("delete")
    assert await verdict(cluster.url) == f"!{NEEDS} Write on the topic {TOPIC}"
    assert await verdict(cluster.url, "billing") == f"!{NEEDS} Read on the group {GROUP}"
    cluster.group = allowing("READ")
    assert await verdict(cluster.url, "billing") == f"Kafka; the topic {TOPIC} has 4 partitions"


@pytest.mark.parametrize(
    ("name", "resource"),
    [("GROUP_AUTHORIZATION_FAILED", f"group {GROUP}"), ("TOPIC_AUTHORIZATION_FAILED", f"topic {TOPIC}")],
)
async def test_a_subscribers_refusal_is_no_timeout(cluster, monkeypatch, name, resource):
    """Reading the offsets times out, and the next poll has the cause. A running subscriber meets it in its lag."""

    class Refused(library.Consumer):
        def committed(self, *_, **__):
            raise library.KafkaException(error("_TIMED_OUT"))

        def poll(self, _):
            return SimpleNamespace(error=lambda: error(name))

    cluster.create()
    async with conformance.Stream(lambda _: connect("orders", cluster.url)) as stream:
        with monkeypatch.context() as patch:
            patch.setattr(kafka_subscription, "Consumer", Refused)
            with pytest.raises(BrokerUnavailable, match=f"^{NEEDS} Read on the {resource}$"):
                await stream.publisher.subscribe("billing", "beginning")
        monkeypatch.setattr(kafka_lag, "Consumer", Refused)
        with pytest.raises(BrokerUnavailable, match=f"^{NEEDS} Read on the {resource}$"):
            await (await stream.subscribe("billing")).lag()


@pytest.mark.parametrize(
    ("name", "kind", "words"),
    [
        ("TOPIC_AUTHORIZATION_FAILED", "unavailable", f"{NEEDS} Write on the topic {TOPIC}"),
        ("MSG_SIZE_TOO_LARGE", "too_large", "the topic's max.message.bytes"),
    ],
)
async def test_a_refused_message_names_what_to_change(cluster, monkeypatch, name, kind, words):
    """The refusal comes in its delivery report."""

    class Refused(library.Producer):
        def produce(self, *arguments, on_delivery, **options):
            super().produce(*arguments, on_delivery=lambda _, record: on_delivery(error(name), record), **options)

    monkeypatch.setattr(kafka, "Producer", Refused)
    result = await published(cluster)
    assert (result.kind, words in result.reason, result.is_sent) == (kind, True, False)


async def test_a_message_over_the_clients_limit_names_its_setting(cluster):
    """It never reaches the broker."""
    result = await published(cluster, Message("1", "key", b"x" * 2_000), kafka_message_bytes_max=1_000)
    assert (result.kind, "kafka_message_bytes_max" in result.reason) == ("too_large", True)


@pytest.mark.parametrize(("up", "replicas", "warnings"), [(2, None, 1), (3, None, 0), (2, 2, 0)])
async def test_a_new_topic_with_too_few_replicas_warns(cluster, warned, up, replicas, warnings):
    """Unless the settings ask for that number. `doctor` creates nothing, and a second publisher finds the topic."""
    cluster.up = up
    await verdict(cluster.url, kafka_replicas=replicas)
    assert [type(await published(cluster, kafka_replicas=replicas)) for _ in range(2)] == [Confirmed] * 2
    assert ["has only 2 of 3 replicas" in one for one in warned] == [True] * warnings
