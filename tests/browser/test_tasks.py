"""A project with tasks, in Chromium and with real workers. What the pages say is checked against the database."""

import asyncio
import re
import signal
from datetime import timedelta

import pytest

from seapost.console import Access, create_console
from seapost.console.serving import serving_in_background
from tests.kit.backends import backends
from tests.kit.console import TOKEN
from tests.kit.eventually import eventually_async
from tests.kit.fleet import fleet  # noqa: F401 - a fixture

# ruff: noqa: F811 - the fixture

expect = pytest.importorskip("playwright.async_api").expect
pytestmark = [pytest.mark.scenario, pytest.mark.timeout(400)]

TASKS = """
jobs = seapost.Queue(concurrency=8)

@jobs.task(name="shop.send_invoice")
def send_invoice(number: int):
    time.sleep(0.05)
    if number < 0:
        raise seapost.Reject("no address")

@jobs.task(cron="0 3 * * *")
def nightly():
    raise seapost.Reject("the disk is full")

@jobs.task(process=True)
def import_rows(number: int):
    note("started", number)
    wait("never")

@jobs.task
def apologize(number: int):
    note("apology", number)

@jobs.task(max_attempts=1, on_failure=apologize)
def export(number: int):
    note("started", number)
    wait("gate")
    raise KeyError(number)

@jobs.task(limit=1)
def synchronize(number: int):
    wait("gate")

@jobs.task
def poll():
    raise seapost.Snooze("not ready", after_seconds=600)
"""
JOBS = """select d.event_id::text from seapost.outbox_deliveries as d join seapost.event as e using (event_id)
where e.aggregate_kind = %s and d.status = any (%s) order by 1"""


@pytest.fixture
async def url(database, fleet, page):
    """The address of a console that the page has logged in to."""
    fleet.deploy(TASKS)
    app = create_console(database.dsn, access=Access(token=TOKEN, actor="ada", actions=True, payloads=True))
    with serving_in_background(app) as address:
        await page.goto(f"{address}login?token={TOKEN}")
        yield address
    fleet.open("gate")


def stored(fleet, task, *statuses):
    """The IDs of a task's jobs with these statuses."""
    return [job for (job,) in fleet.connection.execute(JOBS, (task, list(statuses)))]


async def reaches(fleet, task, status, count):
    """Wait until so many of the task's jobs have the status, and return them."""
    await eventually_async(lambda: len(stored(fleet, task, status)) == count, deadline_seconds=120)
    return stored(fleet, task, status)


async def shows(page, text):
    """Wait until the page's content includes the text."""
    await expect(page.get_by_role("main")).to_contain_text(text, use_inner_text=True)


async def press(page, control):
    """Click a link or a button, and wait for the next page."""
    async with page.expect_navigation():
        await control.click()


async def button(page, name):
    """Press the button with this name."""
    await press(page, page.get_by_role("button", name=name))


async def listed(page):
    """The IDs in the page's list."""
    return sorted(await page.locator("td:has(a) small.id").all_inner_texts())


async def filtered(page, url, name):
    """The IDs in the list of deliveries after typing this name."""
    await page.goto(f"{url}deliveries")
    await page.get_by_label("Task or event type", exact=True).fill(name)
    await button(page, "Filter")
    return await listed(page)


def cell(page, task, column):
    """One of a task's figures."""
    return page.locator("#tasks tr", has_text=task).locator(f'[data-label="{column}"]')


@pytest.mark.req("TSK-40", "TSK-42")
async def test_a_schedule_leads_to_its_failed_run(fleet, url, page):
    """The notice of a retry goes with the next refresh, and the filter takes the schedule's name."""
    fleet.connection.execute("select seapost.schedule_advance(null)")
    fleet.worker()
    [run] = await reaches(fleet, "nightly", "quarantined", 1)
    await page.goto(url)
    await expect(page.locator("#schedules .badge")).to_have_text("failed")
    schedule = await page.locator("#schedules strong").inner_text()
    await press(page, page.locator("#schedules").get_by_role("link"))
    assert page.url.endswith(run)
    await button(page, "Retry…")
    await button(page, "Retry 1 delivery")
    await expect(page.get_by_role("status")).to_have_text("1 of 1 queued for another attempt.")
    await expect(page.get_by_role("status")).to_have_count(0)
    await shows(page, "Attempt 2: failed")
    assert await filtered(page, url, schedule) == [run]


@pytest.mark.req("TSK-39", "TSK-42")
async def test_the_first_page_leads_to_each_figures_jobs(fleet, url, page):
    """Sixty failures have two pages, and the filter takes the task's name without its module."""
    fleet.enqueue("send_invoice", *range(-60, 5))
    fleet.worker()
    sent = await reaches(fleet, "shop.send_invoice", "acknowledged", 5)
    failed = await reaches(fleet, "shop.send_invoice", "quarantined", 60)
    await page.goto(url)
    await expect(page.get_by_role("heading", level=1)).to_have_text("Tasks")
    for column, text in {"Waiting": "0", "Running": "0", "Succeeded": "5", "Failed": "60"}.items():
        await expect(cell(page, "send_invoice", column)).to_have_text(text)
    await expect(cell(page, "send_invoice", "Usual duration")).to_have_text(re.compile(r"\d m?s"))
    for column, expected in {"Succeeded": sent, "Failed": failed[:50]}.items():
        await page.goto(url)
        await press(page, cell(page, "send_invoice", column).get_by_role("link"))
        assert await listed(page) == expected
    assert await filtered(page, url, "send_invoice") == failed[:50]
    await press(page, page.get_by_role("link", name="Next page"))
    assert await listed(page) == failed[50:]
    await page.get_by_label(f"Select {failed[55]}").check()
    await button(page, "Retire…")
    await page.get_by_label("Reason").fill("a test order")
    await button(page, "Retire 1 delivery")
    await page.goto(url)
    await press(page, cell(page, "send_invoice", "Failed").get_by_role("link", name="1 retired"))
    assert await listed(page) == stored(fleet, "shop.send_invoice", "retired") == [failed[55]]


@pytest.mark.req("TSK-41", "TSK-06", "TSK-42")
async def test_cancel_kills_a_job_and_a_retirement_counts_the_running(fleet, url, page, double_click):
    """Two exports run and then fail, and three are delayed. None gets its failure task."""
    [job], _ = fleet.enqueue("import_rows", 0), fleet.enqueue("export", 1, 2)
    with fleet.connection.transaction():
        for number in range(3, 6):
            fleet.names["export"].using(not_before=timedelta(hours=1)).enqueue(fleet.connection, number)
    fleet.worker()
    await asyncio.to_thread(fleet.notes, 3)
    await page.goto(f"{url}events/{job}")
    await button(page, "Cancel…")
    await double_click(page.get_by_role("button", name="Cancel the job"))
    assert await reaches(fleet, "import_rows", "cancelled", 1) == [str(job)]
    await expect(page.locator("#call .badge")).to_have_text("cancelled")

    await page.goto(f"{url}deliveries?type=export")
    await button(page, "Retire…")
    await page.get_by_label("Reason").fill("obsolete")
    await button(page, "Retire 5 deliveries")
    fleet.open("gate")
    await reaches(fleet, "export", "retired", 5)
    assert fleet.column("select event_id from seapost.event where aggregate_kind = 'apologize'") == []
    await page.goto(f"{url}audit")
    await shows(page, "retire, 5 deliveries")
    await expect(page.get_by_role("link", name=str(job))).to_have_count(1)
    await page.goto(f"{url}events?type=export")
    await expect(page.locator("td .badge")).to_have_text(["retired"] * 5)


@pytest.mark.req("TSK-43", "TSK-42")
async def test_a_jobs_page_leads_through_its_group_until_the_worker_is_killed(fleet, url, page):
    """One member runs, one waits for its limit and one snoozes. No other worker is there to recover the lease."""
    tasks = fleet.names
    members = [tasks["synchronize"].event(1), tasks["synchronize"].event(2), tasks["poll"].event()]
    with fleet.connection.transaction():
        follow_up = tasks["jobs"].enqueue_all(fleet.connection, members, on_end=tasks["send_invoice"].event(1))
    worker = fleet.worker()
    [running], [waiting] = await reaches(fleet, "synchronize", "leased", 1), stored(fleet, "synchronize", "pending")
    [snoozing] = stored(fleet, "poll", "pending", "leased")
    await page.goto(f"{url}events/{snoozing}")
    await shows(page, re.compile(r"Snoozes\s+1\s+Group\s+3 jobs: 2 waiting, 1 running"))
    await press(page, page.locator("#call").get_by_role("link", name="shop.send_invoice"))
    assert page.url.endswith(str(follow_up))
    await shows(page, "It waits for its group.")
    await page.goto(f"{url}events/{waiting}")
    await shows(page, "It waits for its limit of 1 at once")
    await press(page, page.locator("#call").get_by_role("link", name="synchronize"))
    assert page.url.endswith(running)

    worker.signal(signal.SIGKILL)
    others = "application_name like 'seapost%%' and application_name not like '%%operator%%'"
    await eventually_async(lambda: not backends(fleet.connection, others), deadline_seconds=60)
    fleet.connection.execute("update seapost.delivery_lease set expires_at = now() - interval '1 minute'")
    fleet.connection.execute("update seapost.dispatcher_heartbeat set seen_at = now() - interval '2 minutes'")
    await expect(page.locator("#call .badge").first).to_have_text("interrupted")
    await page.goto(f"{url}overview")
    await shows(page, re.compile(r"Running\s+0\s+Interrupted\s+1\s.*Live workers\s+0", re.DOTALL))
    await page.goto(url)
    await press(page, cell(page, "synchronize", "Waiting").get_by_role("link", name="1 interrupted"))
    assert await listed(page) == [running]


@pytest.mark.req("SEC-18")
async def test_a_copy_of_the_cookie_ends_with_the_logout(url, page):
    """The browser gets its cookies back, and still has to log in."""
    cookies = await page.context.cookies()
    await button(page, "Log out")
    await page.context.add_cookies(cookies)
    assert (await page.goto(url)).status == 401
    await expect(page.get_by_label("Token")).to_be_visible()
