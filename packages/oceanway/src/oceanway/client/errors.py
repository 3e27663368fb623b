"""The errors that the client raises."""

from typing import Final

from seapost.errors import SeapostError


class ApiError(SeapostError):
    """The API rejected the request.

    Attributes:
        status: the HTTP status, or None if there was no response.
    """

    def __init__(self, message: str, *, status: int | None = None) -> None:
        super().__init__(message)
        self.status = status


class InsufficientFunds(ApiError):
    """The balance does not cover the reservation. Nothing was reserved."""


class LimitExceeded(InsufficientFunds):
    """A spending limit on one of the call's tags does not cover the reservation. Nothing was reserved."""


class NotFound(ApiError):
    """The tenant has no such account, price book or run."""


class Conflict(ApiError):
    """The ID was used with different content, or the state of the run forbids the request."""


class InvalidRequest(ApiError):
    """A value is invalid. The message names the field."""


class Unavailable(ApiError):
    """The API did not answer in time. The request may have been applied; repeating it with the same ID is safe."""


LIMIT_EXCEEDED: Final = "urn:oceanway:problem:spending-limit-exceeded"
"""The problem type that tells `LimitExceeded` from other responses with status 402."""
BY_STATUS: Final[dict[int, type[ApiError]]] = {
    402: InsufficientFunds,
    404: NotFound,
    409: Conflict,
    422: InvalidRequest,
}
