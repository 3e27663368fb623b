"""Application-defined checks of a projection's contents."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

if TYPE_CHECKING:
    from psycopg import Connection


class CheckResult(NamedTuple):
    """The result of a projection's `semantic_check`.

    Attributes:
        passed: whether the application's invariants hold.
        digest: hexadecimal SHA-256 of the checked data. The same data must give the same digest.
    """

    passed: bool
    digest: str


class SemanticCheck(Protocol):
    """A read-only function that checks a projection in one snapshot, identified by module and name (ORD-05)."""

    __module__: str
    __qualname__: str

    def __call__(self, connection: Connection[Any], /) -> CheckResult:
        """Run the check."""
        ...
