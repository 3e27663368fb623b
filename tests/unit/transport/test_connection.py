"""The connection pool of the HTTP and webhook transports."""

import asyncio
from contextlib import suppress

import httpcore
import httpx
import pytest

from seapost.transport.address import AddressPolicy
from seapost.transport.connection import CheckedTransport


async def test_an_outage_costs_one_timeout_however_many_connections_it_broke():
    """Three idle connections never answer again. They are reused while fresh, and all replaced after one timeout."""
    connections, handlers, dead, together = [], [], set(), asyncio.Barrier(3)

    async def serve(reader, writer):
        connections.append(writer)
        handlers.append(asyncio.current_task())
        if not dead:
            await together.wait()
        with suppress(asyncio.IncompleteReadError, ConnectionError):
            while await reader.readuntil(b"\r\n\r\n"):
                if writer not in dead:
                    writer.write(b"HTTP/1.1 204 No Content\r\n\r\n")
        writer.close()
        with suppress(ConnectionError):
            await writer.wait_closed()

    async def get(seconds):
        response = await transport.handle_async_request(
            httpx.Request("GET", url, extensions={"timeout": httpx.Timeout(60, read=seconds).as_dict()})
        )
        await response.aread()
        return response.status_code

    async with (
        await asyncio.start_server(serve, "127.0.0.1", 0) as server,
        CheckedTransport(AddressPolicy(hosts=frozenset({"127.0.0.1"})), connections_max=3) as transport,
    ):
        url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        assert await asyncio.gather(get(60), get(60), get(60)) == [204] * 3
        assert (await get(60), len(connections)) == (204, 3)
        dead.update(connections)
        with pytest.raises(httpcore.ReadTimeout):
            await get(2)
        assert (await get(2), len(connections)) == (204, 4)
    await asyncio.gather(*handlers)
