"""Django's tasks have limits, also in a worker that has not imported them yet, and can snooze."""

import pytest

from tests.django_tasks.test_task_options import APP, SETTINGS
from tests.kit.eventually import eventually

pytestmark = pytest.mark.req("TSK-28", "DJG-07")

TASKS = """
import os, time
from django.tasks import task
from django.tasks.signals import task_finished
from seapost import Reject, Snooze
from seapost.django.tasks import options

finished, looks = [], []
task_finished.connect(receiver := lambda task_result, **_: finished.append(task_result.status))

@options(limit=1, per="pk", limit_group="account")
@task
def repair(pk=7): ...

@options(limit=1, per="pk", limit_group="account", on_failure=repair)
@task(takes_context=True)
def sync(context, note, pk=7):
    raise Reject

@options(max_attempts=1)
@task
def poll():
    looks.append(None)
    if len(looks) < 3:
        raise Snooze(after_seconds=0)

@task
def plain(pk): ...
"""
TESTS = """
import json
from django.db import connection
from django.test import TestCase
from seapost.django.testing import run_until_idle
from seapost.errors import InvalidSetting
from jobs.tasks import *

class Limits(TestCase):
    def test_one_key(self):
        sync.enqueue("a"), sync.enqueue("b", 7), sync.enqueue(pk="7", note="c"), sync.enqueue("d", 8)
        self.assertEqual(run_until_idle().acknowledged, 4)
        with connection.cursor() as cursor:
            cursor.execute("select envelope from seapost.event")
            keys = [json.loads(bytes(one))["payload"]["limit"] for (one,) in cursor]
        self.assertEqual(sorted(map(keys.count, set(keys))), [2, 6])

    def test_refusals(self):
        with self.assertRaisesRegex(InvalidSetting, "holds only in its own queue"):
            sync.using(queue_name="atomic").enqueue("a")
        with self.assertRaisesRegex(InvalidSetting, "count together"):
            options(limit=2, per="pk", limit_group="account")(plain)

    def test_snooze(self):
        finished.clear()
        result = poll.enqueue()
        run_until_idle()
        result.refresh()
        self.assertEqual((len(looks), finished, result.status, result.errors), (3, ["SUCCESSFUL"], "SUCCESSFUL", []))
"""
LAZY = """
import os, time
from django.tasks import task
from seapost.django.tasks import options

@options(max_attempts=1, {})
@task
def sync(name):
    with open("records", "a") as file:
        print(name, file=file)
    while not os.path.exists("go"):
        time.sleep(0.02)
"""
ENQUEUE = "from jobs.lazy import sync; [sync.enqueue(name) for name in 'abcd']"
STATES = "select status, count(*) from seapost.outbox_deliveries group by 1"


@pytest.mark.slow
@pytest.mark.req("TSK-32")
def test_a_project_s_own_tests_see_keys_refusals_and_snoozes(site):
    """A job's arguments give one key by position, by name and by default, and so do its failure task's."""
    site.write(SETTINGS, __init__=APP, tasks=TASKS, tests=TESTS)
    assert "Ran 3 tests" in site.manage("test", "jobs", "--noinput")


@pytest.mark.slow
@pytest.mark.req("TSK-31")
@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize(
    ("before", "after", "running"), [("", "limit=1", 1), ("limit=1", "limit=3", 3), ("limit=1", "", 4)]
)
def test_a_changed_limit_holds_from_the_first_job(site, before, after, running):
    """Only the job imports its task. One that is sent back keeps its only attempt."""
    connection, records = site.database.connect(autocommit=True), site.folder / "records"
    site.write(SETTINGS, __init__=APP, lazy=LAZY.format(before))
    site.manage("migrate")
    site.manage("shell", "-c", ENQUEUE)
    site.write(SETTINGS, __init__=APP, lazy=LAZY.format(after))
    records.touch()

    def is_settled():
        [(blocked,)] = connection.execute("select count(*) from seapost.delivery_ready where blocked")
        return blocked == 4 - running and len(records.read_text().split()) >= running

    with site.worker():
        eventually(is_settled, deadline_seconds=60)
        assert len(records.read_text().split()) == running
        (site.folder / "go").touch()
        eventually(lambda: connection.execute(STATES).fetchall() == [("acknowledged", 4)], deadline_seconds=60)
    assert sorted(records.read_text().split()) == [*"abcd"]
