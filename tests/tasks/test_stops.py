"""What a worker's stop does to the jobs that are running."""

import os
import signal

import pytest

pytestmark = pytest.mark.req("DLV-23")


def test_an_abandoned_thread_keeps_its_job_while_its_process_exits(fleet):
    """The next worker starts the job only when the owner's row has expired."""
    fleet.deploy("jobs = seapost.Queue()\n@jobs.task\ndef export(gate: str):\n    note('start')\n    wait(gate)\n")
    [job] = fleet.enqueue("export", "open")
    worker = fleet.worker(SEAPOST_DISPATCHER_DRAIN_SECONDS="0")
    fleet.notes(1)
    worker.signal(signal.SIGTERM)
    worker.finish()
    assert fleet.column("select event_id from seapost.inbox_owner where expires_at <= now() + interval '5 s'") == [job]
    [kept_until] = fleet.column("select expires_at from seapost.inbox_owner")
    fleet.open("open")
    fleet.worker()
    fleet.finish()
    assert fleet.column("select committed_at from seapost.inbox_receipt")[0] > kept_until


@pytest.mark.parametrize("process", [False, pytest.param(True, marks=pytest.mark.scenario)])
def test_a_job_whose_program_gets_the_stop_signal_keeps_its_last_attempt(fleet, process):
    """As under systemd, the worker gets its signal first."""
    source = f"""
import subprocess
jobs = seapost.Queue(max_attempts=2)

@jobs.task(process={process})
def convert(name: str):
    if (attempt := jobs.received().attempt_number) == 1:
        raise KeyError
    program = subprocess.Popen(["sleep", "300" if attempt == 2 else "0"])
    note(program.pid)
    assert program.wait() == 0
"""
    fleet.deploy(source)
    [job] = fleet.enqueue("convert", "video")
    worker = fleet.worker()
    [program] = fleet.notes(1)
    worker.signal(signal.SIGTERM)
    worker.logged("inbox.still_running")
    os.kill(int(program), signal.SIGTERM)
    assert (worker.finish().code, fleet.names["convert"].result(fleet.connection, job).state) == (0, "waiting")
    fleet.worker()
    fleet.finish()
    assert (fleet.names["convert"].result(fleet.connection, job).state, len(fleet.notes())) == ("succeeded", 2)
