"""Keeps the head of a response, because aiohttp discards it if the framing or the bytes after it are wrong (WHK-02)."""

import asyncio
import re
from http import HTTPStatus
from typing import Final, cast

from seapost.transport.exchange import Post

HEAD_BYTES_MAX: Final = 262_144

_STATUS: Final = re.compile(rb"\s*HTTP/1\.[01] ([0-9]{3})\s")
_END: Final = re.compile(rb"\n\r?\n")


class HeadReader(asyncio.Protocol):
    """Stands between a connection and aiohttp, and passes a response on once its head is complete."""

    def __init__(self, inner: asyncio.Protocol) -> None:
        self._inner = inner
        self._held = bytearray()
        self._post: Post | None = None
        for name in ("eof_received", "connection_lost", "pause_writing", "resume_writing"):
            setattr(self, name, getattr(inner, name))

    @classmethod
    def expect(cls, transport: asyncio.Transport, post: Post) -> None:
        """Store the connection's next final status and its headers in `post`."""
        if not isinstance(reader := transport.get_protocol(), cls):
            transport.set_protocol(reader := cls(cast("asyncio.Protocol", reader)))
        reader._post = post

    def data_received(self, data: bytes) -> None:
        """Hold the bytes back while an expected head is incomplete."""
        if self._post is not None:
            searched = max(len(self._held) - 2, 0)
            self._held += data
            if not self._is_decided(self._post, searched):
                return
            data, self._held, self._post = bytes(self._held), bytearray(), None
        self._inner.data_received(data)

    def _is_decided(self, post: Post, searched: int) -> bool:
        held = self._held
        while end := _END.search(held, searched):
            if (line := _STATUS.match(held)) is None:
                return True
            if (status := int(line[1])) >= HTTPStatus.OK or status == HTTPStatus.SWITCHING_PROTOCOLS:
                post.head = status, bytes(held[line.end() : end.start()])
                return True
            del held[: end.end()]  # an interim response
            searched = 0
        return len(held) > HEAD_BYTES_MAX or not b"HTTP/".startswith(held[:5].lstrip())
