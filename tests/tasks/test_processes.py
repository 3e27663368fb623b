"""Tasks with `process=True` in real workers: how their children start, are reused, and end."""

import os
import signal
from pathlib import Path

import pytest

from tests.kit.eventually import eventually

pytestmark = pytest.mark.req("DLV-29", "DLV-30")

TOOLS = """
import ctypes, resource, signal, subprocess

def is_alive(pid):
    try:
        with open(f"/proc/{pid}/stat") as file:
            return file.read().rpartition(") ")[2][0] not in "ZX"
    except OSError:
        return False

def survivors(job):
    "How many processes of the job's earlier attempts are alive."
    with open(f"pids-{job}", "a+") as file:
        file.seek(0)
        return sum(map(is_alive, file.read().split()))

def start_program(job, **options):
    "One that ignores SIGTERM."
    words = ["sh", "-c", "trap '' TERM; echo; exec sleep 300"]
    program = subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, **options)
    with open(f"pids-{job}", "a") as file:
        print(os.getpid(), program.pid, file=file)
    program.stdout.readline()
"""
HANGS = (
    TOOLS
    + """
jobs = seapost.Queue(max_attempts=2)

@jobs.task
def failed(how: str):
    note("failure task", survivors(how))

@jobs.task(process=True, timeout_seconds=3, on_failure=failed)
def convert(how: str):
    if how == "deaf":
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
    try:
        note("start", survivors(how))
        start_program(how, start_new_session=how == "own session")
        time.sleep(300)
    except BaseException:
        if how != "returns":
            raise
    finally:
        note("finally")
"""
)
WAITS = (
    TOOLS
    + """
jobs = seapost.Queue()

@jobs.task
def failed():
    note("failure task")

@jobs.task(process=True, on_failure=failed)
def convert(job: str):
    found = survivors(job)
    start_program(job)
    try:
        note("start", found)
        wait(job)
    finally:
        note("finally")
"""
)
ENDS = (
    TOOLS
    + """
jobs, LEAKED = seapost.Queue(max_attempts=1, concurrency=1), []

@jobs.task(process=True, keep_result=True)
def work(how: str) -> int:
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    note(how, os.getpid())
    if how == "raise":
        raise KeyError(7)
    if how == "leak":
        LEAKED.append(b"x" * 400 * 2**20)
    if how == "segfault":
        ctypes.string_at(0)
    return os.getpid()
"""
)


def _result(fleet, task, job):
    found = fleet.names[task].result(fleet.connection, job)
    return found.state, found.error


def _survivors(fleet, folder, job):
    return sum(map(fleet.names["is_alive"], (folder / f"pids-{job}").read_text().split()))


def _run(fleet, how):
    """The result of one more job of `ENDS`."""
    [job] = fleet.enqueue("work", how)
    fleet.finish()
    return fleet.names["work"].result(fleet.connection, job)


@pytest.mark.slow
@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("how", ["sleeps", "returns", "own session", "deaf"])
def test_a_timeout_ends_the_job_and_its_programs(fleet, how):
    """Nothing of an attempt is left when the retry or the failure task starts, and catching the stop is no success."""
    fleet.deploy(HANGS, "backoff_max_seconds = 1")
    [job] = fleet.enqueue("convert", how)
    fleet.worker()
    eventually(lambda: _result(fleet, "convert", job)[0] not in {"waiting", "running"}, deadline_seconds=120)
    fleet.finish()
    assert _result(fleet, "convert", job) == ("failed", "TimeoutError")
    assert fleet.notes() == ["failure task 0", *["finally"] * (0 if how == "deaf" else 2), "start 0", "start 0"]


@pytest.mark.slow
@pytest.mark.req("DLV-33")
def test_cancel_ends_the_job_and_its_programs(fleet, tmp_path):
    """Its `finally` runs, and neither a retry nor the failure task follows."""
    fleet.deploy(WAITS)
    [job] = fleet.enqueue("convert", "video")
    worker = fleet.worker()
    fleet.notes(1)
    with fleet.connection.transaction():
        assert fleet.names["convert"].cancel(fleet.connection, job)
    fleet.finish()
    assert _survivors(fleet, tmp_path, "video") == 0
    assert (_result(fleet, "convert", job), fleet.notes()) == (("cancelled", None), ["finally", "start 0"])
    assert not [line for line in worker.stderr if '"level": "error"' in line]


@pytest.mark.slow
def test_a_child_is_reused_until_it_crashes(fleet):
    """An exception leaves the child alive. A crash fails one attempt, with its signal, and the worker goes on."""
    fleet.deploy(ENDS)
    worker = fleet.worker()
    first = _run(fleet, "return").value
    assert first != worker.process_id
    assert _run(fleet, "raise").error == "KeyError"
    assert _run(fleet, "segfault").error == "ProcessDied"
    assert fleet.notes() == [f"raise {first}", f"return {first}", f"segfault {first}"]
    assert fleet.column("select error_message from seapost.delivery_attempt_finish where error_message ~ 'signal'") == [
        f"The task's process ended with signal 11 ({signal.strsignal(11)})."
    ]
    assert _run(fleet, "return").value not in {first, worker.process_id}


@pytest.mark.scenario
def test_a_child_that_has_grown_or_died_while_idle_is_replaced(fleet):
    """Neither costs a job its one attempt."""
    fleet.deploy(ENDS)
    fleet.worker()
    first = _run(fleet, "return").value
    assert _run(fleet, "leak").value == first
    second = _run(fleet, "return").value
    assert second != first
    eventually(lambda: not fleet.names["is_alive"](first))
    os.kill(second, signal.SIGKILL)
    eventually(lambda: not fleet.names["is_alive"](second) and len([*Path(f"/proc/{second}/task").iterdir()]) == 1)
    assert _run(fleet, "return").state == "succeeded"


@pytest.mark.scenario
def test_an_idle_child_ends_like_any_program(fleet):
    """Its exit functions run."""
    shorter = "import atexit, seapost.inbox.processes.children as children\nchildren.IDLE_SECONDS = 0\n"
    fleet.deploy(ENDS)
    (app := fleet.folder / "app.py").write_text(f"{app.read_text()}{shorter}atexit.register(note, 'exit', os.getpid())")
    worker = fleet.worker()
    child = _run(fleet, "return").value
    eventually(lambda: not Path(f"/proc/{child}").exists())
    assert (fleet.notes(), worker.is_running) == ([f"exit {child}", f"return {child}"], True)


@pytest.mark.scenario
def test_the_default_timeout_kills_nothing(fleet):
    """The job only becomes overdue, which is no error."""
    fleet.deploy(WAITS)
    shorter = "import seapost.inbox.handlers.selecting as selecting\nselecting.HANDLER_TIMEOUT_SECONDS = 0.5\n"
    (app := fleet.folder / "app.py").write_text(app.read_text() + shorter)
    [job] = fleet.enqueue("convert", "video")
    worker = fleet.worker()
    fleet.notes(1)
    assert worker.logged("inbox.function_overdue")["level"] == "warning"
    fleet.open("video")
    fleet.finish()
    assert (_result(fleet, "convert", job), fleet.notes()) == (("succeeded", None), ["finally", "start 0"])


@pytest.mark.slow
def test_no_child_outlives_its_worker(fleet, tmp_path):
    """After SIGKILL, the kernel ends the job and its programs."""
    fleet.deploy(WAITS)
    fleet.enqueue("convert", "video")
    worker = fleet.worker()
    fleet.notes(1)
    worker.signal(signal.SIGKILL)
    try:
        eventually(lambda: _survivors(fleet, tmp_path, "video") == 0)
    except AssertionError:  # a survivor keeps the worker's output open, and the test would never end
        for pid in filter(fleet.names["is_alive"], (tmp_path / "pids-video").read_text().split()):
            os.kill(int(pid), signal.SIGKILL)
        raise
    assert fleet.notes() == ["start 0"]


@pytest.mark.scenario
def test_a_graceful_stop_lets_the_job_finish(fleet, tmp_path):
    """Also if the platform signals every process, as systemd does."""
    fleet.deploy(WAITS)
    [job] = fleet.enqueue("convert", "video")
    worker = fleet.worker()
    fleet.notes(1)
    for pid in worker.process_id, *(tmp_path / "pids-video").read_text().split():
        os.kill(int(pid), signal.SIGTERM)
    worker.logged("inbox.still_running")
    fleet.open("video")
    assert (worker.finish().code, _result(fleet, "convert", job)) == (0, ("succeeded", None))
    assert _survivors(fleet, tmp_path, "video") == 0


@pytest.mark.scenario
def test_a_job_that_a_stop_abandons_ends_before_another_worker_starts_it(fleet):
    """Even without any time to drain."""
    fleet.deploy(WAITS)
    fleet.enqueue("convert", "video")
    old = fleet.worker(SEAPOST_DISPATCHER_DRAIN_SECONDS="0")
    fleet.notes(1)
    fleet.worker().logged("dispatcher.started")
    old.signal(signal.SIGTERM)
    eventually(lambda: sum(one.startswith("start") for one in fleet.notes()) == 2, deadline_seconds=90)
    assert [one for one in fleet.notes() if one != "finally"] == ["start 0", "start 0"]


@pytest.mark.scenario
@pytest.mark.req("TSK-29", "TSK-32")
def test_a_job_snoozes_as_in_a_thread_and_counts_for_its_limit_until_its_programs_are_gone(fleet):
    """Each first start leaves a program running. No job has an attempt to spare."""
    source = """
jobs = seapost.Queue(max_attempts=1)

@jobs.task(process=True, limit=1)
def poll(job: int):
    note(job, survivors("all"))
    if not os.path.exists(f"snoozed-{job}"):
        open(f"snoozed-{job}", "w").close()
        start_program("all")
        raise seapost.Snooze(after_seconds=0.1)
"""
    fleet.deploy(TOOLS + source)
    jobs = fleet.enqueue("poll", 1, 2)
    fleet.worker()
    fleet.finish()
    assert [_result(fleet, "poll", one) for one in jobs] == [("succeeded", None)] * 2
    assert fleet.notes() == ["1 0", "1 0", "2 0", "2 0"]
