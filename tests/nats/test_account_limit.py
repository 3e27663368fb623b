"""An account whose `max_payload` is lower than the server's."""

from contextlib import aclosing
from dataclasses import replace

import pytest

from seapost.model import Acknowledged, ErrorCode
from seapost.transport.nats import connection
from seapost.transport.nats.address import Address
from seapost.transport.nats.settings import NatsSettings
from tests.kit.broker import APPLIED, Deployment, Recorder, servers
from tests.kit.consumer import claim
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("BRK-07")

ACCOUNT = """
authorization { timeout: 20 }
accounts { shop { jetstream: enabled, limits { max_payload: 16384 }, users [{ user: ada, password: secret }] } }
"""
LOGIN = {"nats_user": "ada", "nats_password": "secret"}


async def test_first_message_respects_the_limit(tmp_path):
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


async def test_limit_holds_during_a_reconnect_and_can_be_raised(tmp_path, monkeypatch):
    """The server's own limit, which it announces first, is never used in between."""
    monkeypatch.setattr(connection, "RETRY_SECONDS", 0.02)
    limits, flush = [], connection.Client.flush

    async def recording_flush(client, *arguments):
        limits.append(link.max_payload)
        await flush(client, *arguments)

    with servers(tmp_path, config=ACCOUNT) as server:
        async with aclosing(connection.Connection(Address.of("billing", server.url, NatsSettings(**LOGIN)))) as link:
            await link.opened()
            assert link.max_payload == 16_384
            monkeypatch.setattr(connection.Client, "flush", recording_flush)  # the last step of a reconnect
            server.kill()
            config = tmp_path / "0.conf"
            config.write_text(config.read_text().replace("16384", "32768"))
            server.start()
            await eventually_async(lambda: link.max_payload == 32_768)
            assert set(limits) == {16_384}
