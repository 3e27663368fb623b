"""Webhook requests against loopback endpoints, verified by the reference libraries."""

import asyncio
import errno
import json
from collections import Counter
from dataclasses import replace
from http import HTTPStatus
from random import Random

import pytest
from cloudevents.core.bindings.http import HTTPMessage, from_http_event
from standardwebhooks import Webhook, WebhookVerificationError

from seapost.contracts.ack import decode_ack
from seapost.contracts.envelope import new_event_id
from seapost.contracts.receipt_registry import DEFAULT_RECEIPTS
from seapost.contracts.verification import verify_acknowledgement
from seapost.dispatcher import policy
from seapost.dispatcher.settings import DestinationSettings
from seapost.model.causes import is_in_doubt
from seapost.model.errors import ContractError, InvalidSetting
from seapost.model.outcome import Acknowledged
from seapost.transport.address import AddressPolicy
from seapost.transport.deadline import IS_STOPPING
from seapost.transport.http import HttpTransport
from seapost.transport.throttle import Throttle
from seapost.transport.webhook import WebhookTransport
from tests.kit.contracts import claim
from tests.kit.webhooks import NEW, OLD, OTHER, endpoint, status

LOOPBACK = AddressPolicy.allowing("127.0.0.1")
PLAIN = claim()
HOOK = replace(PLAIN, member=replace(PLAIN.member, receipt_type="WebhookReceipt"))
EVENT = json.loads(HOOK.envelope)


async def _deliver(url, claims=(HOOK,), seconds=10, **options):
    async with WebhookTransport(url, **{"secrets": [NEW, OLD], "policy": LOOPBACK, **options}) as transport:
        return await transport.deliver(claims, timeout_seconds=seconds)


def _codes(outcomes):
    return ["ok" if isinstance(outcome, Acknowledged) else outcome.code for outcome in outcomes]


@pytest.mark.req("WHK-01")
@pytest.mark.parametrize("body_format", ["json", "cloudevents"])
async def test_the_reference_libraries_accept_a_request(body_format):
    """With either secret of a rotation, and with no other."""
    async with endpoint(status(204)) as (url, requests):
        await _deliver(url + "/in?a=1", body_format=body_format, authorization="Bearer x")
    [request] = requests
    assert request.line == "POST /in?a=1 HTTP/1.1"
    assert (request.headers["webhook-id"], request.headers["authorization"]) == (EVENT["eventId"], "Bearer x")
    for secret in (OLD, NEW):
        assert Webhook(secret).verify(request.body, request.headers)["data"] == EVENT["payload"]
    with pytest.raises(WebhookVerificationError):
        Webhook(OTHER).verify(request.body, request.headers)
    if body_format == "cloudevents":
        event = from_http_event(HTTPMessage(request.headers, request.body))
        assert (event.get_id(), event.get_type()) == (EVENT["eventId"], EVENT["eventType"])
        assert event.get_data() == EVENT["payload"]


@pytest.mark.req("WHK-01")
@pytest.mark.parametrize("body_format", ["json", "cloudevents"])
async def test_non_ascii_text_is_sent_and_signed_as_utf8(body_format):
    """Characters of two, three and four bytes arrive unescaped."""
    text = "Zürich 東京 \u2028 \U0001f30a"
    envelope = json.dumps(EVENT | {"payload": {text: text}}, ensure_ascii=False).encode()
    async with endpoint(status(204)) as (url, requests):
        await _deliver(url, [replace(HOOK, envelope=envelope)], body_format=body_format)
    [request] = requests
    assert f'"data":{{"{text}":"{text}"}}'.encode() in request.body
    assert Webhook(NEW).verify(request.body, request.headers)["data"] == {text: text}


@pytest.mark.req("WHK-02")
async def test_a_2xx_satisfies_only_a_webhook_route():
    """The receipt is no consumer acknowledgement, and neither transport sends the other's routes."""
    async with endpoint(status(200)) as (url, requests), HttpTransport(url, policy=LOOPBACK) as http:
        accepted, refused = await _deliver(url, [HOOK, PLAIN])
        assert _codes([refused, *await http.deliver([HOOK], timeout_seconds=10)]) == ["ack_invalid"] * 2
        publish_only = replace(HOOK, member=replace(HOOK.member, receipt_type="PublishReceipt"))
        assert _codes(await http.deliver([publish_only], timeout_seconds=10)) == ["ack_invalid"]
    assert len(requests) == 1
    assert refused.reference.startswith("route_not_webhook-")
    assert verify_acknowledgement(DEFAULT_RECEIPTS, HOOK, accepted).receipt_type == "WebhookReceipt"
    with pytest.raises(ContractError):
        verify_acknowledgement(DEFAULT_RECEIPTS, PLAIN, accepted)
    with pytest.raises(ContractError):
        decode_ack(DEFAULT_RECEIPTS, accepted.ack)


@pytest.mark.req("WHK-03", "WHK-04")
@pytest.mark.parametrize(
    ("answer", "expected"),
    [
        (status(202, "content-length: 99\r\n"), ["ok"] * 2),
        (status(200) + b"x" * 200_000, ["ok"] * 2),
        (status(307, "location: /elsewhere\r\n"), ["dependency_unavailable"] * 2),
        (status(422), ["dependency_unavailable"] * 2),
        (b"not HTTP\r\n\r\n", ["dependency_unavailable"] * 2),
        (status(429, "retry-after: 7\r\n"), ["capacity_protected"] * 2),
        (status(410), ["dependency_unavailable"] * 2),
    ],
    ids=["cut-body", "long-body", "redirect", "422", "garbage", "retry-after", "gone"],
)
async def test_only_the_status_decides(answer, expected):
    """Redirects are not followed, and one event's refusal stops no other request."""
    async with endpoint(answer) as (url, requests):
        assert _codes(await _deliver(url, [HOOK] * 2, concurrency=1)) == expected
    assert len(requests) == 2 - expected.count("deferred")


@pytest.mark.req("WHK-03", "WHK-05", "WHK-06")
async def test_every_status_does_what_the_guide_says():
    """For one event: whether it uses the last attempt, counts towards the breaker, and pauses the destination."""
    settings, found = DestinationSettings(name=HOOK.destination, max_attempts=1).resolved(), {}

    async def answer(_request):
        return status(code)

    async with endpoint(answer) as (url, _):
        for code in (one.value for one in HTTPStatus if one >= 300):
            [outcome] = await _deliver(url)
            is_last = isinstance(policy.decide(settings, HOOK, outcome, Random(0)), policy.QuarantineDecision)
            found.setdefault((is_last, policy.is_consumer_failure(outcome), outcome.gone), set()).add(code)
    assert found.pop((False, False, False)) == {429}
    assert found.pop((True, True, False)) == {300, 301, 302, 303, 304, 305, 307, 308, 401, 405, 407, 503}
    assert list(found) == [(True, False, False)]


@pytest.mark.req("WHK-05")
@pytest.mark.parametrize("limit", [2, 10, 300])
def test_the_throttle_settles_near_the_limit_and_recovers(limit):
    """In simulated time, the endpoint accepts `limit` requests in each second; then it accepts all."""
    throttle, now, accepted, refused = Throttle(), 0.0, Counter(), 0
    while now < 300:
        started_at = max(now, throttle.next_at) + 1e-6
        throttle.started(started_at)
        now = started_at + 0.001
        if accepted[int(now)] < limit or now > 280:
            accepted[int(now)] += 1
            throttle.succeeded(started_at)
        else:
            refused += 1
            now += throttle.refused(started_at, now)
    total = sum(accepted[second] for second in range(280))
    assert total > 0.6 * limit * 280
    assert refused < total / 4
    assert accepted[299] > 900


@pytest.mark.req("WHK-05")
async def test_continued_overload_holds_the_destination():
    """Short pauses pass within the call. The fourth refusal in a row ends it."""
    async with endpoint(status(429)) as (url, requests):
        outcomes = await _deliver(url, _hooks(*"abcdef"), concurrency=1)
    assert _codes(outcomes) == ["capacity_protected"] * 4 + ["deferred"] * 2
    assert ([one.retry_after_seconds for one in outcomes[:4]], len(requests)) == ([None, None, None, 2], 4)


@pytest.mark.req("WHK-05")
async def test_retry_after_holds_the_destination_from_the_second_event():
    """Nothing is sent after that."""
    async with endpoint(status(429, "retry-after: 7\r\n")) as (url, requests):
        first, second, third = await _deliver(url, _hooks(*"abc"), concurrency=1)
    assert (first.retry_after_seconds, first.pauses_destination, second.pauses_destination) == (7, False, True)
    assert (third.code, len(requests)) == ("deferred", 2)


@pytest.mark.req("WHK-05")
async def test_many_events_that_get_502_never_keep_a_good_one_from_being_tried():
    """They count towards the breaker, do not hold the destination, and use attempts again after a success."""

    async def answer(request):
        return status(204 if json.loads(request.body)["aggregate"]["id"] == "ok" else 502)

    bad = _hooks(*"abcdefghij")
    async with endpoint(answer) as (url, _), WebhookTransport(url, secrets=[NEW], policy=LOOPBACK) as transport:
        outcomes = [one for _ in range(5) for one in await transport.deliver(bad, timeout_seconds=10)]
        assert {(one.pauses_destination, policy.is_consumer_failure(one), one.counted) for one in outcomes} == {
            (False, True, False)
        }
        assert _codes(await transport.deliver(_hooks("ok"), timeout_seconds=10)) == ["ok"]
        assert {one.counted for one in await transport.deliver(bad, timeout_seconds=10)} == {True}


def _hooks(*keys, **changes):
    """A new event for each key."""
    envelopes = [EVENT | {"aggregate": {"kind": "order", "id": key, "revision": 1}} for key in keys]
    return [
        replace(HOOK, envelope=json.dumps(one).encode(), fence=HOOK.fence._replace(event_id=new_event_id()), **changes)
        for one in envelopes
    ]


async def _effects(code, *calls, **options):
    """What the last call does to its events, at an endpoint that answers `code` to all keys but `ok`."""

    async def answer(request):
        return status(204 if json.loads(request.body)["aggregate"]["id"] == "ok" else code)

    async with (
        endpoint(answer) as (url, _),
        WebhookTransport(url, secrets=[NEW], policy=LOOPBACK, concurrency=1, **options) as transport,
    ):
        for claims in calls:
            outcomes = await transport.deliver(claims, timeout_seconds=10)
    failures = [one for one in outcomes if not isinstance(one, Acknowledged)]
    return {
        "pause" if one.gone else "attempt" if one.counted else "wait" if one.reached else "endpoint" for one in failures
    }


@pytest.mark.req("WHK-05", "WHK-06")
@pytest.mark.parametrize(("code", "general"), [(410, "pause"), (502, "endpoint"), (504, "endpoint")])
async def test_a_refusal_is_the_endpoints_only_if_different_events_get_it(code, general):
    """Events of one key, retries, and refusals with a success between them all use their own attempts."""
    assert await _effects(code, _hooks("a", "b", "c")) == {general}
    assert await _effects(code, _hooks("a"), _hooks("b"), _hooks("c")) == {general}
    assert await _effects(code, _hooks("a", "b")) == {"attempt"}
    assert await _effects(code, _hooks("a", "a", "a", "a")) == {"attempt"}
    assert await _effects(code, _hooks("a", "b", "ok", "c", "d")) == {"attempt"}
    assert await _effects(code, _hooks("a", "b", "c", attempt_number=2, failure_count=1)) == {"attempt"}


@pytest.mark.req("WHK-06")
async def test_a_410_pauses_as_the_setting_says():
    """By default, not soon after a success, and not again for the events that caused the last pause."""
    assert await _effects(410, _hooks("a", "b", "c", "ok")) == {"attempt"}
    assert await _effects(410, _hooks("a", "b", "c"), _hooks("a", "b", "c", attempt_number=2)) == {"attempt"}
    assert await _effects(410, _hooks("ok"), _hooks("a", "b", "c")) == {"wait"}
    assert await _effects(410, _hooks("a"), on_gone="pause") == {"pause"}
    assert await _effects(410, _hooks("a", "b", "c", "d"), on_gone="retry") == {"attempt"}


@pytest.mark.req("WHK-05")
async def test_one_event_that_always_gets_429_stops_throttling_the_others():
    """It waits alone, and uses attempts once others have been accepted in between."""
    bad, good = _hooks("a"), _hooks("ok")
    assert await _effects(429, bad, bad, bad, bad, bad) == {"wait"}
    assert await _effects(429, bad, *[good, bad] * 3) == {"attempt"}
    assert await _effects(429, bad, *[good, _hooks("b"), bad] * 3) == {"wait"}


@pytest.mark.req("WHK-03")
async def test_requests_are_concurrent_and_bounded():
    """Three are answered only once all have arrived; the next three hang, so the rest is never sent."""
    together, finished = asyncio.Barrier(3), asyncio.Event()

    async def answer(_request):
        await (together if len(requests) <= 3 else finished).wait()
        return status(200)

    async with endpoint(answer) as (url, requests):
        outcomes = await _deliver(url, [HOOK] * 8, seconds=2, concurrency=3)
        finished.set()
    assert _codes(outcomes) == ["ok"] * 3 + ["timeout"] * 3 + ["deferred"] * 2


@pytest.mark.req("WHK-04")
async def test_the_policy_applies_and_only_an_explicit_proxy_is_used(monkeypatch):
    """A private address is refused with or without a proxy; https goes through CONNECT."""
    async with endpoint(status(200)) as (url, direct), endpoint(status(403)) as (proxy, proxied):
        monkeypatch.setenv("http_proxy", proxy)
        for through in (None, proxy):
            outcomes = await _deliver(url, [HOOK] * 2, policy=AddressPolicy(), proxy=through, concurrency=1)
            assert _codes(outcomes) == ["dependency_unavailable", "deferred"]
        assert direct == proxied == []
        await _deliver(url)
        for target in (url, url.replace("http:", "https:")):
            await _deliver(target, proxy=proxy.replace("//", "//ada:p%40ss@"))
    assert len(direct) == 1
    assert [one.line.split()[:2] for one in proxied] == [["POST", url + "/"], ["CONNECT", url.removeprefix("http://")]]
    assert {one.headers["proxy-authorization"] for one in proxied} == {"Basic YWRhOnBAc3M="}


@pytest.mark.parametrize(
    "options",
    [
        {"secrets": []},
        {"secrets": ["whsec_hunter22"]},
        {"secrets": ["hunter2é" * 8]},
        {"authorization": "hunter2\r\nx: y"},
        {"proxy": "ftp://ada:hunter2@proxy.invalid"},
        {"concurrency": 0},
    ],
)
def test_invalid_settings_are_named_but_not_quoted(options):
    """They are refused at construction."""
    with pytest.raises(InvalidSetting, match=next(iter(options))) as caught:
        WebhookTransport("https://hooks.invalid/", **{"secrets": [NEW], **options})
    assert "hunter2" not in str(caught.value)


@pytest.mark.req("F16")
async def test_no_request_starts_after_a_graceful_stop():
    """The one in progress is acknowledged."""
    async with endpoint(status(204)) as (url, requests):
        IS_STOPPING.set(lambda: bool(requests))
        assert _codes(await _deliver(url, [HOOK] * 3, concurrency=1)) == ["ok", "deferred", "deferred"]
    assert len(requests) == 1


@pytest.mark.parametrize(("step", "sent"), [("CheckedResolver.new_socket", 0), ("CheckedConnector.answered", 1)])
async def test_running_out_of_resources_leaves_doubt_only_after_sending(monkeypatch, step, sent):
    """Neither uses an attempt, because the endpoint is not at fault."""

    def exhausted(*_, **__):
        raise OSError(errno.EMFILE, "Too many open files")

    monkeypatch.setattr(f"seapost.transport.connector.{step}", exhausted)
    async with endpoint(status(204)) as (url, requests):
        [outcome] = await _deliver(url)
    assert (len(requests), is_in_doubt(outcome), outcome.counted) == (sent, bool(sent), False)
