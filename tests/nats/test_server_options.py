"""An account's `max_payload`, JetStream domains, TLS before the server's INFO, and habits of newer servers."""

import asyncio
import ssl
from contextlib import aclosing, suppress
from dataclasses import replace

import pytest
from nats.aio.msg import Msg
from nats.aio.subscription import Subscription

from seapost.harness.scratch import free_port
from seapost.model import Acknowledged, ErrorCode
from seapost.transport.brokers.interface import BrokerUnavailable
from seapost.transport.brokers.schemes import broker_of
from seapost.transport.brokers.settings import BrokerSettings
from seapost.transport.nats import connection
from seapost.transport.nats.address import Address
from tests.brokers.conformance import Stream, numbered, numbers, read, until_lag
from tests.kit.broker import APPLIED, Deployment, Recorder, server_version, servers
from tests.kit.consumer import claim
from tests.kit.eventually import eventually_async
from tests.kit.tls import self_signed

pytestmark = pytest.mark.req("BRK-07")

ACCOUNT = """
authorization { timeout: 20 }
accounts { shop { jetstream: enabled, limits { max_payload: 16384 }, users [{ user: ada, password: secret }] } }
"""
LOGIN = {"nats_user": "ada", "nats_password": "secret"}


async def test_first_message_respects_the_account_limit(tmp_path):
    """A large event is split for a consumer, and fails alone as a CloudEvent. The server drops no connection."""
    large, small = claim(do="x" * 100_000), claim()
    publishable = [replace(one, member=replace(one.member, receipt_type="PublishReceipt")) for one in (large, small)]
    with servers(tmp_path, config=ACCOUNT) as server:
        deployment = Deployment(tmp_path, server.url, **LOGIN)
        async with deployment.connected(Recorder()) as transport:
            assert await transport.deliver([large], timeout_seconds=30) == [APPLIED]
        async with deployment.transport(nats_mode="cloudevents") as transport:
            refused, published = await transport.deliver(publishable, timeout_seconds=30)
    assert (refused.code, type(published)) == (ErrorCode.EVENT_TOO_LARGE, Acknowledged)
    assert "maximum payload" not in (tmp_path / "0.log").read_text().lower()


async def test_a_raised_limit_is_noticed(tmp_path, monkeypatch):
    """The limit is read again after a reconnect."""
    monkeypatch.setattr(connection, "RETRY_SECONDS", 0.02)
    with servers(tmp_path, config=ACCOUNT) as server:
        async with aclosing(connection.Connection(Address.of("billing", server.url, BrokerSettings(**LOGIN)))) as link:
            await link.opened()
            assert link.max_payload == 16_384
            server.kill()
            config = tmp_path / "0.conf"
            config.write_text(config.read_text().replace("16384", "32768"))
            server.start()
            await eventually_async(lambda: link.max_payload == 32_768)


async def test_tls_first(tmp_path):
    """A proxy that ends TLS expects the handshake first, as a server with `handshake_first` does."""
    pem, context = self_signed(tmp_path, "127.0.0.1"), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pem)

    async def pump(reader, writer):
        with suppress(OSError):
            while data := await reader.read(65_536):
                writer.write(data)
        writer.transport.abort()

    async def relay(near_reader, near_writer):
        relays.append(asyncio.current_task())
        far_reader, far_writer = await asyncio.open_connection(*server.url.removeprefix("nats://").split(":"))
        await asyncio.gather(pump(near_reader, far_writer), pump(far_reader, near_writer))

    relays = []
    with servers(tmp_path, config=ACCOUNT) as server:
        async with await asyncio.start_server(relay, "127.0.0.1", 0, ssl=context) as proxy:
            url = f"nats://127.0.0.1:{proxy.sockets[0].getsockname()[1]}"
            deployment = Deployment(tmp_path, url, nats_tls_first=True, ca_file=pem, **LOGIN)
            async with deployment.connected(Recorder()) as transport:
                assert await transport.deliver([claim(do="x" * 100_000)], timeout_seconds=30) == [APPLIED]
            server.kill()
            await asyncio.gather(*relays)


async def test_tls_first_at_the_server(tmp_path):
    """With `handshake_first`, the server sends nothing before the handshake."""
    if server_version() < (2, 11):
        pytest.skip("this test of handshake_first needs nats-server 2.11 or later")
    pem = self_signed(tmp_path, "127.0.0.1")
    tls = f'tls {{ cert_file: "{pem}", key_file: "{pem}", handshake_first: true, timeout: 20 }}'
    with servers(tmp_path, config=ACCOUNT + tls) as server:
        deployment = Deployment(tmp_path, server.url, nats_tls_first=True, ca_file=pem, **LOGIN)
        async with deployment.connected(Recorder()) as transport:
            assert await transport.deliver([claim(do="x" * 100_000)], timeout_seconds=30) == [APPLIED]


async def test_a_status_that_overtakes_its_messages(tmp_path, monkeypatch):
    """A cluster of 2.15 servers can report a completed pull before it sends the messages."""
    early, next_msg = [Msg(None, headers={"Status": "409", "Nats-Pending-Messages": "0"})], Subscription.next_msg

    async def status_first(inbox, seconds):
        return early.pop() if early else await next_msg(inbox, seconds)

    with servers(tmp_path) as server:
        async with Stream(lambda name: broker_of(name, server.url, BrokerSettings())) as stream:
            await stream.publish(numbered(range(3)))
            subscription = await stream.subscribe()
            await until_lag(subscription, 3)
            monkeypatch.setattr(Subscription, "next_msg", status_first)
            assert numbers(one.message for one in await subscription.fetch(3, 0)) == {0, 1, 2}


async def test_domain_behind_a_leaf_node(tmp_path):
    """The client's own server has another domain, and stores nothing."""
    port = free_port()
    hub = servers(tmp_path / "hub", config=f'leafnodes {{ listen: "127.0.0.1:{port}" }}')
    leaf = servers(tmp_path / "leaf", config=f'leafnodes {{ remotes: [{{ url: "nats://127.0.0.1:{port}" }}] }}')
    for name in ("hub", "leaf"):
        config = tmp_path / name / "0.conf"
        text = config.read_text().replace("jetstream {", f"jetstream {{ domain: {name},")
        config.write_text(text.replace('server_name: "0"', f"server_name: {name}"))

    def connect(stream, domain="hub"):
        return broker_of(stream, leaf.url, BrokerSettings(nats_domain=domain))

    with hub, leaf:
        async with Stream(connect) as stream:
            await stream.publish(numbered(range(3)))
            assert numbers(await read(await stream.subscribe(), range(3))) == {0, 1, 2}
            with pytest.raises(BrokerUnavailable, match="JetStream is not enabled"):
                await stream.broker(domain="elsewhere").check()
        async with Deployment(tmp_path, leaf.url, nats_domain="hub").connected(Recorder()) as transport:
            assert await transport.deliver([claim()], timeout_seconds=30) == [APPLIED]
    assert [len(list(one.storage(0).glob("jetstream/*/streams/*"))) for one in (hub, leaf)] == [2, 0]
