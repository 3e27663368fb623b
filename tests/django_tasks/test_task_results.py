"""`get_result` and `refresh`."""

import json

import pytest

from tests.kit.eventually import eventually_row

pytestmark = pytest.mark.req("DJG-02")

SETTINGS = """
BACKEND = {"BACKEND": "seapost.django.tasks.SeapostBackend"}
TASKS = {"default": BACKEND | {"QUEUES": ["default", "Once"], "OPTIONS": {"ATOMIC_QUEUES": ["Once"]}}, "other": BACKEND}
SEAPOST = {"SETTINGS": {"destinations": {"tasks-once": {"max_attempts": 2}}}}
"""
TASKS = """
import smtplib, seapost
from django.db import connection
from django.tasks import task
from examples.django_shop.models import Invoice

@task
def echo(value=None):
    return value

@task
def odd(kind):
    return {"model": Invoice(), "large": "x" * 2**20, "bytes": bytes([255])}[kind]

@task(takes_context=True)
def flaky(context, failures):
    if context.attempt <= failures:
        raise smtplib.SMTPException("private".upper())
    return flaky.get_result(context.task_result.id).status

@task
def refuse(name):
    raise getattr(seapost, name)("no such address")

@task(queue_name="Once")
def leave():
    raise SystemExit

@task(queue_name="Once")
def fail_at_commit():
    with connection.cursor() as cursor:
        cursor.execute("create table twice (n int unique initially deferred); insert into twice values (1), (1)")
    return 1

@task
def lose_connection():
    with connection.cursor() as cursor:
        cursor.execute("select pg_backend_pid()")
        with connection.Database.connect(**connection.get_connection_params()) as other:
            other.execute("select pg_terminate_backend(%s, 10000)", cursor.fetchone())
    return "sent"
"""
TESTS = r"""
from datetime import timedelta
from unittest.mock import patch
from uuid import UUID, uuid4
from django.db import transaction
from seapost.adapters.django import cancel
from django.tasks.exceptions import TaskResultDoesNotExist
from django.test import TestCase, TransactionTestCase
from jobs.tasks import *
from seapost.django.testing import run_until_idle

def after_run(result, **options):
    run_until_idle(advance=timedelta(days=1), **options)
    result.refresh()
    return result

def rows():
    with connection.cursor() as cursor:
        cursor.execute("table seapost.task_result")
        return cursor.rowcount

class RolledBack(TestCase):
    def test_values(self):
        for queue in ("default", "Once"):
            for value in (None, 0, {"z": [1.0, 2**70, float("nan")], "a": "\0\u00e9"}):
                before, result = rows(), after_run(echo.using(queue_name=queue).enqueue(value))
                self.assertEqual((repr(result.return_value), rows() - before), (repr(value), value is not None))

    def test_missing_values(self):
        for kind, why in {"model": "not JSON.*Invoice", "large": "limit is 1,048,576", "bytes": "not JSON"}.items():
            result = after_run(odd.enqueue(kind))
            self.assertEqual((result.status, result.attempts), ("SUCCESSFUL", 1))
            self.assertRaisesRegex(ValueError, why, lambda: result.return_value)

    def test_states(self):
        for use_tz in (True, False):
            with self.settings(USE_TZ=use_tz):
                one = flaky.enqueue(failures=1)
                self.assertEqual(flaky.get_result(one.id), one)
                self.assertEqual((after_run(one, attempts_max=1).status, one.finished_at), ("READY", None))
                self.assertEqual((after_run(one).return_value, one.attempts, len(one.errors)), ("RUNNING", 2, 1))
                self.assertTrue(one.enqueued_at < one.started_at < one.last_attempted_at < one.finished_at)
                self.assertEqual(bool(one.finished_at.tzinfo), use_tz)
                self.assertTrue(one.errors[0].traceback.endswith("SMTPException: PRIVATE\n"))

    def test_failures(self):
        for result, classes in [
            (flaky.using(queue_name="Once").enqueue(9), [smtplib.SMTPException] * 2),
            (refuse.enqueue("Reject"), [seapost.Reject]),
            (refuse.enqueue("Retire"), [seapost.Retire]),
            (leave.enqueue(), [SystemExit] * 2),
        ]:
            self.assertEqual(after_run(result).status, "FAILED")
            self.assertEqual([one.exception_class for one in result.errors], classes)
            self.assertGreater(result.finished_at, result.last_attempted_at)

    def test_cancelled(self):
        done, waiting = after_run(echo.enqueue()), echo.enqueue()
        with transaction.atomic():
            self.assertEqual([bool(cancel(UUID(one.id))) for one in (done, waiting)], [False, True])
        self.assertEqual((after_run(waiting).status, waiting.attempts), ("FAILED", 0))
        self.assertEqual([one.exception_class for one in waiting.errors], [seapost.Retire])

    def test_unknown_ids(self):
        for one in ("", "x\0", 123, str(uuid4()), echo.using(backend="other").enqueue().id):
            self.assertRaises(TaskResultDoesNotExist, echo.get_result, one)

class Committed(TransactionTestCase):
    def test_the_value_shares_the_commit(self):
        self.assertEqual((after_run(fail_at_commit.enqueue()).status, rows()), ("FAILED", 0))

    def test_a_lost_connection_does_not_repeat_the_task(self):
        result = after_run(lose_connection.enqueue())
        self.assertEqual((result.return_value, result.attempts), ("sent", 1))

    def test_only_the_successful_attempt_counts(self):
        def leave_value():
            with connection.cursor() as cursor:
                cursor.execute("select seapost.task_return_v1(%s, 'tasks-default', '7', null)", [result.id])
        result = echo.enqueue()
        with patch.object(type(echo), "call", side_effect=KeyError):
            run_until_idle(attempts_max=1)
        leave_value()
        self.assertIsNone(after_run(result).return_value)
        leave_value()
        self.assertIsNone(after_run(result).return_value)
"""
READ = """
import json
from jobs.tasks import *
connection.cursor().execute("set role seapost_producer")
result = flaky.get_result("%s")
print(json.dumps([result.return_value, *((one.exception_class_path, one.traceback) for one in result.errors)]))
"""


def test_a_result_follows_its_task(site):
    """Its states, times, attempts, errors and value, in both kinds of queue."""
    site.write(SETTINGS, tasks=TASKS, tests=TESTS)
    assert "Ran 9 tests" in site.manage("test", "jobs")


@pytest.mark.scenario
def test_a_producer_reads_an_errors_class_but_not_its_message(site):
    """At the shipped settings, on a real worker."""
    site.write(SETTINGS, tasks=TASKS)
    site.manage("migrate")
    site.manage("shell", "-c", "from jobs.tasks import *; flaky.enqueue(1)")
    with site.worker():
        done = "select event_id from seapost.outbox_deliveries where status = 'acknowledged'"
        (event_id,) = eventually_row(site.database.connect(autocommit=True), done, deadline_seconds=60)
    read = json.loads(site.manage("shell", "-c", READ % event_id).splitlines()[-1])
    assert read == ["RUNNING", ["smtplib.SMTPException", "SMTPException at jobs/tasks.py:18\n"]]
