"""The supervisor and its forked processes."""

import signal
import subprocess
import sys
from contextlib import closing

import pytest

from seapost.harness.supervisor import CRASHES_MAX, DemoFailed, Supervisor
from tests.kit.eventually import eventually
from tests.kit.forked import PRELOAD

WAITS = "import time; print('up'); time.sleep(100)"
PARENT = """
import os, sys
from seapost.harness.forking import ForkedProcess, start_fork_server
start_fork_server([])
ForkedProcess(["-c", sys.argv[1]], {}, (0, 1, 2))
sys.stdin.read()
"""


@pytest.fixture
def supervisor(tmp_path, monkeypatch):
    """A supervisor in a process whose environment names a database."""
    monkeypatch.setenv("DATABASE_URL", "inherited")
    with closing(Supervisor(tmp_path, preload=PRELOAD)) as running:
        yield running


def started(supervisor, code):
    """Start a program and wait for its first line."""
    supervisor.start("one", "-c", code)
    eventually(supervisor.members["one"].last_lines)
    return supervisor.members["one"]


def test_a_program_gets_its_arguments_and_no_inherited_settings(supervisor):
    """A program that is expected to finish is neither restarted nor counted as killed."""
    code = "import os, sys; print(sys.argv[1], os.getenv('OWN'), os.getenv('DATABASE_URL'))"
    supervisor.start("job", "-c", code, "argument", environment={"OWN": "own"}, restarts=False)
    job = supervisor.members["job"]
    assert job.process.wait(20) == 0
    supervisor.tend()
    assert not supervisor.kill("job")
    assert (job.last_lines(), job.starts, job.kills, job.crashes) == ("argument own None", 1, 0, 0)


def test_a_kill_is_followed_by_a_restart(supervisor):
    """It is not counted as a crash."""
    member = started(supervisor, WAITS)
    assert supervisor.kill("one")
    supervisor.tend()
    eventually(lambda: member.last_lines() == "up\nup")
    assert (supervisor.kills, member.starts, member.crashes) == (1, 2, 0)


def test_repeated_crashes_are_reported_with_the_log(supervisor):
    """The restarts are bounded."""
    member = started(supervisor, "raise LookupError('the cause')")
    with pytest.raises(DemoFailed, match=r"(?s)one exited with code 1.*the cause"):
        eventually(supervisor.tend)
    assert member.starts == CRASHES_MAX + 1


def test_shutdown_resumes_a_suspended_process(supervisor):
    """It could not act on SIGTERM otherwise."""
    started(supervisor, f"import os, signal; signal.signal(15, lambda *_: os._exit(7)); {WAITS}").send_signal(
        signal.SIGSTOP
    )
    assert supervisor.end(["one"]) == {"one": 7}


def test_shutdown_kills_a_process_that_ignores_sigterm(supervisor):
    """It stays down afterwards."""
    member = started(supervisor, f"import signal; signal.signal(15, signal.SIG_IGN); {WAITS}")
    assert supervisor.end(["one"], grace_seconds=0.05) == {"one": -signal.SIGKILL}
    supervisor.tend()
    assert not member.is_running


@pytest.mark.parametrize("code", [0, -signal.SIGKILL])
def test_no_child_outlives_its_parent(code, tmp_path, monkeypatch):
    """The shared output pipe closes only when the child and the fork server have exited too."""
    if code == 0:
        (deep := tmp_path / ("longer-than-a-socket-path" * 5)).mkdir()
        monkeypatch.setenv("TMPDIR", str(deep))
    with subprocess.Popen(
        [sys.executable, "-c", PARENT, WAITS], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as parent:
        assert parent.stdout.readline() == b"up\n"
        if code:
            parent.kill()
        parent.communicate(timeout=20)
    assert parent.returncode == code
