"""The asynchronous clients keep their whole pool wherever a call is cancelled."""

import ssl

import httpx2
import pytest

from orbit.sdk import AsyncManagementClient, clients
from orbit.sdk.requests import client_options, get
from tests.kit.cancelling import cancel_at_each_await
from tests.kit.gathering import gathering
from tests.kit.tls import self_signed


@pytest.mark.parametrize("closes", [True, False])
async def test_a_cancelled_call_leaks_nothing(monkeypatch, tmp_path, closes):
    """Over TLS, on new connections and on reused ones."""
    limits = {"limits": httpx2.Limits(max_connections=2)}
    monkeypatch.setattr(clients, "client_options", lambda *arguments: client_options(*arguments) | limits)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(ca := self_signed(tmp_path, "127.0.0.1"))

    def call():
        return client.send(get("/", dict))

    async def full_capacity():
        assert await server.together(2, call) == [{}, {}]

    async with gathering(lambda _: b"{}", tls=tls, closes=closes) as server:
        async with AsyncManagementClient(server.url, "token", ca=ca, max_retries=0) as client:
            assert await cancel_at_each_await(call, full_capacity)
        await server.closed()
