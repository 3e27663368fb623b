"""Orbit's and OceanWay's clients, each in an environment of its own, against servers that were upgraded in place."""

import re
import signal
from contextlib import contextmanager

import pytest

from tests.compat.releases import LAST, unpack
from tests.install.environments import requirement
from tests.kit.eventually import eventually
from tests.kit.serving import free_port
from tests.kit.tree import PROJECTS

pytestmark = pytest.mark.timeout(600)

ORBIT_PACKAGES_MAX = 14
SUBMIT_AND_RECEIVE = """
import pathlib, sys
from orbit.sdk import EventConsumer, ManagementClient, TaskClient

access = sys.argv[1], pathlib.Path(".orbit/token").read_text()
with ManagementClient(*access) as client:
    subscription = client.create_subscription(name="shop", queue="invoices", from_sequence=0)
with TaskClient(*access) as client:
    client.submit("invoices", {"order_id": 17})


def show(event):
    print(event.result_text)
    consumer.stop()


consumer = EventConsumer(*access, subscription.subscription_id, show)
consumer.run()
"""


def _example(name):
    """The program in the project's README."""
    return re.search(r"(?s)```python\n(.*?)```", (PROJECTS[name] / "README.md").read_text(encoding="utf-8"))[1]


@contextmanager
def _serving(server, ready):
    """Stop it gracefully, so that it stops its PostgreSQL."""
    with server:
        try:
            eventually(
                lambda: not server.is_running or ready in "".join(server.stdout + server.stderr),
                what="the server",
                deadline_seconds=180,
            )
            assert server.is_running, server.finish()
            yield
        finally:
            server.signal(signal.SIGTERM)
            server.finish()


@pytest.fixture(scope="module")
def servers(new_environment, form):
    """The three commands, installed over the last release as the upgrade notes say.

    That release comes without its dependencies, which would hide one that is no longer declared.
    """
    environment = new_environment("servers")
    (release := environment.folder / "release").mkdir()
    unpack(LAST, release)
    environment.install("--no-deps", release)
    assert (environment.folder / "bin/seapost").exists()
    environment.pip("uninstall", "--yes", "seapost", "seapost-orbit", "seapost-oceanway")
    products = (requirement(name, form, "server") for name in ("orbit", "oceanway"))
    environment.install(requirement("seapost", form, "embedded"), *products)
    return environment


def test_the_demo_delivers_every_order(servers, folder):
    """It leaves no file behind."""
    with servers.start("seapost", "demo", folder=folder) as demo:
        done = demo.finish(seconds_max=300)
    assert done.code == 0, done.stderr
    assert re.search(r"(?m)^evidence: orders=2000 invoices=2000 lost=0 surplus=0 kills=[1-9]", done.stdout)
    assert list(folder.iterdir()) == []


def test_orbits_client_runs_a_task_without_seapost(servers, new_environment, form, folder):
    """The worker is the README's. The client's `orbit` command says what it lacks."""
    client = new_environment("orbit")
    client.install(requirement("orbit", form))
    assert len(client.packages) <= ORBIT_PACKAGES_MAX
    assert client.packages.isdisjoint({"seapost", "psycopg"})
    [line] = client.run("orbit", "serve", folder=folder, code=8).stderr.splitlines()
    assert "install `seapost` and `seapost-orbit[server]` in one command" in line

    port = str(free_port())
    (folder / "worker.py").write_text(_example("orbit").replace("8700", port))
    server = servers.start("orbit", "dev", "--queue", "invoices", "--port", port, folder=folder)
    with _serving(server, "Orbit is ready"), client.start("python", "worker.py", folder=folder):
        done = client.run("python", "-c", SUBMIT_AND_RECEIVE, f"http://127.0.0.1:{port}", folder=folder)
    assert done.stdout == '{"file":"invoice-17.pdf"}\n'


def test_oceanways_client_bills_a_call_without_any_extra(servers, new_environment, form, folder):
    """The program is the README's. The client's `oceanway` command says what it lacks."""
    client = new_environment("oceanway")
    client.install(requirement("seapost", form), requirement("oceanway", form))
    assert client.packages.isdisjoint({"cryptography", "fastapi"})
    [line] = client.run("oceanway", "up", folder=folder, code=3).stderr.splitlines()
    assert "install `seapost` and `seapost-oceanway[server]` in one command" in line

    program = _example("oceanway") + 'print(client.account("acme").balance)'
    with _serving(servers.start("oceanway", "up", "--port", str(free_port()), folder=folder), "is ready"):
        done = client.run("python", "-c", program, folder=folder)
    assert float(done.stdout) == 20 - (1200 * 2.5 + 80 * 10) / 1e6
