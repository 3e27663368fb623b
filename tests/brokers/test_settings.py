"""Wrong settings, the options of the Kafka client, and the check of `seapost doctor`."""

from concurrent.futures import Future

import pytest

from seapost.errors import InvalidSetting
from seapost.runtime.workers.transports import open_broker
from seapost.transport.brokers.interface import BrokerUnavailable
from seapost.transport.brokers.settings import BrokerSettings
from tests.brokers.conformance import Stream, numbered, read, until_lag
from tests.brokers.servers import MockKafka
from tests.kit import commands
from tests.kit.broker import servers
from tests.kit.tls import self_signed

confluent_kafka = pytest.importorskip("confluent_kafka", reason="the kafka extra is not installed")
pytest.importorskip("aio_pika", reason="the rabbitmq extra is not installed")

from seapost.transport.brokers import kafka, kafka_options, kafka_subscription  # noqa: E402 - needs the extra


def connect(stream, url, **settings):
    """Open a broker, which does not connect yet."""
    return open_broker(stream, url, BrokerSettings(**settings), ca_file=None, section="subscriptions.orders")


def test_wrong_settings_name_the_field_and_no_secret():
    """They are refused before anything connects."""
    cases = [
        ("https://ada:hunter2@host", {}, "url"),
        ("nats://host", {"kafka_partitions": 3}, "kafka_partitions"),
        ("nats://host", {"nats_mode": "cloudevents"}, "nats_mode"),
        ("amqp://ada:hunter2@host:port", {}, "url"),
        ("amqp://ada:hunter2@", {}, "url"),
        ("amqps://host?no_verify_ssl=1", {}, "url"),
        ("amqps://host,amqp://other", {}, "url"),
        ("amqp://host", {"amqp_certificate_file": "client.pem"}, "url"),
        ("amqp://ada:hunter2@host", {"amqp_user": "ada", "amqp_password": "hunter2"}, "url"),
        ("amqp://host", {"amqp_password": "hunter2"}, "amqp_user"),
        ("amqps://host", {"amqp_key_file": "client.key"}, "amqp_certificate_file"),
        ("kafka://ada:hunter2@host", {}, "url"),
        ("kafka://host:99999", {}, "url"),
        ("kafka://host,kafkas://other", {}, "url"),
        ("kafka://host", {"kafka_password": "hunter2"}, "kafka_user"),
        ("kafka://host", {"kafka_options": ["hunter2"]}, "kafka_options"),
        ("kafka://host", {"kafka_options": ["acks=hunter2"]}, "kafka_options"),
        ("kafkas://host", {"kafka_certificate_file": "absent.pem"}, "kafka_certificate_file"),
    ]
    for url, settings, field in cases:
        with pytest.raises(InvalidSetting, match=rf"^subscriptions\.orders\.{field}: ") as raised:
            connect("orders", url, **settings)
        assert "hunter2" not in str(raised.value)


def test_the_kafka_client_accepts_tls_and_sasl(tmp_path):
    """The client loads the files and supports each mechanism. It is given no server, since the mock has neither."""
    pem = self_signed(tmp_path, "client")
    for mechanism in ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"):
        login = {"kafka_user": "ada", "kafka_password": "hunter2", "kafka_sasl_mechanism": mechanism}
        settings = BrokerSettings(kafka_certificate_file=pem, **login)
        options = kafka_options.client_options("kafkas://one,two:9093", settings, pem)
        assert options.pop("bootstrap.servers") == "one:9092,two:9093"
        assert (options["security.protocol"], options["sasl.mechanism"]) == ("sasl_ssl", mechanism)
        assert options["ssl.ca.location"] == options["ssl.key.location"] == str(pem)
        confluent_kafka.Producer(options)


async def test_only_a_publisher_creates_the_kafka_topic(monkeypatch):
    """The mock takes no admin requests, so this records the request and creates the topic in the mock's own way."""
    cluster, requests = MockKafka(), []

    class Admin(kafka.AdminClient):
        def create_topics(self, topics, **_):
            (topic,), created = topics, Future()
            requests.append((topic.num_partitions, topic.replication_factor, topic.config["min.insync.replicas"]))
            assert topic.config["cleanup.policy"] == "delete"
            created.set_result(cluster.create(topic.topic))
            return {topic.topic: created}

    monkeypatch.setattr(kafka, "AdminClient", Admin)
    async with Stream(lambda name, **more: connect(name, f"kafka://127.0.0.1:{cluster.port}", **more)) as stream:
        subscription = await stream.subscribe()
        assert (await subscription.fetch(1, 0), await subscription.lag()) == ([], 0)
        assert "does not exist yet" in await stream.publisher.check()
        with pytest.raises(BrokerUnavailable, match="kafka_provision is off"):
            await stream.broker(kafka_provision=False).check()
        assert requests == []
        await stream.publish(numbered(range(3)))
        await until_lag(subscription, 3)
    async with Stream(lambda name: connect(name, f"kafka://127.0.0.1:{cluster.port}", kafka_replicas=2)) as stream:
        await stream.publish(numbered([1]))
    assert requests == [(12, 3, "2"), (12, 2, "1")]
    cluster.stop()


def test_own_kafka_options_override_the_defaults():
    """Values may contain = and spaces."""
    settings = BrokerSettings(kafka_options=["security.protocol=sasl_ssl", "sasl.oauthbearer.config=a=b c=d"])
    options = kafka_options.client_options("kafka://one", settings, None)
    assert (options["security.protocol"], options["sasl.oauthbearer.config"]) == ("sasl_ssl", "a=b c=d")


@pytest.mark.parametrize(("own", "protocol"), [([], "classic"), (["group.protocol=consumer"], "consumer")])
async def test_kafkas_group_protocol_is_classic_unless_chosen(monkeypatch, own, protocol):
    """The client refuses the classic protocol's timeouts under the other one."""
    if own and confluent_kafka.libversion()[1] < 0x020C0000:
        pytest.skip("the consumer protocol needs librdkafka 2.12")

    def consumer(options):
        used.add(options.get("group.protocol"))
        return confluent_kafka.Consumer(options)

    cluster, used = MockKafka(), set()
    monkeypatch.setattr(kafka_subscription, "Consumer", consumer)
    async with Stream(lambda name: connect(name, f"kafka://127.0.0.1:{cluster.port}", kafka_options=own)) as stream:
        cluster.create(f"seapost.{stream.name}")
        await stream.publish(numbered([1]))
        await read(await stream.subscribe(), [1])
    cluster.stop()
    assert used == {protocol}


@pytest.mark.scenario
def test_doctor_checks_every_broker(database, tmp_path):
    """A stream that will be created is fine. One that will not be is a defect, and so is a wrong setting."""
    with servers(tmp_path / "nats") as server:
        (tmp_path / "seapost.toml").write_text(f"""
            [destinations.billing]
            url = "{server.url}"
            [destinations.feed]
            url = "{server.url}"
            stream = "orders"
            nats_provision = false
            [subscriptions.payments]
            url = "kafka://ada:hunter2@host"
            subscriber = "shop"
            public_key_files = ["producer.pub"]
        """)
        arguments = ("doctor", "--json", "--no-audit", "--dsn", database.dsn)
        checked = commands.seapost(*arguments, folder=tmp_path)
        skipped = commands.seapost(*arguments, "--no-brokers", folder=tmp_path)
    defects = [
        {one["subject"]: one["text"] for one in run.document["findings"] if "broker" in one["text"]}
        for run in (checked, skipped)
    ]
    assert (checked.code, list(checked.document["brokers"]), defects[1]) == (7, ["destinations.billing"], {})
    assert list(defects[0]) == ["destinations.feed", "subscriptions.payments"]
    assert "seapost_orders_stream is missing" in defects[0]["destinations.feed"]
    assert "hunter2" not in checked.stdout + checked.stderr
    assert not list(server.storage(0).glob("jetstream/*/streams/*"))
