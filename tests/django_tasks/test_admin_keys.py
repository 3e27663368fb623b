"""The admin's Retry runs only the latest call of a unique key."""

import pytest

from tests.django_tasks import test_admin_pages as admin

INBOX = """
import seapost
jobs = seapost.Queue()

@jobs.task
def load(): raise seapost.Reject
"""
TESTS = """
from django.contrib.auth.models import User
from django.db import connection
from django.test import TransactionTestCase
from jobs.loads import jobs, load
from seapost.django import project
from seapost.runtime import connect, migrate
from seapost.testing import run_until_idle
from tests.kit.console import fields

LIST = "/admin/seapost_admin/delivery/"

class Admin(TransactionTestCase):
    def test_retry(self):
        migrate(project.dsn(), applications=[jobs])
        self.client.force_login(User.objects.create(username="ada", is_staff=True, is_superuser=True))
        rows = []
        for _ in range(2):
            with connect(project.dsn()) as own:
                rows.append(f"queue-default/{load.using(unique=17).enqueue(own)}")
                run_until_idle(own, jobs)
        page = self.client.post(LIST, {"retry": "1", "delivery": rows}, follow=True)
        self.assertContains(page, "1 of 2 queued for another attempt. 1 left out: a later job")
        self.assertContains(page := self.client.post(LIST, {"retry_all": "1"}), "1 left out: a later job")
        self.assertContains(page, "There is nothing to retry.")
        page = self.client.post(LIST, {"retry": "1", "delivery": rows[0]})
        self.assertContains(page, f"A later job, {rows[1].partition('/')[2]} (waiting)")
        self.assertContains(self.client.post(LIST, fields(page), follow=True), "1 of 1 queued")
"""


@pytest.mark.scenario
@pytest.mark.req("TSK-07")
def test_an_earlier_call_runs_only_if_it_alone_is_ticked(site):
    """Also if it is the only call that matches."""
    site.write(admin.SETTINGS, urls=admin.URLS, inbox=admin.INBOX, loads=INBOX, tests=TESTS)
    assert "Ran 1 test" in site.manage("test", "jobs")
