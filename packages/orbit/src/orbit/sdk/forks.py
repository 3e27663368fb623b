"""Gives a process that a handler forks the default signal handlers, so that a pool can terminate it."""

import os
import signal
from contextvars import ContextVar
from threading import get_ident
from typing import Final

IN_HANDLER: Final = ContextVar("orbit_in_handler", default=False)

_DEFAULTS: Final = {signal.SIGTERM: signal.SIG_DFL, signal.SIGINT: signal.default_int_handler}
_masks: Final[dict[int, set[int]]] = {}  # by forking thread


def _block() -> None:
    """A pool may terminate a child before the reset, and it forks replacements in a thread of its own."""
    if IN_HANDLER.get() or str(getattr(signal.getsignal(signal.SIGTERM), "__module__", "")).startswith("orbit.sdk."):
        _masks[get_ident()] = signal.pthread_sigmask(signal.SIG_BLOCK, _DEFAULTS)


def _unblock() -> None:
    if (mask := _masks.pop(get_ident(), None)) is not None:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def _reset() -> None:
    if get_ident() in _masks:
        IN_HANDLER.set(False)
        signal.set_wakeup_fd(-1)
        for number, handler in _DEFAULTS.items():
            signal.signal(number, handler)
        _unblock()


if hasattr(os, "fork"):
    os.register_at_fork(before=_block, after_in_parent=_unblock, after_in_child=_reset)
