"""`seapost dispatch --processes`, with real child processes."""

import json
import os
import signal
from contextlib import suppress

import httpx
import pytest

from seapost.runtime.cli.exit_codes import ExitCode
from tests.kit.backends import backends
from tests.kit.eventually import eventually
from tests.kit.shop import LOCK, SHOP

pytestmark = pytest.mark.req("F16", "REF-13")

COMMAND = ("dispatch", "--app", "shop:inbox", "--processes", "2", "--json")
BLOCKED = "pg_backend_pid() = any (pg_blocking_pids(pid))"
PATIENT = {"SEAPOST_DISPATCHER_DRAIN_SECONDS": "600", "SEAPOST_CONSUMER_LOCK_TIMEOUT_SECONDS": "0"}


def logged(running, event, count):
    """Wait until the processes have logged an event `count` times."""

    def records():
        found = [json.loads(line) for line in list(running.stderr) if f'"{event}"' in line]
        return found if len(found) >= count else None

    return eventually(records, what=f"{count} records {event}", deadline_seconds=60)


@pytest.mark.scenario
def test_a_crash_is_repaired_and_a_stop_is_graceful(shop):
    """A replacement is retried until it starts. SIGTERM to every process, as systemd sends it, counts once."""
    with shop.start(*COMMAND, "--monitor-port", "0", **PATIENT) as running:
        address = running.logged("server.started")["address"]
        logged(running, "dispatcher.started", 2)
        broken = "import os\nif not os.path.exists('seen'):\n    os.mkdir('seen')\n    raise ImportError\n"
        (shop.folder / "shop.py").write_text(broken + SHOP)
        os.kill(running.logged("process.started")["pid"], signal.SIGKILL)
        assert len({one["owner"] for one in logged(running, "dispatcher.started", 3)}) == 3
        assert [one["restart_seconds"] for one in logged(running, "process.exited", 2)] == [0.5, 1]
        (shop.folder / "shop.py").write_text(SHOP)
        with httpx.Client(base_url=address, timeout=60, trust_env=False) as client:
            eventually(lambda: client.get("/readyz").is_success and client.get("/livez").is_success)
            eventually(lambda: client.get("/metrics").text.count("seapost_worker_info{process=") == 2)

        shop.invoices.execute("select pg_advisory_lock(%s)", (LOCK,))
        (event_id,) = shop.append("slow")
        shop.wait(event_id, "leased")
        eventually(lambda: backends(shop.invoices, BLOCKED))
        running.signal(signal.SIGTERM)
        logged(running, "dispatcher.stopping", 2)
        for pid in {one["process"]: one["pid"] for one in logged(running, "process.started", 4)}.values():
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGTERM)
        shop.invoices.execute("select pg_advisory_unlock(%s)", (LOCK,))
        stopped = running.finish()
    assert stopped.code == ExitCode.DONE, stopped
    assert [(one["restarts"], one["drained"]) for one in stopped.document["processes"]] == [(2, True), (0, True)]
    shop.wait(event_id, "acknowledged")
    assert shop.invoices.execute("select * from invoice").fetchall() == [("slow",)]


def test_children_stop_when_the_supervisor_is_killed(shop):
    """They shut down gracefully; the output ends only when the last of them has exited."""
    with shop.start(*COMMAND) as running:
        logged(running, "dispatcher.started", 2)
        running.signal(signal.SIGKILL)
        logged(running, "dispatcher.stopped", 2)
        assert "process.exit_forced" not in running.finish().stderr


@pytest.mark.scenario
def test_a_configuration_error_is_reported_once(shop):
    """Message, JSON document and exit code are those of a single process."""
    arguments = ("dispatch", "--app", "shop:missing", "--json", "--log-level", "warning")
    several = shop.run(*arguments, "--processes", "2")
    assert several.code == ExitCode.SETTING
    assert several == shop.run(*arguments)
