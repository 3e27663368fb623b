"""Converts a response to a value or an error, for HTTP requests and rejected WebSocket handshakes."""

from collections.abc import Callable, Mapping
from http import HTTPStatus
from typing import Any, Final, NamedTuple

from pydantic import BaseModel, ValidationError

from orbit.model.exact_json import raw_members, value_of
from orbit.sdk.errors import OrbitApiError, api_error
from orbit.sdk.values import Page

REQUEST_ID_HEADER: Final = "Orbit-Request-Id"
_MEMBERS_OF_A_PROBLEM: Final = frozenset({"type", "title", "status", "detail", "instance", "code", "request_id"})


class RawAnswer(NamedTuple):
    """A successful response before it is parsed."""

    text: str
    headers: Mapping[str, str]


def reading[ModelT: BaseModel](model: type[ModelT]) -> Callable[[Any], ModelT]:
    """Return a parser for a response with one object."""
    return model.model_validate


def reading_page[ModelT: BaseModel](model: type[ModelT]) -> Callable[[Any], Page[ModelT]]:
    """Return a parser for one page of a list."""

    def read(body: Any) -> Page[ModelT]:  # noqa: ANN401
        return Page(tuple(map(model.model_validate, body["items"])), body["next_cursor"])

    return read


def value_in[ValueT](
    status: int, headers: Mapping[str, str], body: bytes, read: Callable[[Any], ValueT], *, raw: bool = False
) -> ValueT:
    """Parse a successful response, or raise the error of an unsuccessful one."""
    if not HTTPStatus.OK <= status < HTTPStatus.MULTIPLE_CHOICES:
        raise error_in(status, headers, body)
    try:
        return read(RawAnswer(body.decode(), headers) if raw else value_of(body.decode()))
    except ValidationError, ValueError, KeyError, TypeError:
        # The messages of these exceptions may quote the response.
        raise OrbitApiError(
            status,
            f"HTTP_{status}",
            "the response does not match the format that this SDK version expects",
            headers.get(REQUEST_ID_HEADER),
        ) from None


def error_in(status: int, headers: Mapping[str, str], body: bytes) -> OrbitApiError:
    """Return the exception for an error response. A body that is not a problem document is not quoted."""
    request_id = headers.get(REQUEST_ID_HEADER)
    try:
        members = {name: value_of(text) for name, text in raw_members(body.decode()).items()}
        code, detail = str(members["code"]), str(members.get("detail") or members["title"])
    except ValueError, KeyError:
        return api_error(status, f"HTTP_{status}", "the error response is not an Orbit problem document", request_id)
    extensions = {name: value for name, value in members.items() if name not in _MEMBERS_OF_A_PROBLEM}
    return api_error(status, code, detail, members.get("request_id") or request_id, extensions)
