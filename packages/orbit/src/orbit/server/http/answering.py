"""Converts a handler's result or error to a response; framework error bodies are never sent (API-05, API-12)."""

import json
import re
from collections.abc import Mapping
from typing import Any, Final

from fastapi import Request, Response
from starlette.datastructures import Headers
from starlette.types import Scope
from uuid_utils import uuid7

from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.store.answer import Answer
from orbit.wire.problems import problem_of
from seapost.internal import problem_response

REQUEST_ID: Final = "Orbit-Request-Id"
REPLAYED: Final = "Idempotency-Replayed"
ID_LENGTH_MAX: Final = 64
UNMATCHED: Final = "(unmatched)"
IS_IDLE: Final = "orbit.is_idle"
"""In the scope of a claim that found nothing, which the access log shows only at the level debug."""
_SCOPE_ID: Final = "orbit.request_id"
_SCOPE_ROUTE: Final = "orbit.route"
_PREFIX: Final = re.compile(r"(?:/[A-Za-z0-9_~-][A-Za-z0-9._~-]{0,127}){1,16}")
_RETRY_AFTER_SECONDS: Final[Mapping[ErrorCode, int]] = {
    ErrorCode.SERVICE_BUSY: 1,
    ErrorCode.SERVICE_NOT_READY: 2,
    ErrorCode.SERVER_SHUTTING_DOWN: 2,
}
_UNREAD_BODY: Final = frozenset(
    {ErrorCode.REQUEST_TOO_LARGE, ErrorCode.UNSUPPORTED_MEDIA_TYPE, ErrorCode.SERVER_SHUTTING_DOWN}
)


def name_request(scope: Scope) -> str:
    """Give a request its id (API-06)."""
    request_id = f"req_{uuid7().hex}"
    scope[_SCOPE_ID] = request_id
    return request_id


def remember_route(scope: Scope, path: str) -> None:
    """Note which route serves a request, for the log."""
    scope[_SCOPE_ROUTE] = path


def route_of(scope: Scope) -> str:
    """The route that serves a request."""
    return scope.get(_SCOPE_ROUTE, UNMATCHED)


def public_prefix(scope: Scope) -> str:
    """The path prefix that a proxy removed, from `X-Forwarded-Prefix`.

    Only a plain absolute path counts, so the header cannot make a link point to another host.
    """
    prefix = Headers(scope=scope).get("x-forwarded-prefix", "").removesuffix("/")
    return prefix if _PREFIX.fullmatch(prefix) else ""


def ok(body: str, status: int = 200, headers: Mapping[str, str] | None = None) -> Response:
    """Return a response whose body the database composed; it is passed through unchanged."""
    return Response(body, status, headers, "application/json")


def answered(answer: Answer, collection: str | None = None, member: str = "") -> Response:
    """Return the response to a write request, or to its replay.

    Args:
        answer: what the transaction returned.
        collection: the path of the created resource's collection, for `Location` (IDM-09).
        member: the body member that holds the resource's ID.
    """
    headers: dict[str, str] = {}
    if answer.replayed:
        headers[REPLAYED] = "true"
    if collection is not None:
        headers["Location"] = f"{collection}/{json.loads(answer.body)[member]}"
    return ok(answer.body, answer.status, headers)


def problem(scope: Scope, error: OrbitError, headers: Mapping[str, str] | None = None) -> Response:
    """The response for an error."""
    given = dict(headers or {})
    if error.code is ErrorCode.UNAUTHENTICATED:
        given["WWW-Authenticate"] = "Bearer"
    if error.code in _RETRY_AFTER_SECONDS:
        given["Retry-After"] = str(_RETRY_AFTER_SECONDS[error.code])
    if error.code in _UNREAD_BODY:
        given["Connection"] = "close"
    return problem_response(problem_members(scope, error), given)


def problem_members(scope: Scope, error: OrbitError) -> dict[str, Any]:
    """The problem document for an error of this request."""
    path = bytes(scope.get("raw_path") or scope["path"].encode()).partition(b"?")[0].decode("ascii", "replace")
    return problem_of(error, instance=public_prefix(scope) + path, request_id=scope[_SCOPE_ID])


def path_id(request: Request, name: str) -> str:
    """Return an ID from the path. A malformed one is replaced by `-`, which matches nothing."""
    text: str = request.path_params[name]
    plain = len(text) <= ID_LENGTH_MAX and text.isascii() and text.replace("_", "").isalnum()
    return text if plain else "-"
