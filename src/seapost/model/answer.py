"""An outcome as the dispatcher holds it, after `seapost.model.causes.typed` has converted a transport's."""

from __future__ import annotations

from dataclasses import dataclass, field, fields
from typing import Any

from typing_extensions import override

from seapost.model.failure import Failure
from seapost.model.outcome import Acknowledged, NonRetryable, Retryable


@dataclass(frozen=True, slots=True, eq=False)
class TypedRetry(Retryable):
    """A retry that is sure to have its `failure`, with the call's `contact`. It equals the one it was made from."""

    failure: Failure = field(kw_only=True)  # pyright: ignore[reportGeneralTypeIssues]

    def plain(self) -> Retryable:
        """The public type, for application code."""
        return Retryable(**values_of(self))

    @override
    def __eq__(self, other: object) -> bool:
        return isinstance(other, Retryable) and self.code == other.code and self.plain() == other

    __hash__ = Retryable.__hash__


Answer = Acknowledged | TypedRetry | NonRetryable


def values_of(retry: Retryable, **changes: object) -> dict[str, Any]:
    """Its fields by name."""
    return {one.name: getattr(retry, one.name) for one in fields(Retryable)} | changes
