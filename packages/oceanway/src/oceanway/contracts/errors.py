"""OceanWay's exceptions and their SQLSTATEs, which are of class `OW`.

A class's docstring is its default message. The services' SQL functions raise these codes, and `translating` converts
them to exceptions, so callers never parse the text of a database error.
"""

from collections.abc import Generator
from contextlib import contextmanager
from typing import ClassVar, Final

from seapost.errors import ContractError, SeapostError


class OceanWayError(SeapostError):
    """The OceanWay operation failed.

    `code` is the SQLSTATE of class `OW`. Seapost's registry reads only `sqlstate`, and covers only class `SP`.
    """

    code: ClassVar[str] = ""


class OwnerConflict(OceanWayError):
    """A record with this identity already exists with different content."""

    code = "OW001"


class Stale(OceanWayError):
    """The revision or fencing token is no longer current; read the state and decide again."""

    code = "OW002"


class InvalidArgument(OceanWayError):
    """An argument is invalid."""

    code = "OW003"


class InvalidValue(InvalidArgument, ContractError):
    """A number, unit or currency is invalid; `field` names it, and `reason` states the rule."""

    def __init__(self, field: str, reason: str) -> None:
        super().__init__(f"{field}: {reason}", rule="value")
        self.field = field
        self.reason = reason


class NotFound(OceanWayError):
    """The record does not exist or cannot be linked yet."""

    code = "OW004"


class AlreadyClosed(OceanWayError):
    """The record is already closed, finished or finalized."""

    code = "OW005"


class GateClosed(OceanWayError):
    """The feature gate of this command or producer is closed."""

    code = "OW006"


class GrantConsumed(OceanWayError):
    """The grant was consumed by another command."""

    code = "OW007"


class NotCovered(OceanWayError):
    """The account's available funds changed after the decision; evaluate it again."""

    code = "OW008"


class Incomplete(OceanWayError):
    """A mandatory part of the set is missing."""

    code = "OW009"


BY_SQLSTATE: Final[dict[str, type[OceanWayError]]] = {
    error.code: error
    for error in (
        OwnerConflict,
        Stale,
        InvalidArgument,
        NotFound,
        AlreadyClosed,
        GateClosed,
        GrantConsumed,
        NotCovered,
        Incomplete,
    )
}
"""The exception class of each code."""


def from_sqlstate(error: Exception) -> OceanWayError | None:
    """The OceanWay exception for a database error, or None if its SQLSTATE is not one of OceanWay's."""
    known = BY_SQLSTATE.get(getattr(error, "sqlstate", None) or "")
    if known is None:
        return None
    diagnostics = getattr(error, "diag", None)
    message: str | None = getattr(diagnostics, "message_primary", None)
    detail: str | None = getattr(diagnostics, "message_detail", None)
    return known(message, detail=detail)


@contextmanager
def translating() -> Generator[None]:
    """Raise database errors of class `OW` as the exceptions of this module."""
    try:
        yield
    except OceanWayError:
        raise
    except Exception as error:
        known = from_sqlstate(error)
        if known is None:
            raise
        raise known from error
