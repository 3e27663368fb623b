"""Keeps a server's clients from using up the open files of its process."""

import math
import os
import resource
import socket
import time
from contextlib import suppress
from typing import Any, Final

from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

LIMIT_FALLBACK: Final = 10_240
"""macOS reports no hard limit, and may refuse a soft one above this."""
RESERVE_MAX: Final = 256
PAUSE_SECONDS: Final = 0.001
WARN_EVERY_SECONDS: Final = 60.0

_log: Final = get_logger("seapost.server")
_warned_at = -math.inf


def raise_limit() -> None:
    """Raise the soft limit, which is often 1,024, to the hard one."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = LIMIT_FALLBACK if hard == resource.RLIM_INFINITY else hard
    if 0 <= soft < wanted:
        with suppress(OSError, ValueError):  # a sandbox may forbid it
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


def admits_client(descriptor: float) -> bool:
    """Whether a client may have this file descriptor. The system gives out the lowest, so the highest are a reserve."""
    global _warned_at  # noqa: PLW0603 - the limit concerns every server of the process
    files, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    if files == resource.RLIM_INFINITY or descriptor < files - min(files // 16, RESERVE_MAX):
        return True
    if time.monotonic() - _warned_at >= WARN_EVERY_SECONDS:
        _warned_at = time.monotonic()
        _log.warning(LogEvent.REQUEST_REFUSED, advice=f"no open files are left for clients; raise the limit of {files}")
    return False


class SparingListener(socket.socket):
    """Leaves clients in the backlog while only the last files are free, which the database's connections need.

    Without a free file, asyncio also logs a traceback for each slot of the backlog, and stops accepting for a second.
    """

    def accept(self) -> tuple[socket.socket, Any]:
        """Raises BlockingIOError as if no client waited."""
        lowest_free = math.inf
        with suppress(OSError):
            os.close(lowest_free := os.dup(self.fileno()))
        if self.getblocking() or admits_client(lowest_free):
            return super().accept()
        time.sleep(PAUSE_SECONDS)  # asyncio asks again in each iteration, and would spin
        raise BlockingIOError
