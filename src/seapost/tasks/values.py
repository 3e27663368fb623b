"""Converts a task's return value to JSON and back, by its annotation and with the rules of an argument (TSK-08).

A task with `keep_result=True` has a `ReturnType`. The worker calls `written` and stores the JSON with the job's
receipt, and `task.result(...).value` calls `read`. The value is treated as the only argument, `value`, of an imaginary
function, so that `Arguments` can do the work (`tasks/arguments.py`). If it cannot be stored, `ValueNotKept` fails the
job without a retry.
"""

import json
from collections.abc import Callable
from inspect import Parameter
from typing import Final

from seapost.inbox.failures import ValueNotKept
from seapost.inbox.handlers.handler import raise_refusal, require_finished
from seapost.inbox.handlers.signatures import signature_of
from seapost.model.errors import ContractError, InvalidSetting, LimitExceeded
from seapost.store.inbox import Returned
from seapost.tasks.arguments import Arguments
from seapost.tasks.packing import VALUE_BYTES_MAX, compact_json

_NOT_KEPT: Final = "The task ran, but its return value cannot be kept."
_WORDS: Final = {
    "The argument `": "`",
    "An argument": "It",
    "does not fit the task": "does not fit the return type of",
    "The task could not read it": "It could not be read",
    "The task does not take it": "The type lacks it",
    "the argument": "the value",
}


class ReturnType:
    """Writes and reads the return values of a task with `keep_result`."""

    def __init__(self, task: str, function: Callable[..., object]) -> None:
        value = Parameter("value", Parameter.KEYWORD_ONLY, annotation=signature_of(function).return_annotation)
        try:
            self._field = Arguments(task, function, [value])
        except InvalidSetting as error:
            raise InvalidSetting(
                f"keep_result: the return type of {task} must be a plain value or a pydantic model that exists at run "
                "time, and no dataclass, TypedDict or ORM row."
            ) from error

    def written(self, value: object) -> Returned:
        """Encode a value, or raise `ValueNotKept`. None is stored too, so that it differs from a missing value.

        As for any task, a coroutine or generator is refused, and a `Retry` or `Reject` that was returned is raised.
        """
        require_finished(value)
        raise_refusal(value)
        try:
            text = compact_json(self._field.payload((), {"value": value}, _require_size))
            _require_size(len(text))
        except Exception as error:  # noqa: BLE001 - the value's own methods run, and their messages may quote data
            problem = _reworded(error) if isinstance(error, ContractError) else type(error).__name__
            raise ValueNotKept(f"{_NOT_KEPT} {problem}") from None
        return Returned(text.decode())

    def read(self, stored: str) -> object:
        """Decode a stored value. Raises `ValueError` if it no longer fits the annotation."""
        try:
            return self._field.read(json.loads(stored))["value"]
        except ContractError as error:
            raise ValueError(_reworded(error)) from None


def _require_size(size: int) -> None:
    if size > VALUE_BYTES_MAX:
        raise LimitExceeded(f"It has {size:,} bytes, and the limit is {VALUE_BYTES_MAX:,}.", rule="bytes_max")


def _reworded(error: ContractError) -> str:
    """The error's message in terms of a return value. The checks speak of arguments."""
    problem = error.message
    for theirs, ours in _WORDS.items():
        problem = problem.replace(theirs, ours)
    return problem
