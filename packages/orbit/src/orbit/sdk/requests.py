"""An HTTP call and its retry policy, as a generator without I/O that both clients drive (SDK-03, SDK-04).

A call is retried after connection errors, timeouts, 502, 503, 504 and a proxy's 404, with the same key and body, and no
sooner than `Retry-After` specifies. A call that is not repeatable is retried only if it certainly had no effect.
"""

import secrets
import ssl
from collections.abc import Callable, Generator, Mapping
from dataclasses import dataclass, field, replace
from http import HTTPStatus
from typing import Any, Final
from uuid import UUID

import httpx2

from orbit.model.exact_json import raw_members, text_of
from orbit.sdk.addresses import CLIENT_NAME, Access
from orbit.sdk.answers import error_in, value_in
from orbit.sdk.errors import Unreachable, cause_of, is_unrouted
from orbit.sdk.waiting import Backoff, retry_after

RETRIES_MAX: Final = 5
RETRY_AFTER_SECONDS_MAX: Final = 300.0
"""If the server asks for a longer delay, the error is raised instead of retrying."""
KEY_BYTES: Final = 16
_NO_AUTHORITIES: Final = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
"""For plain HTTP, which need not wait for certificates to load."""
_GATEWAY_ERRORS: Final = frozenset({HTTPStatus.BAD_GATEWAY, HTTPStatus.GATEWAY_TIMEOUT})
"""The proxy got no response, so the server may have carried the request out."""


@dataclass(frozen=True, slots=True)
class Call[ValueT]:
    """One request.

    Attributes:
        path: relative to the base URL.
        read: converts the response body to the return value.
        body: JSON text; left out of the repr because it may contain a secret.
        key: value of `Idempotency-Key`, or None.
        repeatable: a retry is safe even if the first try took effect.
        raw: `read` gets a RawAnswer instead of the parsed body.
    """

    method: str
    path: str
    read: Callable[[Any], ValueT]
    query: tuple[tuple[str, str], ...] = ()
    body: str | None = field(default=None, repr=False)
    key: str | None = None
    repeatable: bool = True
    raw: bool = False


def get[ValueT](path: str, read: Callable[[Any], ValueT], **query: object) -> Call[ValueT]:
    """Build a GET call. None parameters are omitted, and a list becomes a repeated parameter."""
    pairs: list[tuple[str, str]] = []
    for name, value in query.items():
        values = value if isinstance(value, list | tuple) else [value]  # pyright: ignore[reportUnknownVariableType]
        pairs += [(name, str(one)) for one in values if one is not None]  # pyright: ignore[reportUnknownArgumentType, reportUnknownVariableType]
    return Call("GET", path, read, tuple(pairs))


def keyed[ValueT](path: str, read: Callable[[Any], ValueT], members: Mapping[str, object], key: object) -> Call[ValueT]:
    """Build a POST call with the given idempotency key, or a generated one."""
    return Call("POST", path, read, body=body_of(members), key=key_text(key))


def key_text(key: object) -> str:
    """An idempotency key as it is sent; a new one for None. Raises TypeError for a type without one stable text."""
    if key is None:
        return secrets.token_hex(KEY_BYTES)
    if isinstance(key, bool) or not isinstance(key, str | int | UUID):
        raise TypeError(f"idempotency_key must be a string, an integer or a UUID, not {type(key).__name__}")
    return key if isinstance(key, str) else str(key)


def body_of(members: Mapping[str, object]) -> str:
    """A JSON object; members that are None are left out."""
    return text_of({name: value for name, value in members.items() if value is not None})


def with_member[ValueT](call: Call[ValueT], name: str, text: str) -> Call[ValueT]:
    """Add a body member whose JSON text is sent unchanged. Raises ValueError unless it is one JSON value."""
    raw = raw_members(f'{{"{name}":{text}}}')
    if list(raw) != [name] or call.body is None:
        raise ValueError(f"{name} must be one JSON value")
    return replace(call, body=f'{call.body[:-1]},"{name}":{raw[name]}}}')


def exchange[ValueT](
    call: Call[ValueT], retries_max: int, backoff: Backoff
) -> Generator[Call[ValueT] | float, httpx2.Response | Exception | None, ValueT]:
    """Run a call with retries. Yields the call to send or seconds to wait; receives the response or httpx2 error."""
    for tries_left in range(retries_max, -1, -1):
        outcome = yield call
        if isinstance(outcome, httpx2.Response):
            asked = retry_after(outcome.headers)
            status = outcome.status_code
            may_retry = status == HTTPStatus.SERVICE_UNAVAILABLE or (call.repeatable and status in _GATEWAY_ERRORS)
            if status == HTTPStatus.NOT_FOUND:  # the body decides, because a proxy may remove Orbit's headers
                may_retry = is_unrouted(error_in(status, outcome.headers, outcome.content))
            if not may_retry or not tries_left or asked > RETRY_AFTER_SECONDS_MAX:
                return value_in(status, outcome.headers, outcome.content, call.read, raw=call.raw)
            yield asked + backoff.after_failure()
        elif isinstance(outcome, httpx2.TransportError):
            was_sent = not isinstance(outcome, httpx2.ConnectError | httpx2.ConnectTimeout | httpx2.PoolTimeout)
            if not tries_left or (was_sent and not call.repeatable):
                raise Unreachable(f"no response from {call.method} {call.path}: {cause_of(outcome)}") from outcome
            yield backoff.after_failure()
        else:
            raise TypeError("a response or an error of httpx2 is expected")
    raise AssertionError("the last try returns or raises")


def client_options(access: Access, timeout: float) -> dict[str, Any]:
    """Return the constructor arguments of both httpx2 clients."""
    return {
        "base_url": access.http_url,
        "headers": access.headers() | {"User-Agent": CLIENT_NAME, "Accept": "application/json"},
        "timeout": timeout,
        "trust_env": not access.direct,
        "verify": access.tls_context() or _NO_AUTHORITIES,
    }


def request_options(call: Call[Any]) -> dict[str, Any]:
    """Return the httpx2 request arguments for a call."""
    headers = {} if call.body is None else {"Content-Type": "application/json"}
    if call.key is not None:
        headers["Idempotency-Key"] = call.key
    return {
        "method": call.method,
        "url": call.path,
        "params": call.query or None,
        "content": None if call.body is None else call.body.encode(),
        "headers": headers,
    }
