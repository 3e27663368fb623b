"""The synchronous consumer and connection in a process that gevent has patched, that forks, or that gets a signal."""

import sys
from pathlib import Path

import pytest

from tests.kit.commands import finished

pytestmark = pytest.mark.req("orbit:SDK-03", "orbit:SDK-15")

START = """
import sys
host, url, token, first, second = sys.argv[1:]
if host == "gevent":
    from gevent import monkey
    monkey.patch_all()

import asyncio, faulthandler, os, signal, subprocess, threading, time
from django.utils.asyncio import async_unsafe
from orbit.sdk import EventConnection, EventConsumer

faulthandler.dump_traceback_later(30, exit=True)

@async_unsafe
def query():
    "Guarded like each of Django's queries: it raises if the thread has a running event loop."

def connect(subscription):
    return EventConnection.connect(url, token, subscription, capacity=1)

def consume_one(subscription, work=lambda: None):
    def handle(event):
        work()
        consumer.stop()
    consumer = EventConsumer(url, token, subscription, handle, on_error=lambda _, error: sys.exit(repr(error)))
    return consumer.run(), consumer.stats.acked

def holdings():
    return threading.active_count(), len(os.listdir("/dev/fd"))

def await_holdings(expected):
    while holdings() != expected:
        time.sleep(0.01)
"""

PROGRAMS = {
    "a handler may query": """
assert consume_one(first, query) == (0, 1)
""",
    "a program may query and run a loop beside a connection": """
with connect(first) as connection:
    (event,) = connection.pull(1, wait=10)
    query()
    asyncio.run(asyncio.sleep(0))
    assert not connection.ack(event).duplicate
""",
    "two consumers run at once": """
both, results = threading.Barrier(2), []
def consume(subscription):
    results.append(consume_one(subscription, both.wait))
(other := threading.Thread(target=consume, args=[second])).start()
consume(first)
other.join()
assert results == [(0, 1), (0, 1)]
""",
    "a coroutine may call both": """
async def main():
    with connect(first) as connection:
        connection.ack(*connection.pull(1, wait=10))
    assert consume_one(second) == (0, 1)
asyncio.run(main())
""",
    "a child consumes while its parent is connected": """
with connect(first) as connection:
    if (child := os.fork()) == 0:
        signal.alarm(20)
        os._exit(consume_one(second) != (0, 1))
    assert os.waitpid(child, 0)[1] == 0
    connection.ack(*connection.pull(1, wait=10))
""",
    "SIGTERM lets a handler finish": """
def handle(event):
    os.kill(os.getpid(), signal.SIGTERM)
    time.sleep(0.3)
consumer = EventConsumer(url, token, first, handle)
assert (consumer.run(), consumer.stats.acked) == (0, 1)
assert signal.getsignal(signal.SIGTERM) is signal.SIG_DFL
""",
    "SIGINT ends a consumer and a pull and leaves nothing behind": """
def interrupted(wait):
    signal.signal(signal.SIGINT, signal.default_int_handler)
    with subprocess.Popen(["sh", "-c", f"sleep 0.5; kill -INT {os.getpid()}"]):  # a greenlet would interrupt itself
        try:
            wait()
        except KeyboardInterrupt:
            return True

assert interrupted(lambda: time.sleep(10))  # gevent opens its own files at the first wait
before = holdings()
with connect(first) as connection:
    connection.ack(*connection.pull(1, wait=10))
    assert interrupted(lambda: connection.pull(1, wait=10))
assert interrupted(EventConsumer(url, token, first, print).run)
await_holdings(before)
""",
}


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("host", [pytest.param("threads", marks=pytest.mark.scenario), "gevent"])
@pytest.mark.parametrize("program", PROGRAMS)
def test_the_synchronous_clients_work_in_their_host(orbit_server, orbit_scene, tmp_path, program, host):
    """Each of two subscriptions has one result. A background event loop fails the first four under gevent."""
    if host == "gevent":
        pytest.importorskip("gevent")
    subscriptions = [str(orbit_scene.subscribe(name)) for name in ("first", "second")]
    orbit_scene.result()
    arguments = ["-c", START + PROGRAMS[program], host, orbit_server.base_url, orbit_scene.owner.token, *subscriptions]
    done = finished(Path(sys.executable), arguments, folder=tmp_path, env={})
    assert done.code == 0, done.stderr
