"""Reads a line of a batch's output file as a row. Its usage, ID, time and model are in the response that it wraps."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

from oceanway.imports import responses
from oceanway.imports.columns import NESTED, REST, Columns, Layout, is_quantity
from oceanway.imports.options import Options
from oceanway.usage.providers.batches import Result
from oceanway.usage.providers.members import member

FAILED: Final = "failed "
"""The only field of a row whose request has failed, and so costs nothing."""


def has_failed(row: Mapping[str, Any], result: Result, columns: Columns) -> bool:
    """Whether the request has failed, and the row has no usage beside it."""
    return not result.response and not _has_usage(row.keys() - {result.name}, columns)


def cells(
    row: Mapping[str, Any], result: Result, columns: Columns, match: Callable[[tuple[str, ...]], Layout]
) -> dict[str, Any]:
    """The row's values by field. If one of its columns holds the usage, only the tier is added to them."""
    others = {name: value for name, value in row.items() if name != result.name}
    is_wrapped_twice = member(row.get(result.name), "status_code") is not None  # so `response` holds no usage itself
    if _has_usage(others if is_wrapped_twice else row, columns):
        found = match(tuple(row)).cells(list(row.values()))
    else:
        found = match(tuple(others)).cells(list(others.values()))
        found |= _fields(result.response, found, columns.options)
    if result.response:
        found[REST][responses.BATCH_RESULT] = True
    return found


def _has_usage(headings: Iterable[str], columns: Columns) -> bool:
    return any(map(is_quantity, columns.known(list(headings))))


def _fields(response: object, given: Mapping[str, Any], options: Options) -> dict[str, Any]:
    """The response's ID replaces the line's, so that the line repeats a record made from the response alone."""
    found: dict[str, Any] = {NESTED: response}
    if "id" not in options.columns and (name := member(response, "id", "responseId")):
        found["id"] = name
    if "time" not in given and (time := member(response, "created", "created_at", "createTime")):
        found["time"] = time
    if "price_book" not in given and not options.price_book and (model := member(response, "model", "modelVersion")):
        found["price_book"] = model
    return found
