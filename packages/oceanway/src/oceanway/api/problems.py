"""The HTTP status and problem type of each error."""

from typing import Final

from oceanway.client.errors import LIMIT_EXCEEDED
from oceanway.contracts.errors import InvalidArgument, NotCovered, NotFound, OwnerConflict
from oceanway.wire import Problem

DETAIL_LENGTH_MAX: Final = 500
TITLES: Final = {
    400: "Malformed request",
    401: "Unauthenticated",
    402: "Insufficient funds",
    403: "Missing scope",
    404: "Not found",
    405: "Method not allowed",
    408: "Request timeout",
    409: "Conflict",
    413: "Content too large",
    415: "Unsupported media type",
    422: "Invalid value",
    500: "Internal error",
    503: "Unavailable",
}
_STATUSES: Final[dict[type[Exception], int]] = {
    NotCovered: 402,
    NotFound: 404,
    OwnerConflict: 409,
    InvalidArgument: 422,
}
REJECTIONS: Final = tuple(_STATUSES)
"""The errors that the caller can remedy."""


def problem(status: int, detail: str | None = None) -> Problem:
    """The problem for a status. `detail` can quote input, so it is shortened and made valid UTF-8."""
    title = TITLES[status]
    detail = detail and detail[:DETAIL_LENGTH_MAX].encode(errors="replace").decode()
    name = title.lower().replace(" ", "-")
    return Problem(type=f"urn:oceanway:problem:{name}", title=title, status=status, detail=detail)


def problem_of(error: Exception) -> Problem:
    """The problem for one of `REJECTIONS`."""
    if isinstance(error, NotCovered) and error.detail == "spending_limit":
        kind = {"type": LIMIT_EXCEEDED, "title": "Spending limit exceeded"}
        return problem(402, error.message).model_copy(update=kind)
    return problem(next(status for kind, status in _STATUSES.items() if isinstance(error, kind)), str(error))
