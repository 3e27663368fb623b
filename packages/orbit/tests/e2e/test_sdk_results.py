"""Both SDKs against a real server and database: the whole way of a result, every management operation, the ends."""

import asyncio
from collections.abc import AsyncIterator, Sequence

import pytest
from websockets.asyncio.client import ClientConnection

from orbit.sdk import AsyncEventConsumer, ReceivedEvent
from orbit.sdk.dialing import send_together
from packages.orbit.tests.kit.events import EventServer, event_server
from packages.orbit.tests.kit.scene import QUEUE, Scene
from packages.orbit.tests.kit.sdk_flavours import Flavour
from tests.kit.database import TestDatabase
from tests.kit.eventually import eventually_async


@pytest.fixture
async def server(orbit_database: TestDatabase) -> AsyncIterator[EventServer]:
    """Serve the test's database."""
    async with event_server(orbit_database.dsn) as running:
        yield running


def base_url(server: EventServer) -> str:
    """The address that the SDK takes."""
    return server.listening.url.replace("ws", "http", 1)


@pytest.mark.req("orbit:T-E01", "orbit:T-E12", "orbit:SDK-01", "orbit:SDK-09", "orbit:T-P05")
async def test_a_result_reaches_the_handler_with_its_exact_text_and_is_acknowledged(
    server: EventServer, orbit_scene: Scene, flavour: Flavour
) -> None:
    """From the worker's text to the handler's, byte for byte, and the delivery ends as ACKED."""
    subscription_id = orbit_scene.subscribe()
    token, url = orbit_scene.owner.token, base_url(server)
    result = '{ "n": 12345678901234567890.10,\n "z":-0.0, "u":"\\u0000\\ud800", "big":' + "7" * 10_000 + "}"
    received: list[ReceivedEvent] = []

    async def handler(event: ReceivedEvent) -> None:
        received.append(event)

    async with flavour.client("TaskClient", url, token, worker_id="w-1") as worker:
        task = await worker.submit(QUEUE, {"order": 1})
        (claim,) = await worker.claim(QUEUE)
        await worker.heartbeat(claim)
        receipt = await worker.confirm(claim, outcome="succeeded", result_text=f" {result}\n")
        assert await worker.confirm(claim, outcome="succeeded", result_text=result) == receipt
    async with flavour.consuming(url, token, subscription_id, handler) as consuming:
        await eventually_async(lambda: consuming.consumer.stats.acked == 1, what="the ACK")
        await consuming.stop()
    (event,) = received
    assert claim.input == {"order": 1}
    assert event.event_id == receipt.event_id
    assert event.result_text == result
    assert str(event.snapshot["result"]["n"]) == "12345678901234567890.10"
    assert event.snapshot["task_id"] == task.task_id
    assert orbit_scene.value("select state from orbit.event_deliveries") == "ACKED"
    assert consuming.errors == []


@pytest.mark.req("orbit:LSE-36", "orbit:SDK-09")
@pytest.mark.parametrize(("quick_seconds", "writes"), [(60.0, [8]), (-1.0, [1] * 8)])
async def test_the_acks_of_quick_handlers_share_a_write_and_those_of_slow_ones_do_not_wait(
    server: EventServer, orbit_scene: Scene, monkeypatch: pytest.MonkeyPatch, quick_seconds: float, writes: list[int]
) -> None:
    """The handlers never yield to the event loop."""
    orbit_scene.results(8)
    sizes: list[int] = []

    def counted(socket: ClientConnection, texts: Sequence[str]) -> None:
        sizes.append(sum('"type":"ack"' in text for text in texts))
        send_together(socket, texts)

    async def handler(_: ReceivedEvent) -> None:
        pass

    monkeypatch.setattr("orbit.sdk.consumer.QUICK_SECONDS", quick_seconds)
    monkeypatch.setattr("orbit.sdk.consumer.send_together", counted)
    consumer = AsyncEventConsumer(base_url(server), orbit_scene.owner.token, orbit_scene.subscribe(), handler)
    running = asyncio.create_task(consumer.run())
    await eventually_async(lambda: consumer.stats.acked == 8)
    await consumer.stop()
    assert (await running, [size for size in sizes if size]) == (0, writes)
    assert orbit_scene.value("select count(distinct acked_at) from orbit.event_deliveries") <= len(writes)
