"""The SDK's exceptions (SDK-05). No message contains a token, lease secret, input or result."""

import ssl
from collections.abc import Mapping
from http import HTTPStatus
from types import MappingProxyType
from typing import Final

from orbit.model.codes import CODES, ErrorCode

_NOTHING: Final[Mapping[str, object]] = MappingProxyType({})


class OrbitSdkError(Exception):
    """Base class of SDK errors. Invalid arguments raise built-in exceptions such as ValueError instead."""


class Unreachable(OrbitSdkError):
    """The server is unreachable or the request timed out. The request may have taken effect."""


class OrbitApiError(OrbitSdkError):
    """The server rejected the request. Use `code` to distinguish errors.

    Attributes:
        status: HTTP status. For an `error` frame, the HTTP status of the same code, or 409 if it has none.
        code: Orbit error code, or `HTTP_<status>` if the response came from another server, such as a proxy.
        detail: human-readable explanation.
        request_id: ID of the request in the server log, or None if the response had none.
        extensions: additional fields of the problem document, such as `current_revision`.
    """

    def __init__(
        self,
        status: int,
        code: str,
        detail: str,
        request_id: str | None = None,
        extensions: Mapping[str, object] = _NOTHING,
    ) -> None:
        super().__init__(status, code, detail, request_id, extensions)
        self.status = status
        self.code = code
        self.detail = detail
        self.request_id = request_id
        self.extensions = extensions

    def __str__(self) -> str:
        asked = "" if self.request_id is None else f" (request {self.request_id})"
        return f"{self.status} {self.code}: {self.detail}{asked}"


class Unauthenticated(OrbitApiError):
    """401: the token is missing, unknown, expired or revoked."""


class Forbidden(OrbitApiError):
    """403: the credential lacks permission, or its application or namespace is disabled."""


class NotFound(OrbitApiError):
    """404: the resource does not exist or is not visible to this credential."""


class Conflict(OrbitApiError):
    """409: the request conflicts with the current state, the revision or an earlier request."""


class ValidationFailed(OrbitApiError):
    """400 or 422: the request is malformed or invalid."""


class HistoryExpired(OrbitApiError):
    """410 (`EVENT_HISTORY_EXPIRED`): the position is older than the retained history. No events are skipped."""


class DeliveryLeaseLost(OrbitSdkError):
    """The proof is invalid or a newer lease has replaced it. Discard it and wait for redelivery.

    Attributes:
        delivery_id: the delivery that could not be acknowledged.
    """

    def __init__(self, delivery_id: str) -> None:
        super().__init__(delivery_id)
        self.delivery_id = delivery_id

    def __str__(self) -> str:
        return f"the proof does not match the current lease of delivery {self.delivery_id}"


class ConnectionClosed(OrbitSdkError):
    """The WebSocket connection is closed.

    Attributes:
        code: WebSocket close code, or 1006 if the connection was lost without one.
        problem: code of the preceding fatal `error` frame, or None.
    """

    def __init__(self, code: int, problem: str | None = None) -> None:
        super().__init__(code, problem)
        self.code = code
        self.problem = problem

    def __str__(self) -> str:
        because = "" if self.problem is None else f" after {self.problem}"
        hint = {4404: ": the subscription is missing, or belongs to another credential; after a rotation, rebind it"}
        return f"the event connection was closed with {self.code}{because}{hint.get(self.code, '')}"


_BY_STATUS: Final[Mapping[int, type[OrbitApiError]]] = MappingProxyType(
    {
        HTTPStatus.BAD_REQUEST: ValidationFailed,
        HTTPStatus.UNAUTHORIZED: Unauthenticated,
        HTTPStatus.FORBIDDEN: Forbidden,
        HTTPStatus.NOT_FOUND: NotFound,
        HTTPStatus.CONFLICT: Conflict,
        HTTPStatus.GONE: HistoryExpired,
        HTTPStatus.UNPROCESSABLE_ENTITY: ValidationFailed,
    }
)


def api_error(
    status: int, code: str, detail: str, request_id: str | None = None, extensions: Mapping[str, object] = _NOTHING
) -> OrbitApiError:
    """Build the exception for an error response, choosing its class by HTTP status."""
    return _BY_STATUS.get(status, OrbitApiError)(status, code, detail, request_id, extensions)


def is_unrouted(error: Exception) -> bool:
    """Whether a 404 came from a proxy, as from Traefik while the server's container is replaced (SDK-19)."""
    return isinstance(error, NotFound) and error.code == "HTTP_404"


def cause_of(error: BaseException) -> str:
    """Why a connection failed, without library text that could quote a request."""
    cause: BaseException | None = error
    while cause is not None:
        if isinstance(cause, ssl.SSLCertVerificationError):
            return f"the server's certificate was rejected ({cause.verify_message}); pass ca= for a private CA"
        cause = cause.__cause__ or cause.__context__
    return type(error).__name__


def status_of(code: str) -> int:
    """The HTTP status of a code that came over the event connection; 409 where it has none."""
    known = CODES[ErrorCode(code)].status if code in CODES else None
    return HTTPStatus.CONFLICT if known is None else known
