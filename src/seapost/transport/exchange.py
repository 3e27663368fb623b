"""What the HTTP and webhook transports need from an HTTP client. Importing it loads none."""

from collections.abc import Awaitable, Callable, Mapping
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from typing import Protocol
from urllib.parse import urlsplit


class Unreachable(Exception):
    """No connection was made, so no byte of the request was sent."""


@dataclass(slots=True)
class Post:
    """One request, and how far it got.

    Attributes:
        timeout_seconds: the limit that the caller enforces by cancellation.
        late_headers: headers that are computed once a connection is ready.
        is_attempted: the client has asked for a connection.
        is_sent: some of the request may have reached the server.
        is_cut: the connection failed during the upload of a large body.
        head: the status and the header lines of the response, once they are complete.
    """

    url: str
    headers: Mapping[str, str]
    body: bytes
    timeout_seconds: float
    late_headers: Callable[[], Mapping[str, str]] = dict[str, str]
    is_attempted: bool = False
    is_sent: bool = False
    is_cut: bool = False
    head: tuple[int, bytes] | None = None

    @property
    def host(self) -> str:
        """The name or address in the URL."""
        return urlsplit(self.url).hostname or ""


@dataclass(frozen=True, slots=True)
class Response:
    """A response whose body is still to be read.

    Attributes:
        headers: by their names in lower case.
        next_part: the next bytes of the body, not decompressed; empty at its end.
    """

    status: int
    headers: Mapping[str, str]
    next_part: Callable[[], Awaitable[bytes]]

    async def read(self, bytes_max: int) -> bytes | None:
        """The whole body, or None if it is larger. Raises the network error if it is incomplete."""
        body = bytearray()
        while part := await self.next_part():
            body += part
            if len(body) > bytes_max:
                return None
        return bytes(body)


class Client(Protocol):
    """Sends requests without following redirects or keeping cookies."""

    def send(self, post: Post) -> AbstractAsyncContextManager[Response]:
        """Send a request; leaving the block frees its connection. `Unreachable` and `AddressRefused` mean unsent."""
        ...

    async def aclose(self) -> None:
        """Close every connection. Requests in progress fail."""
        ...
