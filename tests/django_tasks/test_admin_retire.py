"""What the admin's actions on all that match take, and that they are carried out whole."""

import pytest

from tests.django_tasks import test_admin_pages as admin
from tests.django_tasks.test_celery_tasks import APP, SETTINGS

pytestmark = [pytest.mark.scenario, pytest.mark.req("RTY-06")]

TASKS = """
import seapost
from celery import shared_task
from django.tasks import task

starts, meanwhile = [], []

@shared_task(autoretry_for=(OSError,), default_retry_delay=3600)
def sync(name):
    starts.append(name)
    while meanwhile:
        meanwhile.pop()()
    raise OSError

@shared_task
def remind(): pass

@task
def refuse():
    raise seapost.Reject("no address")
"""
TESTS = r"""
import asyncio, threading
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import patch
from urllib.parse import urlencode, urljoin, urlsplit
from django.contrib.auth.models import User
from django.core.asgi import get_asgi_application
from django.db import connection
from django.test import TransactionTestCase
from jobs.tasks import *
from seapost.django.testing import run_until_idle
from seapost.errors import SeapostError
from seapost.runtime.operator import changes

LIST = "/admin/seapost_admin/delivery/"
RETIRE = LIST + "?continue=retire_all"

def statuses():
    with connection.cursor() as cursor:
        cursor.execute("select status from seapost.outbox_deliveries order by event_id")
        return [status for (status,) in cursor.fetchall()]

class Actions(TransactionTestCase):
    def setUp(self):
        starts.clear()
        self.client.force_login(User.objects.create_superuser("ada"))

    def retire(self, preview=None, page=RETIRE):
        form = form_of(preview or self.client.get(page)) | {"reason": "old"}
        return " ".join(map(str, self.client.post(page, form, follow=True).context["messages"]))

    def test_a_running_call_stores_no_retry(self):
        said = []
        with ThreadPoolExecutor(1) as staff:
            meanwhile.append(lambda: said.append(staff.submit(self.retire).result()))
            sync.delay("a")
            run_until_idle()
            staff.submit(lambda: connection.close()).result()
        self.assertIn("1 still running", said[0])
        self.assertEqual((starts, statuses()), (["a"], ["retired"]))

    def test_a_retry_since_the_preview_is_retired(self):
        sync.delay("a")
        preview = self.client.get(RETIRE + "&state=waiting")
        sync.delay("b")
        run_until_idle()
        self.assertEqual(self.retire(preview), "In tasks-default: 1 of 1 retired.")
        self.assertEqual(sorted(statuses()), ["acknowledged", "acknowledged", "pending", "retired"])

    def test_a_retry_during_the_action_is_retired(self):
        sync.delay("a")
        preview, run_briefly = self.client.get(RETIRE + "&state=waiting"), changes.run_briefly

        async def late(*arguments, **options):
            if not starts:
                await asyncio.to_thread(lambda: (run_until_idle(), connection.close()))
            return await run_briefly(*arguments, **options)

        with patch.object(changes, "run_briefly", late):
            self.assertEqual(self.retire(preview), "In tasks-default: 1 of 1 retired.")
        self.assertEqual(statuses(), ["acknowledged", "retired"])

    def test_healthy_waiting_calls_need_their_filter(self):
        refuse.enqueue(), sync.delay("a")
        run_until_idle()
        remind.delay(), remind.apply_async(countdown=3600)
        self.assertContains(self.client.get(RETIRE), "Left out: 2 that are only waiting")
        self.assertIn("2 of 2 retired.", self.retire())
        self.assertEqual(statuses()[-2:], ["pending"] * 2)
        self.assertContains(self.client.get(LIST + "?state=waiting"), "Retire all that match")
        self.assertIn("2 of 2 retired.", self.retire(page=RETIRE + "&state=waiting"))

    def test_no_form_has_a_field_on_which_the_last_release_acts_on_all(self):
        refuse.enqueue()
        run_until_idle()
        for page in (LIST, RETIRE, LIST + "?continue=retry_all"):
            self.assertNotRegex(self.client.get(page).content.decode(), r'name="\w+_all"')

    def test_a_later_queues_error_keeps_the_first_answer(self):
        refuse.enqueue(), refuse.using(queue_name="mail").enqueue()
        run_until_idle()
        apply = changes.Change.apply

        async def fail(change, destination, *arguments, **options):
            if destination == "tasks-mail":
                raise SeapostError("It is busy.")
            return await apply(change, destination, *arguments, **options)

        with patch.object(changes.Change, "apply", fail):
            self.assertEqual(self.retire(), "In tasks-default: 1 of 1 retired. In tasks-mail: It is busy.")

    def test_an_aborted_request_under_asgi_completes_its_action(self):
        refuse.enqueue()
        run_until_idle()
        preview, has_acted, apply = self.client.get(RETIRE), threading.Event(), changes.Change.apply
        body = [urlencode(form_of(preview) | {"reason": "old"}, doseq=True).encode()]
        cookies = "; ".join(f"{name}={one.value}" for name, one in self.client.cookies.items())
        headers = {"host": "testserver", "cookie": cookies, "content-type": "application/x-www-form-urlencoded"}
        scope = {"type": "http", "method": "POST", "path": LIST, "query_string": b"continue=retire_all"}
        scope["headers"] = [(name.encode(), value.encode()) for name, value in headers.items()]

        async def slow(*arguments, **options):
            answer = await apply(*arguments, **options)
            has_acted.set()
            await asyncio.sleep(0.5)
            return answer

        async def receive():
            if body:
                return {"type": "http.request", "body": body.pop()}
            await asyncio.to_thread(has_acted.wait, 60)
            return {"type": "http.disconnect"}

        with patch.object(changes.Change, "apply", slow):
            asyncio.run(get_asgi_application()(scope, receive, lambda _: asyncio.sleep(0)))
        self.assertTrue(has_acted.is_set())
        self.assertEqual(self.retire(preview), "In tasks-default: 1 of 1 retired.")

    def test_every_link_leads_to_a_page(self):
        refuse.enqueue(), sync.delay("private")
        run_until_idle()
        self.retire()
        refuse.enqueue(), sync.delay("private"), remind.delay()
        run_until_idle()
        remind.delay()
        reader = User.objects.create(username="bob", is_staff=True)
        reader.user_permissions.add(reader.user_permissions.model.objects.get(codename="view_delivery"))
        for user in (User.objects.get(username="ada"), reader):
            self.client.force_login(user)
            pending, pages = {LIST}, {}
            while pending:
                page = self.client.get(url := pending.pop())
                self.assertEqual(page.status_code, 200, url)
                pages[url] = page.content.decode()
                links = {urljoin(url, html.unescape(one)) for one in re.findall(r'<a [^>]*href="([^"#]+)"', pages[url])}
                pending |= {one for one in links if one.startswith(LIST)} - {*pages}
                self.assertLess(len(pages), 300)
            self.assertEqual(len({urlsplit(one).path for one in pages}), 2 + len(statuses()))
            self.assertEqual(any("private" in one for one in pages.values()), user.is_superuser)
"""


def test_actions_and_links(site):
    """With Celery's tasks, whose retries are new calls, and with Django's."""
    site.write(admin.SETTINGS + SETTINGS, __init__=APP, urls=admin.URLS, tasks=TASKS, tests=admin.CONFIRM + TESTS)
    assert "Ran 8 tests" in site.manage("test", "jobs")
