"""Reads why a task failed from the result of its attempt (OPS-08)."""

import json
import re
from contextlib import suppress
from typing import Final

from orbit.store.inspection import TaskDetails

_EXCEPTION: Final = re.compile(
    r'\{"error":"(\w+)"(?:\}$|(?:,"at":"([^"]*)")?,"message":"((?:[^"\\]|\\u\w{4}|\\[^u…])*))'
)
_CLASS_ONLY: Final = re.compile(r'\{"error":"\w+"\}')
_OF_THE_RUNNER: Final = {
    '{"error":"TaskTimedOut"}': "It ran longer than its timeout.",
    '{"error":"WorkerStopped"}': "Its worker was stopped before it had finished.",
}
_IN_THE_LOG: Final = "If it raised an unexpected exception, the worker's log has the traceback."
_DETAILS: Final = (
    "To see the line and message of such an exception here, pass `error_details=True` to `TaskRunner`. "
    "Subscribers and customers then see them too."
)


def headline(result: str) -> str:
    """The exception that `TaskRunner` put into a result, worded as Seapost's are, or else the result itself.

    The result may be cut short.
    """
    if (match := _EXCEPTION.match(result)) is None:
        return result
    name, location, message = match.groups("")
    with suppress(ValueError):
        message = json.loads(f'"{message}"')
    return f"{name}{message and ': '}{message}{location and ' at '}{location}"


def traceback(result: str) -> object:
    """The traceback in a whole result, or None."""
    return json.loads(result).get("traceback") if _EXCEPTION.match(result) else None


def explanation(task: TaskDetails, failure: str | None) -> str:
    """What to add to a failure of the last attempt, whose result is None for a user who may not see it.

    `TaskFailed` logs no traceback. An unexpected exception always has an unknown effect, and without `error_details`
    a result that only names its class; a `TaskFailed` with both cannot be told from it.
    """
    if task.attempt_state != "FAILED":
        return ""
    if failure in _OF_THE_RUNNER:
        return _OF_THE_RUNNER[failure]
    if not task.effect_uncertain:  # also after a resolution
        return "It gave no reason." if failure == "null" else ""
    if failure is None:
        return _IN_THE_LOG
    return f"{_IN_THE_LOG} {_DETAILS}" if _CLASS_ONLY.fullmatch(failure) else ""
