"""The admin after an outage."""

import pytest

from tests.django_tasks import test_admin_pages as admin
from tests.django_tasks.test_task_results import SETTINGS, TASKS

TESTS = r"""
import re
from unittest.mock import patch
from django.contrib.auth.models import Permission, User
from django.db import connection
from django.test import TransactionTestCase
from django.utils.html import strip_tags
from jobs.tasks import *
from seapost.django.testing import run_until_idle

LIST = "/admin/seapost_admin/delivery/"

class Outage(TransactionTestCase):
    def counts(self):
        table = self.client.get(LIST).content.decode().partition("seapost-counts")[2].partition("</table>")[0]
        rows = [strip_tags(row.replace("><", "> <")).split() for row in table.split("<tr>")[2:]]
        return {row[0].rpartition(".")[2]: " ".join(row[-5:]) for row in rows}

    @patch.multiple("seapost.django.admin._changes", PAGE_SIZE=2, SECONDS=600)
    def test_outage(self):
        refused = {refuse.enqueue("Reject").id for _ in range(5)}
        flaky.using(queue_name="Once").enqueue(9)
        run_until_idle()
        echo.enqueue()
        self.client.force_login(user := User.objects.create(username="ada", is_staff=True))
        user.user_permissions.set(Permission.objects.filter(codename="view_delivery"))
        before = {"Total": "7 6 0 0 1", "refuse": "5 5 0 0 0", "flaky": "1 1 0 0 0", "echo": "1 0 0 0 1"}
        page = LIST + "?task=jobs.tasks.refuse"
        self.assertEqual(self.client.post(page, {"retry_all": ""}).status_code, 403)
        self.assertEqual(self.counts(), before)
        self.assertEqual({*re.findall(r'href="tasks-\w+/(.*?)/', self.client.get(page).content.decode())}, refused)
        user.user_permissions.add(Permission.objects.get(codename="retry_delivery"))
        self.assertContains(self.client.post(page + "&state=waiting", {"retry_all": ""}, follow=True), "No retrying")
        self.client.post(page, {"retry_all": ""})
        self.assertEqual(self.counts(), before | {"Total": "7 1 0 0 6", "refuse": "5 0 0 0 5"})

        run_until_idle()
        self.assertEqual(self.client.post(page, {"retire_all": ""}).status_code, 403)
        user.user_permissions.add(Permission.objects.get(codename="retire_delivery"))
        refuse.enqueue("Reject")  # it fails after the count
        self.assertContains(asked := self.client.post(page, {"retire_all": ""}), "Give up 5 retrying or quarantined")
        self.assertContains(asked, "jobs.tasks.refuse: 5")
        run_until_idle()
        self.assertEqual(self.counts()["refuse"], "6 6 0 0 0")
        form = dict(re.findall(r'name="(newest|retire_all)" value="(.*?)"', asked.content.decode()))
        self.client.post(page, form | {"reason": "old"})
        self.assertEqual(self.counts(), {"Total": "2 2 0 0 0", "refuse": "1 1 0 0 0", "flaky": "1 1 0 0 0"})

    def follow(self, form):
        # Presses the button of each page, and returns what the pages said.
        said = []
        while form:
            page = self.client.post(LIST, form, follow=True).content.decode()
            said += re.findall(r"\d+ of \d+ [^<]*|(?:At least )?\d+ (?:is|are) left|Give up [\w ]*\d", page)
            form = dict(re.findall(r'name="(after|newest|reason|retry_all|retire_all)" value="(.*?)"', page))
            form = {"reason": "old"} | form if {"after", "newest"} & {*form} else None
        return said

    def jobs(self):
        with connection.cursor() as cursor:
            return [state for (state,) in cursor.execute("select state from seapost.redelivery_job")]

    def fail_tasks(self, count):
        self.client.force_login(User.objects.create(username="ada", is_staff=True, is_superuser=True))
        for _ in range(count):
            refuse.enqueue("Reject")
        run_until_idle()

    @patch.multiple("seapost.django.admin._changes", PAGE_SIZE=1, SECONDS=0)
    def test_a_request_stops_and_the_next_goes_on(self):
        self.fail_tasks(3)
        said = self.follow({"retry_all": ""})
        queued = "1 of 1 queued for another attempt."
        self.assertEqual(said, [queued, "At least 1 is left", queued, "1 is left", queued])
        self.assertEqual(self.counts()["refuse"], "3 0 0 0 3")
        run_until_idle()
        said = self.follow({"retire_all": ""})
        retired = "1 of 1 retired."
        self.assertEqual(said, ["Give up at least 1", retired, "At least 1 is left", retired, "1 is left", retired])
        self.assertEqual((self.counts(), self.jobs()), ({"Total": "0 0 0 0 0"}, ["finished"] * 6))

    def test_the_list_names_the_command_that_ends_a_hold(self):
        self.client.force_login(User.objects.create(username="grace", is_staff=True, is_superuser=True))
        with connection.cursor() as cursor:
            cursor.execute("update seapost.database_role set is_served = true, answered = '{-infinity}'")
            self.assertContains(self.client.get(LIST), "manage.py seapost restored production")
            cursor.execute("select seapost.database_confirm_v1('grace')")
        self.assertNotContains(self.client.get(LIST), "restored")

    def test_waiting_cancels_the_job(self):  # the last by name, because its limit outlasts it
        self.fail_tasks(5)
        with connection.cursor() as cursor:
            cursor.execute("select seapost.backpressure_set_v1('tasks-default', 6, 'refuse', 0, 'ada')")
        [said] = self.follow({"retry_all": ""})
        self.assertIn("3 of 5 queued for another attempt. A backpressure limit holds up 2; repeat", said)
        self.assertEqual((self.counts()["refuse"], self.jobs()), ("5 2 0 0 3", ["cancelled"]))
"""


@pytest.mark.scenario
def test_staff_count_filter_and_retry_all_that_match(site):
    """They retire them too. Over several selections and requests, and without touching another task."""
    site.write(admin.SETTINGS + SETTINGS, urls=admin.URLS, tasks=TASKS, tests=TESTS)
    assert "Ran 4 tests" in site.manage("test", "jobs")
