"""The HTTP server of all three packages behaves the same whether or not httptools is installed."""

import asyncio
from contextlib import closing
from urllib.parse import urlsplit

import pytest
from fastapi import FastAPI, Request, Response

from tests.kit.serving import serving

pytestmark = pytest.mark.req("REF-11")


async def exchange(request):
    """Send raw bytes to an echo server and read until it closes the connection."""
    app = FastAPI()

    @app.post("/")
    async def echo(request: Request):
        return Response(await request.body())

    async with serving(app) as url, asyncio.timeout(20):
        reader, writer = await asyncio.open_connection("127.0.0.1", urlsplit(url).port)
        with closing(writer):
            writer.write(request)
            return await reader.read()


@pytest.mark.parametrize("start", [b"POST /", b"POST / HTTP/1.1\r\nhost: shop\r\ncookie: "])
async def test_an_unfinished_request_head_is_limited(start):
    """A URL or header that goes on past 16 KiB is refused instead of buffered."""
    assert (await exchange(start.ljust(16 * 1024 + 1, b"x"))).startswith(b"HTTP/1.1 400")


async def test_an_offer_of_http2_keeps_the_body():
    """A client that offers an h2c upgrade is served over HTTP/1.1."""
    head = b"POST / HTTP/1.1\r\nhost: shop\r\nconnection: upgrade, close\r\nupgrade: h2c\r\ncontent-length: 5\r\n\r\n"
    assert (await exchange(head + b"order")).endswith(b"\r\n\r\norder")
