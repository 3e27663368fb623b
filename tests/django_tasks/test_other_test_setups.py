"""A project's tests on SQLite, and with blocked sockets."""

import django
import pytest

from tests.django_tasks import test_admin_pages as admin

TASKS = "from django.tasks import task\n@task\ndef double(number):\n    return 2 * number\n"
SEAPOST = "TASKS = {'default': {'BACKEND': 'seapost.django.tasks.SeapostBackend'}}\n"
PACKAGE = "django.tasks" if django.VERSION >= (6,) else "django_tasks"
IMMEDIATE = f"TASKS = {{'default': {{'BACKEND': '{PACKAGE}.backends.immediate.ImmediateBackend'}}}}\n"
SQLITE = f"""
INSTALLED_APPS = ["seapost.django", "jobs"]
DATABASES = {{"default": {{"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}}}
{admin.SETTINGS}
"""
ON_SQLITE = """
from django.contrib.auth.models import User
from django.test import TestCase, TransactionTestCase
from jobs.tasks import double

class Plain(TestCase):
    def test_task_and_admin(self):
        self.assertEqual(double.enqueue(2).return_value, 4)
        self.client.force_login(User.objects.create(username="ada", is_staff=True, is_superuser=True))
        self.assertContains(self.client.get("/admin/seapost_admin/delivery/"), "need PostgreSQL")

class Committing(TransactionTestCase):
    test_task_and_admin = Plain.test_task_and_admin
"""
RECEIVING = """
from django.tasks import task
from seapost.django.tasks import received

def describe():
    found = received()
    return [found.idempotency_key, found.consumer, found.attempt_number, found.is_last_attempt]

@task
async def inner(): return describe()

@task
def fails(): raise KeyError

@task
def outer(): return [describe(), inner.enqueue().return_value, fails.enqueue().status, describe()]
"""
RECEIVED = """
from django.test import SimpleTestCase
from jobs.tasks import *
from seapost.errors import InvalidSetting

class Received(SimpleTestCase):
    def test_each_job_has_its_own(self):
        before, nested, status, after = outer.enqueue().return_value
        self.assertEqual((before[1:], status, after), (["tasks-default", 1, True], "FAILED", before))
        self.assertEqual(len({before[0], nested[0], inner.enqueue().return_value[0]}), 3)
        self.assertRaises(InvalidSetting, outer.call)

    async def test_in_a_coroutine(self):
        self.assertEqual((await inner.aenqueue()).return_value[1], "tasks-default")
"""
BLOCKED = """
import socket
from unittest.mock import patch
from django.test import TestCase, TransactionTestCase
from jobs.tasks import double
from seapost.django.testing import run_until_idle

class UnixOnly(socket.socket):
    def __new__(cls, family=-1, *rest, **more):
        if family != socket.AF_UNIX:
            raise RuntimeError("Sockets are blocked.")
        return super().__new__(cls, family, *rest, **more)

class Plain(TestCase):
    @patch("socket.socket", UnixOnly)
    def test_task(self):
        result = double.enqueue(2)
        run_until_idle()
        result.refresh()
        self.assertEqual(result.return_value, 4)

class Committing(TransactionTestCase):
    test_task = Plain.test_task
"""


@pytest.mark.scenario
def test_sqlite_serves_while_nothing_needs_seapost(site):
    """Tests and `migrate` run; only the worker is refused."""
    site.write(SQLITE + IMMEDIATE, tasks=TASKS, tests=ON_SQLITE, urls=admin.URLS)
    assert "Ran 2 tests" in site.manage("test", "jobs")
    assert "seapost.0001_initial... OK" in site.manage("migrate")
    assert "CommandError: Seapost needs PostgreSQL" in site.manage("seapost_worker", code=1)


def test_sqlite_is_refused_for_a_queue_or_an_inbox(site):
    """Their events would have no place."""
    for settings, inbox in ((SEAPOST, ""), (IMMEDIATE, admin.INBOX)):
        site.write(SQLITE + settings, urls=admin.URLS, inbox=inbox)
        assert "(seapost.E001) Seapost needs PostgreSQL" in site.manage("check", code=1)


@pytest.mark.scenario
def test_run_until_idle_works_with_blocked_sockets(site):
    """As under pytest-socket with `--allow-unix-socket`, which replaces `socket.socket`. libpq opens its own."""
    site.write(SEAPOST, tasks=TASKS, tests=BLOCKED)
    assert "Ran 2 tests" in site.manage("test", "jobs")


@pytest.mark.req("DJG-07")
def test_received_works_under_the_immediate_backend(site):
    """On SQLite, and also in a task that another one enqueues."""
    site.write(SQLITE + IMMEDIATE, urls=admin.URLS, tasks=RECEIVING, tests=RECEIVED)
    assert "Ran 2 tests" in site.manage("test", "jobs")
