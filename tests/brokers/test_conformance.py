"""Every broker passes the same checks. Each has one test, so that its server starts once."""

import asyncio
import os
from functools import cache, partial
from importlib import import_module

import pytest
from cloudevents.core.bindings import http, kafka, rabbitmq
from cloudevents.core.formats.json import JSONFormat

from seapost.runtime.workers.transports import open_broker
from seapost.transport.brokers import jetstream
from seapost.transport.brokers.interface import BrokerUnavailable, Confirmed, Message
from seapost.transport.brokers.settings import BrokerSettings
from seapost.transport.nats import streams
from tests.brokers import servers
from tests.brokers.conformance import HEADERS, Stream, conforms, numbered, read, survives_a_wipe
from tests.kit import broker as nats_kit
from tests.kit.eventually import eventually_async
from tests.kit.memory_broker import MemoryBroker
from tests.kit.proxy import Proxy

EVENT = Message("id 1", "Zürich 1", b'{"total":1}', HEADERS | {"ce-subject": "100% 東京"})


def connect(stream, url, ca_file=None, **settings):
    """Open a broker as the runtime does."""
    return open_broker(stream, url, BrokerSettings(**settings), ca_file=ca_file, section="test")


def assert_is_the_event(event):
    """The CloudEvents SDK has read `EVENT`."""
    found = (event.get_id(), event.get_source(), event.get_type(), event.get_subject(), event.get_data())
    assert found == ("id 1", "/shop", "order.placed", "100% 東京", {"total": 1})
    assert (event.get_extension("partitionkey"), event.get_datacontenttype()) == ("Zürich 1", "application/json")


async def test_memory():
    """The broker of the other tests behaves like the real ones."""
    broker = cache(lambda _: MemoryBroker(servers.BYTES_MAX))
    await conforms(partial(Stream, broker))


@pytest.mark.scenario
async def test_nats(tmp_path, monkeypatch):
    """A cluster of three nodes, which is wiped and then loses one of them."""
    monkeypatch.setattr(jetstream, "ACK_WAIT_SECONDS", 3)
    with nats_kit.servers(tmp_path, 3, f"max_payload: {servers.BYTES_MAX}") as cluster:
        new_stream = partial(Stream, partial(connect, url=cluster.url))

        async def others_read_cloudevents(stream):
            """The SDK has no binding for NATS, which differs from that for HTTP in the content type."""
            await stream.publish([EVENT])
            async with nats_kit.Deployment(tmp_path, cluster.url).client() as client:
                name = f"seapost_{stream.name.replace('.', '~')}_stream"
                assert (await client.jetstream().stream_info(name)).config.num_replicas == 3
                raw = await (await client.jetstream().subscribe(name.replace("_", "."), stream=name)).next_msg(20)
            assert raw.headers["ce-datacontenttype"] == "application/json"
            assert_is_the_event(http.from_binary(http.HTTPMessage(raw.headers, raw.data), JSONFormat()))

        await conforms(new_stream, others_read_cloudevents)
        async with new_stream() as stream:
            start = partial(asyncio.to_thread, cluster.start)
            subscription = await survives_a_wipe(stream, partial(asyncio.to_thread, cluster.wipe), start)
            cluster.kill(0)
            await stream.publish(numbered([30]))
            await read(subscription, [30])


async def test_nats_with_limits(tmp_path):
    """A small stream drops only what every subscriber has taken, and the server's consumer limits are followed."""
    server, config = nats_kit.servers(tmp_path), tmp_path / "0.conf"
    limits = "limits { max_ack_pending: 500, max_request_batch: 20 }"
    config.write_text(config.read_text().replace("jetstream {", f"jetstream {{ {limits},"))
    with server as one:
        async with Stream(partial(connect, url=one.url, nats_stream_bytes_max=65_536)) as stream:
            await stream.publish(numbered([0]))
            quick, slow, count = await stream.subscribe("quick"), await stream.subscribe("slow"), 1

            async def publishes():
                # Large, because server 2.9 drops an old message if only the overhead of a new one does not fit.
                message = Message(str(count), "key", b"x" * 2_000, HEADERS)
                return (await stream.publisher.publish([message], timeout_seconds=30))[0]

            while type(result := await publishes()) is Confirmed:
                count += 1
            assert (result.kind, result.is_sent) == ("full", False)
            await eventually_async(partial(_fetches, quick, 20))
            await read(quick, range(count))
            assert (await publishes()).kind == "full"
            await read(slow, range(count))
            for start in range(count, count + 800, 50):
                await stream.publish(numbered(range(start, start + 50)))
                for subscription in (quick, slow):
                    await read(subscription, range(start, start + 50))


async def _fetches(subscription, count):
    return len(await subscription.fetch(50, 0.1)) == count


async def a_queue_made_in_advance_is_read(channel, stream):
    """Its arguments differ from Seapost's."""
    name = f"seapost.{stream.name}"
    queue = await channel.declare_queue(f"{name}:billing.eu", durable=True, arguments={"x-queue-type": "quorum"})
    await queue.bind(await channel.declare_exchange(name, "fanout", durable=True))
    await stream.publish(numbered([1]))
    await read(await stream.subscribe(), [1])


# aio-pika tries to close a connection that never opened, in whichever thread collects it.
@pytest.mark.scenario
@pytest.mark.filterwarnings("ignore:coroutine 'Connection.close' was never awaited")
async def test_rabbitmq(tmp_path, caplog):
    """One node. Its wipe deletes the exchange and the queue while every connection is cut."""
    aio_pika = pytest.importorskip("aio_pika", reason="the rabbitmq extra is not installed")

    async def others_read_cloudevents(stream):
        """Nothing is confirmed before a queue is bound, not even one of several simultaneous copies."""
        copies = await asyncio.gather(*(stream.publisher.publish([EVENT], timeout_seconds=30) for _ in range(5)))
        (result,) = {one for (one,) in copies}
        assert (result.kind, "no subscriber" in result.reason, result.is_sent) == ("unavailable", True, False)
        await stream.subscribe("other")  # with the empty binding key, as in every release
        await stream.publish([EVENT, EVENT])
        arguments = {"x-queue-type": "quorum", "x-delivery-limit": 2**31 - 1}
        queue = await channel.declare_queue(f"seapost.{stream.name}:other", durable=True, arguments=arguments)
        for _ in range(2):
            raw = await queue.get(no_ack=True)
            assert (raw.message_id, raw.routing_key) == ("id 1", "order.placed")
            message = rabbitmq.RabbitMQMessage(raw.headers, raw.content_type, raw.body)
            assert_is_the_event(rabbitmq.from_binary(message, JSONFormat()))

    async def logs_in(stream):
        """TLS verifies the server, a wrong password is explained, and a second server is tried."""
        secure = {"url": f"amqps://127.0.0.1:{tls_port}", "amqp_user": "ada", "amqp_password": "hunter2"}
        assert "does not exist yet" in await stream.broker(ca_file=pem, **secure).check()
        with pytest.raises(BrokerUnavailable, match="certificate verification failed"):
            await stream.broker(**secure).check()
        with pytest.raises(BrokerUnavailable, match="ACCESS_REFUSED"):
            await stream.broker(url=url.replace("hunter2", "hunter2x")).check()
        with Proxy(("127.0.0.1", port)) as down:
            down.is_refusing = True
            assert await stream.broker(url=f"amqp://ada:hunter2@127.0.0.1:{down.port},{url}").check()

    async def a_deleted_queue_is_declared_again(stream):
        """The server cancels the consumer, and the connection stays."""
        subscription = await stream.subscribe()
        await read(subscription, [])
        await channel.queue_delete(f"seapost.{stream.name}:billing.eu")
        await asyncio.gather(read(subscription, [1]), stream.publish(numbered([1])))

    async def wipe():
        proxy.is_refusing = True
        proxy.cut()
        await channel.queue_delete(f"seapost.{stream.name}:billing.eu")
        await channel.exchange_delete(f"seapost.{stream.name}")

    async def start():
        proxy.is_refusing = False

    with servers.rabbitmq(tmp_path) as (port, tls_port, pem), Proxy(("127.0.0.1", port)) as proxy:
        url = f"amqp://ada:hunter2@127.0.0.1:{proxy.port}"
        new_stream = partial(Stream, partial(connect, url=url))
        async with await aio_pika.connect(f"amqp://ada:hunter2@127.0.0.1:{port}") as plain:
            channel = await plain.channel()
            await conforms(new_stream, others_read_cloudevents, logs_in, a_deleted_queue_is_declared_again)
            async with new_stream() as stream:
                await a_queue_made_in_advance_is_read(channel, stream)
            async with new_stream() as stream:
                await survives_a_wipe(stream, wipe, start)
    assert "hunter2" not in caplog.text


@pytest.mark.scenario
async def test_kafka(monkeypatch):
    """The mock cluster, or the real one whose URL is in `SEAPOST_TEST_KAFKA`, which is not wiped."""
    library = pytest.importorskip("confluent_kafka", reason="the kafka extra is not installed")

    async def others_read_cloudevents(stream):
        """The message's key is the record's."""
        await stream.publish([EVENT])
        topic = f"seapost.{stream.name}"
        options = {"bootstrap.servers": url.replace("kafka://", ""), "group.id": topic, "log_level": 0}
        consumer = library.Consumer(options)
        consumer.assign([library.TopicPartition(topic, partition, 0) for partition in range(4)])
        raw = await eventually_async(partial(consumer.poll, 0))
        consumer.close()
        assert raw.key().decode() == "Zürich 1"
        message = kafka.KafkaMessage(dict(raw.headers()), raw.key(), raw.value())
        assert_is_the_event(kafka.from_binary(message, JSONFormat()))

    async def a_new_cluster_takes_over(_):
        """It has the same bootstrap address, and nothing else."""
        clusters = [servers.MockKafka()]

        async def start():
            clusters.append(servers.MockKafka())
            clusters[-1].create(f"seapost.{stream.name}")
            monkeypatch.setattr(proxy, "_target", ("127.0.0.1", clusters[-1].port))

        with Proxy(("127.0.0.1", clusters[0].port)) as proxy:
            async with Stream(partial(connect, url=f"kafka://127.0.0.1:{proxy.port}")) as stream:
                clusters[0].create(f"seapost.{stream.name}")
                await survives_a_wipe(stream, partial(asyncio.to_thread, clusters[0].stop), start)
        clusters[-1].stop()

    def on_mock(stream):
        cluster.create(f"seapost.{stream}")
        return connect(stream, url, kafka_message_bytes_max=servers.BYTES_MAX)

    if url := os.environ.get("SEAPOST_TEST_KAFKA"):
        real = partial(connect, url=url, kafka_partitions=4, kafka_message_bytes_max=servers.BYTES_MAX)
        await conforms(partial(Stream, real), others_read_cloudevents)
        return
    module = import_module("seapost.transport.brokers.kafka_subscription")
    monkeypatch.setattr(module, "Consumer", servers.consumer_that_finds_times())
    monkeypatch.setitem(module.CLASSIC, "session.timeout.ms", 4_000)  # the mock's rebalances take as long
    monkeypatch.setitem(module.CLASSIC, "heartbeat.interval.ms", 200)
    cluster = servers.MockKafka()
    url = f"kafka://127.0.0.1:{cluster.port}"
    await conforms(partial(Stream, on_mock), others_read_cloudevents, a_new_cluster_takes_over)
    cluster.stop()


async def test_nats_says_that_an_unacknowledged_message_has_left(tmp_path, monkeypatch):
    """The stream has stored it."""

    async def lose(*arguments):
        await publish(*arguments)
        raise TimeoutError

    publish = streams.Stream.publish
    with nats_kit.servers(tmp_path) as server:
        async with Stream(partial(connect, url=server.url)) as stream:
            await stream.publish(numbered([1]))
            monkeypatch.setattr(streams.Stream, "publish", lose)
            (result,) = await stream.publisher.publish(numbered([2]), timeout_seconds=10)
    assert (result.kind, result.is_sent) == ("unavailable", True)
