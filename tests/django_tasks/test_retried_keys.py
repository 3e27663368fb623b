"""The admin's Retry has the rule of a `Queue` for the keys of Django's tasks."""

import pytest

from tests.django_tasks import test_admin_pages as admin

TASKS = """
import seapost
from django.tasks import task
from seapost.django.tasks import options, unique

seen = []

@task
def failed(number): seen.append(f"hook {number}")

@options(on_failure=failed)
@task
def load(number):
    seen.append(number)
    raise seapost.Reject
"""
TESTS = """
from django.contrib.auth.models import User
from django.test import TransactionTestCase
from jobs.tasks import *
from seapost.django.testing import run_until_idle
from tests.kit.console import fields

LIST = "/admin/seapost_admin/delivery/"

class Admin(TransactionTestCase):
    def test_retry(self):
        self.client.force_login(User.objects.create(username="ada", is_staff=True, is_superuser=True))
        rows = []
        for number in (1, 2):
            rows.append(f"tasks-default/{unique(load, 17).enqueue(number).id}")
            run_until_idle()
        seen.clear()
        page = self.client.post(LIST, {"retry": "1", "delivery": rows}, follow=True)
        self.assertContains(page, "1 of 2 queued for another attempt. 1 left out: a later job")
        self.assertRaises(seapost.AlreadyEnqueued, unique(load, 17).enqueue, 3)
        run_until_idle()
        page = self.client.post(LIST, {"retry": "1", "delivery": rows[0]})
        self.assertContains(page, f"A later job, {rows[1].partition('/')[2]} (failed)")
        run_until_idle()
        self.assertEqual(seen, [2, "hook 2"])
        for _ in range(2):
            self.assertContains(self.client.post(LIST, fields(page), follow=True), "1 of 1 queued")
        self.assertContains(self.client.post(LIST, {"retry": "1", "delivery": rows[1]}, follow=True), "1 of 1 queued")
        run_until_idle()
        self.assertCountEqual(seen[2:], [1, "hook 1", 2, "hook 2"])

        waiting = f"tasks-default/{load.enqueue(3).id}"
        self.assertNotContains(self.client.post(LIST, {"retire": "1", "delivery": rows}), "hook")
        page = self.client.post(LIST, {"retire": "1", "delivery": [*rows, waiting]})
        self.assertRegex(page.text, r"runs no on_failure task.*: jobs.tasks.load .1.")
"""


@pytest.mark.scenario
@pytest.mark.req("TSK-07", "DJG-07")
def test_an_earlier_call_runs_only_if_it_alone_is_ticked(site):
    """Only after a preview. A call that fails again gets its hook again, and Retire says which calls get none."""
    settings = admin.SETTINGS + "TASKS = {'default': {'BACKEND': 'seapost.django.tasks.SeapostBackend'}}"
    site.write(settings, urls=admin.URLS, tasks=TASKS, tests=TESTS)
    assert "Ran 1 test" in site.manage("test", "jobs")
