"""Problem details (RFC 9457): the error response of all three packages, and the receiver's own problem types."""

import json
from collections.abc import Mapping
from http import HTTPStatus
from typing import Any, Final

from pydantic import BaseModel, ConfigDict, Field
from starlette.responses import JSONResponse

MEDIA_TYPE: Final = "application/problem+json"

TITLES: Final = {
    "not-found": "Not found",
    "method-not-allowed": "Method not allowed",
    "unsupported-media-type": "The body must be application/json",
    "content-too-large": "The request body is too large",
    "request-timeout": "Timed out reading the request body",
    "invalid-request": "The request is invalid",
    "unauthenticated": "The workload token is missing or not valid",
    "forbidden": "The workload token does not match this request",
    "unknown-consumer": "This receiver has no such consumer",
    "overloaded": "The receiver is busy; try again later",
    "too-slow": "The consumer did not finish in time",
    "not-ready": "The service is not ready",
    "unavailable": "A database is temporarily unavailable; try again later",
    "internal": "Internal error; search the receiver's log for the reference",
    "http": "The request was refused",
}


class Problem(BaseModel):
    """Problem details as every error of this endpoint returns them."""

    model_config = ConfigDict(frozen=True)

    type: str = Field(description="`urn:seapost:problem:` followed by a stable name")
    title: str
    status: int
    detail: str | None = None
    reference: str | None = Field(default=None, description="opaque id of a log record")


class _ProblemResponse(JSONResponse):
    media_type = MEDIA_TYPE

    def render(self, content: object) -> bytes:
        return json.dumps(content, separators=(",", ":")).encode()  # ASCII, because a detail may quote a lone surrogate


def problem(
    status: int,
    name: str,
    detail: str | None = None,
    *,
    reference: str | None = None,
    headers: dict[str, str] | None = None,
) -> JSONResponse:
    """A problem response; `name` is one of `TITLES`."""
    document = Problem(
        type=f"urn:seapost:problem:{name}", title=TITLES[name], status=status, detail=detail, reference=reference
    )
    return problem_response(document.model_dump(exclude_none=True), headers)


def problem_response(members: Mapping[str, Any], headers: Mapping[str, str] | None = None) -> JSONResponse:
    """The HTTP response for a problem document, with the status that the document names."""
    return _ProblemResponse(members, members["status"], headers)


def problem_of_status(status: int, headers: dict[str, str] | None = None) -> JSONResponse:
    """The problem for an error that the framework found, by its status alone."""
    match status:
        case HTTPStatus.NOT_FOUND:
            name = "not-found"
        case HTTPStatus.METHOD_NOT_ALLOWED:
            name = "method-not-allowed"
        case _:
            name = "http"
    return problem(status, name, headers=headers)


class Refusal(Exception):
    """A request that ends in a problem; raised anywhere below an endpoint."""

    def __init__(
        self, status: int, name: str, detail: str | None = None, *, headers: dict[str, str] | None = None
    ) -> None:
        self.status = status
        self.name = name
        self.detail = detail
        self.headers = headers
        super().__init__(name)
