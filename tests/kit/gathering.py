"""An HTTP server that proves a client's capacity: it can hold requests until a given number are in progress."""

import asyncio
import ssl
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress

from tests.kit.eventually import eventually_async
from tests.kit.serving import peer, response


class Gathering:
    """Answers each request with `answer(body)`, in two parts. It is also its own proxy.

    Attributes:
        open: connections that the client has not closed.
        heads: the request line and headers of each request.
    """

    def __init__(self, answer: Callable[[bytes], bytes], tls: ssl.SSLContext | None, *, closes: bool) -> None:
        self._answer, self._tls = answer, tls
        self._headers = "connection: close\r\n" if closes else ""
        self._barrier: asyncio.Barrier | None = None
        self.url, self.open, self.accepted, self.heads = "", 0, 0, []

    async def together(self, count: int, call: Callable[[], Awaitable[object]]) -> list[object]:
        """Make `count` calls, of which none is answered before all have arrived."""
        await self._quiet()
        self._barrier = asyncio.Barrier(count)
        try:
            return await asyncio.gather(*(call() for _ in range(count)))
        finally:
            self._barrier = None

    @staticmethod
    async def _quiet() -> None:
        """Let a request that was cancelled arrive, so that it is not counted."""
        for _ in range(20):
            await asyncio.sleep(0)

    async def closed(self, left: int = 0) -> None:
        """Wait until the client has closed all connections but `left`."""
        await eventually_async(lambda: self.open <= left, what="the client closing its connections")

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answer the requests of one connection."""
        self.open, self.accepted = self.open + 1, self.accepted + 1
        try:
            with suppress(ssl.SSLError):
                await self._requests(reader, writer)
        finally:
            self.open -= 1

    async def _requests(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while head := await reader.readuntil(b"\r\n\r\n"):
            self.heads.append(head)
            if head.startswith(b"CONNECT"):
                writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
                await writer.start_tls(self._tls)
                continue
            length = head.lower().partition(b"content-length:")[2].partition(b"\r")[0]
            answer = response(self._answer(await reader.readexactly(int(length or 0))), headers=self._headers)
            if self._barrier is not None:
                await self._barrier.wait()
            if writer.is_closing():
                return
            writer.write(answer[:-1])
            await asyncio.sleep(0.002)  # lets the client wait for the rest of the body
            if not writer.is_closing():
                writer.write(answer[-1:])


@asynccontextmanager
async def gathering(
    answer: Callable[[bytes], bytes],
    *,
    tls: ssl.SSLContext | None = None,
    tunnel: ssl.SSLContext | None = None,
    closes: bool = False,
) -> AsyncGenerator[Gathering]:
    """Serve on a loopback port, with `tls` from the first byte, and with `tunnel` after a CONNECT.

    With `closes`, each response tells the client to close its connection.
    """
    server = Gathering(answer, tunnel, closes=closes)
    async with peer(server.serve, tls) as server.url:
        yield server
