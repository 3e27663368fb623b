"""Converts the log records of third-party libraries to Seapost's log format.

In a worker process every line on standard error is one JSON object, so that a collector can read it. Libraries log free
text, which may quote connection strings, so only the logger, level and source location are kept unless the log level
is `debug`.
"""

import logging
import sys
import time
from typing import Final, override

from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger, message_of, shows_messages
from seapost.telemetry.sink import SINK

LIBRARIES: Final = ("psycopg", "psycopg.pool")
REPEAT_SECONDS: Final = 60.0
"""A repeated warning is written once per period, with the number of repetitions left out."""


class _LibraryHandler(logging.Handler):
    """Writes each record of a library as `library.warning` or `library.error`."""

    def __init__(self) -> None:
        super().__init__(logging.WARNING)
        self._logger = get_logger("seapost.libraries")
        self._repeats: dict[tuple[str, type], tuple[float, int]] = {}

    @override
    def emit(self, record: logging.LogRecord) -> None:
        """Log the record's source location, without its message."""
        location = f"{record.module}:{record.funcName}:{record.lineno}"
        quoted = (one for one in record.args or () if isinstance(one, BaseException))
        error = record.exc_info[1] if record.exc_info else next(quoted, None)
        fields: dict[str, object] = {"library": record.name, "place": location, "exc_info": error}
        if shows_messages():
            fields["message"] = message_of(record.getMessage())
        if record.levelno >= logging.ERROR:
            self._logger.error(LogEvent.LIBRARY_ERROR, **fields)
            return
        kind, now = (location, type(error)), time.monotonic()
        quiet_until, suppressed = self._repeats.get(kind, (now, 0))
        if now < quiet_until:
            self._repeats[kind] = quiet_until, suppressed + 1
        else:
            self._repeats[kind] = now + REPEAT_SECONDS, 0
            self._logger.warning(LogEvent.LIBRARY_WARNING, suppressed=suppressed, **fields)


class _LastResort(logging.Handler):
    """Like Python's handler for loggers that have none, except that it never blocks on standard error."""

    @override
    def emit(self, record: logging.LogRecord) -> None:
        try:
            SINK.write(sys.stderr, self.format(record))
        except Exception:  # noqa: BLE001 - a malformed logging call must not fail its caller
            self.handleError(record)


_OWN: Final = _LibraryHandler()


def _is_foreign(record: logging.LogRecord) -> bool:
    """Takes over a warning that names one of Seapost's pools or connections."""
    names = (one if isinstance(one, str) else type(one).__module__ for one in record.args or ())
    if record.levelno < logging.WARNING or not any(name.startswith(("seapost-", "seapost.")) for name in names):
        return True
    _OWN.handle(record)
    return False


def adopt_own_connections() -> None:
    """Like `adopt_library_logs`, in an application's process: records about its own connections stay as they are."""
    for name in LIBRARIES:
        logging.getLogger(name).addFilter(_is_foreign)


def adopt_library_logs() -> None:
    """Log warnings and errors of the database driver and its pool in Seapost's format; for worker processes only."""
    logging.lastResort = _LastResort(logging.WARNING)
    for name in LIBRARIES:
        logger = logging.getLogger(name)
        logger.propagate = False
        if not any(isinstance(handler, _LibraryHandler) for handler in logger.handlers):
            logger.addHandler(_LibraryHandler())
