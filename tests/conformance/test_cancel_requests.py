"""Interrupting a handler waits for the answer to its cancel request; PgBouncer 1.18 crashes if a client does not."""

import asyncio
import select
import socket
import struct
from contextlib import suppress

import pytest

from tests.conformance.inbox_rig import rig_of
from tests.kit.backends import backends
from tests.kit.drivers.inboxes import INBOXES
from tests.kit.eventually import eventually_async
from tests.kit.proxy import Proxy, Way

CANCEL_CODE, TLS_CODE = struct.pack("!I", 80877102), struct.pack("!I", 80877103)
SLEEPING = "wait_event = 'PgSleep'"


def first_code(caller):
    """The code of the caller's first message, which stays unread; requests for TLS are declined."""
    while (code := caller.recv(8, socket.MSG_PEEK | socket.MSG_WAITALL)[4:]) == TLS_CODE:
        caller.recv(8)
        caller.sendall(b"N")
    return code


class SlowCancels(Proxy):
    """Forwards a cancel request at once and confirms it late. `waited` says whether each caller was still there."""

    def __init__(self, target):
        super().__init__(target)
        self.waited = []

    def _pump(self, gate, from_socket, to_socket, count):
        with suppress(OSError, ValueError):  # select raises ValueError once the proxy has closed the socket
            if gate is self._gates[Way.DOWN]:
                if not from_socket.recv(1, socket.MSG_PEEK):
                    return  # the server confirms a cancel request by closing the connection without a reply
            elif first_code(from_socket) == CANCEL_CODE:
                to_socket.sendall(from_socket.recv(1024))
                self.waited.append(not select.select([from_socket], [], [], 0.2)[0])
                from_socket.shutdown(socket.SHUT_RDWR)
                return
        super()._pump(gate, from_socket, to_socket, count)


@pytest.mark.parametrize("kind", ["psycopg", "psycopg-async", *INBOXES])
async def test_a_cancel_request_stays_open_until_it_is_confirmed(kind, database, monkeypatch):
    """The handler's statement fails before the confirmation arrives, and its cleanup must not drop the request."""
    monkeypatch.setattr("seapost.inbox.receiving.receive.CLOSE_SECONDS", 0.01)
    monkeypatch.setattr("seapost.inbox.link.CANCEL_SECONDS", 30)
    with SlowCancels.before_database(database.dsn) as proxy:
        async with rig_of(kind, database, proxy.dsn(database.dsn)) as rig, rig.started():
            rig.acts["hang"] = lambda handle: handle.sql("select pg_sleep(60)")
            call = asyncio.create_task(rig.deliver([rig.claim("hang")]))
            await eventually_async(
                lambda: len(backends(rig.kernel.connection, SLEEPING)) == 1, what="the handler's statement"
            )
            await rig.receiving.aclose()
            assert await call == ["deferred"]
            await eventually_async(lambda: not backends(rig.kernel.connection, SLEEPING), what="its cancellation")
            assert await eventually_async(lambda: proxy.waited, what="the confirmation") == [True]
