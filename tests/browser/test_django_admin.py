"""Django's admin in Chromium, with a real site and worker."""

import asyncio
import re
import socket
import sys
from pathlib import Path

import pytest

from tests.browser.test_tasks import JOBS
from tests.browser.test_tasks import press as follow
from tests.django_tasks import test_admin_pages as admin
from tests.django_tasks import test_admin_tasks as tasks
from tests.django_tasks.conftest import Site
from tests.django_tasks.test_task_results import SETTINGS
from tests.e2e.test_django_app import MANAGE
from tests.kit.commands import Running
from tests.kit.eventually import eventually

expect = pytest.importorskip("playwright.async_api").expect
pytestmark = [pytest.mark.scenario, pytest.mark.req("RTY-06", "RTY-07")]

SERVED = "INSTALLED_APPS += ['django.contrib.staticfiles']\nDEBUG = True\n"
TASKS = """
import pathlib, time
from django.tasks import task
import seapost

@task
def export(customer, blocks=False):
    with open("starts", "a") as starts:
        print(customer, file=starts)
    while blocks and not pathlib.Path("released").exists():
        time.sleep(0.05)
    raise KeyError(customer) if blocks else seapost.Reject("no address")
"""
PREPARE = """
from django.contrib.auth.models import User
from jobs.tasks import export
User.objects.create_superuser("ada", password="a-password")
for number in range(7):
    export.enqueue(f"customer-{number}", blocks=number > 4)
"""
PREPARE_GROUP = """
from functools import partial
from django.contrib.auth.models import Permission, User
from jobs.tasks import *
user = User.objects.create_user("ada", password="a-password", is_staff=True)
user.user_permissions.set(Permission.objects.filter(codename__in=["view_delivery", "retire_delivery"]))
members = [partial(send_invoice.enqueue, "ann"), partial(send_invoice.enqueue, "bob"), partial(poll.enqueue)]
enqueue_all(members, on_end=partial(merge.enqueue))
"""


def _listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


async def test_each_double_click_is_one_action_and_no_retired_call_starts_again(tmp_path, database, page, double_click):
    """Five calls have failed, and two fail only after all were retired."""
    site = Site(tmp_path, database)
    site.write(admin.SETTINGS + SETTINGS + SERVED, urls=admin.URLS, tasks=TASKS)
    site.manage("migrate")
    site.manage("shell", "-c", PREPARE)
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]

    async def reaches(**expected):
        def counted():
            with database.connect() as connection:
                query = "select status, count(*) from seapost.outbox_deliveries group by 1"
                return dict(connection.execute(query).fetchall()) == expected

        await asyncio.to_thread(eventually, counted, deadline_seconds=90)

    async def press(name, answer=None):
        await double_click(page.get_by_role("button", name=name))
        if answer:
            await expect(page.locator(".messagelist li")).to_have_text([f"In tasks-default: {answer}"])

    options = {"folder": site.folder, "env": site.env, "program": Path(sys.executable)}
    with site.worker(), Running("-c", MANAGE, "runserver", "--noreload", f"127.0.0.1:{port}", **options):
        await reaches(quarantined=5, leased=2)
        await asyncio.to_thread(eventually, lambda: _listens(port), deadline_seconds=90)
        await page.goto(f"http://127.0.0.1:{port}/admin/seapost_admin/delivery/")
        await page.get_by_label("Username").fill("ada")
        await page.get_by_label("Password").fill("a-password")
        await page.keyboard.press("Enter")
        first = page.locator("[name=delivery]").first
        await first.check()
        await press("Retry selected", "1 of 1 queued for another attempt.")
        await reaches(quarantined=5, leased=2)
        await first.check()
        await press("Retry all that match")
        await expect(page.locator("#content")).to_contain_text("customer-0")
        await press("Retry 5 deliveries", "5 of 5 queued for another attempt.")
        await reaches(quarantined=5, leased=2)
        await first.check()
        await press("Retire selected")
        await page.get_by_label("Reason").fill("obsolete")
        await press("Retire 1 delivery", "1 of 1 retired.")
        await press("Retire all that match")
        await page.get_by_label("Reason").fill("obsolete")
        running = "2 still running: each is retired unless this attempt succeeds, and none starts again."
        await press("Retire 6 deliveries", f"4 of 6 retired. {running}")
        (site.folder / "released").touch()
        await reaches(retired=7)
    assert len((site.folder / "starts").read_text().split()) == 7 + 1 + 5


@pytest.mark.req("TSK-39", "TSK-40", "TSK-41", "TSK-42", "TSK-43")
async def test_staff_follow_a_figure_to_a_job_and_cancel_it(tmp_path, database, page, double_click):
    """They may not read payloads. A group has a job that has succeeded, one that has failed and one that snoozes."""
    site = Site(tmp_path, database)
    site.write(admin.SETTINGS + tasks.SETTINGS + SERVED, urls=admin.URLS, tasks=tasks.TASKS)
    site.manage("migrate")
    site.manage("shell", "-c", PREPARE_GROUP)
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    connection, address = database.connect(autocommit=True), f"http://127.0.0.1:{port}/admin/seapost_admin/delivery/"
    connection.execute("select seapost.schedule_advance(null)")

    def jobs(status, task):
        return [job for (job,) in connection.execute(JOBS, (f"jobs.tasks.{task}", [status]))]

    async def listed():
        links = await page.locator("#result_list tbody th a").all()
        return [(await one.get_attribute("href")).split("/")[-2] for one in links]

    options = {"folder": site.folder, "env": site.env, "program": Path(sys.executable)}
    with site.worker(), Running("-c", MANAGE, "runserver", "--noreload", f"127.0.0.1:{port}", **options):
        settled = (
            "select (select count(*) from seapost.delivery_attempt_finish where error_code <> 'deferred'"
            " or error_code is null or error_ref = 'was_snoozed') = 4"
            " and exists (select from seapost.task_hour where durations <> '{}')"
        )
        await asyncio.to_thread(eventually, lambda: connection.execute(settled).fetchone()[0], deadline_seconds=120)
        await asyncio.to_thread(eventually, lambda: _listens(port), deadline_seconds=90)
        await page.goto(address)
        await page.get_by_label("Username").fill("ada")
        await page.get_by_label("Password").fill("a-password")
        await page.keyboard.press("Enter")
        figures = page.locator("#seapost-tasks tr", has_text="send_invoice").locator("td")
        await expect(figures).to_have_text(["0", "0", "1", "1", *[re.compile(r"\d m?s")] * 2])
        await expect(page.locator("#seapost-schedules a strong")).to_have_text("failed")
        for column, status in (2, "acknowledged"), (3, "quarantined"):
            await follow(page, figures.nth(column).get_by_role("link"))
            assert await listed() == jobs(status, "send_invoice")
            await page.goto(address)
        await page.get_by_role("textbox").fill("poll")
        await follow(page, page.get_by_role("button", name="Search"))
        assert await listed() == (snoozing := jobs("pending", "poll"))
        await follow(page, page.locator("#result_list tbody th a"))
        for text in "Snoozes: 1", "Group: 3 jobs: 1 waiting, 1 succeeded, 1 failed", "Follow-up: jobs.tasks.merge":
            await expect(page.locator("#content")).to_contain_text(text)
        await follow(page, page.get_by_role("button", name="Cancel…"))
        await double_click(page.get_by_role("button", name="Cancel the job"))
        await expect(page.locator(".messagelist li")).to_have_text([re.compile("The cancellation was accepted")])
        assert jobs("cancelled", "poll") == snoozing
