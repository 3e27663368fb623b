"""A stream is read to its end, and an attempt that has answered is not released."""

import asyncio
from datetime import UTC, datetime

import pytest

from oceanway.litellm import relays
from oceanway.litellm.attempts import Attempt, Request
from oceanway.litellm.deployments import Deployment
from oceanway.litellm.spool import ProviderCall

WORD = {"choices": [{"delta": {"content": "a"}}]}


def _relay(stream):
    call = ProviderCall(id="a", account="acme", price_books=["m"], tags={}, occurred_at=datetime.now(UTC))
    attempt = Attempt(call, Deployment("m", "m", None, {}), lambda _: None, set())
    request = Request("acme", {}, "acompletion", [attempt])
    return relays.Relay(stream, request, attempt.finish), request, attempt


@pytest.mark.parametrize("heard", [0, 1, 3])
async def test_the_rest_is_read_and_an_answer_without_a_count_is_listed(heard):
    """What is read after the listener has left is no answer."""
    unsent = [WORD] * 3

    async def stream():
        while unsent:
            yield unsent.pop()

    relay, request, attempt = _relay(stream())
    for _ in range(heard):
        await anext(relay)
    await relay.aclose()
    assert [chunk async for chunk in relay] == []
    await relay.drain()
    assert (unsent, attempt.is_finished, request.is_abandoned) == ([], True, False)
    assert bool(attempt.call.review) is bool(heard)


async def test_a_read_outlives_its_listener_until_the_time_limit(monkeypatch):
    """The plug-in gives up, which is no break by the provider."""
    monkeypatch.setattr(relays, "DRAIN_SECONDS_MAX", 0)
    began = asyncio.Event()

    async def stream():
        began.set()
        yield await asyncio.Future()

    relay, request, attempt = _relay(stream())
    listener = asyncio.ensure_future(anext(relay))
    await began.wait()
    listener.cancel()
    await asyncio.wait([listener])
    assert not attempt.is_finished
    await relay.drain()
    assert (attempt.is_finished, request.is_abandoned) == (True, True)
