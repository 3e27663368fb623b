"""Reads lose no capacity when a request is cancelled or a wait for a connection times out."""

import asyncio
import threading

import pytest
from starlette.requests import Request

from oceanway.pipeline.reads.call import MEDIA_TYPE, PATH, encode_request
from oceanway.pipeline.reads.endpoint import ReadsEndpoint
from oceanway.pipeline.reads.errors import OwnerUnreadable
from oceanway.pipeline.reads.http import HttpReader, ReadLimits
from packages.oceanway.tests.kit.questions import CALLER, OWNER, READ_SHIP, Harbour, question
from packages.oceanway.tests.kit.reading import new_signer
from tests.kit.cancelling import cancel_at_each_await
from tests.kit.serving import peer, read_request, response


async def test_a_cancelled_request_frees_its_place():
    """The endpoint takes one call at a time, and refuses others."""
    endpoint = ReadsEndpoint(Harbour().serving, threads=1, waiting_max=0)
    headers = [(b"content-type", MEDIA_TYPE.encode())]
    scope = {"type": "http", "method": "POST", "path": f"{PATH}/{READ_SHIP.name}", "headers": headers}

    async def read():
        body = {"type": "http.request", "body": encode_request(READ_SHIP, [question()], new_signer(CALLER))}
        assert (await endpoint.respond(Request(scope, lambda: asyncio.sleep(0, body)))).status_code == 200

    assert await cancel_at_each_await(read, read)
    endpoint.close()


async def test_a_wait_that_times_out_as_it_gets_a_connection_keeps_none(monkeypatch):
    """A reader runs in threads, where a pause of the process has this effect in place of a cancellation."""
    limits, wait, loop = (
        ReadLimits(connections_max=1, seconds_max=7.25),
        threading.Event.wait,
        asyncio.get_running_loop(),
    )
    arrived, released = asyncio.Event(), asyncio.Event()

    async def refuse(reader, writer):
        await read_request(reader)
        arrived.set()
        await released.wait()
        writer.write(response(b"", status="503 Busy", headers="connection: close\r\n"))

    def too_late(event, timeout=None):
        if timeout != limits.seconds_max or event.is_set():
            return wait(event, timeout)
        loop.call_soon_threadsafe(released.set)
        wait(event, timeout)
        return False

    async def fails_with(reason):
        with pytest.raises(OwnerUnreadable, match=reason):
            await asyncio.to_thread(reader.call, READ_SHIP, [question()])

    monkeypatch.setattr(threading.Event, "wait", too_late)
    async with peer(refuse) as url:
        with HttpReader({OWNER: url}, signer=new_signer(CALLER), limits=limits) as reader:
            first = asyncio.create_task(fails_with("status 503"))
            await arrived.wait()
            await fails_with("PoolTimeout")
            await first
            await fails_with("status 503")
