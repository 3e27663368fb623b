"""A TLS socket that one thread can read while others write.

The synchronous `websockets` client reads in a background thread, but OpenSSL forbids concurrent calls on a connection.
With TLS 1.3, a request that is written while the reader processes a session ticket can be lost.
"""

import selectors
import socket
import ssl
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

WAIT_SECONDS_MAX: Final = 1.0
"""Bounds a wait on a descriptor that another thread has just closed."""
_Selector: Final = getattr(selectors, "PollSelector", selectors.SelectSelector)


class SharedTlsSocket:
    """Behaves as a blocking socket. It calls OpenSSL under a lock, and waits for the network outside that lock."""

    def __init__(self, tls: ssl.SSLSocket) -> None:
        self._tls = tls
        self._lock = threading.Lock()
        self._timeout = tls.gettimeout()
        tls.settimeout(0)

    def __getattr__(self, name: str) -> object:
        return getattr(self._tls, name)

    def settimeout(self, seconds: float | None) -> None:
        """Limit the duration of later calls."""
        self._timeout = seconds

    def recv(self, size: int) -> bytes:
        """Wait for data; return no bytes at the end of the stream."""
        return self._call(partial(self._tls.recv, size), time.monotonic())

    def sendall(self, data: bytes) -> None:
        """Write all of `data`. The caller serializes writers."""
        rest, started = memoryview(data), time.monotonic()
        while rest:
            rest = rest[self._call(partial(self._tls.send, rest), started) :]

    def shutdown(self, how: int) -> None:
        """Shut down TCP only; `SSLSocket.shutdown` would make other threads continue without encryption."""
        socket.socket.shutdown(self._tls, how)

    def close(self) -> None:
        """Wake waiting threads and close the socket."""
        with self._lock:
            with suppress(OSError):
                self.shutdown(socket.SHUT_RDWR)
            self._tls.close()

    def _call[ResultT](self, operation: Callable[[], ResultT], started: float) -> ResultT:
        timeout = self._timeout
        while True:
            with _Selector() as selector:
                with self._lock:
                    try:
                        return operation()
                    except ssl.SSLWantReadError:
                        selector.register(self._tls, selectors.EVENT_READ)
                    except ssl.SSLWantWriteError:
                        selector.register(self._tls, selectors.EVENT_WRITE)
                left = WAIT_SECONDS_MAX if timeout is None else started + timeout - time.monotonic()
                if left <= 0:
                    raise TimeoutError("timed out")
                selector.select(min(left, WAIT_SECONDS_MAX))
