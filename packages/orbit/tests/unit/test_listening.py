"""The server's socket: small frames go out at once."""

import socket

import pytest

from orbit.server.run import ServerSettings, open_listener


@pytest.mark.req("orbit:WSS-17")
def test_an_accepted_connection_sends_small_frames_at_once() -> None:
    """Without TCP_NODELAY each pull and each group of ACKs waited 40 ms: six times fewer deliveries per second."""
    with (
        open_listener(ServerSettings(dsn="dbname=none", port=0)) as listening,
        socket.create_connection(listening.getsockname()),
        listening.accept()[0] as accepted,
    ):
        assert accepted.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)
