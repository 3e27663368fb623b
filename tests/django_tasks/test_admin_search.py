"""The admin's list tells tasks apart by their masked arguments, and searches these."""

import pytest

from tests.django_tasks import test_admin_pages as admin
from tests.django_tasks import test_celery_tasks as celery

pytestmark = pytest.mark.req("SEC-18")

SETTINGS = "SEAPOST = {'SETTINGS': {'display': {'masked_fields': ['password']}}}"
TASKS = """
import seapost
from celery import shared_task
from django.tasks import task

@task
def mail(order, password="", details=None, *more):
    raise seapost.Reject("refused")

@shared_task
def charge(order, password):
    pass
"""
TESTS = r"""
import html, re
from unittest.mock import patch
from django.contrib.auth.models import Permission, User
from django.test import TransactionTestCase
from jobs.tasks import *
from seapost.runtime.jobs import search as job_search
from seapost.django.testing import run_until_idle

LIST = "/admin/seapost_admin/delivery/"

def ids(page):
    return re.findall(r'href="tasks-default/([^/]+)/"', page.text)

class Search(TransactionTestCase):
    def allow(self, *names):
        self.user.user_permissions.set(Permission.objects.filter(codename__in=["view_delivery", *names]))

    def search(self, text, **more):
        return self.client.get(LIST, {"q": text, **more})

    def test_search(self):
        self.user = User.objects.create(username="ada", is_staff=True)
        self.client.force_login(self.user)
        first = mail.enqueue("G-17", "hunter2").id
        details = {"body": "x" * 100_000 + " the end", "password": "hunter2", "to": "Zoë"}
        nested = mail.enqueue("B-17", details=details).id
        odd = mail.enqueue('<b>C:\\new "desk" &', "", None, "hunter2").id
        run_until_idle()
        child = mail.enqueue(order=first).id
        celerys = charge.delay("K-4", "hunter2").id
        self.allow("view_payload", "retry_delivery", "retire_delivery")
        listed = self.client.get(LIST)
        *_, paid = everything = ids(listed)
        for row in ('order="G-17", password="***"<', '…", "password": "***", "to": "Zoë"}<', 'details=null, …<',
                    'order="K-4", password="***"<'):
            self.assertIn(row, html.unescape(listed.text))
        for hidden in ("hunter2", "<b>", "x" * 100):
            self.assertNotContains(listed, hidden)
        for text, expected in {
            "g-17": [first], "-17 ZOË": [nested], '"the end"': [nested], '"end the"': [], "C:\\new": [odd],
            "C:\\\\new": [odd], "<b>": [odd], "K-4": [paid], celerys: [paid], celerys[:8] + "-": [],
            f" {nested.upper()} ": [nested], first: [first], "order=": everything, " ": everything,
            "order=g-17": [first], "order=g-1": [], 'order="K-4"': [paid], "charge -": [paid], "mail K-4": [],
            "hunter2": [], "%": [], "\0": [], "'": [],
        }.items():
            self.assertEqual(ids(self.search(text)), expected, text)
        self.assertEqual(ids(self.search(first, state="waiting")), [child])
        self.assertNotContains(self.search('"><b>'), "<b>")
        self.assertContains(self.search("g-17"), "1 more task has arguments that could not be searched")
        self.assertNotContains(self.search("desk"), "could not be searched")

        # Out of time, it offers to go on, and misses nothing.
        with patch.multiple(job_search, SECONDS=0, PAGE_SIZE=1):
            pages = [self.search("&")]
            self.assertContains(pages[0], "No match so far")
            while link := re.search(r'href="([^"]*)">Continue the search', pages[-1].text):
                pages.append(self.client.get(LIST + html.unescape(link[1])))
            self.assertEqual([ids(one) for one in pages], [[], [], [odd], [], []])
            self.assertContains(pages[-1], "No further match")
            self.assertEqual(ids(self.search(paid)), [paid])

        self.assertContains(listed, "all that match", 2)
        self.assertNotContains(self.search("g-17"), "all that match")
        ticked = {"delivery": f"tasks-default/{first}", "reason": "x"}
        for action in ("retry_all", "retire_all"):
            self.assertContains(self.client.post(f"{LIST}?q=g-17", {action: 1, **ticked}), "select", status_code=400)
        self.assertEqual(ids(self.client.post(f"{LIST}?q=g-17", {"retry": 1, **ticked}, follow=True)), [first])
        self.assertEqual(ids(self.search("", state="quarantined")), [nested, odd])

        self.allow()
        self.assertEqual([ids(self.search(one)) for one in ("G-17", celerys, nested)], [[], [], [nested]])
        for page in (self.client.get(LIST), self.search(nested)):
            self.assertNotContains(page, "B-17")

class Narrowing(TransactionTestCase):
    def test_search(self):
        self.client.force_login(User.objects.create(username="ada", is_staff=True, is_superuser=True))
        [mail.enqueue(f"filler-{number}") for number in range(15)]
        mail.enqueue("odd", "", None, "hunter2")
        jobs = {
            "STRASSE": mail.enqueue("Straße 1"), "иван": mail.enqueue("ИВАН"), "1.25": mail.enqueue(1.25),
            "c:\\new": mail.enqueue("C:\\New"), "zoë": mail.enqueue("\0ZOË"), "k-4": charge.delay("K-4", "hunter2"),
            "details=true": mail.enqueue(0, "hunter2", True), "18446744073709551616": mail.enqueue(2**64),
        }
        [mail.enqueue(f"filler-{number}") for number in range(15)]
        counts = dict.fromkeys(jobs, 1) | {"hunter2": 0, "hunter3": 0, "order FILLER-14": 2}
        for page, texts in ((LIST, counts), (LIST + "calls/", ["иван", "hunter2"])):
            for text in texts:
                with patch.object(job_search, "job_in", wraps=job_search.job_in) as masking:
                    with patch.multiple(job_search, PAGE_SIZE=5, SECONDS=600):
                        found = self.client.get(page, {"q": text})
                self.assertEqual(len(found.context["rows"]), counts[text], text)
                self.assertLess(masking.call_count, 15, text)
                unsearched = found.context["unsearched"] if page == LIST else found.context["found"].unsearched
                self.assertEqual(unsearched, 1, text)
"""


@pytest.mark.scenario
def test_staff_find_one_task_and_retry_only_that(site):
    """By ID or by text, also in Celery's tasks; never by a masked value, nor without the permission to read it."""
    modules = {"__init__": celery.APP, "urls": admin.URLS, "tasks": TASKS, "tests": TESTS}
    site.write(admin.SETTINGS + celery.SETTINGS + SETTINGS, **modules)
    output = site.manage("test", "jobs.tests.Search")
    assert "Ran 1 test" in output
    assert '"console.payload_viewed", "logger": "seapost.console", "actor": "ada", "event_ids"' in output


@pytest.mark.slow
def test_the_database_skips_only_jobs_that_cannot_match(site):
    """Few of the 39 are masked, and the count of those that could not be searched gives no secret away."""
    modules = {"__init__": celery.APP, "urls": admin.URLS, "tasks": TASKS, "tests": TESTS}
    site.write(admin.SETTINGS + celery.SETTINGS + SETTINGS, **modules)
    assert "Ran 1 test" in site.manage("test", "jobs.tests.Narrowing")
