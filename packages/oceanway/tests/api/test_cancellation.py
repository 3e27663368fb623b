"""OceanWay's clients keep their whole pool wherever a call is cancelled or times out."""

import asyncio

import httpx2
import pytest

from oceanway.client import AsyncClient, transport
from tests.kit.cancelling import cancel_at_each_await
from tests.kit.gathering import gathering


@pytest.mark.parametrize("closes", [False, True])
async def test_a_cancelled_call_leaks_nothing(monkeypatch, closes):
    """Also with more calls than connections, and when the server closes each connection."""
    monkeypatch.setattr(transport, "LIMITS", httpx2.Limits(max_connections=2))

    async def three_calls():
        async with asyncio.TaskGroup() as group:
            for _ in range(3):
                group.create_task(client.price_books())

    async def full_capacity():
        assert await server.together(2, client.price_books) == [[], []]

    async with gathering(lambda _: b"[]", closes=closes) as server:
        async with AsyncClient(server.url, "key", retry_seconds=0) as client:
            assert await cancel_at_each_await(three_calls, full_capacity)
        await server.closed()
