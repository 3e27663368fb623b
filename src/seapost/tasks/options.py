"""The rules of the options that a `Queue`'s tasks share with Django's."""

from __future__ import annotations

from contextlib import suppress
from contextvars import ContextVar
from typing import Any

from seapost.contracts.envelope import Correlation
from seapost.inbox.failures import NotResumable
from seapost.inbox.inbox import TIMEOUT_SECONDS_MAX
from seapost.inbox.metadata import RUNNING
from seapost.model.errors import ContractError, InvalidSetting


def checked_backoff(seconds: object) -> float:
    """A task's shortest delay. Raises `InvalidSetting`."""
    if seconds is None:
        return 0.0
    if not isinstance(seconds, int | float) or isinstance(seconds, bool) or not 0 <= seconds <= TIMEOUT_SECONDS_MAX:
        raise InvalidSetting(f"backoff_seconds: must be a number from 0 to {TIMEOUT_SECONDS_MAX:g}, not {seconds!r}.")
    return seconds


def unstoppable(task: str) -> InvalidSetting:
    """The refusal of a timeout that could not end the task."""
    return InvalidSetting(
        f"timeout_seconds: Python cannot stop {task}, a plain `def`, so it would run beside its retries. "
        "Give it resumable=True, so that it stops after a step, or give its network calls their own timeouts."
    )


def require_no_place(task: str) -> None:
    """For a task that is not resumable. Its function would repeat the steps of a call that another release began."""
    if (call := RUNNING.get()) and call.has_place:
        raise NotResumable(f"This call of {task} has committed steps, but this worker's task is not resumable.")


def correlation_in(variable: ContextVar[Any] | None) -> Correlation | None:
    """The request ID that the variable holds, if that is valid."""
    if variable is not None:
        with suppress(LookupError, ContractError):  # a header may have set it, and must not fail the request
            if (found := variable.get()) is not None:
                return Correlation(str(found))
    return None
