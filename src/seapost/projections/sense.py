"""Whether a view makes sense: what its author can say about it that no count can."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

if TYPE_CHECKING:
    from psycopg import Connection


class Sense(NamedTuple):
    """The result of a projection's `semantic_check`.

    Attributes:
        passed: whether the application's invariants hold.
        digest: hexadecimal SHA-256 of the checked data. The same data must give the same digest.
    """

    passed: bool
    digest: str


class SemanticCheck(Protocol):
    """Looks at the view in one snapshot and changes nothing; a function, known by its module and name (ORD-05)."""

    __module__: str
    __qualname__: str

    def __call__(self, connection: Connection[Any], /) -> Sense:
        """Look."""
        ...
