"""Validators shared by many contracts: canonical order of sets, and consistent counts and values (section 0.2)."""

from collections.abc import Sequence
from itertools import pairwise
from operator import attrgetter
from typing import Any

from pydantic import AfterValidator
from pydantic_core import PydanticCustomError

from seapost.errors import ContractError


def ascending(*names: str) -> AfterValidator:
    """Require a list to be in strictly ascending code point order, by these fields or else by the items themselves.

    Duplicates are rejected.
    """
    key = attrgetter(*names) if names else None

    def check(items: list[Any]) -> list[Any]:
        if len(items) > 1:
            _check_order(items if key is None else [key(item) for item in items])
        return items

    return AfterValidator(check)


def _check_order(keys: Sequence[Any]) -> None:
    for before, after in pairwise(keys):
        if before == after:
            kind = "duplicate"
            raise PydanticCustomError(kind, "The list must not contain duplicates")
        if before > after:
            kind = "not_sorted"
            raise PydanticCustomError(kind, "The list must be sorted by Unicode code point")


def require_count(stated: int, items: Sequence[object], pointer: str) -> None:
    """Raise `ContractError` unless the count equals the list's length."""
    if stated != len(items):
        message = f"The count must equal the number of items, {len(items)}, not {stated}"
        raise ContractError(message, pointer=pointer, rule="count")


def require_equal(stated: object, expected: object, pointer: str, rule: str) -> None:
    """Raise `ContractError` unless a value equals the one derived from the rest of the document."""
    if stated != expected:
        message = "The value must match the one derived from the rest of the document"
        raise ContractError(message, pointer=pointer, rule=rule)


def require(condition: bool, message: str, pointer: str, rule: str) -> None:  # noqa: FBT001 - used like `assert`
    """Raise `ContractError` with this message unless the condition holds."""
    if not condition:
        raise ContractError(message, pointer=pointer, rule=rule)
