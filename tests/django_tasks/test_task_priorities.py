"""Of a queue's due tasks, the highest priority starts first, and then the oldest."""

from importlib.util import find_spec

import pytest

from tests.kit.eventually import eventually

pytestmark = pytest.mark.req("CLM-02")

SETTINGS = """
OPTIONS = {"ATOMIC_QUEUES": ["once"], "CONCURRENCY": 1}
BACKEND = "seapost.django.tasks.SeapostBackend"
TASKS = {"default": {"BACKEND": BACKEND, "QUEUES": ["default", "once"], "OPTIONS": OPTIONS}}
"""
ORACLE = """
INSTALLED_APPS += ["django_tasks_db"]
TASKS = {"default": {"BACKEND": "django_tasks_db.DatabaseBackend", "QUEUES": ["default", "once"]}}
"""
NOTE = """
from datetime import timedelta
from django.tasks import task
from django.utils import timezone

def write(context, name):
    with open(context.task_result.task.queue_name, "a") as file:
        file.write(f"{name}:{context.task_result.task.priority:.0f}\\n")

@task(takes_context=True)
def note(context, name):
    write(context, name)
"""
TASKS = (
    NOTE
    + """
@task(takes_context=True, priority=10)
def urgent(context, name="tick"):
    write(context, name)

@task(takes_context=True, priority=-10)
async def idle(context, name):
    write(context, name)

@task
def hurry(queue):
    urgent.using(queue_name=queue).enqueue("child")

def enqueue_table(queue):
    now, day = timezone.now(), timedelta(days=1)
    for name, one in {
        "a": note, "b": idle, "c": urgent, "d": note.using(priority=-100), "e": note.using(priority=100),
        "f": urgent.using(priority=0), "g": note.using(priority=10), "h": idle.using(priority=9),
        "i": note.using(priority=-1), "j": note.using(priority=1), "k": urgent, "l": note.using(priority=5.0),
        "m": note.using(priority=100, run_after=now + day), "n": note.using(priority=50, run_after=now - day),
        "o": urgent.using(priority=-10), "p": note, "q": note.using(priority=-99), "r": note.using(priority=99),
    }.items():
        one.using(queue_name=queue).enqueue(name)
"""
)
ORDER = "e:100 r:99 n:50 c:10 g:10 k:10 h:9 l:5 j:1 a:0 f:0 p:0 i:-1 b:-10 o:-10 q:-99 d:-100"
"""Each task's name and the priority that it sees, as the worker of django-tasks-db 0.13.0 runs the table."""
ENQUEUE = "from jobs.tasks import *\nenqueue_table('default')\nenqueue_table('once')"
TESTS = """
from pathlib import Path
from django.db import connection
from django.test import TestCase, TransactionTestCase
from jobs.tasks import *
from seapost.django.testing import run_until_idle
from seapost.runtime.jobs.masking import shown_payload

def ran(queue="default"):
    names = " ".join(Path(queue).read_text().split())
    Path(queue).unlink()
    return names

class Both:
    def test_the_table(self):
        for queue in "default", "once":
            enqueue_table(queue)
            run_until_idle()
            self.assertEqual(ran(queue), ORDER)

    def test_an_urgent_follow_up_overtakes_the_backlog(self):
        for queue in "default", "once":
            hurry.using(priority=-10, queue_name=queue).enqueue(queue)
            idle.using(queue_name=queue).enqueue("backlog")
            run_until_idle()
            self.assertEqual(ran(queue), "child:10 backlog:-10")

    def test_a_delayed_task_and_a_tick_keep_their_priority(self):
        note.enqueue("older")
        note.using(priority=20, run_after=timezone.now() + timedelta(minutes=1)).enqueue("delayed")
        run_until_idle(advance="tick")
        self.assertEqual(ran(), "delayed:20 tick:10 older:0")

class Committed(Both, TransactionTestCase):
    pass

class RolledBack(Both, TestCase):
    def test_the_result_and_the_shown_call_have_the_priority_of_the_call(self):
        for priority in -37, 0:
            result_id = urgent.using(priority=priority).enqueue().id
            self.assertEqual(urgent.get_result(result_id).task.priority, priority)
            with connection.cursor() as cursor:
                cursor.execute("select envelope from seapost.event where event_id = %s", [result_id])
                self.assertEqual(shown_payload(bytes(cursor.fetchone()[0]), ()).get("priority"), priority or None)
"""


def ran(site, queue, number):
    """What the first tasks of a queue have written."""
    path = site.folder / queue
    eventually(lambda: path.exists() and len(path.read_text().split()) >= number, what=queue, deadline_seconds=90)
    return path.read_text().split()


@pytest.mark.slow
def test_run_until_idle_follows_the_priorities(site):
    """In both kinds of queue and of test case."""
    schedule = "OPTIONS['SCHEDULES'] = {'jobs.tasks.urgent': '@yearly'}"
    site.write(SETTINGS + schedule, tasks=TASKS, tests=f"{TESTS}\nORDER = {ORDER!r}")
    assert "Ran 7 tests" in site.manage("test", "jobs")


@pytest.mark.scenario
def test_a_worker_runs_the_table_in_the_order_of_django_tasks_db(site):
    """Both plain and atomic tasks."""
    site.write(SETTINGS, tasks=TASKS)
    site.manage("migrate")
    site.manage("shell", "-c", ENQUEUE)
    with site.worker():
        assert [" ".join(ran(site, queue, 17)) for queue in ("default", "once")] == [ORDER] * 2


@pytest.mark.scenario
@pytest.mark.skipif(not find_spec("django_tasks_db"), reason="needs django-tasks-db, as in requirements/bench.txt")
def test_django_tasks_db_has_that_order(site):
    """The oracle."""
    site.write(ORACLE, tasks=TASKS)
    site.manage("migrate")
    site.manage("shell", "-c", ENQUEUE)
    site.manage("db_worker", "--batch", "--no-startup-delay", "--no-reload")
    assert " ".join(ran(site, "default", 17)) == ORDER
