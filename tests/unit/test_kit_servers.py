"""The kit's servers leave no socket or thread behind, even if a client connects while they stop."""

import asyncio
import gc
import socket
import threading

import pytest

from tests.kit import proxy
from tests.kit.serving import peer


def test_the_proxy_closes_a_connection_that_it_is_still_setting_up(monkeypatch):
    """A pool that refills in the background connects at any time."""
    accepted, opened, threads = threading.Event(), [], set(threading.enumerate())

    def connect_during_exit(target):
        accepted.set()
        wire._ended.wait()
        opened.append(socket.create_connection(target))
        return opened[0]

    monkeypatch.setattr(proxy, "_connect", connect_during_exit)
    with socket.create_server(("127.0.0.1", 0)) as server, socket.socket() as client:
        with proxy.Proxy(server.getsockname()) as wire:
            client.connect(("127.0.0.1", wire.port))
            accepted.wait()
        assert [one.fileno() for one in opened] == [-1]
        assert set(threading.enumerate()) <= threads


@pytest.mark.parametrize("turns", range(6))
async def test_the_peer_closes_a_connection_at_every_stage(turns):
    """The client sees the end of its connection, however far the event loop has got with it."""
    with socket.socket() as client:
        async with peer(lambda _reader, _writer: asyncio.Event().wait()) as url:
            client.connect(("127.0.0.1", int(url.rpartition(":")[2])))
            for _ in range(turns):
                await asyncio.sleep(0)
        gc.collect()  # a leaked socket warns here
        client.settimeout(10)
        try:
            assert client.recv(1) == b""
        except ConnectionResetError:
            assert turns < 2  # the peer had not accepted it
