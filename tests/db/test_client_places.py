"""A client in a module works after a fork, and in several event loops and threads."""

import asyncio
import gc
import itertools
import json
import subprocess
import sys
import weakref
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest

from oceanway.contracts import pools
from orbit.sdk import pools as orbits_pools
from tests.kit.documents import ROOT

NUMBERS = itertools.count(1)


class Numbering(BaseHTTPRequestHandler):
    """Answers with the number of the connection."""

    protocol_version = "HTTP/1.1"

    def setup(self):
        """Begin a connection."""
        super().setup()
        self.number = next(NUMBERS)

    def do_GET(self):
        """Orbit needs an object."""
        body = json.dumps({"connection": self.number} if self.path.endswith("object") else self.number).encode()
        self.wfile.write(b"HTTP/1.1 200 OK\r\ncontent-length: %d\r\n\r\n%s" % (len(body), body))

    def do_POST(self):
        """The body is empty."""
        self.do_GET()


def faults_of(case, seen):
    """A synchronous client's threads share its pool; nothing else shares a connection."""
    if "error" in seen:
        yield seen["error"]
    elif "fork" in case or case.startswith(("Async", "Operator")):
        numbers = [seen["before"], *seen["elsewhere"]]
        if len(set(numbers)) < len(numbers):
            yield "shared a connection"
        if seen["after"] != seen["before"]:
            yield "lost its first connection"
        if seen["leaked"]:
            yield "leaked a connection"


@pytest.mark.scenario
def test_each_process_and_loop_has_its_own_connections(database):
    """Every client in every place. The first connection outlives the others, and none of those stays open."""
    lasting = "import httpx2, runpy; httpx2.Limits.__init__.__kwdefaults__['keepalive_expiry'] = None;"
    lasting += "httpx2._config.DEFAULT_LIMITS.keepalive_expiry = None;"  # on a slow machine too
    program = f"{lasting} runpy.run_module('tests.kit.client_places', run_name='__main__')"
    with ThreadingHTTPServer(("127.0.0.1", 0), Numbering) as server:
        Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        command = [sys.executable, "-c", program, f"http://127.0.0.1:{server.server_port}", database.dsn]
        done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=110, check=False)
        server.shutdown()
    assert done.returncode == 0, done.stderr
    results = json.loads(done.stdout)
    assert len(results) == 8 * 4
    assert [f"{case}: {fault}" for case, seen in results.items() for fault in faults_of(case, seen)] == [], done.stderr


class Pool:
    """Has nothing to close."""

    async def aclose(self):
        """Do nothing."""


@pytest.mark.filterwarnings("ignore:coroutine method 'aclose'")
@pytest.mark.parametrize("is_closed", [True, False])
def test_a_loop_that_is_not_shut_down_leaves_no_pool(is_closed):
    """A program that calls `run_until_complete` on a new loop for each request does not collect pools."""
    per_loop, loop = pools.PerLoop(Pool), asyncio.new_event_loop()
    first = weakref.ref(loop.run_until_complete(per_loop.get()))
    if is_closed:
        loop.close()
    with asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
        runner.run(per_loop.get())
    gc.collect()
    loop.close()
    assert first() is None


def test_both_applications_have_the_same_pools():
    """Orbit's SDK can import neither OceanWay nor Seapost."""
    assert Path(pools.__file__).read_text() == Path(orbits_pools.__file__).read_text()
