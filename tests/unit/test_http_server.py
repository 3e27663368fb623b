"""`HttpServer` stops at once, and leaves no connection behind."""

import asyncio
import gc
import os
import resource
import select
import socket
import subprocess
import sys
from contextlib import ExitStack

import pytest
from starlette.responses import Response

from seapost.runtime.http import HttpServer, listen
from seapost.runtime.serving import open_files
from tests.kit.eventually import eventually, eventually_async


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


def test_a_server_raises_its_limit_of_open_files():
    """Every server of Seapost, Orbit and OceanWay is an `HttpServer`."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (256, hard))
    try:
        HttpServer(Response(), ws="none")
        assert resource.getrlimit(resource.RLIMIT_NOFILE) == (10_240 if hard == resource.RLIM_INFINITY else hard, hard)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


async def test_clients_do_not_get_the_last_open_files(monkeypatch):
    """With 8 files left, a client waits. It is served when files are free."""
    monkeypatch.setattr(open_files, "_warned_at", -1e9)
    server, (soft, hard) = HttpServer(Response(), ws="none"), resource.getrlimit(resource.RLIMIT_NOFILE)
    with listen() as listener:
        async with server.running(listener):
            with ExitStack() as stack:
                resource.setrlimit(resource.RLIMIT_NOFILE, (1024, hard))
                stack.callback(resource.setrlimit, resource.RLIMIT_NOFILE, (soft, hard))
                while (taken := os.dup(listener.fileno())) < 1015:
                    stack.callback(os.close, taken)
                stack.callback(os.close, taken)
                reader, writer = await asyncio.open_connection(*listener.getsockname())
                await eventually_async(lambda: open_files._warned_at > 0)
                assert not server.server_state.connections
            writer.write(b"GET / HTTP/1.0\r\n\r\n")
            assert (await reader.read()).startswith(b"HTTP/1.1 200")
            writer.close()


@pytest.mark.parametrize("turns", range(-5, 5))
async def test_a_client_that_connects_during_the_stop_is_not_left_waiting(turns):
    """Its connection ends with the server, whether it comes a few turns of the loop before the stop or after it."""
    server = HttpServer(Response(), ws="none", drain_seconds=1)
    with socket.socket() as client, listen() as listener:
        address = listener.getsockname()
        async with server.running(listener):
            steps = [server.stop, lambda: client.connect_ex(address)]
            first, second = steps if turns > 0 else reversed(steps)
            first()
            for _ in range(abs(turns)):
                await asyncio.sleep(0)
            second()
        gc.collect()  # a leaked socket warns here
        assert select.select([client], [], [], 10)[0], "the connection is still open"


CROWDED_SERVER = """
import asyncio, os, resource, sys, uvloop
from starlette.responses import Response
from seapost.runtime.http import HttpServer, listen

async def app(scope, receive, send):
    for one in [os.dup(0) for _ in range(8)]:  # as a pool that reconnects would
        os.close(one)
    await Response()(scope, receive, send)

async def main():
    with listen() as listener:
        async with HttpServer(app, ws="none").running(listener):
            print(listener.getsockname()[1], flush=True)
            await asyncio.to_thread(sys.stdin.read)

resource.setrlimit(resource.RLIMIT_NOFILE, (256, 256))
sys.modules[sys.argv[1]].run(main())
"""


@pytest.mark.slow
@pytest.mark.parametrize("loop", ["asyncio", "uvloop"])
def test_a_crowded_server_can_still_open_files(loop, tmp_path):
    """Orbit serves on asyncio's loop, and Seapost and OceanWay on uvloop, which accepts connections by itself."""
    command, log = [sys.executable, "-c", CROWDED_SERVER, loop], tmp_path / "log"
    with (
        log.open("w") as errors,
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors) as server,
        ExitStack() as stack,
    ):
        address = ("127.0.0.1", int(server.stdout.readline()))
        clients = [stack.enter_context(socket.create_connection(address, 20)) for _ in range(300)]
        eventually(lambda: "raise the limit of 256" in log.read_text() or select.select(clients[-1:], [], [], 0)[0])
        clients[0].sendall(b"GET / HTTP/1.0\r\n\r\n")
        assert clients[0].recv(12) == b"HTTP/1.1 200"
    assert log.read_text().count("raise the limit of 256") == 1
