"""Gives each handler call its own scope in Sentry, and reports its failure there (SDK-21).

Nothing happens unless the application has started version 2 or later of Sentry's SDK. A copy of the context variables
isolates nothing, because that SDK keeps mutable scopes in them.
"""

import sys
from collections import deque
from collections.abc import Callable, Generator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import partial
from typing import Any, Final

from orbit.sdk.log_relay import RELAY

CAPTURED_MAX: Final = 16

_NOTHING: Final = nullcontext()
_PACKAGES: Final = frozenset({"orbit", "asyncio", "concurrent", "httpcore2", "httpx2", "json", "pydantic"})
"""Orbit, and the packages to which it passes tokens, lease secrets, inputs and results."""


def own_scope() -> AbstractContextManager[None]:
    """The user, tags and breadcrumbs that the block sets end with it."""
    return _NOTHING if (sdk := _active()) is None else _isolated(sdk)


def in_this_scope(function: Callable[[], object]) -> Callable[[], object]:
    """The function for another thread, where it shares the caller's scopes but no other context variable."""
    if (sdk := _active()) is None:
        return function
    return partial(_call_in, sdk.Scope, sdk.get_isolation_scope(), sdk.get_current_scope(), function)


def prepare_report(error: BaseException) -> Callable[[], None] | None:
    """A function that reports a handler's failure in the present scope. None without Sentry, or for a cancellation."""
    if (sdk := _active()) is None or not isinstance(error, Exception):
        return None
    return partial(RELAY.submit, in_this_scope(partial(sdk.capture_exception, error)))


def _active() -> Any:  # noqa: ANN401 - not a dependency, and never imported
    if (sdk := sys.modules.get("sentry_sdk")) is None:
        return None
    return sdk if hasattr(sdk, "isolation_scope") and hasattr(sdk, "is_initialized") and sdk.is_initialized() else None


@contextmanager
def _isolated(sdk: Any) -> Generator[None]:  # noqa: ANN401 - as above
    with sdk.isolation_scope() as scope:
        scope.clear_breadcrumbs()
        scope.add_error_processor(partial(_once_without_variables, deque[object](maxlen=CAPTURED_MAX)))
        yield


def _once_without_variables(
    captured: deque[object], event: dict[str, Any], exc_info: tuple[object, ...]
) -> dict[str, Any] | None:
    """The handler or a log handler may have captured the exception before, and only some versions notice that."""
    if any(one is exc_info[1] for one in captured):
        return None
    captured.append(exc_info[1])
    for chained in event.get("exception", {}).get("values", ()):
        trace: dict[str, Any] = chained.get("stacktrace") or {}
        for frame in trace.get("frames", ()):
            if str(frame.get("module")).partition(".")[0] in _PACKAGES:
                frame.pop("vars", None)
    return event


def _call_in(scopes: Any, isolation: object, current: object, function: Callable[[], object]) -> object:  # noqa: ANN401
    scopes.set_isolation_scope(isolation)
    scopes.set_current_scope(current)
    return function()
