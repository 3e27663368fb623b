"""Tracks the processes that use an embedded server, with directory locks that the OS releases at process exit.

Each process holds a shared lock on the data directory; one that can upgrade it to exclusive is the only user. A process
holds an exclusive lock on the parent directory while it starts or stops using the server, so that a server is never
started twice or stopped just after another process found it running. No lock files are written.
"""

import os
import sys
from collections.abc import Generator
from contextlib import contextmanager, suppress
from pathlib import Path

from seapost.model.extras import NOT_ON_WINDOWS

if sys.platform == "win32":  # workers and test databases import this module before any other that needs POSIX
    raise ImportError(NOT_ON_WINDOWS)

import fcntl


class SharedUse:
    """This process's locks on one data directory."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._handle: int | None = None

    @property
    def joined(self) -> bool:
        """Whether this process uses the directory."""
        return self._handle is not None

    @contextmanager
    def exclusive_lock(self) -> Generator[None]:
        """Hold the exclusive lock that serializes starting and stopping."""
        folder = os.open(self._directory.parent, os.O_RDONLY)
        try:
            fcntl.flock(folder, fcntl.LOCK_EX)
            yield
        finally:
            os.close(folder)

    def join(self) -> None:
        """Take the shared lock that marks this process as a user of the directory."""
        if self._handle is None:
            self._handle = os.open(self._directory, os.O_RDONLY)
            fcntl.flock(self._handle, fcntl.LOCK_SH)

    def is_alone(self) -> bool:
        """Whether no other process uses the directory. Call it inside `exclusive_lock`; if False, call `leave`."""
        if self._handle is None:
            return False
        with suppress(BlockingIOError):
            fcntl.flock(self._handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return True
        return False

    def leave(self) -> None:
        """Release the shared lock."""
        if self._handle is not None:
            os.close(self._handle)
            self._handle = None
