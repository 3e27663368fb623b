"""Throttles the warnings that every retry would repeat during an outage."""

import logging
import math
from time import monotonic
from typing import Final

REPEAT_SECONDS: Final = 60.0


class OutageLog:
    """Logs each message as a warning once a minute, and at debug level in between."""

    def __init__(self, log: logging.Logger) -> None:
        self._log = log
        self._warned_at: dict[str, float] = {}
        self._has_warned = False

    def warning(self, message: str, *arguments: object) -> None:
        """Log a constant format string; its arguments do not make it another message."""
        is_due = monotonic() - self._warned_at.get(message, -math.inf) >= REPEAT_SECONDS
        if is_due:
            self._warned_at[message] = monotonic()
            self._has_warned = True
        self._log.log(logging.WARNING if is_due else logging.DEBUG, message, *arguments, stacklevel=2)

    def ended(self, message: str, *arguments: object) -> None:
        """Log the recovery after a warning, at the same level, so that the log does not end on a failure."""
        if self._has_warned:
            self._has_warned = False
            self._log.warning(message, *arguments, stacklevel=2)
