"""The aiohttp connector of one destination: it connects only to checked addresses, and bounds idle connections."""

import asyncio
import select
import socket
import time
from collections import deque
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from contextvars import ContextVar
from functools import partial
from http import HTTPStatus
from typing import Any, Final

import aiohttp
from aiohttp.abc import AbstractResolver, ResolveResult
from aiohttp.connector import Connection

from seapost.model.errors import AddressRefused
from seapost.telemetry.logging import get_logger
from seapost.transport.address import AddressPolicy
from seapost.transport.exchange import Post, Unreachable
from seapost.transport.response_head import HeadReader

# Shorter than the keep-alive of common servers (5 seconds), so that we seldom write into a closing connection.
KEEPALIVE_SECONDS: Final = 4.0
NEXT_ADDRESS_SECONDS: Final = 0.25
"""After this time without a connection, the next address of the host is tried too (RFC 8305)."""

SENDING: Final[ContextVar[Post]] = ContextVar("seapost_sending")
"""The request for which the current task asks for a connection."""

_USED: Final[ContextVar[asyncio.Transport]] = ContextVar("seapost_used")
"""The connection that the current task got last."""

_log = get_logger("seapost.transport.connector")


class CheckedResolver(AbstractResolver):
    """Resolves hosts, and refuses one unless the policy allows all of its addresses.

    Concurrent callers share one lookup of a host, which has a thread of its own while it lasts: a name server that
    hangs for one host must not use up the threads in which the names of others are resolved (F23).

    Args:
        host: the only host; None takes that of each request.
    """

    def __init__(self, policy: AddressPolicy, host: str | None) -> None:
        self._policy, self._host = policy, host
        self._lookups: dict[str, asyncio.Task[Sequence[str]]] = {}

    async def addresses(self, post: Post) -> Sequence[str]:
        """Raises `AddressRefused`, or `OSError` if the name does not resolve."""
        host = self._host or post.host
        if (lookup := self._lookups.get(host)) is None:
            lookup = self._lookups[host] = asyncio.create_task(self._look_up(host))
            lookup.add_done_callback(lambda task: task.cancelled() or task.exception())
        await asyncio.wait([lookup])
        if lookup.cancelled():
            raise OSError("the transport was closed")
        return lookup.result()

    async def _look_up(self, host: str) -> Sequence[str]:
        thread = ThreadPoolExecutor(1, "seapost-resolve")
        try:
            return await self._policy.resolve(host, 0, thread)
        finally:
            thread.shutdown(wait=False)
            self._lookups.pop(host, None)

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        """The checked addresses, as aiohttp takes them."""
        return [
            ResolveResult(hostname=host, host=address, port=port, family=family, proto=0, flags=0)
            for address in await self.addresses(SENDING.get())
        ]

    def new_socket(self, target: tuple[int, int, int, str, tuple[Any, ...]]) -> socket.socket:
        """Check the address that is about to be used; aiohttp asks no resolver for a literal one."""
        family, kind, protocol, _, address = target
        self._policy.check_address(self._host or SENDING.get().host, str(address[0]))
        return socket.socket(family, kind, protocol)

    async def close(self) -> None:
        """Stop waiting for the lookups in progress. Their threads are left to finish."""
        while self._lookups:
            self._lookups.popitem()[1].cancel()


class CheckedConnector(aiohttp.TCPConnector):
    """Opens as many connections as there are requests, and keeps at most `idle_max` for later ones."""

    def __init__(self, resolver: CheckedResolver, idle_max: int) -> None:
        super().__init__(  # pyright: ignore[reportUnknownMemberType]
            limit=0,
            keepalive_timeout=KEEPALIVE_SECONDS,
            resolver=resolver,
            use_dns_cache=False,
            happy_eyeballs_delay=NEXT_ADDRESS_SECONDS,
            socket_factory=resolver.new_socket,
        )
        self._idle_max = idle_max
        self._idle: dict[asyncio.Transport, None] = {}
        self._busy: set[asyncio.Transport] = set()
        self._refused: set[asyncio.Transport] = set()
        self._answered_at = time.monotonic()
        self._answer_twice: deque[tuple[str | None, int | None]] = deque(maxlen=1_024)

    async def connect(self, req: aiohttp.ClientRequest, *args: Any, **options: Any) -> Connection:
        """A connection for the request in `SENDING`, which counts as sent from then on."""
        post = SENDING.get()
        post.is_attempted = True
        # After half a timeout without a response, an idle connection may be dead, and would cost another timeout.
        if time.monotonic() - self._answered_at > post.timeout_seconds / 2:
            self._trim(0)
        try:
            connection = await super().connect(req, *args, **options)
            while (
                (transport := connection.transport) and transport in self._idle and not self._may_reuse(connection, req)
            ):
                connection.close()
                _abort(transport)
                connection = await super().connect(req, *args, **options)
        except AddressRefused:
            raise
        except Exception as error:
            raise Unreachable from error
        if (transport := connection.transport) is not None:
            self._idle.pop(transport, None)
            self._busy.add(transport)
            _USED.set(transport)
            HeadReader.expect(transport, post)
            connection.add_callback(partial(self._released, transport))
        req.headers.update(post.late_headers())
        post.is_sent = True
        return connection

    def answered(self, status: int, *, has_stray_body: bool = False) -> None:
        """Note that the server has sent a response. A body that it must not have would precede the next one."""
        self._answered_at = time.monotonic()
        if (status >= HTTPStatus.MULTIPLE_CHOICES or has_stray_body) and (transport := _USED.get(None)) is not None:
            self._refused.add(transport)
        if status == HTTPStatus.REQUEST_ENTITY_TOO_LARGE:  # the server may not have read the body, and will close
            self._trim(0)

    def abort(self) -> None:
        """Drop every connection without waiting for the server."""
        self._trim(0)
        for transport in self._busy:
            _abort(transport)

    def _may_reuse(self, connection: Connection, req: aiohttp.ClientRequest) -> bool:
        """An unsolicited response would pass as that of the next request, and acknowledge its event.

        A server's next such response may come later than our next request, so its connections are never reused.
        Nor is any connection after a refusal: a handler that forgets to return there goes on to send its 200.
        """
        server = (req.url.host, req.url.port)
        if server in self._answer_twice:
            return False
        if connection.protocol is not None and connection.protocol.should_close:
            self._answer_twice.append(server)
            _log.warning("a server sent more than one response; each request now gets a new connection", host=server[0])
            return False
        transport = connection.transport
        return transport is not None and transport not in self._refused and not _has_input(transport)

    def _released(self, transport: asyncio.Transport) -> None:
        self._busy.discard(transport)
        self._idle[transport] = None
        asyncio.get_running_loop().call_soon(self._trim, self._idle_max)  # once aiohttp has kept or closed it

    def _trim(self, count_max: int) -> None:
        """Abort the surplus, and what aiohttp has closed: that stays open while the server reads nothing."""
        kept = [transport for transport in reversed(self._idle) if not transport.is_closing()][:count_max]
        dropped, self._idle = self._idle.keys() - kept, dict.fromkeys(reversed(kept))
        self._refused &= self._idle.keys() | self._busy
        for transport in dropped:
            _abort(transport)


def _has_input(transport: asyncio.Transport) -> bool:
    """An idle connection is readable when the server has closed it and the event loop has not yet noticed."""
    poller = select.poll()
    poller.register(transport.get_extra_info("socket").fileno(), select.POLLIN)
    return bool(poller.poll(0))


def _abort(transport: asyncio.Transport) -> None:
    with suppress(AttributeError):  # raised by a transport of asyncio that has already lost its connection
        transport.abort()
