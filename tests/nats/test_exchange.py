"""The exchange between a dispatcher and its consumers, on one real server."""

import asyncio
import random
from dataclasses import replace
from functools import partial

import pytest
from nats.js.api import DiscardPolicy

from seapost.dispatcher import DestinationSettings, policy
from seapost.model import ErrorCode, NonRetryable, Retryable
from seapost.model.causes import is_in_doubt
from seapost.testing import transport_checks
from seapost.transport import encode_response
from seapost.transport.deadline import RUNNING
from seapost.transport.nats import channel, listener
from seapost.transport.nats.messages import Keys, MessageKind, NatsMessage
from tests.kit.broker import APPLIED, Deployment, Recorder, servers, until_reference
from tests.kit.consumer import claim, request_of
from tests.kit.eventually import eventually_async


class Held(Recorder):
    """A receiver that answers once it is released."""

    def __init__(self):
        self.released = asyncio.Event()

    async def __call__(self, request):
        """Record the request and wait."""
        answers = await super().__call__(request)
        await self.released.wait()
        return answers

    async def call(self, transport, held=None):
        """Start a call and return it once it has arrived."""
        call = asyncio.create_task(transport.deliver([held or claim()], timeout_seconds=60))
        await eventually_async(lambda: self)
        return call


def is_free(outcome):
    """Whether the outcome neither uses up the only attempt nor makes the event a suspect."""
    decision = policy.decide(
        DestinationSettings(name="billing", max_attempts=1).resolved(), claim(), outcome, random.Random(1)
    )
    return isinstance(decision, policy.RetryDecision) and not decision.counted and not decision.lost


@pytest.mark.req("BRK-08", "BRK-07")
@pytest.mark.parametrize("check", transport_checks())
async def test_conformance(deployment, check):
    """NATS passes the published suite, whose requests and results exceed this server's `max_payload`."""
    deployment.name = "conformance"
    await check(deployment.connected)


@pytest.mark.req("F23")
async def test_the_consumer_learns_of_a_limit_per_tenant(deployment):
    """It then gives each plain handler its own transaction."""
    seen = []

    async def receive(request):
        seen.append(request.has_tenant_limit)
        return [APPLIED]

    async with deployment.transport() as transport, deployment.listener(receive):
        for tenant in (None, "organization/a"):
            assert await transport.deliver([replace(claim(), tenant=tenant)], timeout_seconds=30) == [APPLIED]
    assert seen == [False, True]


@pytest.mark.req("BRK-01", "BRK-04", "BRK-05")
async def test_absent_consumer_costs_no_attempt_and_later_runs_no_stale_copy(deployment, prefix):
    """A stored request is no receipt. Its copies expire, and a returning consumer runs only the current request."""
    stale, current, seen = claim(), claim(), Recorder()
    async with deployment.transport() as transport, deployment.client() as client:
        for _ in range(3):
            assert is_free(await until_reference(transport, [stale], "no_consumer"))
        stream = await client.jetstream().stream_info(f"{prefix}_billing_requests")
        assert stream.state.messages >= 3
        assert stream.config.max_age == 30
        async with deployment.listener(seen):
            assert await transport.deliver([current], timeout_seconds=30) == [APPLIED]
    assert seen == [current.fence.event_id]


@pytest.mark.req("BRK-04", "BRK-07")
async def test_full_stream_defers_until_it_drains(deployment, prefix):
    """An operator's own stream is used as it is, and a foreign message in it is discarded."""
    subject = f"{prefix}.billing.requests"
    async with deployment.transport() as transport, deployment.client() as client:
        await client.jetstream().add_stream(
            name=subject.replace(".", "_"),
            subjects=[subject],
            max_msgs=1,
            discard=DiscardPolicy.NEW,
            retention="workqueue",
        )
        await client.jetstream().publish(subject, b"foreign")
        assert is_free(await until_reference(transport, [claim()], "stream_full"))
        async with deployment.listener(Recorder()):
            assert await transport.deliver([claim()], timeout_seconds=30) == [APPLIED]


@pytest.mark.req("BRK-03", "BRK-07")
async def test_provisioning(deployment, prefix, monkeypatch):
    """Nothing is created if provisioning is off; otherwise a deleted stream or consumer is created again."""
    monkeypatch.setattr(listener, "CHECK_SECONDS", 3_600)  # create nothing while the server is still deleting it
    stream = f"{prefix}_billing_requests"
    async with deployment.listener(Recorder(), problem="stream not found", nats_provision=False):
        pass
    async with deployment.connected(Recorder()) as transport, deployment.client() as client:
        jetstream = client.jetstream(timeout=20)
        for delete in (partial(jetstream.delete_consumer, consumer="seapost"), jetstream.delete_stream):
            await delete(stream)
            with monkeypatch.context() as eager:
                eager.setattr(listener, "CHECK_SECONDS", 0)
                assert await transport.deliver([claim()], timeout_seconds=30) == [APPLIED]


@pytest.mark.req("BRK-03")
async def test_consumer_ahead_of_its_stream_is_replaced(tmp_path):
    """If the server loses the stream's messages but not the consumer's position, no new request is skipped."""
    with servers(tmp_path) as server:
        deployment = Deployment(tmp_path, server.url)
        async with deployment.connected(Recorder()) as transport:
            for _ in range(20):
                assert await transport.deliver([claim()], timeout_seconds=30) == [APPLIED]
            await eventually_async(lambda: any(path.stat().st_size for path in server.storage(0).rglob("o.dat")))
        server.kill()
        assert [path.unlink() for path in list(server.storage(0).glob("**/msgs/*"))]
        server.start()
        async with deployment.connected(Recorder()) as transport:
            assert await transport.deliver([claim()], timeout_seconds=30) == [APPLIED]


@pytest.mark.req("BRK-02")
@pytest.mark.parametrize(("dispatcher", "consumer"), [("stranger", "consumer"), ("east", "stranger"), ("east", "east")])
async def test_untrusted_key_runs_no_handler(deployment, dispatcher, consumer):
    """Each side accepts only the keys that it lists."""
    seen = Recorder()
    async with deployment.listener(seen, consumer), deployment.transport(dispatcher) as transport:
        await until_reference(transport, [claim()], "no_consumer")
    assert seen == []


@pytest.mark.req("BRK-02", "BRK-05")
async def test_copied_and_forged_messages_change_nothing(deployment, prefix):
    """A client that sees all traffic can neither supply the results nor make the batch run again."""
    held, seen = claim(), Held()
    async with deployment.connected(seen) as transport, deployment.client() as client:
        traffic = await client.subscribe(f"{prefix}.>")
        await client.flush()
        call = await seen.call(transport, held)
        first = {}
        while len(first) < 3:
            message = await traffic.next_msg(20)
            first.setdefault(message.subject.split(".")[2], message)
        offer, start = first["dispatchers"], first["consumers"]
        body = encode_response(request_of([held]), [NonRetryable(ErrorCode.HANDLER_REJECTED)])
        stranger = Keys("billing", *deployment.endpoint("stranger").consumer_keys())
        for headers in (
            None,
            offer.headers,
            stranger.sign(NatsMessage(MessageKind.RESULTS, offer.subject, start.subject, body)),
        ):
            await client.publish(offer.subject, body, headers=headers)
        for message in first.values():
            await client.publish(message.subject, message.data, headers=message.headers)
        while ".consumers." not in (subject := (await traffic.next_msg(20)).subject) or subject == start.subject:
            pass  # until the dispatcher has answered the offer for the copy
        seen.released.set()
        assert await call == [APPLIED]
    assert seen == [held.fence.event_id]


@pytest.mark.req("BRK-05")
async def test_slow_batch_runs_once_and_finishes_during_shutdown(deployment, monkeypatch):
    """A batch that outlasts the broker's ack wait and the crash detection is not given to another consumer."""
    monkeypatch.setattr(channel, "RECONNECT_SECONDS", 0)
    slow, other = Held(), Recorder()
    async with deployment.listener(slow) as first, deployment.transport() as transport:
        call = await slow.call(transport)
        closing = asyncio.create_task(first.aclose(60))
        async with deployment.listener(other):
            assert not (await asyncio.wait([call, closing], timeout=2.5))[0]
            slow.released.set()
            assert await call == [APPLIED]
            await closing
    assert (len(slow), other) == (1, [])


@pytest.mark.req("BRK-04")
async def test_cancelled_batch_costs_no_attempt(deployment):
    """A consumer that shuts down without finishing says so."""
    slow = Held()
    async with deployment.transport() as transport:
        async with deployment.listener(slow):
            call = await slow.call(transport)
        assert is_free(*await call)


@pytest.mark.req("BRK-04")
async def test_broker_crash_during_a_batch_costs_no_attempt(tmp_path, monkeypatch):
    """Neither the interrupted call nor the next one is blamed on its event."""
    monkeypatch.setattr(channel, "RECONNECT_SECONDS", 0)
    monkeypatch.setattr(channel, "PROBE_SECONDS", 0.1)
    slow = Held()
    with servers(tmp_path) as server:
        async with Deployment(tmp_path, server.url).connected(slow) as transport:
            call = await slow.call(transport)
            server.kill()
            (started,) = await call
            unsent = await until_reference(transport, [claim()], "broker_unavailable")
            assert (is_free(started), is_free(unsent)) == (True, True)
            assert (is_in_doubt(started), is_in_doubt(unsent)) == (True, False)


@pytest.mark.req("BRK-04")
async def test_consumer_without_its_database_stops_pulling(deployment):
    """The other consumers get all further work, and it reports the pause for as long as it lasts."""

    async def fail(_request):
        return [Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE)]

    recovered = asyncio.Event()

    async def is_ready():
        return recovered.is_set()

    async with deployment.listener(fail, is_ready=is_ready) as paused, deployment.transport() as transport:
        await transport.deliver([claim()], timeout_seconds=30)
        await eventually_async(lambda: "paused" in (paused.problem() or ""))
        async with deployment.listener(Recorder()):
            for _ in range(4):
                assert await transport.deliver([claim()], timeout_seconds=30) == [APPLIED]
        recovered.set()
        await eventually_async(lambda: paused.problem() is None)


@pytest.mark.req("SEC-17")
async def test_a_failures_text_reaches_the_dispatcher(deployment):
    """Both its message and its traceback."""

    async def receive(_request):
        return [NonRetryable(ErrorCode.HANDLER_REJECTED, message="no address", traceback="line 1\nline 2")]

    async with deployment.connected(receive) as transport:
        [new] = await transport.deliver([claim()], timeout_seconds=30)
    assert new == NonRetryable(ErrorCode.HANDLER_REJECTED)
    assert (new.message, new.traceback) == ("no address", "line 1\nline 2")


@pytest.mark.req("RTY-01")
@pytest.mark.parametrize("note", ["", "x" * 200_000], ids=["inline", "in parts"])
async def test_failures_and_last_attempts_reach_the_peer(deployment, note):
    """Also beside a body that travels in parts."""
    seen, claims = [], [claim(), replace(claim(payload={"note": note}), is_last_attempt=True)]

    async def receive(request):
        seen.append([one.is_last_attempt for one in request.deliveries])
        return [RUNNING] * 2

    async with deployment.connected(receive) as transport:
        new, _ = await transport.deliver(claims, timeout_seconds=30)
    assert (new, new.failure) == (RUNNING, RUNNING.failure)
    assert seen == [[False, True]]
