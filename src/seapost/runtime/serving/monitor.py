"""Serves a dispatcher's health checks and metrics, read-only, from a separate thread.

`/livez` returns 200 while every loop makes progress, and 503 when a heartbeat is overdue. The thread is independent of
the event loop, so a blocked event loop fails the probe instead of hanging it.
`/readyz` returns 200 while the process can do work, and otherwise 503 with the reasons.
`/metrics` returns the Prometheus text format. There are no other routes, and request bodies are not read.
"""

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
from seapost.runtime.serving.sockets import listen
from seapost.runtime.workers.outbox_metrics import outbox_sampler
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
        """Ignore errors such as client disconnects."""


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
    *,
    setting: str = "monitor.port",
) -> Generator[int]:
    """Serve while the block runs, and yield the port.

    Raises:
        InvalidSetting: the address cannot be listened on. The message names `setting`.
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

    server = _Server(listen(host, port, setting=setting))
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


def liveness(loops: Sequence[LoopStatus]) -> tuple[bool, bytes]:
    """Whether no loop is overdue, and the response body."""
    hanging = [loop.name for loop in loops if loop.overdue]
    document = {
        "status": "hanging" if hanging else "ok",
        "hanging": hanging,
        "loops": [
            {
                "name": loop.name,
                "ageSeconds": round(loop.age_seconds, 3),
                "limitSeconds": None if math.isinf(loop.limit_seconds) else round(loop.limit_seconds, 3),
            }
            for loop in loops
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
    start_response(status, headers)
    return [body]
