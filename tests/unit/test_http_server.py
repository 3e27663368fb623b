"""`HttpServer` waits for its stop instead of polling for it."""

import asyncio

import pytest
from starlette.responses import Response

from seapost.runtime.http import HttpServer, listen


@pytest.mark.parametrize("date_header", [True, False])
async def test_a_stop_from_another_thread_needs_no_tick(monkeypatch, date_header):
    """Without the wake-up, the server would run for another hour or for ever."""
    monkeypatch.setattr("seapost.runtime.http.TICK_SECONDS", 3_600)
    server = HttpServer(Response(), ws="none", date_header=date_header)
    with listen() as listener:
        serving = asyncio.create_task(server.serve([listener]))
        await server.listening.wait()
        await asyncio.to_thread(server.stop)
        await asyncio.wait_for(serving, 20)
