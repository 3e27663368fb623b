"""HTTP connections that enforce the address policy and report whether the request was sent.

A thin `httpx` transport over an `httpcore` connection pool with a custom network backend. Environment
variables and redirects are ignored, so only an explicit proxy can send the request elsewhere.
"""

from __future__ import annotations

import ssl
import time
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, Final, cast

import httpcore
import httpx

from seapost.model.errors import AddressRefused, InvalidSetting
from seapost.transport.address import SCHEMES, AddressPolicy

# Shorter than the keep-alive of common servers (5 seconds), so that we seldom write into a closing connection.
KEEPALIVE_SECONDS: Final = 4.0
CONNECT_SECONDS_MAX: Final = 5.0

SocketOptions = Iterable[tuple[int, int, int] | tuple[int, int, bytes | bytearray] | tuple[int, int, None, int]]


class CheckedBackend(httpcore.AsyncNetworkBackend):
    """Resolves names itself and connects to a checked address only.

    Names are resolved in threads of its own, at most `connections_max`: a name server that hangs for one destination
    must not use up the threads in which those of others are resolved (F23).
    """

    def __init__(self, policy: AddressPolicy, *, connections_max: int = 1) -> None:
        self._policy = policy
        self._resolving = ThreadPoolExecutor(connections_max, "seapost-resolve")
        self._plain = cast("Callable[[], httpcore.AsyncNetworkBackend]", httpcore.AnyIOBackend)()

    async def connect_tcp(
        self,
        host: str,
        port: int,
        timeout: float | None = None,  # noqa: ASYNC109 - the interface of httpcore
        local_address: str | None = None,
        socket_options: SocketOptions | None = None,
    ) -> httpcore.AsyncNetworkStream:
        """Connect to the first of the checked addresses that answers, and check the peer once more."""
        addresses = await self.resolve(host, port)
        failure: Exception | None = None
        for address in addresses:
            try:
                stream = await self._plain.connect_tcp(address, port, timeout, local_address, socket_options)
            except (httpcore.ConnectError, httpcore.ConnectTimeout) as error:
                failure = error
                continue
            peer = cast("tuple[Any, ...]", stream.get_extra_info("server_addr"))
            try:
                self._policy.check_address(host, str(peer[0]))
            except AddressRefused:
                await stream.aclose()
                raise
            return stream
        raise failure or httpcore.ConnectError("the destination has no address")

    async def resolve(self, host: str, port: int) -> Sequence[str]:
        """The addresses of `host`, if the policy allows them all."""
        try:
            return await self._policy.resolve(host, port, self._resolving)
        except OSError as error:
            raise httpcore.ConnectError("the destination's name does not resolve") from error

    def close(self) -> None:
        """Stop resolving names. A lookup in progress is left to finish."""
        self._resolving.shutdown(wait=False, cancel_futures=True)


class CheckedTransport(httpx.AsyncBaseTransport):
    """The httpx transport over `CheckedBackend`; raises the exceptions of httpcore and `AddressRefused`."""

    def __init__(
        self,
        policy: AddressPolicy,
        *,
        connections_max: int,
        ssl_context: ssl.SSLContext | None = None,
        proxy: str | None = None,
    ) -> None:
        self._backend = CheckedBackend(policy, connections_max=connections_max)
        self._policy, self._is_proxied = policy, proxy is not None
        self._answered_at = time.monotonic()
        pool = (
            partial(httpcore.AsyncConnectionPool, network_backend=self._backend) if proxy is None else _through(proxy)
        )
        self._pool = pool(
            ssl_context=ssl_context,
            max_connections=connections_max,
            max_keepalive_connections=connections_max,
            keepalive_expiry=KEEPALIVE_SECONDS,
        )

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        """Send one request; the response body is still to be read."""
        if self._is_proxied and (host := request.url.raw_host.decode()).rstrip(".") not in self._policy.hosts:
            _ = await self._backend.resolve(host, 0)  # best effort: the proxy resolves the name again
        await self._close_doubtful(request.extensions.get("timeout", {}).get("read"))
        answer = await self._pool.handle_async_request(
            httpcore.Request(
                method=request.method,
                url=httpcore.URL(
                    scheme=request.url.raw_scheme,
                    host=request.url.raw_host,
                    port=request.url.port,
                    target=request.url.raw_path,
                ),
                headers=request.headers.raw,
                content=request.stream,
                extensions=request.extensions,
            )
        )
        self._answered_at = time.monotonic()
        stream = cast("AsyncIterator[bytes]", answer.stream)
        return httpx.Response(status_code=answer.status, headers=answer.headers, stream=_Body(stream))

    async def _close_doubtful(self, timeout_seconds: float | None) -> None:
        """Close idle connections after half a timeout without a response; a dead one would cost another timeout."""
        if timeout_seconds is not None and time.monotonic() - self._answered_at > timeout_seconds / 2:
            for connection in self._pool.connections:
                if connection.is_idle():
                    await connection.aclose()

    async def aclose(self) -> None:
        """Close every connection."""
        await self._pool.aclose()
        self._backend.close()


def _through(proxy: str) -> Callable[..., httpcore.AsyncConnectionPool]:
    """A pool that connects only to the proxy, whose address the operator chose and may be private."""
    try:
        parsed = httpx.Proxy(proxy)
    except (ValueError, httpx.InvalidURL):
        parsed = None
    if parsed is None or parsed.url.scheme not in SCHEMES or not parsed.url.host:
        raise InvalidSetting("proxy: must be an http:// or https:// URL with a host.")
    return partial(httpcore.AsyncHTTPProxy, str(parsed.url), parsed.raw_auth)


class _Body(httpx.AsyncByteStream):
    """Streams the response body. Closing it releases the connection, or closes it if unread bytes remain."""

    def __init__(self, stream: AsyncIterator[bytes]) -> None:
        self._stream = stream

    async def __aiter__(self) -> AsyncIterator[bytes]:
        async for part in self._stream:
            yield part

    async def aclose(self) -> None:
        closer = getattr(self._stream, "aclose", None)
        if closer is not None:
            await closer()
