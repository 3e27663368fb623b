"""What real endpoints need and answer: headers of their own, sloppy framing, dead addresses and hung requests."""

import asyncio
import socket
from contextlib import ExitStack
from dataclasses import replace

import pytest
import uvloop

import seapost
from seapost.errors import AddressRefused, InvalidSetting
from seapost.model.outcome import Acknowledged
from seapost.runtime import load_settings
from seapost.runtime.workers import assembly
from seapost.transport.address import AddressPolicy
from seapost.transport.webhook import WebhookTransport
from seapost.transport.webhook_message import parse_headers
from tests.kit.eventually import eventually_async
from tests.kit.serving import peer, read_request
from tests.kit.webhooks import NEW, endpoint, status
from tests.unit.transport.test_connection import contexts
from tests.unit.transport.test_webhook import HOOK, LOOPBACK, _codes, _deliver, _hooks

SLOPPY = {
    "204 with a body": b'HTTP/1.1 204 No Content\r\nContent-Length: 11\r\n\r\n{"ok":true}',
    "204 with chunks": b"HTTP/1.1 204 No Content\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
    "204 with unannounced text": b"HTTP/1.1 204 No Content\r\n\r\nok",
    "length in characters": 'HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\n"Müller"'.encode(),
    "length twice": b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 2\r\n\r\nok",
    "length as a list": b"HTTP/1.1 200 OK\r\nContent-Length: 2, 2\r\n\r\nok",
    "length and chunks": b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
    "wrong chunk": b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nok\r\n",
    "text after closing": b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok and more",
    "300 headers": b"HTTP/1.1 200 OK\r\n" + b"Set-Cookie: a=b\r\n" * 300 + b"Content-Length: 0\r\n\r\n",
    "after an interim response": b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.0 204\r\nContent-Length: 2\r\n\r\nok",
}


@pytest.mark.req("WHK-02")
@pytest.mark.parametrize("run", [uvloop.run, asyncio.run], ids=["uvloop", "asyncio"])
@pytest.mark.parametrize("route", ["plain", "tls"])
def test_any_2xx_with_a_complete_head_is_accepted(run, route, tmp_path):
    """The server keeps each connection open, and its surplus bytes spoil no later response."""
    served, trusting = contexts(tmp_path) if route == "tls" else (None, None)

    async def deliver_twice(answer):
        async def serve(reader, writer):
            try:
                while await read_request(reader):
                    writer.write(answer)
            except OSError:
                pass
            finally:
                writer.close()

        with socket.create_server(("127.0.0.1", 0)) as listener:
            url = f"{'https' if served else 'http'}://127.0.0.1:{listener.getsockname()[1]}"
            async with await asyncio.start_server(serve, sock=listener, ssl=served):
                return _codes(await _deliver(url, [HOOK] * 2, concurrency=1, ssl_context=trusting))

    async def deliver_all():
        return {name: await deliver_twice(answer) for name, answer in SLOPPY.items()}

    assert run(deliver_all()) == {name: ["ok", "ok"] for name in SLOPPY}


@pytest.mark.req("WHK-02", "WHK-03")
@pytest.mark.parametrize(
    ("answer", "label", "wish"),
    [
        (SLOPPY["length twice"], "ok", None),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 2\r\n", "disconnected", None),
        (b"HTTP/1.1 100 Continue\r\n\r\n", "disconnected", None),
        (b"HTTP/1.1 500 No\r\nRetry-After: 7\r\nContent-Length: 0, 0\r\n\r\n" + status(200), "http-500", 7),
    ],
)
async def test_only_the_first_complete_final_head_counts(answer, label, wish):
    """It arrives one byte at a time."""

    async def serve(reader, writer):
        await read_request(reader)
        for byte in answer:
            writer.write(bytes([byte]))
            await asyncio.sleep(0)

    async with peer(serve) as url:
        [outcome] = await _deliver(url)
    found = ("ok", None) if isinstance(outcome, Acknowledged) else (outcome.reference, outcome.retry_after_seconds)
    assert (found[0][: len(label)], found[1]) == (label, wish)


@pytest.mark.req("WHK-02")
async def test_the_late_body_of_a_204_spoils_no_other_response():
    """It arrives only after the next request of that connection."""

    async def serve(reader, writer):
        body = b""
        while await read_request(reader):
            writer.write(body + b"HTTP/1.1 204 No Content\r\nContent-Length: 2\r\n\r\n")
            body = b"ok"

    async with peer(serve) as url:
        assert _codes(await _deliver(url, [HOOK] * 3, concurrency=1)) == ["ok"] * 3


@pytest.mark.req("WHK-01")
async def test_a_webhook_sends_headers_of_its_own():
    """A value may contain a colon, and `User-Agent` may be replaced."""
    async with endpoint(status(204)) as (url, requests):
        given = {"destinations": {"hook": {"url": url, "webhook_secrets": [NEW], "allow_networks": ["127.0.0.1"]}}}
        variables = {"SEAPOST_DESTINATIONS_HOOK_WEBHOOK_HEADERS": "X-Api-Key: a:b, User-Agent:shop"}
        settings = load_settings(given, environment=variables)
        async with assembly._http_transport("hook", settings.destinations["hook"], None) as transport:
            await transport.deliver([HOOK], timeout_seconds=10)
    assert "a:b" not in repr(settings)
    assert {"x-api-key": "a:b", "user-agent": "shop"}.items() <= requests[0].headers.items()


@pytest.mark.req("WHK-04")
@pytest.mark.parametrize(
    "headers",
    [
        ["hunter2"],
        {"hunter2: x": "y"},
        {"X-Key": "hunter2\r\nx: y"},
        {"X-Key": 2},
        {"X-Key": "hunter2", "x-key": "hunter2"},
        {"Host": "hunter2"},
        {"Content-Length": "2"},
        {"Webhook-Signature": "hunter2"},
        {"Authorization": "hunter2"},
        {f"X-{number}": "hunter2" for number in range(33)},
    ],
)
def test_a_wrong_header_is_refused_but_not_quoted(headers):
    """Both ways of setting headers name their field."""
    options = {"authorization": "Bearer x", "headers": headers}
    for field, build in {
        "headers": lambda: seapost.WebhookEndpoint(1, "https://hooks.invalid/", [NEW], **options),
        "webhook_headers": lambda: WebhookTransport("https://hooks.invalid/", secrets=[NEW], **options),
    }.items():
        with pytest.raises(InvalidSetting, match=f"^{field}: must") as caught:
            build()
        assert "hunter2" not in str(caught.value)


def test_wrong_credentials_lead_to_the_right_setting():
    """A password in the URL, and a header without a name."""
    with pytest.raises(AddressRefused, match="`webhook_authorization`"):
        WebhookTransport("https://ada:secret@hooks.invalid/", secrets=[NEW])
    with pytest.raises(InvalidSetting, match="`authorization`"):
        seapost.WebhookEndpoint(1, "https://ada:secret@hooks.invalid/", [NEW])
    with pytest.raises(InvalidSetting, match=r"^webhook_headers: must be a list of `Name: value`"):
        parse_headers(["secret"])


async def test_an_address_that_drops_packets_does_not_delay_the_next(monkeypatch):
    """The first address is a listener whose queue is full, and no connection attempt times out."""
    monkeypatch.setattr("seapost.transport.connection.CONNECT_SECONDS_MAX", 600)
    async with endpoint(status(204)) as (url, _):
        with ExitStack() as stack:
            full = ("127.0.0.2", int(url.rpartition(":")[2]))
            try:
                stack.enter_context(socket.create_server(full, backlog=0))
            except OSError:
                pytest.skip("the system has only one loopback address")
            stack.enter_context(socket.create_connection(full))
            found = [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (one, 0)) for one in (full[0], "127.0.0.1")]
            monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: found)
            policy = AddressPolicy.allowing("127.0.0.0/8")
            assert _codes(await _deliver(url.replace("127.0.0.1", "hooks.invalid"), policy=policy)) == ["ok"]


@pytest.mark.req("WHK-05")
async def test_events_that_have_hung_leave_half_of_the_requests_to_others():
    """Their retries hang again. Those that find no place wait, and use no attempt."""
    release, hung, [healthy] = asyncio.Event(), _hooks(*"abcd"), _hooks("ok")

    async def answer(request):
        if request.headers["webhook-id"] != str(healthy.fence.event_id):
            await release.wait()
        return status(204)

    async with (
        endpoint(answer) as (url, requests),
        WebhookTransport(url, secrets=[NEW], policy=LOOPBACK, concurrency=4) as transport,
    ):
        first = asyncio.create_task(transport.deliver(hung, timeout_seconds=60))
        await eventually_async(lambda: len(requests) == 4)
        first.cancel()  # as its deadline does
        await asyncio.wait([first])
        retries = [replace(one, attempt_number=2) for one in hung]
        second = asyncio.create_task(transport.deliver(retries, timeout_seconds=60))
        await eventually_async(lambda: len(requests) >= 6)
        assert _codes(await transport.deliver([healthy], timeout_seconds=10)) == ["ok"]
        release.set()
        outcomes = await second
    assert _codes(outcomes) == ["ok", "ok", "capacity_protected", "capacity_protected"]
    assert {one.counted for one in outcomes[2:]} == {False}
