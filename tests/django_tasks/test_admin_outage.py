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
        pages = [self.client.get(LIST, {"task": f"jobs.tasks.{name}"}) for name in ("refuse", "flaky", "echo")]
        tables = [page.content.decode().partition("seapost-counts")[2].partition("</table>")[0] for page in pages]
        rows = [strip_tags(row.replace("><", "> <")).split() for table in tables for row in table.split("<tr>")[2:]]
        return {row[0].rpartition(".")[2]: " ".join(row[-5:]) for row in rows}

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
        self.assertContains(self.client.post(page + "&state=waiting", {"retry_all": ""}), "nothing to retry")
        asked = self.client.post(page, {"retry_all": "", "delivery": f"tasks-default/{min(refused)}"})
        self.assertContains(asked, "Run 5 failed deliveries again now?")
        self.assertContains(asked, "whichever rows you ticked")
        self.assertNotContains(asked, "&quot;Reject&quot;")
        self.assertEqual(self.counts(), before)
        self.client.post(page, form_of(asked))
        self.assertEqual(self.counts(), before | {"Total": "7 1 0 0 6", "refuse": "5 0 0 0 5"})

        run_until_idle()
        self.assertEqual(self.client.post(page, {"retire_all": ""}).status_code, 403)
        user.user_permissions.add(Permission.objects.get(codename="retire_delivery"))
        user.user_permissions.add(Permission.objects.get(codename="view_payload"))
        self.assertContains(asked := self.client.post(page, {"retire_all": ""}), "Give up 5 deliveries?")
        self.assertContains(asked, "&quot;Reject&quot;", 3)
        refuse.enqueue("Reject")  # after the preview
        run_until_idle()
        self.assertEqual(self.counts()["refuse"], "6 6 0 0 0")
        self.assertContains(self.client.post(page, form_of(asked) | {"reason": " "}), "reason: must", status_code=400)
        self.client.post(page, form_of(asked) | {"reason": "old"})
        self.assertEqual(self.counts(), {"Total": "2 2 0 0 0", "refuse": "1 1 0 0 0", "flaky": "1 1 0 0 0"})

    def follow(self, button):
        # Confirms each preview, and returns what the pages said.
        said, url, page = [], LIST, self.client.post(LIST, {button: ""})
        while "as_of" in (form := form_of(page)):
            page = self.client.post(url, form | {"reason": "old"}, follow=True)
            said += re.findall(r"\d+ of \d+ [^<]*", page.content.decode())
            url = page.redirect_chain[-1][0]
        return said

    def jobs(self):
        with connection.cursor() as cursor:
            return [state for (state,) in cursor.execute("select state from seapost.redelivery_job")]

    def fail_tasks(self, count):
        self.client.force_login(User.objects.create(username="ada", is_staff=True, is_superuser=True))
        for _ in range(count):
            refuse.enqueue("Reject")
        run_until_idle()

    @patch("seapost.runtime.operator.changes.SELECTION_MAX", 1)
    def test_a_request_stops_and_the_next_goes_on(self):
        self.fail_tasks(3)
        self.assertEqual(self.follow("retry_all"), ["1 of 1 queued for another attempt."] * 3)
        self.assertEqual(self.counts()["refuse"], "3 0 0 0 3")
        run_until_idle()
        self.assertEqual(self.follow("retire_all"), ["1 of 1 retired."] * 3)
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
        [said] = self.follow("retry_all")
        self.assertIn("3 of 5 queued for another attempt.", said)
        self.assertIn("a backpressure limit can hold it up. Repeat the action for the 2 left.", said)
        self.assertEqual((self.counts()["refuse"], self.jobs()), ("5 2 0 0 3", ["cancelled"]))
"""


@pytest.mark.scenario
def test_staff_count_filter_and_retry_all_that_match(site):
    """They retire them too. Over several selections and requests, and without touching another task."""
    site.write(admin.SETTINGS + SETTINGS, urls=admin.URLS, tasks=TASKS, tests=admin.CONFIRM + TESTS)
    assert "Ran 4 tests" in site.manage("test", "jobs")
