"""The conformance suite for transports (BRK-08). It needs no database and no particular test runner."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from hashlib import sha256
from typing import Final
from uuid import uuid4

from seapost.contracts.canonical import encode
from seapost.contracts.envelope import new_event_id
from seapost.model.delivery import Claim, Fence
from seapost.model.delivery_set import DefinitionQuad, Member
from seapost.model.outcome import Acknowledged, ErrorCode, NonRetryable, Outcome, Retryable
from seapost.testing.build import MOMENT
from seapost.transport.protocol import DeliveryRequest, Receiver, Transport

Connect = Callable[[Receiver], AbstractAsyncContextManager[Transport]]

NAME: Final = "conformance"
SECONDS: Final = 30.0

_MEMBER: Final = Member(
    member_id=1,
    definition=DefinitionQuad("1", "1", "jcs-sha256-v1", "5e" * 32),
    event_type="conformance.checked@1",
    schema_version="1",
    destination=NAME,
    consumer_name=NAME,
    mandatory=True,
    receipt_type="ConsumerReceipt",
    receipt_schema_version="1",
    projection=None,
)


def _claim(text: str = "") -> Claim:
    fence = Fence(new_event_id(), 2**62 + 1, uuid4())
    envelope = encode({"eventId": str(fence.event_id), "payload": text})
    return Claim(NAME, fence, 3, 0, 0, 1, _MEMBER, sha256(envelope).digest(), envelope, MOMENT)


def _receipt(envelope: bytes, *facts: object) -> Acknowledged:
    """An answer that differs if anything about the delivery changed on the way."""
    return Acknowledged(encode({"envelope": sha256(envelope).hexdigest(), "facts": repr(facts)}), '{"é": 1.0}'.encode())


async def _echo(request: DeliveryRequest) -> Sequence[Outcome]:
    return [
        _receipt(
            one.envelope,
            (request.destination, request.consumer_name, one.definition, one.event_type, one.schema_version),
            (str(one.event_id), one.attempt_id, one.attempt_number, one.digest),
        )
        for one in request.deliveries
    ]


async def _round_trip(transport: Transport, claims: Sequence[Claim], rule: str) -> None:
    expected = [
        _receipt(
            one.envelope,
            (NAME, NAME, one.member.definition, one.member.event_type, one.member.schema_version),
            (str(one.fence.event_id), one.fence.attempt_id, one.attempt_number, one.event_digest),
        )
        for one in claims
    ]
    outcomes = await transport.deliver(claims, timeout_seconds=SECONDS)
    _require(list(outcomes) == expected, rule, outcomes)


def _require(condition: object, rule: str, found: object) -> None:
    if not condition:
        raise AssertionError(f"{rule}; got {found!r:.500}")


async def carries_deliveries_unchanged(connect: Connect) -> None:
    """Envelopes, routes and receipts keep their bytes and positions."""
    other = replace(_claim(), member=replace(_MEMBER, event_type="conformance.other@2", schema_version="2"))
    async with connect(_echo) as transport:
        await _round_trip(transport, [], "An empty batch must have no outcomes")
        claims = [_claim('é \u2028 "\\ \x1f \r\n \U0001f6a2'), other, _claim()]
        await _round_trip(transport, claims, "Each claim must get the consumer's own answer")


async def carries_large_batches_and_events(connect: Connect) -> None:
    """A broker's message size limit is the transport's concern."""
    async with connect(_echo) as transport:
        await _round_trip(transport, [_claim("x" * 3_000) for _ in range(500)], "A full batch must arrive")
        await _round_trip(transport, [_claim(), _claim('"' * 520_000), _claim()], "An event of 1 MiB must arrive")


async def keeps_concurrent_calls_apart(connect: Connect) -> None:
    """All lanes of a destination share one transport."""
    async with connect(_echo) as transport:
        rule = "Concurrent requests must get their own answers"
        await asyncio.gather(*(_round_trip(transport, [_claim(), _claim()], rule) for _ in range(8)))


async def returns_each_answer_to_a_repeated_delivery(connect: Connect) -> None:
    """Neither a cache nor the broker's deduplication hides a repetition, and failures keep their details."""
    answers: list[Outcome] = [
        Retryable(ErrorCode.REVISION_GAP, "reference-1", 7.5),
        Retryable(ErrorCode.DEFERRED),
        NonRetryable(ErrorCode.HANDLER_REJECTED, "reference-2"),
        _receipt(b"first"),
        _receipt(b"second"),
    ]

    async def receive(_request: DeliveryRequest) -> Sequence[Outcome]:
        return answers[:1]

    claim = _claim()
    async with connect(receive) as transport:
        while answers:
            outcomes = await transport.deliver([claim], timeout_seconds=SECONDS)
            _require(list(outcomes) == [answers.pop(0)], "Each request must return the consumer's new answer", outcomes)


async def tells_the_consumer_its_deadline(connect: Connect) -> None:
    """The consumer must answer early enough for partial results to arrive."""
    seen: list[float] = []

    async def receive(request: DeliveryRequest) -> Sequence[Outcome]:
        seen.append(request.timeout_seconds or 0)
        return await _echo(request)

    async with connect(receive) as transport:
        await transport.deliver([_claim()], timeout_seconds=SECONDS)
    _require(seen and 0 < seen[0] < SECONDS, "The request's timeout_seconds must be less than the call's", seen)


async def reports_a_failed_consumer_as_unanswered(connect: Connect) -> None:
    """The dispatcher can find an event that crashes its consumer only if `answered` is False."""

    async def receive(request: DeliveryRequest) -> Sequence[Outcome]:
        if b"crash" in request.deliveries[0].envelope:
            raise RuntimeError("A deliberate failure of the conformance suite")
        return [] if b"omit" in request.deliveries[0].envelope else await _echo(request)

    async with connect(receive) as transport:
        for text in ("crash", "omit"):
            outcomes = await transport.deliver([_claim(text)], timeout_seconds=SECONDS)
            unanswered = [isinstance(one, Retryable) and not one.answered for one in outcomes]
            _require(unanswered == [True], "A failed consumer must yield Retryable(answered=False)", outcomes)
        await _round_trip(transport, [_claim()], "The transport must work after a failure")


async def survives_timeouts_and_cancellation(connect: Connect) -> None:
    """A request without an answer ends, acknowledges nothing, and leaves no late answer for the next one."""
    started, released = asyncio.Event(), asyncio.Event()

    async def receive(request: DeliveryRequest) -> Sequence[Outcome]:
        started.set()
        await released.wait()
        return await _echo(request)

    async with connect(receive) as transport:
        try:
            call = asyncio.ensure_future(transport.deliver([_claim()], timeout_seconds=SECONDS))
            await asyncio.wait_for(started.wait(), SECONDS)
            call.cancel()
            await asyncio.wait([call], timeout=SECONDS / 2)
            _require(call.cancelled(), "A request must wait for the consumer until it is cancelled", call)
            outcomes = await asyncio.wait_for(transport.deliver([_claim()], timeout_seconds=0.3), SECONDS / 2)
            _require([type(one) for one in outcomes] == [Retryable], "A timeout must yield Retryable", outcomes)
        finally:
            released.set()
        await _round_trip(transport, [_claim()], "The transport must work after a timeout")


def transport_checks() -> Sequence[Callable[[Connect], Awaitable[None]]]:
    """The conformance suite: `await check(connect)` raises if the transport breaks a rule.

    `connect(receive)` is an async context manager that yields a transport whose consumer side calls `receive`. The
    destination and the consumer are both named `conformance`.
    """
    return (
        carries_deliveries_unchanged,
        carries_large_batches_and_events,
        keeps_concurrent_calls_apart,
        returns_each_answer_to_a_repeated_delivery,
        tells_the_consumer_its_deadline,
        reports_a_failed_consumer_as_unanswered,
        survives_timeouts_and_cancellation,
    )
