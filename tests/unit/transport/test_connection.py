"""The HTTP client of the HTTP and webhook transports."""

import asyncio
import json
import socket
import ssl
import threading
from dataclasses import replace

import pytest
import uvloop

from seapost.model.errors import AddressRefused
from seapost.model.outcome import Acknowledged
from seapost.transport import HttpTransport
from seapost.transport.address import AddressPolicy
from seapost.transport.causes import network_cause
from seapost.transport.connection import CheckedClient
from seapost.transport.connector import CheckedResolver
from seapost.transport.exchange import Post, Unreachable
from seapost.transport.http import HttpLimits
from seapost.transport.webhook import WebhookTransport
from tests.kit.cancelling import cancel_at_each_await
from tests.kit.consumer import claim
from tests.kit.contracts import claim as plain_claim
from tests.kit.eventually import eventually_async
from tests.kit.gathering import gathering
from tests.kit.serving import always, peer, read_request, response
from tests.kit.tls import self_signed
from tests.kit.webhooks import NEW

LOOPBACK = AddressPolicy.allowing("127.0.0.1", "::1")
HOOK = replace(PLAIN := plain_claim(), member=replace(PLAIN.member, receipt_type="WebhookReceipt"))


def acknowledging(body):
    """A receiver's answer to a batch; a webhook ignores it."""
    deliveries = json.loads(body).get("deliveries", [])
    results = [
        {"eventId": one["eventId"], "outcome": "acknowledged", "receipt": "{}", "ack": "{}"} for one in deliveries
    ]
    return json.dumps({"protocol": "seapost.delivery.v1", "results": results}).encode()


def contexts(folder, name="127.0.0.1"):
    """A server's TLS context, and that of a client which trusts it."""
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(path := self_signed(folder, name))
    return server, ssl.create_default_context(cafile=path)


async def fetch(client, url, seconds=20, body=b"{}"):
    """The status of one request."""
    async with asyncio.timeout(seconds), client.send(Post(url, {}, body, seconds)) as answer:
        await answer.read(1_000)
        return answer.status


async def _cancel_everywhere(kind, route, folder):
    served, trusting = contexts(folder)
    async with gathering(acknowledging, tls=served if route == "tls" else None, tunnel=served) as server:
        url = server.url.replace("http:", "https:") if route == "tunnel" else server.url
        options = {"policy": LOOPBACK, "ssl_context": trusting, "proxy": server.url if route == "tunnel" else None}
        transport = None

        async def deliver():
            (outcome,) = await transport.deliver([claim() if kind == "http" else HOOK], timeout_seconds=30)
            assert isinstance(outcome, Acknowledged)

        async def anew():
            nonlocal transport
            if transport is not None:
                await transport.aclose()
            await server.closed()
            if kind == "http":
                transport = HttpTransport(url, limits=HttpLimits(connections_max=2), **options)
            else:
                transport = WebhookTransport(url, secrets=[NEW], concurrency=2, **options)

        async def full_capacity():
            await server.together(2, deliver)
            await server.closed(left=2)

        assert await cancel_at_each_await(deliver, full_capacity, before=anew)
        assert await cancel_at_each_await(deliver, full_capacity)
        await transport.aclose()
        await server.closed()


@pytest.mark.parametrize("run", [uvloop.run, asyncio.run], ids=["uvloop", "asyncio"])
@pytest.mark.parametrize("route", ["plain", "tls", "tunnel"])
@pytest.mark.parametrize("kind", ["http", "webhook"])
def test_cancellation_leaks_nothing(kind, route, run, tmp_path, monkeypatch):
    """On a new or a reused connection, a cancelled delivery costs neither a slot nor a socket.

    No socket object keeps a descriptor, which it would close when it is collected, whoever has that number by then.
    """
    sockets, new_socket = [], CheckedResolver.new_socket
    monkeypatch.setattr(CheckedResolver, "new_socket", lambda *given: sockets.append(new_socket(*given)) or sockets[-1])
    run(_cancel_everywhere(kind, route, tmp_path))
    assert {one.detach() for one in sockets} == {-1}


async def test_connections_open_on_demand_and_few_stay():
    """Two hundred slow calls run at once. Afterwards, only the idle limit stays open, and is reused."""
    async with gathering(acknowledging) as server, HttpTransport(server.url, policy=LOOPBACK) as transport:
        for count in (200, 32):
            await server.together(count, lambda: transport.deliver([claim()], timeout_seconds=60))
            await server.closed(left=32)
        assert server.accepted == 200


async def test_an_idle_client_has_no_socket_or_thread(monkeypatch):
    """Both go without a further request."""
    monkeypatch.setattr("seapost.transport.connector.KEEPALIVE_SECONDS", 0.05)
    threads = set(threading.enumerate())
    async with gathering(acknowledging) as server:
        client = CheckedClient(url := server.url.replace("127.0.0.1", "localhost"), LOOPBACK, idle_max=1)
        assert await fetch(client, url) == 200
        await server.closed()
        await eventually_async(lambda: set(threading.enumerate()) <= threads, what="the resolver's thread ending")
        await client.aclose()


@pytest.mark.parametrize("ending", ["cancel", "close"])
async def test_a_server_that_reads_nothing_keeps_no_socket(ending):
    """Unsent bytes delay neither the closing of a cancelled request's socket, nor that of the client."""
    loop = asyncio.get_running_loop()
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setblocking(False)  # noqa: FBT003
        url = f"http://127.0.0.1:{listener.getsockname()[1]}"
        client = CheckedClient(url, LOOPBACK, idle_max=1)
        call = asyncio.create_task(fetch(client, url, body=bytes(30_000_000)))
        with (await loop.sock_accept(listener))[0] as accepted:
            await loop.sock_recv(accepted, 1)
            (transport,) = client._open[1]._busy
            await eventually_async(transport.get_write_buffer_size, what="the upload stalling")
            own = transport.get_extra_info("socket")
            call.cancel() if ending == "cancel" else await client.aclose()
            await asyncio.wait([call])
            assert call.cancelled() if ending == "cancel" else call.exception()
            await eventually_async(lambda: own.fileno() < 0, what="the socket closing")
    await client.aclose()
    with pytest.raises(Unreachable):
        await fetch(client, url)


async def test_an_outage_costs_one_timeout_however_many_connections_it_broke():
    """Three idle connections never answer again. They are reused while fresh, and all replaced after one timeout."""
    connections, dead, together = [], set(), asyncio.Barrier(3)

    async def serve(reader, writer):
        connections.append(writer)
        if not dead:
            await together.wait()
        while await read_request(reader):
            if writer not in dead:
                writer.write(b"HTTP/1.1 204 No Content\r\n\r\n")

    async with peer(serve) as url:
        client = CheckedClient(url, LOOPBACK, idle_max=3)
        assert await asyncio.gather(*(fetch(client, url) for _ in range(3))) == [204] * 3
        assert (await fetch(client, url), len(connections)) == (204, 3)
        dead.update(connections)
        with pytest.raises(TimeoutError):
            await fetch(client, url, 1)
        assert (await fetch(client, url, 1), len(connections)) == (204, 4)
        await client.aclose()


async def test_a_connection_that_closed_during_a_pause_is_not_used():
    """The event loop has had no turn in which to notice."""
    connections = []

    async def serve(reader, writer):
        connections.append(writer.get_extra_info("socket"))
        while await read_request(reader):
            writer.write(response(b""))

    async with peer(serve) as url:
        client = CheckedClient(url, LOOPBACK, idle_max=1)
        await fetch(client, url)
        connections[0].shutdown(socket.SHUT_RDWR)
        assert (await fetch(client, url), len(connections)) == (200, 2)
        await client.aclose()


async def test_a_surplus_response_answers_no_later_request():
    """A server that follows each refusal with a 200, as a handler does that forgets to return."""
    writers = []

    async def serve(reader, writer):
        writers.append(writer)
        while await read_request(reader):
            writer.write(response(b"", status="500 Internal Server Error"))

    async with peer(serve) as url:
        client = CheckedClient(url, LOOPBACK, idle_max=1)
        statuses = [await fetch(client, url)]
        writers[0].write(response(b""))
        for _ in range(5):  # the event loop reads it
            await asyncio.sleep(0)
        statuses += [await fetch(client, url), await fetch(client, url)]
        await client.aclose()
    assert (statuses, len(writers)) == ([500, 500, 500], 3)


async def test_a_late_surplus_response_after_a_refusal_answers_no_request():
    """The 200 is so late that it arrives after the next request of that connection."""

    async def serve(reader, writer):
        await read_request(reader)
        writer.write(response(b"", status="500 Internal Server Error"))
        if await read_request(reader):
            writer.write(response(b""))

    async with peer(serve) as url:
        client = CheckedClient(url, LOOPBACK, idle_max=1)
        statuses = [await fetch(client, url) for _ in range(3)]
        await client.aclose()
    assert statuses == [500, 500, 500]


@pytest.mark.req("F86")
@pytest.mark.parametrize("host", ["127.0.0.1", "localhost"])
async def test_a_refused_address_gets_no_connection(host):
    """A literal address bypasses aiohttp's resolver, but not the policy."""
    async with gathering(acknowledging) as server:
        client = CheckedClient(url := server.url.replace("127.0.0.1", host), AddressPolicy(), idle_max=1)
        with pytest.raises(AddressRefused):
            await fetch(client, url)
        await client.aclose()
        assert server.accepted == 0


async def test_a_name_that_does_not_resolve_is_unreachable(monkeypatch):
    """The cause is the resolver's message."""

    def getaddrinfo(*_arguments, **_options):
        raise socket.gaierror(socket.EAI_NONAME, "no such name")

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    client = CheckedClient("http://receiver.invalid", LOOPBACK, idle_max=1)
    with pytest.raises(Unreachable) as raised:
        await fetch(client, "http://receiver.invalid")
    await client.aclose()
    assert network_cause(raised.value) == "name resolution failed: no such name"


@pytest.mark.parametrize(
    ("given", "sent"),
    [
        ("", "/"),
        ("/a%2Fb/%7e//c?sig=a%2bb+c&x=%2F/..", "/a%2Fb/%7e//c?sig=a%2bb+c&x=%2F/.."),
        ('/a/../.b/{c}?d={"e"}', "/.b/%7Bc%7D?d={%22e%22}"),
    ],
)
async def test_the_target_keeps_its_escapes(given, sent):
    """A signed URL arrives as it was written."""
    async with gathering(acknowledging) as server:
        client = CheckedClient(server.url, LOOPBACK, idle_max=1)
        await fetch(client, server.url + given)
        await client.aclose()
    assert server.heads[0].split()[1].decode() == sent


async def test_a_long_header_does_not_hide_a_success():
    """Sites send content security policies beyond aiohttp's default limit."""
    async with peer(always(response(b"", headers=f"content-security-policy: {'a' * 30_000}\r\n"))) as url:
        client = CheckedClient(url, LOOPBACK, idle_max=1)
        assert await fetch(client, url) == 200
        await client.aclose()


def test_a_tls_proxy_and_the_endpoint_have_their_own_authorities(tmp_path, monkeypatch):
    """`ssl_context` verifies only the endpoint, and the proxy's credentials stay outside the tunnel."""
    uvloop.run(_through_tls_proxy(tmp_path, monkeypatch))


async def _through_tls_proxy(tmp_path, monkeypatch):
    (proxy, _), (endpoint, trusting) = contexts(tmp_path), contexts(tmp_path, "hooks.invalid")
    url, policy = "https://hooks.invalid/", AddressPolicy.allowing("hooks.invalid")
    async with gathering(acknowledging, tls=proxy, tunnel=endpoint) as server:
        options = {"idle_max": 1, "proxy": server.url.replace("//", "//ada:secret@")}
        doubting_proxy = CheckedClient(url, policy, ssl_context=trusting, **options)
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "127.0.0.1.pem"))
        client = CheckedClient(url, policy, ssl_context=trusting, **options)
        assert await fetch(client, url) == 200
        assert [b"proxy-authorization" in head.lower() for head in server.heads] == [True, False]
        await client.aclose()
        for doubting in (doubting_proxy, CheckedClient(url, policy, **options)):
            with pytest.raises(Unreachable) as raised:
                await fetch(doubting, url)
            assert network_cause(raised.value).startswith("certificate verification failed: self")
            await doubting.aclose()
