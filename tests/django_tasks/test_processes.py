"""Django's tasks with `process=True`, and the timeout of a queue whose tasks run in threads."""

import pytest

from tests.django_tasks.test_task_logs import ENDED, MIGRATE, lines
from tests.kit.eventually import eventually, eventually_row

pytestmark = pytest.mark.req("DJG-09")

SETTINGS = """
OPTIONS = {"MAX_ATTEMPTS": 1, "ATOMIC_QUEUES": ["once"], "CONCURRENCY": 1}
QUEUES = ["default", "once"]
TASKS = {"default": {"BACKEND": "seapost.django.tasks.SeapostBackend", "QUEUES": QUEUES, "OPTIONS": OPTIONS}}
DATABASES["default"]["OPTIONS"] = {"application_name": "tasks"}
SEAPOST = {"SETTINGS": {}}
"""
TASKS = """
import asyncio, os, signal, time
from django.db import connection
from django.dispatch import receiver
from django.tasks import task
from django.tasks.signals import task_finished, task_started
from seapost.django.tasks import cancel, options, received

def record(*words):
    with open("records", "a") as file:
        print(*words, file=file)

@receiver(task_started)
@receiver(task_finished)
def signalled(task_result, **_):
    if task_result.task.name == "work":
        record(task_result.args[0], task_result.status)

@task
def failed(how):
    record(how, "failure task")

@options(process=True, on_failure=failed)
@task(takes_context=True)
def work(context, how):
    connection.cursor().execute("select 1")
    if how == "raises":
        raise KeyError(7)
    if how == "dies":
        os.kill(os.getpid(), signal.SIGKILL)
    if how == "hangs":
        connection.cursor().execute("select pg_sleep(300)")
    return [os.getpid(), context.task_result.id == str(received().event_id)]

@task
async def fetch():
    await asyncio.sleep(300)

def enqueue(*results):
    with open("ids", "w") as file:
        print(*(one.id for one in results), file=file)

def show():
    for one in map(work.get_backend().get_result, open("ids").read().split()):
        errors = [error.exception_class_path.split(".")[-1] for error in one.errors]
        print("=>", one.status, *(errors or [one.return_value[0] != int(os.environ["WORKER"]), one.return_value[1]]))
"""
SESSIONS = "select from pg_stat_activity where datname = current_database() and application_name = 'tasks'"


def _shell(site, program, **options):
    return site.manage("shell", "-c", f"from jobs.tasks import *\n{program}", **options)


def _results(site, worker):
    eventually_row(site.database.connect(autocommit=True), ENDED, deadline_seconds=120)
    output = _shell(site, f"os.environ['WORKER'] = '{worker.process_id}'; show()")
    return [line.removeprefix("=> ") for line in output.splitlines() if line.startswith("=>")]


@pytest.mark.scenario
def test_each_attempt_sends_its_signals_once_wherever_it_ends(site):
    """The child sends them, unless it has died."""
    site.write(SETTINGS, tasks=TASKS)
    _shell(site, MIGRATE + "enqueue(*map(work.enqueue, ['returns', 'raises', 'dies']))")
    with site.worker() as worker:
        assert _results(site, worker) == ["SUCCESSFUL True True", "FAILED KeyError", "FAILED ProcessDied"]
    failures = [f"{how} {what}" for how in ("dies", "raises") for what in ("FAILED", "RUNNING", "failure task")]
    assert sorted(lines(site, "records")) == [*failures, "returns RUNNING", "returns SUCCESSFUL"]


@pytest.mark.scenario
@pytest.mark.req("DLV-32")
def test_the_queues_timeout_kills_a_child_and_cancels_a_coroutine(site):
    """The child's query ends with it."""
    site.write(SETTINGS + "OPTIONS['TIMEOUT_SECONDS'] = 3", tasks=TASKS)
    _shell(site, MIGRATE + "enqueue(work.enqueue('hangs'), fetch.enqueue())")
    with site.worker() as worker:
        assert _results(site, worker) == ["FAILED TimeoutError"] * 2
        admin = site.database.connect(autocommit=True)
        eventually(lambda: not admin.execute(f"{SESSIONS} and wait_event = 'PgSleep'").rowcount)


@pytest.mark.scenario
def test_cancel_ends_a_running_job(site):
    """It gets no failure task."""
    site.write(SETTINGS, tasks=TASKS)
    _shell(site, MIGRATE + "enqueue(work.enqueue('hangs'))")
    with site.worker() as worker:
        eventually(lambda: lines(site, "records"), deadline_seconds=60)
        _shell(site, "assert cancel(work, open('ids').read().strip())")
        assert _results(site, worker) == ["FAILED Retire"]
    assert lines(site, "records") == ["hangs RUNNING", "hangs FAILED"]


@pytest.mark.scenario
def test_under_connections_max_an_idle_child_has_no_connection(site):
    """It would otherwise keep one for 15 s, beside those of the jobs in threads."""
    site.write(SETTINGS + "SEAPOST['SETTINGS']['database'] = {'connections_max': 100}", tasks=TASKS)
    _shell(site, MIGRATE + "work.enqueue('returns')")
    with site.worker():
        eventually_row(admin := site.database.connect(autocommit=True), ENDED, deadline_seconds=120)
        eventually(lambda: not admin.execute(SESSIONS).rowcount, deadline_seconds=10)


def test_a_task_of_an_atomic_queue_is_refused(site):
    """Also one that `using` moves there."""
    site.write(SETTINGS, tasks=TASKS)
    assert "process: needs a synchronous task" in _shell(site, "work.using(queue_name='once').enqueue('x')", code=1)
