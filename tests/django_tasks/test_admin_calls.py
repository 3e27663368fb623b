"""The admin tells what has become of a call, and finds finished ones."""

import pytest

from tests.django_tasks import test_admin_pages as admin
from tests.django_tasks import test_celery_relay as relay
from tests.django_tasks import test_celery_tasks as celery

pytestmark = pytest.mark.req("TSK-08", "SEC-18")

TASKS = """
import seapost
from celery import shared_task
from django.tasks import task
from seapost.django.tasks import cancel, options, resume, step

@task
def apologize(customer):
    pass

@options(on_failure=apologize)
@task
def export(customer, password=""):
    if customer == "bob":
        raise seapost.Reject("No such customer.")
    return object() if customer == "odd" else {"url": f"<b>{customer}.csv", "password": password}

@options(resumable=True, backoff_seconds=3600)
@task
def load():
    for n in range(resume({"done": 0})["done"], 2):
        with step({"done": n + 1, "password": "hunter2"}):
            pass
    raise KeyError

@shared_task(bind=True)
def charge(self, customer):
    if not self.request.retries:
        raise self.retry(countdown=3600)
"""
SET_UP = r"""
import html, re
from urllib.parse import urljoin
from django.contrib.auth.models import Permission, User
from django.test import TransactionTestCase
from jobs.tasks import *
from seapost.django.testing import run_until_idle

LIST = "/admin/seapost_admin/delivery/"

def words(page):
    return " ".join(html.unescape(re.sub(r"<[^>]*>", "", page.text)).split())

class Calls(TransactionTestCase):
    def setUp(self):
        self.user = User.objects.create(username="ada", is_staff=True)
        self.client.force_login(self.user)
        self.allow("view_payload", "retry_delivery", "retire_delivery")

    def allow(self, *names):
        self.user.user_permissions.set(Permission.objects.filter(codename__in=["view_delivery", *names]))

    def page(self, call):
        return self.client.get(f"{LIST}tasks-default/{call}/")

    def follow(self, page, text):
        link = re.search(f'href="([^"]*)">{text}<', page.text)[1]
        return self.client.get(urljoin(page.request["PATH_INFO"], html.unescape(link)))

    def found(self, text):
        page = self.client.get(f"{LIST}calls/", {"q": text})
        return re.findall(r'href="../tasks-\w+/([^/]+)/".*?<td>(\w+)</td>', page.text, re.DOTALL)
"""
TESTS = """
    def test_calls(self):
        ann, anna, bob, odd = (export.enqueue(one, "hunter2").id for one in ("ann", "anna", "bob", "odd"))
        charge.delay("eve")
        run_until_idle()
        matches = self.follow(self.client.get(LIST, {"q": "customer=ann"}), "search all jobs")
        page = self.follow(matches, "jobs.tasks.export")
        self.assertIn(f"Job {ann} in tasks-default: succeeded.", words(page))
        self.assertIn('Value { "url": "<b>ann.csv", "password": "***" }', words(page))
        for absent in ("<b>", "hunter2", 'value="Retry', 'value="Retire'):
            self.assertNotContains(page, absent)
        self.assertIn("Its value was not kept, because it is not JSON", words(self.page(odd)))

        hook = self.follow(failed := self.page(bob), "jobs.tasks.apologize")
        self.assertIn("failed, and quarantined. Its failure task: jobs.tasks.apologize (succeeded)", words(failed))
        self.assertIn(f"Job {bob}", words(self.follow(hook, "jobs.tasks.export")))
        self.client.post(LIST, {"retire": 1, "delivery": f"tasks-default/{bob}", "reason": "<b>Bob has left"})
        self.assertIn("retired. Retired by ada: <b>Bob has left", words(self.page(bob)))

        self.assertEqual(self.found("customer=ann"), [(ann, "succeeded")])
        self.assertEqual(self.found("export ann"), [(anna, "succeeded"), (ann, "succeeded")])
        self.assertEqual([state for _, state in self.found("customer=eve")], ["waiting", "finished"])
        self.assertEqual(self.found("hunter2"), [])

        self.allow()
        self.assertEqual((self.found("ann"), self.found(ann)), ([], [(ann, "succeeded")]))
        for page in (self.page(ann), self.client.get(f"{LIST}calls/")):
            self.assertContains(page, "succeeded")
            self.assertNotRegex(page.text, r"ann\\b")

    def test_progress(self):
        call = load.enqueue().id
        run_until_idle(attempts_max=1)
        paths = [f"{LIST}tasks-default/{call}/", f"{LIST}calls/", LIST]
        pages = lambda: [words(self.client.get(one)) for one in paths]
        for text in pages():
            self.assertIn('Progress: {"done": 2, "password": "***"}', text)
        self.assertRegex(pages()[0], "waiting for a retry.* failed: KeyError")
        self.allow("retry_delivery")
        self.assertNotIn('"done"', str(pages()))
        cancel(load, call)
        self.assertIn(f"Job {call} in tasks-default: cancelled.", pages()[0])
        self.assertNotContains(self.page(call), 'value="Retry')
        self.assertEqual(self.found(call), [(call, "cancelled")])
"""
RELAYED = """
    def test_relayed(self):
        note.delay("ran")
        run_until_idle()
        self.assertEqual([state for _, state in self.found("record")], ["relayed"])
"""


@pytest.mark.slow
def test_staff_follow_a_call_from_a_search_to_its_value_hook_and_retirement(site):
    """A run of Celery's that asked for a retry has not succeeded. Values need the permission for payloads."""
    modules = {"__init__": celery.APP, "urls": admin.URLS, "tasks": TASKS, "tests": SET_UP + TESTS}
    site.write(admin.SETTINGS + celery.SETTINGS, **modules)
    assert "Ran 2 tests" in site.manage("test", "jobs")


@pytest.mark.scenario
def test_a_task_of_the_relay_is_only_known_to_be_relayed(site):
    """Celery's own worker runs it."""
    settings = relay.SETTINGS + "CELERY_BROKER_URL = 'memory://'\nROOT_URLCONF = 'jobs.urls'"
    site.write(settings, __init__=relay.APP, urls=admin.URLS, tasks=relay.TASKS, tests=SET_UP + RELAYED)
    assert "Ran 1 test" in site.manage("test", "jobs")
