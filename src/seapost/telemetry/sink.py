"""Writes lines to a stream without raising and without waiting for its reader.

Files and Python-level streams are written at once. A pipe, socket or terminal can block indefinitely, so its lines
pass through a bounded queue and a daemon thread. Lines that do not fit or cannot be written are dropped and counted.
"""

import atexit
import io
import os
import select
import stat
from collections import deque
from threading import Condition, Thread
from typing import Final, TextIO

QUEUE_BYTES_MAX: Final = 4 * 1024 * 1024
FLUSH_SECONDS_MAX: Final = 1.0


class Sink:
    """The queue and its writer. Thread-safe."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        """Start empty; a forked child inherits neither the writer thread nor the parent's lines."""
        self._changed = Condition()
        self._queue: deque[tuple[TextIO, bytes]] = deque()
        self._queued_bytes = 0
        self._dropped = 0
        self._is_failing = False
        self._has_writer = False

    def write(self, stream: TextIO, line: str) -> None:
        """Write or queue one line."""
        with self._changed:
            try:
                self._write(stream, line + "\n")
            except Exception:  # noqa: BLE001 - the stream may be the application's, or None
                self._record(lost=1)

    def take_dropped(self) -> int:
        """The number of lines lost since the last call; 0 until the stream works again."""
        with self._changed:
            if self._is_failing or self._queued_bytes > QUEUE_BYTES_MAX // 2:
                return 0
            dropped, self._dropped = self._dropped, 0
            return dropped

    def flush(self) -> None:
        """Wait for the queued lines, at most `FLUSH_SECONDS_MAX`."""
        with self._changed:
            self._changed.wait_for(lambda: not self._queued_bytes, FLUSH_SECONDS_MAX)

    def _write(self, stream: TextIO, text: str) -> None:
        if not _is_descriptor(stream):
            stream.write(text)
            stream.flush()
            self._record(lost=0)
            return
        data = text.encode(stream.encoding, "backslashreplace")
        if stat.S_ISREG(os.fstat(stream.fileno()).st_mode):
            self._record(lost=_send(stream, data))
        elif self._queued_bytes + len(data) > QUEUE_BYTES_MAX:
            self._record(lost=1)
        else:
            if not self._has_writer:
                Thread(target=self._drain, name="seapost-log", daemon=True).start()
                self._has_writer = True
            self._queue.append((stream, data))
            self._queued_bytes += len(data)
            self._changed.notify_all()

    def _drain(self) -> None:
        queue = self._queue
        while True:
            with self._changed:
                self._changed.wait_for(lambda: queue)
                stream, data = queue.popleft()
                # Up to PIPE_BUF bytes are written atomically, even if other processes share the pipe.
                while queue and queue[0][0] is stream and len(data) + len(queue[0][1]) <= select.PIPE_BUF:
                    data += queue.popleft()[1]
            lost = _send(stream, data)
            with self._changed:
                self._queued_bytes -= len(data)
                self._record(lost=lost)
                self._changed.notify_all()

    def _record(self, *, lost: int) -> None:
        self._dropped += lost
        self._is_failing = lost > 0


def _is_descriptor(stream: TextIO) -> bool:
    """Whether the stream adds only encoding and buffering to a file descriptor."""
    buffer: object = getattr(stream, "buffer", None)
    return type(stream) is io.TextIOWrapper and isinstance(getattr(buffer, "raw", buffer), io.FileIO)


def _send(stream: TextIO, data: bytes) -> int:
    """Write past the stream's buffer, whose lock and leftovers would break the exit; return the lines lost."""
    try:
        while data:
            try:
                data = data[os.write(stream.fileno(), data) :]
            except BlockingIOError:
                select.select([], [stream], [])
    except OSError, ValueError:
        return data.count(b"\n")
    return 0


SINK: Final = Sink()
atexit.register(SINK.flush)
if hasattr(os, "fork"):
    os.register_at_fork(after_in_child=SINK.reset)
