"""The HTTP client of one destination, on aiohttp, which releases a connection wherever a request is cancelled.

Environment variables and redirects are ignored, so only an explicit proxy can send the request elsewhere.
"""

import asyncio
import os
import ssl
from base64 import b64encode
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, nullcontext
from functools import lru_cache
from http import HTTPStatus
from typing import Any, Final, Self
from urllib.parse import quote, urljoin, urlsplit

import aiohttp
import certifi
from yarl import URL

from seapost.model.errors import InvalidSetting
from seapost.transport.address import SCHEMES, AddressPolicy
from seapost.transport.connector import SENDING, CheckedConnector, CheckedResolver
from seapost.transport.exchange import Post, Response, Unreachable

CONNECT_SECONDS_MAX: Final = 5.0
HEADER_BYTES_MAX: Final = 65_536
HEADERS_MAX: Final = 256
ORIGINS_MAX: Final = 1_024
PIECE_BYTES: Final = 65_536
_UNQUOTED: Final = "!$%&'()*+,/:;=@[]^|"


class CheckedClient:
    """A `Client` for the host of `url`, or with None for any host, that enforces the address policy.

    A few seconds after its last request it has no socket, thread or timer.

    Args:
        idle_max: connections that are kept for later requests.
        connections_max: requests beyond this number wait; None is no limit.
    """

    def __init__(
        self,
        url: str | None,
        policy: AddressPolicy,
        *,
        idle_max: int,
        connections_max: int | None = None,
        ssl_context: ssl.SSLContext | None = None,
        proxy: str | None = None,
    ) -> None:
        self._policy, self._ssl_context = policy, ssl_context
        self._idle_max = idle_max
        self._slots = nullcontext() if connections_max is None else asyncio.Semaphore(connections_max)
        self._resolver = self._first_hop = CheckedResolver(policy, None)
        self._proxy: URL | None = None
        self._credentials: dict[str, str] = {}
        if proxy is not None:
            self._proxy, name, self._credentials = _proxy(proxy)
            # The operator chose the proxy's address, which may be private.
            self._first_hop = CheckedResolver(AddressPolicy(hosts=frozenset({name.rstrip(".")})), name)
        self._proxy_tls = _default_tls() if self._proxy is not None and self._proxy.scheme == "https" else None
        self._options = lru_cache(ORIGINS_MAX)(self._options_for)
        if url is None or url.lower().startswith("https:"):
            self._ssl_context = ssl_context or _default_tls()
        self._open: tuple[aiohttp.ClientSession, CheckedConnector] | None = None
        self._is_closed = False

    @asynccontextmanager
    async def send(self, post: Post) -> AsyncGenerator[Response]:
        """See `Client`."""
        async with self._slots:
            if self._proxy is not None and post.host.rstrip(".") not in self._policy.hosts:
                try:  # best effort: the proxy resolves the name again
                    await self._resolver.addresses(post)
                except OSError as error:
                    raise Unreachable from error
            try:
                response = await self._start(post)
            except aiohttp.ClientResponseError as error:  # aiohttp has closed the connection
                if post.head is None:
                    raise
                yield _without_body(*post.head, error)
                return
            async with response:
                yield Response(response.status, response.headers, response.content.readany)

    async def _start(self, post: Post) -> aiohttp.ClientResponse:
        session, connector = self._session()
        upload = _Upload(post.body) if len(post.body) >= PIECE_BYTES else None
        target = _target(post.url)
        headers, options = self._options(target.scheme, post.host)
        sending = SENDING.set(post)
        try:
            response = await session.post(
                target,
                data=upload or post.body,
                headers={**post.headers, **headers, "content-length": str(len(post.body))},
                allow_redirects=False,
                **options,
            )
        except aiohttp.ClientConnectionError:
            post.is_cut = upload is not None and not upload.is_complete
            raise
        finally:
            SENDING.reset(sending)
        has_body = response.headers.get("content-length", "0") != "0" or "transfer-encoding" in response.headers
        connector.answered(response.status, has_stray_body=has_body and response.status == HTTPStatus.NO_CONTENT)
        return response

    def _options_for(self, scheme: str, host: str) -> tuple[dict[str, str], dict[str, Any]]:
        """The further headers and options of a request. They are kept, because aiohttp pools by their identity."""
        is_tls = scheme == "https"
        options: dict[str, Any] = {"ssl": self._ssl_context} if is_tls else {}
        if self._proxy is None:
            return {}, options
        options["proxy"] = self._proxy
        if self._proxy_tls is not None:
            options["ssl"] = _TlsByHost(host, options.get("ssl"), self._proxy_tls)
        return ({}, options | {"proxy_headers": self._credentials}) if is_tls else (self._credentials, options)

    def _session(self) -> tuple[aiohttp.ClientSession, CheckedConnector]:
        """Built on first use, because it needs the event loop."""
        if self._is_closed:
            raise Unreachable
        if self._open is None:
            connector = CheckedConnector(self._first_hop, self._idle_max)
            session = aiohttp.ClientSession(
                connector=connector,
                timeout=aiohttp.ClientTimeout(sock_connect=CONNECT_SECONDS_MAX),
                cookie_jar=aiohttp.DummyCookieJar(),
                skip_auto_headers=("accept", "accept-encoding"),
                auto_decompress=False,
                max_line_size=HEADER_BYTES_MAX,
                max_field_size=HEADER_BYTES_MAX,
                max_headers=HEADERS_MAX,
            )
            self._open = session, connector
        return self._open

    async def aclose(self) -> None:
        """See `Client`."""
        self._is_closed = True
        await self._resolver.close()
        await self._first_hop.close()
        if self._open is not None:
            session, connector = self._open
            connector.abort()
            await session.close()


class _Upload:
    """A large body in pieces, which shows whether the connection took all of it."""

    def __init__(self, body: bytes) -> None:
        self._body, self._offset = body, 0
        self.is_complete = False

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> bytes:
        if self._offset >= len(self._body):
            self.is_complete = True
            raise StopAsyncIteration
        self._offset += PIECE_BYTES
        return self._body[self._offset - PIECE_BYTES : self._offset]


class _TlsByHost(ssl.SSLContext):
    """Verifies a proxy with the default authorities and the endpoint with its own; aiohttp takes one context."""

    def __new__(cls, host: str, endpoint: ssl.SSLContext | None, proxy: ssl.SSLContext) -> Self:  # noqa: ARG004
        return super().__new__(cls, ssl.PROTOCOL_TLS_CLIENT)

    def __init__(self, host: str, endpoint: ssl.SSLContext | None, proxy: ssl.SSLContext) -> None:
        self._host, self._proxy = host.rstrip("."), proxy
        self._endpoint = endpoint or self._proxy

    def wrap_bio(self, *args: Any, **options: Any) -> ssl.SSLObject:
        is_endpoint = options["server_hostname"].lower().rstrip(".") == self._host
        return (self._endpoint if is_endpoint else self._proxy).wrap_bio(*args, **options)


def _without_body(status: int, lines: bytes, error: Exception) -> Response:
    """A response of which only the head is sound."""

    async def next_part() -> bytes:
        raise error

    fields = (line.partition(":") for line in lines.decode("latin-1").split("\n"))
    return Response(status, {name.lower(): value.strip() for name, _, value in fields}, next_part)


def _default_tls() -> ssl.SSLContext:
    """The system's authorities and certifi's, loaded once per process."""
    return _loaded_tls(os.environ.get("SSL_CERT_FILE"), os.environ.get("SSL_CERT_DIR"))


@lru_cache(1)
def _loaded_tls(*_environment: str | None) -> ssl.SSLContext:
    context = ssl.create_default_context()
    context.load_verify_locations(certifi.where())
    return context


@lru_cache(1024)
def _target(url: str) -> URL:
    """The URL with its escapes unchanged, because they may be part of a signature."""
    parts = urlsplit(url)
    path = urljoin("http://host", f"/.{parts.path}").removeprefix("http://host") if "/." in parts.path else parts.path
    path, query = quote(path, _UNQUOTED), quote(parts.query, _UNQUOTED + "?`{}")
    return URL(parts._replace(netloc=parts.netloc.lower(), path=path or "/", query=query).geturl(), encoded=True)


def _proxy(proxy: str) -> tuple[URL, str, dict[str, str]]:
    """The proxy's URL without credentials, its host, and the header that carries the credentials."""
    try:
        url = URL(proxy)
    except ValueError:
        url = URL()
    if url.scheme not in SCHEMES or not url.raw_host:
        raise InvalidSetting("proxy: must be an http:// or https:// URL with a host.")
    basic = b64encode(f"{url.user or ''}:{url.password or ''}".encode()).decode()
    return url.origin(), url.raw_host, {"proxy-authorization": f"Basic {basic}"} if url.user or url.password else {}
