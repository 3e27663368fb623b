"""Jobs in child processes hang, crash and are cancelled, while their two workers are deployed and killed.

The oracle is the kernel. An attempt locks its job's file, and passes that lock to a program that ignores SIGTERM. So
the next attempt, or the failure task, can lock the file only if nothing of the earlier attempt is left.
"""

import fcntl
import json
import random
import signal
import subprocess
import sys
import time
from collections import Counter
from contextlib import ExitStack
from types import SimpleNamespace

import pytest

from tests.django_tasks.conftest import Site
from tests.e2e.test_django_app import MANAGE
from tests.kit.commands import environment
from tests.kit.eventually import eventually
from tests.kit.seeds import varied

pytestmark = [
    pytest.mark.req("DLV-30", "DLV-33"),
    pytest.mark.scenario,
    pytest.mark.timeout(900),
    pytest.mark.skipif(sys.platform != "linux", reason="only Linux ends a killed worker's children at once"),
]

WORK = """
import fcntl, os, signal, subprocess, time

def record(name, word):
    with open("records", "a") as file:
        file.write(f"{name} {word}\\n")

def locked(name):
    file = open(f"{name}.lock", "a+")
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        record(name, "overlap")
    return file

def attempt(name, plan):
    fcntl.flock(os.open("child.lock", os.O_CREAT), fcntl.LOCK_SH)  # until this process ends
    with locked(name) as file:
        behaviour = plan[min(file.tell(), len(plan) - 1)]
        file.write("x")
        file.flush()
        program = subprocess.Popen(["sh", "-c", "trap '' TERM; exec sleep 1000"], pass_fds=[file.fileno()])
        record(name, "start")
        time.sleep(0.5)
        match behaviour:
            case "hang":
                program.wait()
            case "ignore the signal":
                signal.signal(signal.SIGTERM, signal.SIG_IGN)
                program.wait()
            case "crash":
                os.kill(os.getpid(), signal.SIGKILL)
            case "raise":
                raise KeyError(name)
        program.kill()
        program.wait()
    record(name, "done")

def after_failure(name):
    with locked(name):
        record(name, "failure")
"""
QUEUE = """
import psycopg
jobs = seapost.Queue()

@jobs.task
def report(name: str):
    after_failure(name)

@jobs.task(process=True, timeout_seconds=4, max_attempts=3, on_failure=report)
def convert(name: str, plan: list[str]):
    attempt(name, plan)

def committed(function, *arguments):
    with psycopg.connect(os.environ["SEAPOST_DATABASE_DSN"]) as connection:
        return function(connection, *arguments)

enqueue = lambda name, plan: str(committed(convert.enqueue, name, plan))
cancel = lambda job_id: committed(convert.cancel, job_id)
"""
DJANGO = """
from django.tasks import task
from seapost.django import tasks as seapost_tasks

@task
def report(name):
    after_failure(name)

@seapost_tasks.options(process=True, timeout_seconds=4, max_attempts=3, on_failure=report)
@task
def convert(name, plan):
    attempt(name, plan)

enqueue = lambda name, plan: convert.enqueue(name, plan).id
cancel = lambda job_id: seapost_tasks.cancel(convert, job_id)
"""
BACKEND = "TASKS = {'default': {'BACKEND': 'seapost.django.tasks.SeapostBackend'}}"
CLIENT = "import json, sys\nfor line in sys.stdin: print(json.dumps(eval(line)), flush=True)"
STATUSES = "select event_id::text, status from seapost.outbox_deliveries"
STATES = {"acknowledged": "succeeded", "quarantined": "failed", "cancelled": "cancelled"}
BEHAVIOURS = ["succeed", "hang", "ignore the signal", "crash", "raise"]
JOBS = 24
CHAOS_SECONDS = 60


@pytest.fixture(params=["Queue", "Django"])
def project(request, fleet, database, tmp_path):
    """How to start a worker, and how to call the project's functions in a process like its web service."""
    if request.param == "Queue":
        fleet.deploy(WORK + QUEUE)
        arguments, env, start = ["-c", f"from app import *\n{CLIENT}"], fleet.env, fleet.worker
    else:
        (site := Site(tmp_path, database)).write(BACKEND, tasks=WORK + DJANGO)
        site.manage("migrate")
        code = f"from jobs.tasks import *\n{CLIENT}"
        arguments, env = ["-c", MANAGE, "shell", "-v0", "-c", f"exec({code!r}, {{}})"], site.env

        def start():
            return stack.enter_context(site.worker())

    def call(function, *values):
        print(f"{function}(*{values!r})", file=client.stdin, flush=True)
        return json.loads(client.stdout.readline())

    with ExitStack() as stack:
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        client = stack.enter_context(
            subprocess.Popen([sys.executable, *arguments], cwd=tmp_path, env=environment(env), **pipes)
        )
        yield SimpleNamespace(start=start, call=call)


def records(folder):
    """Pairs of a job's name and a word, in their order."""
    (path := folder / "records").touch()
    return [tuple(line.split()) for line in path.read_text().splitlines()]


def is_free(path):
    """Whether no process holds a lock on this file."""
    with path.open() as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
    return True


def live_through(project, rng, folder, workers):
    """Return each job's ID, and for a cancelled one how many records there were once `cancel` had committed."""
    ids, cancelled, retired = {}, {}, []
    actions = ["cancel"] * 8 + ["deploy"] * 2 + ["kill"] * 2 + ["enqueue"] * (JOBS - 4)
    for action in ["enqueue"] * 4 + rng.sample(actions, len(actions)):
        if action == "enqueue":
            name = f"job-{len(ids)}"
            ids[name] = project.call("enqueue", name, rng.choices(BEHAVIOURS, k=3))
        elif action == "cancel":
            started = [name for name, word in records(folder) if word == "start"]
            name = rng.choice(started[-3:] or [*ids])
            if project.call("cancel", ids[name]):
                cancelled.setdefault(name, len(records(folder)))
        else:
            retired.append(workers.pop(rng.randrange(2)))
            retired[-1].signal(signal.SIGTERM if action == "deploy" else signal.SIGKILL)
            workers.append(project.start())
        time.sleep(rng.uniform(0, 2 * CHAOS_SECONDS / len(actions)))
    for worker in retired:
        worker.finish()
    return ids, cancelled


@pytest.mark.parametrize("seed", [1, 2])
def test_no_attempt_overlaps_another_and_no_process_is_left(project, fleet, tmp_path, seed):
    """The workers have default settings, so a killed one's jobs wait out their leases."""
    print(f"seed {(seed := varied(seed))}")  # noqa: T201 - pytest shows it when the test fails
    workers = [project.start(), project.start()]
    ids, cancelled = live_through(project, random.Random(seed), tmp_path, workers)
    eventually(lambda: not fleet.column("select 1 from seapost.delivery_queue"), deadline_seconds=600)
    for worker in workers:
        worker.signal(signal.SIGTERM)
    assert [worker.finish().code for worker in workers] == [0, 0]
    assert [path.name for path in tmp_path.glob("*.lock") if not is_free(path)] == []

    history = records(tmp_path)
    assert [name for name, word in history if word == "overlap"] == []
    statuses = dict(fleet.connection.execute(STATUSES).fetchall())
    states = {name: STATES[statuses[job_id]] for name, job_id in ids.items()}
    print(Counter(states.values()), Counter(word for _, word in history))  # noqa: T201 - as above
    for name, state in states.items():
        words = [word for one, word in history if one == name]
        if name in cancelled:
            assert state in {"cancelled", "succeeded"}, name
            assert history[cancelled[name] :].count((name, "start")) <= 1, name  # one may have been under way
        else:
            assert state in {"succeeded", "failed"}, name
        assert ("failure" in words) == (state == "failed"), name
        assert state != "succeeded" or words[-1] == "done", name
        assert state != "failed" or set(words[words.index("failure") :]) == {"failure"}, name
