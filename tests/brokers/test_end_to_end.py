"""From an append to a handler, through each broker at its shipped settings."""

from contextlib import AsyncExitStack, contextmanager

import pytest

from tests.brokers import servers
from tests.kit import broker as nats_kit
from tests.kit.eventually import eventually_async
from tests.kit.streams import Stream


@contextmanager
def nats(folder):
    """A private server."""
    with nats_kit.servers(folder / "nats") as server:
        yield server.url


@contextmanager
def rabbitmq(folder):
    """A private node."""
    pytest.importorskip("aio_pika", reason="the rabbitmq extra is not installed")
    with servers.rabbitmq(folder) as (port, _, _):
        yield f"amqp://ada:hunter2@127.0.0.1:{port}"


@contextmanager
def kafka(_folder):
    """The mock cluster."""
    cluster = servers.MockKafka()
    cluster.create("seapost.orders")
    yield f"kafka://127.0.0.1:{cluster.port}"
    cluster.stop()


@pytest.mark.scenario
@pytest.mark.req("STR-01", "STR-02", "STR-03")
@pytest.mark.parametrize("broker", [nats, rabbitmq, kafka])
async def test_a_subscriber_applies_each_key_in_order_once(database_server, tmp_path, broker):
    """Signatures and manifests survive each broker's headers, and a republication changes nothing."""
    with broker(tmp_path) as url:
        stream = Stream(database_server, tmp_path, url)
        shop, books = await stream.producer(), await stream.subscriber(gap_seconds=30)
        async with shop.worker(), books.worker():
            await eventually_async(lambda: books.status().get("producers"), deadline_seconds=60)
            for key in ("Zürich", "b", "c"):
                shop.append(key, 1, 2, 3, 4)
            await books.applies(12)
            assert (await shop.run("stream republish out --case OPS-1 --yes"))[0] == 0
            await shop.publishes()
            for key in ("Zürich", "b", "c"):  # behind the republished ones
                shop.append(key, 5)
            await books.applies(15)
            await books.reaches(state="ok", held=0, rejected=0)
        assert [books.applied(key) for key in ("Zürich", "b", "c")] == [[1, 2, 3, 4, 5]] * 3
        for service in stream.services:
            service.close()


@pytest.mark.scenario
@pytest.mark.req("STR-04")
@pytest.mark.parametrize("broker", [nats, rabbitmq, kafka])
async def test_a_restore_of_both_sides_is_repaired_or_reported(database_server, tmp_path, broker):
    """The lost events were acknowledged. Only RabbitMQ has deleted them."""

    async def takes(step):
        async with books.worker():
            await eventually_async(lambda: books.status().get("lag") is not None, deadline_seconds=60)
            async with shop.worker():
                for key in ("Zürich", "b", "c"):
                    shop.append(key, step)
                await eventually_async(lambda: len(books.applied()) == 3 * step, deadline_seconds=60)
                await shop.publishes()
            await books.reaches(lag=0, state="ok")

    with broker(tmp_path) as url:
        stream = Stream(database_server, tmp_path, url)
        shop, books = await stream.producer(), await stream.subscriber(gap_seconds=30)
        await takes(1)
        backups = shop.back_up(), books.back_up()
        await takes(2)
        shop.restore(backups[0])
        books.restore(backups[1])
        async with shop.worker(), books.worker():
            if broker is rabbitmq:
                await eventually_async(lambda: books.rows("select from seapost.stream_position where heard_at < now()"))
                assert books.status()["state"] == "restored"
                await books.run((await books.advice())[0])
            await eventually_async(lambda: books.status()["state"] == "ok", deadline_seconds=60)
            await books.publishes()
        assert sorted(books.applied()) == [1, 1, 1] + [2, 2, 2] * (broker is not rabbitmq)
        for service in stream.services:
            service.close()


@pytest.mark.scenario
@pytest.mark.req("STR-02")
async def test_a_kafka_subscriber_outlasts_a_long_rebalance(database_server, tmp_path):
    """A second process joins. The mock's rebalance lasts about a session timeout, which is longer than a call's."""
    with kafka(tmp_path) as url:
        stream = Stream(database_server, tmp_path, url)
        shop, books = await stream.producer(), await stream.subscriber(gap_seconds=30)
        async with books.worker(), AsyncExitStack() as publishing:
            await publishing.enter_async_context(shop.worker())
            await eventually_async(lambda: books.status().get("producers"), deadline_seconds=60)
            async with books.worker():
                for number in range(20):
                    shop.append(f"key-{number}", 1)
                await eventually_async(lambda: all(books.applied(f"key-{n}") for n in range(20)), deadline_seconds=60)
                await publishing.aclose()  # its heartbeats come faster than a measurement
                await eventually_async(lambda: books.status()["lag"] == 0, deadline_seconds=60)
        for service in stream.services:
            service.close()
