"""Health and metrics of a dispatcher, answered from a thread of their own.

Authority: none; it only tells. `/livez` is progress: 200 while every loop turns, 503 when one is overdue. Because the
thread does not belong to the event loop, a loop that hangs is told as well, instead of hanging the probe.
`/readyz` is 200 while the process can do work, and 503 with the obstacles otherwise.
`/metrics` is the Prometheus text format. Nothing else answers; no input is read beyond the request line and headers.
"""

from __future__ import annotations

import json
import math
import socket
import threading
from collections.abc import Callable, Generator, Iterable, Sequence
from contextlib import contextmanager
from socketserver import ThreadingMixIn
from typing import Any, Final
from wsgiref.simple_server import WSGIRequestHandler, WSGIServer

from seapost.dispatcher.liveness import LoopStatus
from seapost.runtime.outbox_metrics import outbox_sampler
from seapost.runtime.sockets import listen
from seapost.telemetry import metrics

__all__ = ["liveness", "monitoring", "outbox_sampler"]

READ_SECONDS_MAX: Final = 10

StartResponse = Callable[[str, list[tuple[str, str]]], object]


class _Server(ThreadingMixIn, WSGIServer):
    daemon_threads = True

    def __init__(self, listener: socket.socket) -> None:
        super().__init__(listener.getsockname()[:2], _Handler, bind_and_activate=False)
        self.socket.close()
        self.socket = listener
        self.server_name, self.server_port = listener.getsockname()[:2]
        self.setup_environ()

    def handle_error(self, request: object, client_address: object) -> None:
        """A client that goes away is nobody's concern."""


class _Handler(WSGIRequestHandler):
    timeout = READ_SECONDS_MAX

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002 - the name of the base class
        """Probes and scrapes are not logged."""


@contextmanager
def monitoring(
    host: str,
    port: int,
    progress: Callable[[], Sequence[LoopStatus]],
    obstacles: Callable[[], Sequence[str]] = tuple,
    exposition: Callable[[], bytes] = metrics.exposition,
) -> Generator[int]:
    """Answer while the block runs; gives the port.

    Raises:
        InvalidSetting: the address cannot be listened on.
    """

    def answer(environ: dict[str, Any], start_response: StartResponse) -> Iterable[bytes]:
        if environ["REQUEST_METHOD"] not in {"GET", "HEAD"}:
            return _respond(start_response, "405 Method Not Allowed", "text/plain; charset=utf-8", b"GET only\n")
        match environ["PATH_INFO"]:
            case "/livez":
                alive, body = liveness(progress())
                status = "200 OK" if alive else "503 Service Unavailable"
                return _respond(start_response, status, "application/json", body)
            case "/readyz":
                found = list(obstacles())
                body = json.dumps({"status": "not-ready" if found else "ok", "obstacles": found}).encode()
                status = "503 Service Unavailable" if found else "200 OK"
                return _respond(start_response, status, "application/json", body)
            case "/metrics":
                return _respond(start_response, "200 OK", metrics.CONTENT_TYPE, exposition())
            case _:
                return _respond(
                    start_response, "404 Not Found", "text/plain; charset=utf-8", b"/livez, /readyz or /metrics\n"
                )

    server = _Server(listen(host, port, setting="monitor.port"))
    server.set_app(answer)
    # A daemon, so that a process can exit while a Worker still runs in a daemon thread of its own.
    thread = threading.Thread(target=server.serve_forever, args=(0.1,), name="seapost-monitor", daemon=True)
    thread.start()
    try:
        yield server.server_port
    finally:
        server.shutdown()
        thread.join()
        server.server_close()


def liveness(turns: Sequence[LoopStatus]) -> tuple[bool, bytes]:
    """Whether every loop turns, and the same as a document."""
    hanging = [turn.name for turn in turns if turn.overdue]
    document = {
        "status": "hanging" if hanging else "ok",
        "hanging": hanging,
        "loops": [
            {
                "name": turn.name,
                "ageSeconds": round(turn.age_seconds, 3),
                "limitSeconds": None if math.isinf(turn.limit_seconds) else round(turn.limit_seconds, 3),
            }
            for turn in turns
        ],
    }
    return not hanging, json.dumps(document).encode()


def _respond(start_response: StartResponse, status: str, content_type: str, body: bytes) -> Iterable[bytes]:
    headers = [
        ("Content-Type", content_type),
        ("Content-Length", str(len(body))),
        ("Cache-Control", "no-store"),
        ("X-Content-Type-Options", "nosniff"),
    ]
    _ = start_response(status, headers)
    return [body]
