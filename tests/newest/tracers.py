"""Runs a command under a real tracer, whose exporters write to local mocks and whose own telemetry is off."""

import os
import socket
import sys
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

LAUNCHERS = {"datadog": "ddtrace-run", "opentelemetry": "opentelemetry-instrument"}
OFF = ("INSTRUMENTATION_TELEMETRY", "REMOTE_CONFIGURATION", "CRASHTRACKING", "FEATURE_FLAGS", "AGENTLESS")


class Collector(BaseHTTPRequestHandler):
    """Keeps the body of every request."""

    def do_POST(self):
        """Accept it."""
        self.server.bodies.append(self.rfile.read(int(self.headers.get("content-length", 0))))
        with suppress(OSError):
            self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\n{}")

    do_GET = do_PUT = do_POST  # noqa: N815 - the names that http.server calls


@contextmanager
def collecting():
    """Give a local server's URL and the list of bodies, which is all that it keeps."""
    with ThreadingHTTPServer(("127.0.0.1", 0), Collector) as server:
        server.socket.listen(256)
        server.bodies = []
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}", server.bodies
        finally:
            server.shutdown()


@contextmanager
def traced(tracer):
    """Give the tracer's launcher, its environment, and the list of what it exports."""
    with collecting() as (url, bodies), socket.socket(type=socket.SOCK_DGRAM) as statsd:
        statsd.bind(("127.0.0.1", 0))
        environment = {
            name: text for name, text in os.environ.items() if not name.startswith(("DD_", "OTEL_", "PYTEST"))
        }
        environment |= {f"DD_{name}_ENABLED": "false" for name in OFF}
        environment |= {"DD_TRACE_AGENT_URL": url, "DD_DOGSTATSD_URL": f"udp://127.0.0.1:{statsd.getsockname()[1]}"}
        if tracer == "opentelemetry":
            environment |= {"OTEL_EXPORTER_OTLP_ENDPOINT": url, "OTEL_EXPORTER_OTLP_PROTOCOL": "http/protobuf"}
            environment |= {"OTEL_METRICS_EXPORTER": "none", "OTEL_LOGS_EXPORTER": "none"}
        yield Path(sys.executable).with_name(LAUNCHERS[tracer]), environment, bodies
