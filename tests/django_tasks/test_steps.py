"""Django's resumable tasks, in a project's own tests and in its workers."""

import signal

import pytest

from tests.django_tasks import test_admin_pages as admin
from tests.kit.eventually import eventually, eventually_row

pytestmark = pytest.mark.req("DJG-08")

SETTINGS = """
OPTIONS = {"ATOMIC_QUEUES": ["atomic"]}
BACKEND = {"BACKEND": "seapost.django.tasks.SeapostBackend"}
TASKS = {"default": BACKEND | {"QUEUES": ["default", "atomic", "slow"], "OPTIONS": OPTIONS}}
"""
TASKS = """
import os, uuid
from collections import Counter
from contextlib import nullcontext, suppress
from django.db import IntegrityError, connection, models, transaction
from django.tasks import task
from django.tasks.signals import task_finished
from examples.django_shop.models import Invoice
from seapost.django.tasks import acancel, aprogress, cancel, options, progress, received, resume, step

seen, broken = [], []

def write(item):
    Invoice.objects.create(order_id=str(item), cents=item)

def twice(item):
    Invoice.objects.create(order_id=str(item), cents=0)

@task
def sorry():
    seen.append("hook")

@options(resumable=True, max_attempts=1, on_failure=sorry, timeout_seconds=600)
@task
def load(items, fault=""):
    seen.append("start")
    done, local = resume(0), 0
    del items[:done]
    with transaction.atomic() if fault == "nests" else nullcontext():
        for place, item in enumerate(items, done + 1):
            with suppress(Exception if fault in ("skips", "commits", "callback") else ()), step(place):
                write(item)
                transaction.on_commit(lambda: seen.append(item))
                if item == 3:
                    FAULTS[fault]()
            local += 1
    return local

Phase = models.TextChoices("Phase", "USERS")
CHECKPOINTS = [(1, ("a", 2.5)), Phase.USERS, Counter(a=1), uuid.uuid4(), [{1: 2}], {1}]

@options(resumable=True)
@task
def stores(case):
    if (found := resume(None)) is None:
        with step(CHECKPOINTS[case]):
            pass
    return found

@task
def forgetful():
    resume(0)

def swallows():
    with suppress(IntegrityError):
        twice(3)

def swallows_raw():
    with suppress(Exception):
        connection.cursor().execute("select 1 / 0")

FAULTS = {
    "": bool,
    "raises": lambda: broken or twice(3),
    "skips": lambda: twice(3),
    "swallows": swallows,
    "swallows raw": swallows_raw,
    "rolls back": lambda: transaction.set_rollback(True),
    "commits": transaction.commit,
    "callback": lambda: transaction.on_commit(lambda: 1 / 0),
    "cancels": lambda: cancel(load, received().event_id),
}
"""
TESTS = """
from asgiref.sync import sync_to_async
from django.contrib.auth.models import User
from django.test import TestCase, TransactionTestCase, override_settings
from jobs.tasks import *
from seapost.django.testing import run_until_idle
from seapost.errors import InvalidSetting

def rows():
    return sorted(Invoice.objects.values_list("cents", flat=True))

class Steps:
    def ended(self, *arguments, task=load):
        seen.clear(), Invoice.objects.all().delete()
        result = task.enqueue([1, 2, 3, 4], *arguments)
        run_until_idle()
        result.refresh()
        return result

    def test_it_resumes_and_runs_callbacks_after_each_step(self):
        result = self.ended(task=load.using(queue_name="slow"))
        self.assertEqual(seen, ["start", 1, "start", 2, 3, "start", 4, "start"])
        self.assertEqual((rows(), progress(load, result.id), result.errors), ([1, 2, 3, 4], 4, []))
        self.assertEqual((result.return_value, cancel(load, result.id), progress(sorry, result.id)), (0, False, None))

    def test_a_failure_keeps_the_finished_steps_and_a_mistake_is_no_success(self):
        for fault in ("raises", "swallows", "swallows raw", "rolls back", "commits", "nests"):
            result, kept = self.ended(fault), [] if fault == "nests" else [1, 2]
            self.assertEqual((fault, result.status, rows(), seen[-1]), (fault, "FAILED", kept, "hook"))
            name = "IntegrityError" if fault == "raises" else "StepRefused"
            self.assertEqual(result.errors[-1].exception_class.__name__, name)

    def test_an_error_can_be_caught_outside_its_step(self):
        for fault, kept in (("skips", [1, 2, 4]), ("callback", [1, 2, 3, 4])):
            self.assertEqual((self.ended(fault).status, rows()), ("SUCCESSFUL", kept))

    def test_a_cancelled_call_reads_failed_and_gets_no_hook(self):
        result = self.ended("cancels")
        self.assertEqual((result.status, rows(), "hook" in seen), ("FAILED", [1, 2, 3], False))
        self.assertEqual([one.exception_class.__name__ for one in result.errors], ["Retire"])
        waiting = sorry.enqueue()
        answers = cancel(load, waiting.id), cancel(sorry, waiting.id), cancel(sorry, "x")
        self.assertEqual(answers, (False, True, False))
        self.assertEqual((run_until_idle().acknowledged, sorry.get_result(waiting.id).status), (0, "FAILED"))

    @override_settings(TASKS={"default": {"BACKEND": "django.tasks.backends.immediate.ImmediateBackend"}})
    def test_a_direct_call_and_another_backend_store_nothing(self):
        with transaction.atomic():
            result = load.enqueue([1, 2])
        self.assertEqual((load.call([3, 4]), result.return_value, rows()), (2, 2, [1, 2, 3, 4]))
        self.assertEqual((progress(load, result.id), cancel(load, result.id)), (None, False))

class RolledBack(Steps, TestCase):
    def test_a_checkpoint_is_converted_as_an_argument_is_or_refused_without_a_retry(self):
        results = [*map(stores.enqueue, range(len(CHECKPOINTS))), forgetful.enqueue()]
        self.assertEqual(run_until_idle().retried, 0)
        for one in results:
            one.refresh()
        self.assertEqual([one.return_value for one in results[:3]], [[1, ["a", 2.5]], "USERS", {"a": 1}])
        self.assertEqual([one.errors[-1].exception_class.__name__ for one in results[3:]], ["StepRefused"] * 4)

    async def test_progress_and_cancel_in_a_coroutine(self):
        result, waiting = await sync_to_async(self.ended)(), await sorry.aenqueue()
        answers = await aprogress(load, result.id), await acancel(load, result.id), await acancel(sorry, waiting.id)
        self.assertEqual((answers, (await sorry.aget_result(waiting.id)).status), ((4, False, True), "FAILED"))

    def test_refusals(self):
        self.assertRaisesMessage(InvalidSetting, "must be synchronous", options(resumable=True), task(coroutine))
        self.assertRaisesMessage(InvalidSetting, "atomic queue", load.using(queue_name="atomic").enqueue, [])
        self.assertRaisesMessage(InvalidSetting, "resumable=True", resume, 0)

class Committed(Steps, TransactionTestCase):
    def test_the_admins_retry_resumes(self):
        result = self.ended("raises")
        self.client.force_login(User.objects.create(username="ada", is_staff=True, is_superuser=True))
        form = {"retry": "1", "delivery": f"tasks-default/{result.id}"}
        self.assertContains(self.client.post("/admin/seapost_admin/delivery/", form, follow=True), "1 of 1 queued")
        broken.append(False)
        self.addCleanup(broken.clear)
        run_until_idle()
        self.assertEqual((load.get_result(result.id).status, rows()), ("SUCCESSFUL", [1, 2, 3, 4]))

async def coroutine(): ...
"""
SCHEDULED = """
import os, time
from django.tasks import task
from django.tasks.signals import task_finished
from examples.django_shop.models import Invoice
from seapost.django.tasks import options, resume, step

def finished(task_result, **_):
    with open("finished", "a") as file:
        print(task_result.status, len(task_result.errors), file=file)

task_finished.connect(finished)

@options(resumable=True, max_attempts=2)
@task
def nightly():
    item, is_done = resume([0, False])
    while not is_done:
        item, is_done = item + 1, os.path.exists("enough")
        with step([item, is_done]):
            Invoice.objects.create(order_id=str(item), cents=item)
            time.sleep(0.02)
"""
RESULT = """
from jobs.tasks import *
found = nightly.get_result("{}")
print(found.status, len(found.errors))
"""


@pytest.mark.slow
def test_steps_in_a_projects_tests(site):
    """In a `TestCase` and a `TransactionTestCase`."""
    site.write(SETTINGS + admin.SETTINGS, urls=admin.URLS, tasks=TASKS, tests=TESTS)
    assert "Ran 14 tests" in site.manage("test", "jobs")


@pytest.mark.scenario
@pytest.mark.parametrize(("has_pooler", "concurrency"), [(False, 4), (True, 4), (True, 50)])
def test_a_scheduled_task_lives_through_deployments_and_a_kill(site, request, has_pooler, concurrency):
    """Only the kill is an error, and only the end sends a signal. At 50, a task borrows a connection for each step."""
    options = f"OPTIONS.update(CONCURRENCY={concurrency}, SCHEDULES={{'jobs.tasks.nightly': '0 3 * * *'}})"
    site.write(SETTINGS + options, tasks=SCHEDULED)
    site.manage("migrate")
    connection, env = site.database.connect(autocommit=True), {}
    if has_pooler:
        env["DJANGO_SHOP_DSN"] = request.getfixturevalue("pgbouncer_plain").dsn(site.database.dsn)

    def items():
        return [one for (one,) in connection.execute("select cents from django_shop_invoice order by 1")]

    for number, stop in enumerate([signal.SIGTERM, signal.SIGTERM, signal.SIGKILL, signal.SIGTERM]):
        with site.worker(**env) as worker:
            if not number:
                eventually_row(connection, "select 1 from seapost.schedules", deadline_seconds=60)
                connection.execute("select seapost.schedule_advance(null)")
            before = len(items())
            eventually(lambda: len(items()) > before + 2, deadline_seconds=90)  # noqa: B023
            worker.signal(stop)
            worker.finish()
        connection.execute("update seapost.delivery_lease set expires_at = now(); delete from seapost.inbox_owner")
    (site.folder / "enough").touch()
    with site.worker(**env):
        done = "select event_id from seapost.outbox_deliveries where status = 'acknowledged'"
        [call] = eventually_row(connection, done, deadline_seconds=60)
    [(steps,)] = connection.execute("select steps from seapost.task_progress")
    assert (items(), (site.folder / "finished").read_text()) == ([*range(1, steps + 1)], "SUCCESSFUL 0\n")
    assert "SUCCESSFUL 1" in site.manage("shell", "-c", RESULT.format(call))
