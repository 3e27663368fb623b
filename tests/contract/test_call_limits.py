"""Deadlines, size limits and optional codes between a transport and the receiver; the inbox is scripted."""

import asyncio
import json
from contextlib import asynccontextmanager
from dataclasses import replace
from types import SimpleNamespace

import httpx
import psycopg
import pytest
from psycopg_pool import PoolTimeout

from seapost.model.causes import SKIPPED, cause_of, is_in_doubt
from seapost.model.delivery_set import ProjectionTarget
from seapost.model.failure import Blame, Failure
from seapost.model.outcome import Acknowledged, ErrorCode, NonRetryable, Retryable
from seapost.server.receiver import RequestLimits, create_app
from seapost.transport import wire
from seapost.transport.address import AddressPolicy
from seapost.transport.http import HttpLimits, HttpTransport
from seapost.transport.inprocess import InProcessTransport
from seapost.transport.protocol import pack
from seapost.transport.request_limit import RequestLimit
from tests.kit.consumer import NAME, claim, request_of
from tests.kit.serving import always, peer, response, serving

pytestmark = pytest.mark.req("REF-11")

LOOPBACK = AddressPolicy.allowing("127.0.0.1")
ONE_PER_REQUEST = HttpLimits(envelope_bytes_max=1)
DEFERRED = Retryable(ErrorCode.DEFERRED)


def receipt(event_id):
    """An acknowledgement that identifies its event."""
    return Acknowledged(str(event_id).encode(), b"{}")


async def acknowledge(request):
    """Acknowledge every delivery."""
    return [receipt(one.event_id) for one in request.deliveries]


def app_of(receive=acknowledge, ready=None, **settings):
    """A receiver around a scripted inbox."""
    inbox = SimpleNamespace(destination=NAME, name=NAME, projection=None)
    receiving = SimpleNamespace(inbox=inbox, pool=None, receive=receive, ready=ready)
    return create_app([receiving], verifier=None, settings=RequestLimits(**settings))


def client_of(app):
    """A caller that sends no optional header."""
    headers = {"content-type": "application/json"}
    return httpx.AsyncClient(transport=httpx.ASGITransport(app=app), base_url="http://receiver", headers=headers)


@asynccontextmanager
async def transport_to(app, **options):
    """A transport to the application on a loopback port, once that answers."""
    started = asyncio.Event()

    async def noting_start(scope, receive, send):
        if scope["type"] == "http":
            started.set()
        await app(scope, receive, send)

    async with serving(noting_start) as url, HttpTransport(url, policy=LOOPBACK, **options) as transport:
        async with asyncio.timeout(20):
            while not started.is_set():
                await transport.deliver([claim(consumer_name="unknown")], timeout_seconds=20)
        yield transport


@pytest.mark.parametrize(("handle_seconds", "expected"), [(60, 27), (10, 9)])
async def test_the_inbox_gets_the_shorter_timeout_less_a_margin(handle_seconds, expected):
    """The caller's timeout of 30 seconds arrives, capped by the receiver's own."""
    seen = []

    async def receive(request):
        seen.append(request.timeout_seconds)
        return await acknowledge(request)

    async with transport_to(app_of(receive, handle_seconds=handle_seconds)) as transport:
        await transport.deliver([claim()], timeout_seconds=30)
    assert expected - 5 < seen[0] <= expected


@pytest.mark.req("ORD-02")
@pytest.mark.parametrize("concurrent", [False, True])
async def test_a_failure_stops_the_later_requests_of_a_line(concurrent):
    """Its batch may be split, as for a proxy's limit. The rest would overtake the failed event."""
    claims, target = [claim() for _ in range(3)], ProjectionTarget("view", "1", concurrent=concurrent)
    claims = [replace(one, member=replace(one.member, projection=target)) for one in claims]

    async def receive(request):
        if request.deliveries[0].event_id == claims[1].fence.event_id:
            return [Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, failure=Failure(Blame.EVENT))]
        return await acknowledge(request)

    async with transport_to(app_of(receive), limits=ONE_PER_REQUEST) as transport:
        first, _, last = await transport.deliver(claims, timeout_seconds=30)
    assert isinstance(first, Acknowledged)
    assert last == (receipt(claims[2].fence.event_id) if concurrent else SKIPPED)


@pytest.mark.parametrize("over_http", [False, True])
async def test_finished_work_survives_the_deadline(over_http, monkeypatch):
    """A request that uses all its time is answered, and the next one of the call is deferred unsent."""
    loop = asyncio.get_running_loop()

    async def receive(request):
        skipped.append(request.timeout_seconds)
        return await acknowledge(request)

    clock, skipped = loop.time, []
    monkeypatch.setattr(loop, "time", lambda: clock() + sum(skipped))
    claims = [claim(), claim(consumer_name="other")]
    async with transport_to(app_of(receive)) as http:
        outcomes = await (http if over_http else InProcessTransport(receive)).deliver(claims, timeout_seconds=30)
    assert outcomes == [receipt(claims[0].fence.event_id), DEFERRED]


async def test_an_invalid_timeout_is_refused_by_name():
    """The problem names the header."""
    async with client_of(app_of()) as client:
        body = wire.encode_request(request_of([claim()]))
        answer = await client.post(wire.PATH, content=body, headers={"seapost-timeout-ms": "-1"})
    assert answer.status_code == 400
    assert "seapost-timeout-ms" in answer.json()["detail"]


@pytest.mark.req("REF-07")
async def test_every_caller_gets_the_same_codes_and_failures():
    """Only a message needs a header."""
    said = [DEFERRED, NonRetryable(ErrorCode.HANDLER_REJECTED, message="no address")]

    async def receive(_request):
        return said

    app, claims = app_of(receive), [claim(), claim()]
    async with transport_to(app) as transport, client_of(app) as client:
        assert await transport.deliver(claims, timeout_seconds=20) == said
        answer = await client.post(wire.PATH, content=wire.encode_request(request_of(claims)))
    assert [one["code"] for one in answer.json()["results"]] == ["deferred", "handler_rejected"]
    assert [one["failure"] for one in answer.json()["results"]] == [str(one.failure) for one in said]
    assert "no address" not in answer.text


@pytest.mark.parametrize(
    ("limit", "size"),
    [({"body_bytes_max": 8_000}, 1), ({"body_bytes_max": 2**20}, 200_000), ({"deliveries_max": 3}, 1)],
)
async def test_a_limit_is_learned_within_one_call(limit, size, capsys):
    """The refused call still delivers everything, and the next one is not refused."""
    claims = [claim(payload={"note": "x" * size}) for _ in range(30)]
    async with transport_to(app_of(**limit)) as transport:
        for learns in (True, False):
            outcomes = await transport.deliver(claims, timeout_seconds=30)
            assert outcomes == [receipt(one.fence.event_id) for one in claims]
            assert ("transport.limit_learned" in capsys.readouterr().err) is learns


@pytest.mark.parametrize("size", [30_000, 900_000])
async def test_an_event_that_never_fits_is_named(size, capsys):
    """It alone fails, under its own code, and is no suspect."""
    claims = [claim(payload={"note": "x" * length}) for length in (1, size, 1)]
    async with transport_to(app_of(body_bytes_max=20_000)) as transport:
        first, large, last = await transport.deliver(claims, timeout_seconds=30)
    assert [first, last] == [receipt(one.fence.event_id) for one in claims[::2]]
    assert large == Retryable(ErrorCode.EVENT_TOO_LARGE, large.reference)
    (record,) = [json.loads(line) for line in capsys.readouterr().err.splitlines() if large.reference in line]
    assert record["event_id"] == str(claims[1].fence.event_id)
    assert record["body_bytes"] > size


def test_a_learned_limit_expires():
    """A limit that the operator has raised is used without a restart."""
    now = 0
    limit = RequestLimit(lambda: now)
    (parcel,) = pack([claim()] * 4)
    limit.refused(parcel.request, None)
    assert [part.positions for part in limit.split(parcel)] == [(0, 1), (2, 3)]
    now = 61
    assert limit.split(parcel) == (parcel, None)


@pytest.mark.req("F26")
@pytest.mark.parametrize("status", ["429 Busy", "503 Busy"])
async def test_retry_after_ends_the_call(status):
    """The remaining requests of the call are not sent."""
    busy = always(response(b"", status=status, headers="retry-after: 120\r\n"))
    async with peer(busy) as url, HttpTransport(url, policy=LOOPBACK, limits=ONE_PER_REQUEST) as transport:
        first, second = await transport.deliver([claim(), claim()], timeout_seconds=20)
    assert first.pauses_destination
    assert second == DEFERRED


@pytest.mark.req("RTY-07")
@pytest.mark.parametrize(("header", "is_doubted"), [("", True), ("seapost-not-started: 1\r\n", False)])
async def test_a_503_is_in_doubt_unless_the_receiver_itself_refused(header, is_doubted):
    """A proxy may answer 503 when its connection to the receiver breaks."""
    busy = always(response(b"", status="503 Busy", headers=header))
    async with peer(busy) as url, HttpTransport(url, policy=LOOPBACK) as transport:
        [outcome] = await transport.deliver([claim()], timeout_seconds=20)
    assert (is_in_doubt(outcome), cause_of(None, outcome.reference)) == (is_doubted, "http-503")


@pytest.mark.parametrize(
    ("error", "expected"),
    [(PoolTimeout, (503, "1")), (psycopg.errors.ReadOnlySqlTransaction, (503, "1")), (LookupError, (500, None))],
)
async def test_temporary_conditions_answer_503(error, expected):
    """Only a defect is an internal error."""

    async def receive(_request):
        raise error

    async with client_of(app_of(receive)) as client:
        answer = await client.post(wire.PATH, content=wire.encode_request(request_of([claim()])))
    assert (answer.status_code, answer.headers.get("retry-after")) == expected


async def test_readiness_does_not_wait_for_a_silent_database():
    """A check that outlasts its cancellation is reported, and is not started a second time."""
    released, checks = asyncio.Event(), []

    async def ready():
        checks.append(asyncio.current_task())
        try:
            await released.wait()
        finally:
            await released.wait()

    async with client_of(app_of(ready=ready, handle_seconds=0.05)) as client:
        assert [(await client.get("/readyz")).status_code for _ in range(2)] == [503, 503]
    released.set()
    await asyncio.wait(checks)
    assert len(checks) == 1
