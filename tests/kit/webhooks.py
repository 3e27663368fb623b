"""A plain HTTP endpoint on loopback that records its requests."""

import base64
from contextlib import asynccontextmanager
from types import SimpleNamespace

from tests.kit.serving import peer

OLD, NEW, OTHER = ("whsec_" + base64.b64encode(bytes([number]) * 32).decode() for number in (1, 2, 3))
QUICK = {"backoff_min_seconds": 0.01, "backoff_base_seconds": 0.02, "backoff_max_seconds": 0.05}


def status(code, headers=""):
    """An empty response."""
    return f"HTTP/1.1 {code} X\r\nconnection: close\r\n{headers}\r\n".encode()


@asynccontextmanager
async def endpoint(answer):
    """Yield the URL and the list of requests. `answer` is the response, or an async function of the request."""
    requests = []

    async def script(reader, writer):
        line, *fields = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
        headers = {name.lower(): value for name, value in (field.split(": ", 1) for field in fields)}
        body = await reader.readexactly(int(headers.get("content-length", 0)))
        requests.append(SimpleNamespace(line=line, headers=headers, body=body))
        writer.write(answer if isinstance(answer, bytes) else await answer(requests[-1]))
        await writer.drain()

    async with peer(script) as url:
        yield url, requests
