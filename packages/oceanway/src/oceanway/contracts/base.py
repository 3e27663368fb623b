"""The base class of OceanWay's contracts: Seapost's `Contract`, with validators built on first use.

There are about three hundred classes and each process needs few of them, so building all validators at import would
exceed the startup time budget. A lock keeps two threads from building the same class at once. A test builds every class
and runs Seapost's strictness check on it.
"""

from collections.abc import Mapping
from functools import cache
from threading import RLock
from typing import Any, ClassVar, Final

from pydantic import ConfigDict
from pydantic.alias_generators import to_camel

from seapost.internal import Contract as KernelContract

_COMPLETING: Final = RLock()


class Contract(KernelContract):
    """A published document or a part of one: closed, frozen, strict, snake_case in Python, camelCase on the wire."""

    model_config: ClassVar[ConfigDict] = ConfigDict(defer_build=True)

    @classmethod
    def model_rebuild(
        cls,
        *,
        force: bool = False,
        raise_errors: bool = True,
        _parent_namespace_depth: int = 2,
        _types_namespace: Mapping[str, Any] | None = None,
    ) -> bool | None:
        """Build the class's validators under the lock."""
        with _COMPLETING:
            return super().model_rebuild(
                force=force,
                raise_errors=raise_errors,
                _parent_namespace_depth=_parent_namespace_depth + 1,
                _types_namespace=_types_namespace,
            )


def repeats(question: Contract, stored: Mapping[str, Any], *parts: type[Contract]) -> bool:
    """Whether the request and the stored document agree on every field of these parts."""
    asked = question.to_json()
    return all(asked.get(name) == stored.get(name) for part in parts for name in _wire_names(part))


@cache
def _wire_names(part: type[Contract]) -> tuple[str, ...]:
    """The JSON names of a contract's fields."""
    return tuple(to_camel(name) for name in part.model_fields)
