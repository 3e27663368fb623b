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
