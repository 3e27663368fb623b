"""Streams the answer to a request whose handlers are slow, with progress reports before the results (DLV-21)."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

from fastapi import Response
from fastapi.responses import StreamingResponse

from seapost.transport import progress_wire

_UNBUFFERED: Final = {"x-accel-buffering": "no", "cache-control": "no-store, no-transform"}

Send = Callable[[bytes], None]

_running: Final[set[asyncio.Future[Response]]] = set()


async def answer_with_reports(answer: Callable[[Send], Awaitable[Response]]) -> Response:
    """The response of `answer` itself, unless it sends a report first. If the caller hangs up, the request ends."""
    lines: asyncio.Queue[bytes | None] = asyncio.Queue()
    task = asyncio.ensure_future(answer(lines.put_nowait))
    _running.add(task)
    task.add_done_callback(_running.discard)
    task.add_done_callback(lambda _: lines.put_nowait(None))
    try:
        first = await lines.get()
    except asyncio.CancelledError:
        task.cancel()
        raise
    if first is None:
        return task.result()

    async def body() -> AsyncIterator[bytes]:
        line = first
        try:
            while line is not None:
                yield line + b"\n"
                line = await lines.get()
        finally:
            task.cancel()  # the events that have not started are about to be sent to another process
        yield bytes(task.result().body)  # a problem's document is no valid response, so the caller retries

    return StreamingResponse(body(), media_type=progress_wire.MEDIA_TYPE, headers=_UNBUFFERED)
