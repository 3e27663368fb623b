"""Prepares runners and consumers for the end of their process: by SIGTERM, which waits for them, or by a kill."""

import signal
import sys
import threading
from collections.abc import Callable, Generator
from contextlib import contextmanager
from io import TextIOWrapper
from typing import Final, cast

from orbit.sdk.log_relay import RELAY

Stop = Callable[[int, object], None]

_running: Final[set[Stop]] = set()
_stopping: Final[set[Stop]] = set()


def buffer_by_line() -> None:
    """Write standard output at each line's end, or a kill would lose what handlers have printed."""
    if isinstance(sys.stdout, TextIOWrapper) and not (stdout := cast("TextIOWrapper", sys.stdout)).closed:
        stdout.reconfigure(line_buffering=True)


@contextmanager
def delaying_sigterm(stop: Stop) -> Generator[None]:
    """Pass SIGTERM to `stop`, if this is the main thread and the program does not handle that signal.

    The last block to stop lets the signal end the process, because the event loop may have other work.
    """
    is_main = threading.current_thread() is threading.main_thread()
    if not is_main or signal.getsignal(signal.SIGTERM) not in (signal.SIG_DFL, _terminated):
        yield
        return
    _running.add(stop)
    signal.signal(signal.SIGTERM, _terminated)
    try:
        yield
    finally:
        _running.remove(stop)
        if stop in _stopping and _stopping.isdisjoint(_running):
            _end_process()
        elif not _running and signal.getsignal(signal.SIGTERM) is _terminated:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)


def _terminated(number: int, frame: object) -> None:
    _stopping.update(_running)
    for stop in _running:
        stop(number, frame)
    if not _running:  # a server that had replaced this handler for a while has put it back
        _end_process()


def _end_process() -> None:
    """Returns only in process 1, which the default action does not end."""
    _stopping.clear()
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    RELAY.flush()
    signal.raise_signal(signal.SIGTERM)
