"""Reports a projection's handler that writes on Django's connection, which commits apart from the receipt."""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any, Final

WATCHED: Final[ContextVar[Watched | None]] = ContextVar("seapost_projection_handler", default=None)
_REPORTED: Final[dict[int, tuple[object]]] = {}


@dataclass(frozen=True, slots=True)
class Watched:
    """A handler that is in `WATCHED` while it runs."""

    function: Callable[..., Any]
    consumer: str

    def __call__(self, *arguments: object) -> Any:  # noqa: ANN401 - the handler's result
        """Run it."""
        token = WATCHED.set(self)
        try:
            return self.function(*arguments)
        finally:
            WATCHED.reset(token)

    def report(self) -> None:
        """Log once for each function. It does not raise, because the write may be safe to repeat."""
        from seapost.telemetry import catalog, logging  # noqa: PLC0415 - a web process has no logger

        function, entry = self.function, (self.function,)
        if _REPORTED.setdefault(id(function), entry) is entry:  # atomic among the handlers' threads
            logging.get_logger("seapost.inbox").error(
                catalog.LogEvent.PROJECTION_WRITES_APART,
                consumer=self.consumer,
                function=f"{function.__module__}.{getattr(function, '__qualname__', type(function).__name__)}",
                advice="A write through Django's ORM commits apart from the receipt, so a retry repeats it. "
                "Write with `transaction.execute`.",
            )
