"""A proxy that has no route for a while, in front of a runner and a consumer."""

import asyncio
from contextlib import suppress

import pytest

from orbit import sdk
from packages.orbit.tests.kit.scene import QUEUE
from tests.kit.eventually import eventually_async

NO_ROUTE = b"HTTP/1.1 404 Not Found\r\nContent-Length: 8\r\nConnection: close\r\n\r\nno route"


class Router:
    """Forwards to a port. Without its route it answers 404, as Traefik does while a container is replaced."""

    def __init__(self, port):
        self.port, self.has_route, self.refused, self.writers = port, True, b"", []

    def cut(self):
        """Lose the route and the open connections."""
        self.has_route = False
        for writer in self.writers:
            writer.close()

    async def serve(self, reader, writer):
        """One connection."""
        self.writers.append(writer)
        if not self.has_route:
            request = await reader.read(65536)
            self.refused += request
            writer.write(NO_ROUTE)
            await pump(reader, None)
            writer.close()
            return
        back_reader, back_writer = await asyncio.open_connection("127.0.0.1", self.port)
        self.writers.append(back_writer)
        await asyncio.gather(pump(reader, back_writer), pump(back_reader, writer))


async def pump(reader, writer):
    """Copy, or drop, until the end of the stream."""
    with suppress(OSError):
        while data := await reader.read(65536):
            if writer:
                writer.write(data)
    if writer:
        writer.close()


@pytest.fixture
async def router(orbit_server):
    """A router in front of the server."""
    made = Router(int(orbit_server.base_url.rpartition(":")[2]))
    async with await asyncio.start_server(made.serve, "127.0.0.1", 0) as listening:
        made.url = f"http://127.0.0.1:{listening.sockets[0].getsockname()[1]}"
        yield made
        made.cut()


@pytest.mark.req("orbit:SDK-19")
async def test_a_proxys_404_is_an_outage_once_the_address_has_worked(router, orbit_scene):
    """A result that is finished meanwhile reaches the consumer. A new runner or consumer fails at once."""
    scene, started, finish, heard = orbit_scene, asyncio.Event(), asyncio.Event(), []
    access, subscription = (router.url, scene.owner.token), scene.subscribe()

    async def work(_):
        started.set()
        await finish.wait()
        return "done"

    async def hear(event):
        heard.append(event.snapshot["result"])

    def programs():
        runner = sdk.TaskRunner(*access, poll_seconds=0.05)
        runner.task(QUEUE)(work)
        return runner, sdk.AsyncEventConsumer(*access, subscription, hear)

    scene.submit()
    runner, consumer = programs()
    running = asyncio.gather(runner.run_async(), consumer.run())
    await eventually_async(lambda: started.is_set() and consumer.stats.connected)
    router.cut()
    finish.set()
    await eventually_async(lambda: all(path in router.refused for path in (b"/claims ", b"/result ", b"/connect ")))
    new_runner, new_consumer = programs()
    for run in (new_runner.run_async, new_consumer.run):
        with pytest.raises(sdk.NotFound, match="HTTP_404"):
            await run()
    router.has_route = True
    await eventually_async(lambda: heard or running.done(), deadline_seconds=60)
    runner.stop()
    await consumer.stop()
    assert (await running, heard) == ([0, 0], ["done"])
