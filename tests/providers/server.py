"""A real OceanWay, which runs from `.venv`."""

import json
import signal
import subprocess
import time
from contextlib import contextmanager
from pathlib import Path

from oceanway.client import Client

SERVER = Path(__file__).parents[2] / ".venv/bin"
WAIT_SECONDS_MAX = 240


def until(look):
    """Wait for a true value."""
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while not (found := look()):
        if time.monotonic() > deadline:
            raise TimeoutError(look)
        time.sleep(0.2)
    return found


@contextmanager
def running(command, **options):
    """A process that is interrupted at the end."""
    with subprocess.Popen(command, **options) as process:
        try:
            yield process
        finally:
            process.send_signal(signal.SIGINT)


def start(folder, stack):
    """Its process, a client, and the options for other processes in its folder."""
    folder.chmod(0o755)  # for PostgreSQL's user, if this one is root
    log = stack.enter_context((folder / "log").open("w"))
    options = {"cwd": folder, "stdout": log, "stderr": log}
    server = stack.enter_context(running([SERVER / "oceanway", "up", "--port=0", "--no-console"], **options))
    stack.callback(server.send_signal, signal.SIGCONT)
    until(lambda: "is ready" in (folder / "log").read_text())
    return server, stack.enter_context(Client(**credentials(folder))), options


def credentials(folder):
    """The URL and key of the server in this folder."""
    saved = json.loads((folder / ".oceanway/client.json").read_text())
    return {"url": saved["url"], "key": saved["key"]}
