"""The description of one HTTP operation, and the error codes that follow from it."""

from dataclasses import dataclass
from typing import Final

from pydantic import BaseModel

from orbit.model.codes import CODES, ErrorCode
from orbit.model.states import Action
from orbit.wire import bodies


@dataclass(frozen=True, slots=True)
class Parameter:
    """One query parameter: its JSON Schema, and whether it may be given several times."""

    name: str
    summary: str
    schema: dict[str, object]
    repeatable: bool = False


@dataclass(frozen=True, slots=True)
class Operation:
    """One HTTP operation.

    Attributes:
        action: the action that the credential needs, or None if no token is required.
        keyed: whether the request carries an idempotency key.
        codes: its specific error codes, in addition to those common to its kind.
        located: the response member from which `Location` is built.
    """

    name: str
    method: str
    path: str
    summary: str
    action: Action | None
    answer: type[BaseModel]
    status: int = 200
    body: type[bodies.RequestBody] | None = None
    keyed: bool = False
    query: tuple[Parameter, ...] = ()
    codes: tuple[ErrorCode, ...] = ()
    located: str | None = None

    @property
    def accepted(self) -> frozenset[str]:
        """The query parameters that it takes."""
        return frozenset(parameter.name for parameter in self.query)

    @property
    def repeatable(self) -> frozenset[str]:
        """The query parameters that may be given several times."""
        return frozenset(parameter.name for parameter in self.query if parameter.repeatable)

    @property
    def problems(self) -> tuple[ErrorCode, ...]:
        """All error codes that it can return, ordered by HTTP status."""
        found = {*self.codes, ErrorCode.INTERNAL}
        if self.path.startswith("/v1/"):
            found |= _OF_EVERY_REQUEST
        if self.action is not None:
            found |= _OF_EVERY_CALLER
        if self.body is not None:
            found |= _OF_EVERY_BODY
            if (bodies.RAW_MEMBERS - {"progress"}) & self.body.model_fields.keys():
                found.add(ErrorCode.RESULT_TOO_LARGE)
        if self.keyed:
            found |= {ErrorCode.IDEMPOTENCY_KEY_REQUIRED, ErrorCode.IDEMPOTENCY_CONFLICT}
        if "cursor" in self.accepted:
            found.add(ErrorCode.INVALID_CURSOR)
        return tuple(sorted(found, key=lambda code: (CODES[code].status or 0, code)))


_OF_EVERY_REQUEST: Final = {
    ErrorCode.VALIDATION_FAILED,
    ErrorCode.SERVICE_BUSY,
    ErrorCode.SERVICE_NOT_READY,
    ErrorCode.SERVER_SHUTTING_DOWN,
}
_OF_EVERY_CALLER: Final = {
    ErrorCode.UNAUTHENTICATED,
    ErrorCode.NAMESPACE_DISABLED,
    ErrorCode.APPLICATION_DISABLED,
    ErrorCode.ACTION_NOT_ALLOWED,
}
_OF_EVERY_BODY: Final = {
    ErrorCode.MALFORMED_REQUEST,
    ErrorCode.REQUEST_TOO_LARGE,
    ErrorCode.UNSUPPORTED_MEDIA_TYPE,
}
