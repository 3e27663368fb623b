"""Finds the API, sends requests and retries them."""

import asyncio
import json
import os
import random
import ssl
import time
from collections.abc import Awaitable, Callable
from contextlib import aclosing, closing, suppress
from functools import partial
from pathlib import Path
from typing import Any, Final
from urllib.request import getproxies

import httpx2
from pydantic import ValidationError

from oceanway.client.errors import BY_STATUS, LIMIT_EXCEEDED, ApiError, LimitExceeded, Unavailable
from oceanway.client.operations import Operation
from oceanway.contracts.pools import PerLoop, PerProcess
from oceanway.wire import Problem
from seapost.errors import InvalidSetting

CREDENTIALS_FILE: Final = Path(".oceanway/client.json")
"""Written by `oceanway up`."""
RETRIED_STATUSES: Final = frozenset({408, 429, 502, 503, 504})
LIMITS: Final = httpx2.Limits(max_connections=100, max_keepalive_connections=20)
GRACE_SECONDS: Final = 2.0
"""How long a request without usage delays a cancelled caller, `close` or the end of an event loop."""


class Transport:
    """An authenticated connection pool. Every request of the API is safe to retry."""

    def __init__(self, url: str | None, key: str | None, *, timeout_seconds: float, retry_seconds: float) -> None:
        self._retry_seconds = retry_seconds
        self._endpoint = _Endpoint(url, key, timeout_seconds)
        self._pools = PerProcess(partial(_Pool, self._endpoint))

    def close(self) -> None:
        """Close the connections."""
        self._pools.get().http.close()

    def send[ResultT](self, operation: Operation[ResultT]) -> ResultT:
        """Send a request until the API accepts or rejects it, or the time for retries is over."""
        request, retries = self._endpoint.request(operation), _Retries(self._retry_seconds)
        while True:
            try:
                with closing(self._pools.get().send(request)) as response:
                    response.read()
            except httpx2.TransportError as error:
                time.sleep(retries.delay(_unreachable(request, error)))
                continue
            if response.is_success:
                return operation.parse(response.content)
            time.sleep(retries.delay(_rejection(response)))


class AsyncTransport:
    """`Transport` for asyncio."""

    def __init__(self, url: str | None, key: str | None, *, timeout_seconds: float, retry_seconds: float) -> None:
        self._retry_seconds = retry_seconds
        self._endpoint = _Endpoint(url, key, timeout_seconds)
        self._pools = PerLoop(partial(_AsyncPool, self._endpoint))

    async def close(self) -> None:
        """Wait for this event loop's detached requests, and close its connections."""
        await self._pools.aclose()

    async def detach[ResultT](
        self, request: Callable[[], Awaitable[ResultT]], *, has_usage: bool
    ) -> asyncio.Task[ResultT]:
        """Start a repeatable request that outlasts its caller.

        `close` and the end of the event loop wait for it. Without usage, it is cancelled after `GRACE_SECONDS`.
        """

        async def finish() -> ResultT:
            try:
                return await request()
            except asyncio.CancelledError:  # `asyncio.run` cancels every task once, and then waits for it
                with suppress(TimeoutError):
                    async with asyncio.timeout(None if has_usage else GRACE_SECONDS):
                        return await request()
                raise

        detached = (await self._pools.get()).detached
        task = asyncio.create_task(finish())
        detached[task] = has_usage
        task.add_done_callback(detached.pop)
        return task

    async def send[ResultT](self, operation: Operation[ResultT]) -> ResultT:
        """Send a request until the API accepts or rejects it, or the time for retries is over."""
        request, retries = self._endpoint.request(operation), _Retries(self._retry_seconds)
        while True:
            try:
                async with aclosing(await (await self._pools.get()).send(request)) as response:
                    await response.aread()
            except httpx2.TransportError as error:
                await asyncio.sleep(retries.delay(_unreachable(request, error)))
                continue
            if response.is_success:
                return operation.parse(response.content)
            await asyncio.sleep(retries.delay(_rejection(response)))


class _Pool:
    """The connections of one process."""

    def __init__(self, endpoint: _Endpoint) -> None:
        if endpoint.may_use_proxy:
            self.http = httpx2.Client(verify=endpoint.tls)
            self.send = self.http.send
        else:
            self.http = httpx2.HTTPTransport(limits=LIMITS, verify=endpoint.tls)
            self.send = self.http.handle_request


class _AsyncPool:
    """The connections and detached requests of one event loop."""

    def __init__(self, endpoint: _Endpoint) -> None:
        self.detached: dict[asyncio.Task[Any], bool] = {}  # whether each has usage
        if endpoint.may_use_proxy:
            self._http = httpx2.AsyncClient(verify=endpoint.tls)
            self.send = self._http.send
        else:
            self._http = httpx2.AsyncHTTPTransport(limits=LIMITS, verify=endpoint.tls)
            self.send = self._http.handle_async_request

    async def aclose(self) -> None:
        while True:
            await asyncio.sleep(0)  # a generator that the loop is closing too may be about to report
            if not self.detached:
                break
            for task, has_usage in self.detached.items():
                if not has_usage:
                    task.cancel()  # which starts its grace period
            await asyncio.wait([*self.detached])
        await self._http.aclose()


class _Retries:
    """Exponential backoff for one request."""

    def __init__(self, seconds: float) -> None:
        self._deadline = time.monotonic() + seconds
        self._delay = 0.05

    def delay(self, failure: ApiError) -> float:
        """Seconds until the next attempt. Raises the failure if it is final or there is no time left."""
        if not isinstance(failure, Unavailable) or time.monotonic() + self._delay > self._deadline:
            raise failure from None
        delay, self._delay = self._delay, min(2.0, self._delay * 2)
        return random.uniform(delay / 2, delay)


class _Endpoint:
    """Builds requests for the API.

    Attributes:
        may_use_proxy: whether httpx2's client must choose a proxy. Otherwise its transport is used alone, because the
            client's cookies, redirects and merging of URLs take a third of a request's time.
    """

    def __init__(self, url: str | None, key: str | None, timeout_seconds: float) -> None:
        url, key = _credentials(url, key)
        self._base = f"{url.rstrip('/')}/v1/"
        self._headers = {
            "accept-encoding": "gzip",
            "authorization": f"Bearer {key}",
            "content-type": "application/json",
            "user-agent": "oceanway",
        }
        self._timeout = httpx2.Timeout(timeout_seconds).as_dict()
        is_remote = httpx2.URL(url).host not in {"127.0.0.1", "::1", "localhost"}
        self.may_use_proxy = is_remote and bool(getproxies())
        self.tls = _tls(url)

    def request(self, operation: Operation[Any]) -> httpx2.Request:
        return httpx2.Request(
            "GET" if operation.content is None else "POST",
            f"{self._base}{operation.path}",
            content=operation.content,
            params=operation.query,
            headers={**self._headers, **operation.headers},
            extensions={"timeout": self._timeout},
        )


def _tls(url: str) -> ssl.SSLContext:
    """The authorities in `SSL_CERT_FILE` or `SSL_CERT_DIR`, or else the system's. Plain HTTP loads none."""
    return httpx2.create_ssl_context() if url.startswith("https:") else ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


def _unreachable(request: httpx2.Request, error: httpx2.TransportError) -> Unavailable:
    return Unavailable(f"Cannot reach OceanWay at {request.url.netloc.decode()}: {error}")


def _rejection(response: httpx2.Response) -> ApiError:
    status = response.status_code
    kind = Unavailable if status in RETRIED_STATUSES else BY_STATUS.get(status, ApiError)
    try:
        problem = Problem.model_validate_json(response.content)
    except ValidationError:
        return kind(f"Unexpected HTTP status {status}.", status=status)
    return (LimitExceeded if problem.type == LIMIT_EXCEEDED else kind)(problem.detail or problem.title, status=status)


def _credentials(url: str | None, key: str | None) -> tuple[str, str]:
    url, key = url or os.environ.get("OCEANWAY_API_URL", "").strip(), key or os.environ.get("OCEANWAY_API_KEY")
    if not url:  # the saved key is only ever sent to the saved URL
        try:
            saved = json.loads(CREDENTIALS_FILE.read_bytes())
            url, key = str(saved["url"]), key or str(saved["key"])
        except OSError, ValueError, KeyError, TypeError:
            raise InvalidSetting(
                "Set OCEANWAY_API_URL and OCEANWAY_API_KEY, or run `oceanway up` in this directory."
            ) from None
    if not url.startswith(("http://", "https://")):
        raise InvalidSetting("OCEANWAY_API_URL: must start with http:// or https://.")
    if not (key := (key or "").strip()):
        raise InvalidSetting(
            "OCEANWAY_API_KEY: is not set. With a URL of your own, the key that `oceanway up` saved is not used."
        )
    if not (key.isascii() and key.isprintable()):
        raise InvalidSetting("OCEANWAY_API_KEY: must be a key from `oceanway key create`.")
    return url, key
