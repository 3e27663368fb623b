"""The exception of Orbit's server, with an error code, a message and machine-readable details."""

from collections.abc import Mapping

from orbit.model.codes import CODES, CodeFacts, ErrorCode


class OrbitError(Exception):
    """A request, frame or command was rejected.

    Attributes:
        code: the error code for programs to match on.
        detail: one human-readable sentence, without secrets.
        extensions: additional members of the problem document, such as `current_revision` (API-05).
    """

    def __init__(self, code: ErrorCode, detail: str | None = None, **extensions: object) -> None:
        self.code = code
        self.detail = detail or CODES[code].title
        self.extensions: Mapping[str, object] = extensions
        super().__init__(f"{code}: {self.detail}")

    @property
    def facts(self) -> CodeFacts:
        """The HTTP status, close code and other attributes of the error code."""
        return CODES[self.code]
