"""A Worker in the processes of a web server."""

import asyncio
import socket
import sys
from types import SimpleNamespace

import httpx
import pytest

import seapost
from seapost.model.errors import InvalidSetting
from seapost.runtime import Consumer, Worker, load_settings
from tests.kit import commands
from tests.kit.eventually import eventually_async
from tests.kit.serving import free_port

IN_DAEMON_THREAD = """
import asyncio, sys, threading
import seapost
from seapost.runtime import Worker

async def deliver():
    async with Worker(seapost.Inbox("billing"), dsn=sys.argv[1]):
        started.set()
        await asyncio.Event().wait()

started = threading.Event()
threading.Thread(target=lambda: asyncio.run(deliver()), daemon=True).start()
assert started.wait(60)
"""


class Placed(seapost.Event, type="order.placed@1"):
    """An event to route."""


@pytest.fixture
def routed(database):
    """A database with a route to `billing`."""
    application = seapost.Application("shop")
    application.route(Placed, "billing")
    database.route(application)
    return database


async def test_workers_share_the_monitor_port(routed):
    """The second one starts, and listens once the first has stopped, as after a reload of the server."""
    port = free_port()
    settings = load_settings({"database": {"dsn": routed.dsn}, "monitor": {"port": port}})
    first, second = (Worker(seapost.Inbox("billing"), settings=settings) for _ in range(2))

    async def is_ready():
        try:
            async with httpx.AsyncClient(trust_env=False) as client:
                return (await client.get(f"http://127.0.0.1:{port}/readyz")).is_success
        except httpx.TransportError:
            return False

    await first.__aenter__()
    async with second:
        await eventually_async(is_ready, what="the first monitor")
        await first.__aexit__()
        await eventually_async(is_ready, what="the second monitor")
    assert not await is_ready()


def test_a_dispatcher_process_still_needs_its_port(routed, tmp_path):
    """Its probes would otherwise report on another program."""
    (tmp_path / "app.py").write_text("import seapost\nbilling = seapost.Inbox('billing')")
    with socket.create_server(("127.0.0.1", 0)) as taken:
        env = {"SEAPOST_DATABASE_DSN": routed.dsn, "SEAPOST_MONITOR_PORT": str(taken.getsockname()[1])}
        done = commands.seapost("dispatch", "--app", "app:billing", folder=tmp_path, env=env)
    assert done.code != 0
    assert "monitor.port: cannot listen" in done.stderr


def test_the_monitor_does_not_keep_a_process_alive(routed, tmp_path):
    """A WSGI application runs its Worker in a daemon thread."""
    done = commands.forked(["-c", IN_DAEMON_THREAD, routed.dsn], folder=tmp_path, env={"SEAPOST_MONITOR_PORT": "0"})
    assert done.code == 0, done.stderr


@pytest.mark.parametrize("kind", [Worker, Consumer])
def test_a_thread_under_gevent_is_refused(monkeypatch, kind):
    """Before anything connects. gevent would patch this process, so a module with its one function stands in."""
    monkeypatch.setitem(sys.modules, "gevent.monkey", SimpleNamespace(is_module_patched="threading".__eq__))

    async def in_thread():
        await asyncio.to_thread(asyncio.run, kind(seapost.Inbox("billing"), dsn="malformed").__aenter__())

    with pytest.raises(InvalidSetting, match=rf"under gevent.*separate process.*{kind.__name__}\(\.\.\.\)\.run"):
        asyncio.run(in_thread())
