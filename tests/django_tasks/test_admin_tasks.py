"""The admin's table of tasks, its schedules, Cancel, and a job's limit, snoozes and group."""

import pytest

from tests.django_tasks import test_admin_calls as calls
from tests.django_tasks import test_admin_pages as admin

pytestmark = pytest.mark.req("TSK-39", "TSK-40", "TSK-41", "TSK-42", "TSK-43")

SETTINGS = """
TASKS = {"default": {"BACKEND": "seapost.django.tasks.SeapostBackend", "QUEUES": ["default", "slow"],
    "OPTIONS": {"SCHEDULES": {"jobs.tasks.nightly": "0 3 * * *"}}}}
"""
TASKS = """
import seapost
from django.tasks import task
from seapost.django.tasks import enqueue_all, options

@task
def send_invoice(customer):
    if customer == "bob":
        raise seapost.Reject("No address.")

@task
def nightly():
    raise seapost.Reject("No disk.")

@task
def poll():
    raise seapost.Snooze("Ann's export is not ready", after_seconds=600)

@options(limit=1)
@task(queue_name="slow")
def merge():
    pass
"""
TESTS = r"""
    def jobs(self, page):
        return sorted(re.findall(r'seapost-text"><a href="[^"]*/([0-9a-f-]{36})/"', page.text))

    def test_each_figure_opens_its_jobs(self):
        ids = [send_invoice.enqueue(name).id for name in ("ann", "ann", "bob", "bob")]
        run_until_idle(advance="tick")
        waiting = send_invoice.enqueue("eve").id
        self.client.post(LIST, {"retire": "", "reason": "old", "delivery": f"tasks-default/{ids[3]}"})
        self.allow("retry_delivery")
        page = self.client.get(LIST)
        [row] = [one for one in page.text.partition("<h2>Schedules")[0].split("<tr>") if "send_invoice<" in one]
        opened = [
            (text, self.jobs(self.client.get(LIST + html.unescape(link))))
            for link, text in re.findall(r'href="([^"]*)">([^<]*)<', row)
        ]
        name = "jobs.tasks.send_invoice"
        self.assertEqual(
            opened, [(name, [*ids, waiting]), ("1", [waiting]), ("2", ids[:2]), ("2", ids[2:]), ("1 retired", ids[3:])]
        )
        link = re.search(r'href="([^"]*)"><strong>failed</strong>', page.text)[1]
        self.assertRegex(words(self.client.get(urljoin(LIST, link))), "jobs.tasks.nightly .* failed")
        run, shown = link.split("/")[-2], re.search(r"<th>(\S+/jobs.tasks.nightly)", page.text)[1]
        for path, text, expected in (
            ("", shown, [run]), ("calls/", shown, [run]), ("", "send_invoice", [ids[2], waiting]),
            ("calls/", "send_invoice", [*ids, waiting]), ("calls/", "bob", []),
        ):
            self.assertEqual(self.jobs(self.client.get(LIST + path, {"q": text})), expected, text)
        self.assertContains(self.client.get(LIST, {"task": "send"}), "The type send selects nothing")
        self.assertContains(self.client.get(LIST, {"since": "noon"}), "must be a timestamp", status_code=400)

    def test_cancel(self):
        job = send_invoice.enqueue("ann")
        path = f"{LIST}tasks-default/{job.id}/cancel/"
        self.allow("retry_delivery")
        self.assertNotContains(self.page(job.id), "Cancel…")
        self.assertEqual([self.client.get(path).status_code, self.client.post(path).status_code], [403, 403])
        self.allow("retire_delivery")
        self.assertContains(self.page(job.id), "Cancel…")
        self.assertContains(self.client.get(path), "It will not start again.")
        self.client.post(path)
        self.assertContains(page := self.client.post(path, follow=True), "The cancellation was accepted.", 1)
        self.assertIn(": cancelled.", words(page))
        self.assertNotContains(page, "Cancel…")

    def test_limit_snoozes_and_group(self):
        from functools import partial
        from django.db import connection

        members = [partial(send_invoice.enqueue, "bob"), partial(poll.enqueue)]
        follow_up = enqueue_all(members, on_end=partial(merge.enqueue))
        run_until_idle()
        page = self.client.get(f"{LIST}tasks-slow/{follow_up}/")
        self.assertIn("Group: 2 jobs: 1 waiting, 1 failed", words(page))
        member = self.follow(page, "jobs.tasks.send_invoice")
        self.assertIn("Follow-up: this job", words(self.follow(member, "jobs.tasks.merge")))
        [snoozed] = self.jobs(self.client.get(LIST, {"task": "jobs.tasks.poll"}))
        self.assertRegex(words(self.page(snoozed)), "Snoozes: 1 .* snoozed: .*Ann's export")
        self.assertContains(self.client.post(LIST, {"retire_all": ""}), "Give up 1 delivery?")
        running, waiting = merge.enqueue().id, merge.enqueue().id
        with connection.cursor() as cursor:
            cursor.execute("select seapost.delivery_claim_v5('tasks-slow', 5, 'worker', interval '1 hour')")
        page = self.client.get(f"{LIST}tasks-slow/{waiting}/")
        self.assertIn(f"Job {running}", words(self.follow(page, "jobs.tasks.merge")))
        self.allow()
        self.assertNotContains(self.page(snoozed), "not ready")
"""


@pytest.mark.slow
def test_staff_see_how_their_tasks_are_doing(site):
    """They follow each figure, find jobs by name without the permission for payloads, and cancel one."""
    site.write(admin.SETTINGS + SETTINGS, urls=admin.URLS, tasks=TASKS, tests=calls.SET_UP + TESTS)
    assert "Ran 3 tests" in site.manage("test", "jobs")
