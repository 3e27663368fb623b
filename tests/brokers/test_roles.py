"""`seapost doctor` tries what a publisher or subscriber will do, and changes nothing."""

import json
from functools import partial

import nats
import pytest
from nats.js.api import AckPolicy

from seapost.runtime import load_settings
from seapost.runtime.workers.transports import check_brokers
from seapost.transport.brokers.interface import BrokerUnavailable
from tests.brokers.conformance import Stream, numbered, read
from tests.brokers.servers import rabbitmq, rabbitmqctl
from tests.brokers.test_conformance import connect
from tests.kit.broker import servers
from tests.kit.eventually import eventually_async
from tests.nats.permissions import documented_permissions

pytestmark = pytest.mark.req("BRK-07")

STREAM = "seapost_orders_stream"


async def verdict(url, subscriber=None, **settings):
    """What the check says of the stream `orders`; a refusal starts with "!"."""
    async with Stream(lambda _: connect("orders", url, **settings)) as stream:
        try:
            return await stream.publisher.check(subscriber)
        except BrokerUnavailable as error:
            return f"!{error}"


async def test_nats_names_each_missing_permission(tmp_path):
    """The guide's permissions pass. The settings decide which role is tried."""
    missing = {
        ("orders", "seapost.orders.stream"): "seapost.orders.stream",
        ("orders", "$JS.API.STREAM.CREATE"): f"$JS.API.STREAM.CREATE.{STREAM}",
        ("billing", "$JS.API.CONSUMER.DURABLE"): f"$JS.API.CONSUMER.DURABLE.CREATE.{STREAM}.billing",
        ("billing", "$JS.API.CONSUMER.MSG"): f"$JS.API.CONSUMER.MSG.NEXT.{STREAM}.billing",
        ("billing", "$JS.ACK"): f"$JS.ACK.{STREAM}.billing.1.0.0.0.0",
    }
    users = []
    for number, (role, lacking) in enumerate([*missing, ("orders", "none"), ("billing", "none")]):
        allowed = documented_permissions(role, "stream")
        allowed["publish"] = [one for one in allowed["publish"] if not one.startswith(lacking)]
        users.append({"user": f"u{number}", "password": "secret", "permissions": allowed})
    with servers(tmp_path, config=f"authorization {json.dumps({'users': users, 'timeout': 20}, indent=1)}") as server:
        *urls, publisher, subscriber = [server.url.replace("//", f"//{user['user']}:secret@") for user in users]
        for url, ((role, _), subject) in zip(urls, missing.items(), strict=True):
            assert await verdict(url, None if role == "orders" else role) == f"!the user may not publish to {subject}"
        given = {
            "destinations": {"feed": {"url": publisher, "stream": "orders"}},
            "subscriptions": {"orders": {"url": subscriber, "subscriber": "billing", "public_key_files": ["key"]}},
        }
        assert [one.is_usable for one in await check_brokers(load_settings(given, environment={}))] == [True, True]
        assert not list(server.storage(0).glob("jetstream/*/streams/*"))


async def test_nats_names_unusable_objects_and_keeps_the_messages(tmp_path):
    """Each was made in advance. A check neither stores, takes nor acknowledges a message."""
    with servers(tmp_path) as server:
        async with await nats.connect(server.url) as client:
            jetstream = client.jetstream(timeout=20)
            await jetstream.add_stream(name=STREAM, subjects=["seapost.orders.stream.>"], max_consumers=4)
            assert "does not take the subject" in await verdict(server.url)
            await jetstream.update_stream(name=STREAM, subjects=["seapost.*.>"], max_consumers=4)
            await jetstream.publish("seapost.orders.stream", b"one")
            assert "missing, and nats_provision is off" in await verdict(server.url, "new", nats_provision=False)
            faults = {"ack_policy": AckPolicy.ALL, "max_deliver": 5, "deliver_subject": "pushed"}
            for (name, value), words in zip(faults.items(), ("explicit", "max_deliver", "pull"), strict=True):
                await jetstream.add_consumer(STREAM, durable_name=name, **{name: value})
                assert (await verdict(server.url, name)).startswith(f"!the consumer {name} must")
                assert words in await verdict(server.url, name)
            await jetstream.add_consumer(STREAM, durable_name="billing~eu")
            assert "max_consumers of 4" in await verdict(server.url, "new")
            for role in (None, "billing.eu", None):
                assert "has 1 messages" in await verdict(server.url, role)
            assert (await jetstream.consumer_info(STREAM, "billing~eu")).num_pending == 1


async def test_nats_names_the_limits_of_an_account(tmp_path):
    """They would refuse the stream at the first event."""
    account = "accounts { A { jetstream { max_file: 1000000, max_streams: 1 }, users [{user: a, password: b}] } }"
    with servers(tmp_path, config=account) as server:
        url = server.url.replace("//", "//a:b@")
        assert "may store 1000000 bytes" in await verdict(url)
        assert "does not exist yet" in await verdict(url, nats_stream_bytes_max=100_000)
        async with await nats.connect(url) as client:
            await client.jetstream(timeout=20).add_stream(name="other", subjects=["other"])
        assert "max_streams of 1" in await verdict(url, nats_stream_bytes_max=100_000)


@pytest.mark.scenario
async def test_rabbitmq(tmp_path):
    """Each missing permission, before and after the objects exist; a queue made in advance; and an alarm."""
    aio_pika = pytest.importorskip("aio_pika", reason="the rabbitmq extra is not installed")
    lacking = {"configure": ("", ".*", ".*"), "write": (".*", "", ".*"), "read": (".*", ".*", "seapost.orders$")}
    definitions = {
        "users": [{"name": name, "password": "secret", "tags": []} for name in lacking],
        "permissions": [
            {"user": name, "vhost": "/", **dict(zip(lacking, patterns, strict=True))}
            for name, patterns in lacking.items()
        ],
    }
    (tmp_path / "users.json").write_text(json.dumps(definitions))
    with rabbitmq(tmp_path) as (port, _, _):
        rabbitmqctl(tmp_path, "import_definitions", tmp_path / "users.json")
        url = f"amqp://ada:hunter2@127.0.0.1:{port}"
        users = {name: url.replace("ada:hunter2", f"{name}:secret") for name in lacking}

        async def says(words, *arguments):
            return words in await verdict(*arguments)

        async def refused():
            roles = [(name, role) for name in users for role in (None, "billing")]
            return [one for one in roles if not await says("!ACCESS_REFUSED", users[one[0]], one[1])]

        await eventually_async(partial(says, "does not exist yet", users["read"]), deadline_seconds=60)
        assert await refused() == [("read", None)]
        assert (await verdict(url, "billing")).count("does not exist yet") == 2
        async with Stream(lambda _: connect("orders", url)) as stream, await aio_pika.connect(url) as plain:
            subscription = await stream.subscribe("billing")
            assert await refused() == [("read", None)]
            assert await verdict(url) == "RabbitMQ; the exchange seapost.orders exists"
            await stream.publish(numbered([1]))
            assert await says("seapost.orders:billing exists", url, "billing")
            assert [one.id for one in await read(subscription, [1])] == ["1"]
            await (await plain.channel()).declare_queue("seapost.orders:mail", durable=True)
            assert await says("has other arguments", url, "mail")
            rabbitmqctl(tmp_path, "set_vm_memory_high_watermark", "0.00001")
            await eventually_async(partial(says, "!the server has a memory or disk alarm", url), deadline_seconds=60)
            (result,) = await stream.publisher.publish(numbered([2]), timeout_seconds=3)
            assert (result.kind, "alarm" in result.reason, result.is_sent) == ("full", True, True)
