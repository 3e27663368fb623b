"""HTTP peers for tests: a real server around an application, and peers that answer with scripted bytes."""

import asyncio
import ssl
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import asynccontextmanager, closing, suppress

from fastapi import FastAPI

from seapost.harness.scratch import free_port as free_port  # noqa: PLC0414 - part of this kit
from seapost.runtime.http import HttpServer, listen, stop_accepting

Script = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


@asynccontextmanager
async def serving(app: FastAPI) -> AsyncGenerator[str]:
    """Serve an ASGI application on a loopback port; gives its base URL."""
    server = HttpServer(app, drain_seconds=5, lifespan="auto", ws="none", timeout_keep_alive=30)
    with listen() as listener:
        async with server.running(listener) as url:
            yield url


@asynccontextmanager
async def peer(script: Script, tls: ssl.SSLContext | None = None) -> AsyncGenerator[str]:
    """Listen on a loopback port and let the script answer each connection; gives the base URL."""
    answering: dict[asyncio.Task[None], asyncio.StreamWriter] = {}

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(ConnectionError, asyncio.IncompleteReadError), closing(writer):
            await script(reader, writer)

    def connected(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        answering[asyncio.create_task(answer(reader, writer))] = writer

    server = await asyncio.start_server(connected, "127.0.0.1", 0, ssl=tls, backlog=1_024)
    try:
        yield f"{'https' if tls else 'http'}://127.0.0.1:{server.sockets[0].getsockname()[1]}"
    finally:
        await stop_accepting([server.sockets[0].fileno()])
        server.close()
        for task, writer in answering.items():
            task.cancel()
            writer.transport.abort()
        for result in await asyncio.gather(*answering, return_exceptions=True):
            if isinstance(result, Exception):
                raise result


async def read_request(reader: asyncio.StreamReader) -> bytes:
    """Read one request and return its body."""
    head = await reader.readuntil(b"\r\n\r\n")
    length = 0
    for line in head.split(b"\r\n"):
        name, _, value = line.partition(b":")
        if name.lower() == b"content-length":
            length = int(value)
    return await reader.readexactly(length)


def response(
    body: bytes, *, status: str = "200 OK", headers: str = "", content_type: str = "application/json"
) -> bytes:
    """The bytes of a complete response."""
    head = f"HTTP/1.1 {status}\r\ncontent-type: {content_type}\r\ncontent-length: {len(body)}\r\n{headers}\r\n"
    return head.encode() + body


def always(answer: bytes) -> Script:
    """Read the request, send this, close."""

    async def script(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await read_request(reader)
        writer.write(answer)
        await writer.drain()

    return script
