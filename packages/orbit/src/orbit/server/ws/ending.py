"""How a connection ends: a last frame, if any, and a close code (section 16)."""

from dataclasses import dataclass
from typing import Final

from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.server.ws import writing

BINARY_FRAME: Final = 1003
NO_HELLO: Final = 4408


@dataclass(frozen=True, slots=True)
class Ending:
    """The last messages to the client.

    Attributes:
        code: close code, or None if the client has disconnected.
        reason: short text of the close frame.
        frame: the fatal `error` frame that precedes it.
    """

    code: int | None
    reason: str = ""
    frame: str | None = None


class Ended(Exception):
    """Raised to close the connection."""

    def __init__(self, ending: Ending) -> None:
        self.ending = ending
        super().__init__(ending.reason)


LEFT: Final = Ending(None)


def ending_of(error: OrbitError, request_id: str | None) -> Ending:
    """Return the ending for an error. A code without a close code is unexpected here and becomes INTERNAL."""
    code = error.facts.close
    if code is None:
        return defect(request_id)
    return Ending(code, error.code, writing.error(request_id, error, fatal=True))


def defect(request_id: str | None = None) -> Ending:
    """Return the ending for an internal error, without any details."""
    return ending_of(OrbitError(ErrorCode.INTERNAL), request_id)
