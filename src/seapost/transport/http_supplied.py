"""A `Client` over the httpx transport that a program supplies in place of the network."""

from collections.abc import AsyncGenerator
from contextlib import aclosing, asynccontextmanager
from typing import Final

import httpx

from seapost.transport.exchange import Post, Response, Unreachable

_NEVER_SENT: Final = (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout)


class SuppliedClient:
    """Uses no `httpx.AsyncClient`, whose redirects and cookies are unwanted."""

    def __init__(self, transport: httpx.AsyncBaseTransport) -> None:
        self._transport = transport

    @asynccontextmanager
    async def send(self, post: Post) -> AsyncGenerator[Response]:
        """See `Client`."""
        request = httpx.Request(
            "POST",
            post.url,
            content=post.body,
            headers={**post.headers, **post.late_headers()},
            extensions={"timeout": httpx.Timeout(post.timeout_seconds).as_dict()},
        )
        post.is_sent = True
        try:
            async with aclosing(await self._transport.handle_async_request(request)) as response:
                parts = response.aiter_raw()
                yield Response(response.status_code, response.headers, lambda: anext(parts, b""))
        except _NEVER_SENT as error:
            raise Unreachable from error
        except httpx.TimeoutException as error:
            raise TimeoutError from error

    async def aclose(self) -> None:
        """Close the transport."""
        await self._transport.aclose()
