"""Reports a projection's handler that writes through Django or SQLAlchemy, which commits apart from the receipt."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass
from functools import cache
from typing import Any, Final

from seapost.database.statement_monitor import monitor_of, text_of
from seapost.model.jobs import JOB_ONLY

WATCHED: Final[ContextVar[Watched | None]] = ContextVar(f"{JOB_ONLY}projection_handler", default=None)
_REPORTED: Final[dict[int, tuple[object]]] = {}
_QUOTED: Final = re.compile(r"""--[^\n]*|/\*.*?\*/|'[^']*'|"[^"]*"|`[^`]*`""", re.DOTALL)
_WRITE: Final = re.compile(
    r"(?:^|;)(?![\s(]*(?:(?:select|with|values|table|show|explain|set|reset|begin|start|commit|rollback|savepoint"
    r"|release|declare|fetch|close|pragma)\b|;|$))"
    r"|\b(?:into|delete\s+from|update\s+(?!of\b)[^;()]*?\bset)\b"
)


def is_write(statement: object) -> bool:
    """Whether the text of a statement changes data. It does not show what a function in a query does."""
    return _WRITE.search(keywords_of(statement)) is not None


def keywords_of(statement: object) -> str:
    """The text of a statement in lower case, without comments, strings and quoted names."""
    return _QUOTED.sub(" ", text_of(statement)).lower()


@dataclass(frozen=True, slots=True)
class Watched:
    """A handler that is in `WATCHED` while it runs."""

    function: Callable[..., Any]
    consumer: str

    def __post_init__(self) -> None:
        _watch_engines(is_loaded="sqlalchemy" in sys.modules)  # before other threads use them, if possible

    def __call__(self, *arguments: object) -> Any:  # noqa: ANN401 - the handler's result
        """Run it."""
        _watch_engines(is_loaded="sqlalchemy" in sys.modules)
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
                advice="A write through Django or SQLAlchemy commits apart from the receipt, so a retry repeats it. "
                "Write with `transaction.execute`.",
            )


@cache
def _watch_engines(*, is_loaded: bool) -> None:
    """A service that only consumes need not import Seapost's adapter for SQLAlchemy."""
    if is_loaded:
        from sqlalchemy import Engine, event  # noqa: PLC0415 - it is optional

        event.listen(Engine, "before_cursor_execute", _on_statement)


def _on_statement(_connection: object, cursor: object, statement: str, *_arguments: object) -> None:
    """An engine may have been built on the handler's own connection, which has a monitor."""
    if (handler := WATCHED.get()) and monitor_of(getattr(cursor, "connection", None)) is None and is_write(statement):
        handler.report()
