"""A job's page: Cancel, and what the job has to do with a limit, snoozes and a group."""

import re
from datetime import timedelta
from uuid import uuid4

import pytest

import seapost
from seapost.runtime import Operator
from seapost.runtime.jobs.report import describe_job
from seapost.testing import run_until_idle_async
from tests.db.console.test_calls import claim
from tests.db.console.test_job_lists import enqueue, jobs, refuse  # noqa: F401 - a fixture
from tests.db.console.test_task_search import console
from tests.kit.console import fields, links, place, route
from tests.kit.html_pages import read, visible

# ruff: noqa: F811 - the fixture

ACCEPTED = "The cancellation was accepted."
RECORDS = "select subject_ref from seapost.audit_records where action = 'task.cancel'"


async def submit(browser, job, form):
    """Confirm a preview, and return the job's page."""
    return visible((await browser.post(f"/events/{job}/cancel", data=form, follow_redirects=True)).text)


def linked_jobs(page, own):
    """The other jobs that a page links to."""
    return {one[-36:] for one in links(page) if re.fullmatch(r"/events/[\w-]{36}", one)} - {str(own)}


@pytest.mark.scenario(cases=1)
@pytest.mark.req("TSK-41")
@pytest.mark.parametrize("state", ["new", "retrying", "running", "interrupted"])
async def test_cancel_ends_a_job_and_is_audited_once(database, jobs, state):
    """A second user confirms the same. A running job ends when its attempt does, which here is lost."""
    task, connection = (
        jobs.task(name="export", backoff_seconds=600)(lambda: {}["key"]),
        database.connect(autocommit=True),
    )
    [job], browser = enqueue(database, task), console(database, actions=True)
    if state == "retrying":
        await run_until_idle_async(database, jobs, attempts_max=1)
    elif state != "new":
        claim(database)
    expire = "update seapost.delivery_lease set expires_at = now() - interval '1 second'"
    if state == "interrupted":
        connection.execute(expire)
    assert "Cancel…" in await read(browser, f"/events/{job}")
    previews = [await browser.get(f"/events/{job}/cancel") for _ in range(2)]
    assert ("may still succeed" in previews[0].text) == (state == "running")
    for preview in previews:
        page = await submit(browser, job, fields(preview))
        assert (ACCEPTED in page, "Cancel…" in page) == (True, False)
    if state == "running":
        assert "It was cancelled. A resumable job ends" in page
        connection.execute(expire)
        connection.execute("select seapost.delivery_recover_v2(10, '0', null)")
    assert task.result(connection, job).state == "cancelled"
    assert "State cancelled" in await read(browser, f"/events/{job}")
    assert connection.execute(RECORDS).fetchall() == [(f"queue-default, event {job}",)]
    assert f"/events/{job}" in links(await browser.get("/audit"))


@pytest.mark.scenario
@pytest.mark.req("TSK-41", "SEC-18")
async def test_cancel_refuses_what_it_must(database, jobs):
    """A user without the permission, a database that requires approval, a job that has ended, and another event."""
    [job], connection = enqueue(database, jobs.task(name="export")(lambda: None)), database.connect(autocommit=True)
    browser, reader, path = console(database, actions=True), console(database), f"/events/{job}/cancel"
    form = fields(await browser.get(path))
    reader.cookies = browser.cookies
    assert "Cancel…" not in await read(reader, f"/events/{job}")
    assert [(await reader.get(path)).status_code, (await reader.post(path, data=form)).status_code] == [403, 403]
    connection.execute("update seapost.redelivery_policy set requires_approval = true")
    assert "Cancel…" not in await read(browser, f"/events/{job}")
    assert "so retire it instead" in await submit(browser, job, form)
    connection.execute("update seapost.redelivery_policy set requires_approval = false")
    await run_until_idle_async(database, jobs)
    page = await submit(browser, job, form)
    assert ("had already ended" in page, "State succeeded" in page, "Cancel…" in page) == (True, True, False)
    assert "Its state is succeeded. Back" in await read(browser, path)
    route(database, "billing")
    for other in place(database), uuid4():
        await read(browser, f"/events/{other}/cancel", 404)
        assert (await browser.post(f"/events/{other}/cancel", data=form)).status_code == 404
    assert connection.execute(RECORDS).fetchall() == []


@pytest.mark.req("TSK-43")
async def test_a_job_links_to_the_one_that_fills_its_limit(database, jobs):
    """The list gives the reason too."""
    running, waiting = enqueue(database, jobs.task(name="sync", limit=1)(lambda: None), 2)
    claim(database)
    claim(database)
    browser = console(database)
    page = await browser.get(f"/events/{waiting}")
    assert ("Waits for sync running" in visible(page.text), linked_jobs(page, waiting)) == (True, {running})
    assert f"{waiting} blocked waits for its limit" in await read(browser, "/deliveries")
    assert "Waits for" not in await read(browser, f"/events/{running}")


@pytest.mark.req("TSK-43", "SEC-18")
async def test_snoozes_are_counted_and_are_no_failures(database, jobs):
    """Also those of attempts that the page leaves out. The reason is a payload."""

    @jobs.task
    def poll():
        raise seapost.Snooze("<b>Ann's export is not ready", after_seconds=600)

    [job], operator = enqueue(database, poll), Operator(database.dsn)
    for _ in range(3):
        await run_until_idle_async(database, jobs, advance=timedelta(seconds=601))
    for payloads in False, True:
        page = await read(console(database, payloads=payloads), f"/events/{job}")
        assert ("State waiting Snoozes 3" in page, "Attempt 3: snoozed" in page) == (True, True), page
        assert ("<b>Ann's export" in page, "was_snoozed" in page, "retrying" in page) == (payloads, False, False)
    event, latest = (await operator.event(job)).event, await operator.delivery(job, "queue-default", attempts=1)
    assert (await describe_job(operator, event, [latest], may_read=False)).snoozes == 3


@pytest.mark.req("TSK-43")
async def test_members_and_follow_up_show_their_group(database, jobs):
    """One member has succeeded, eleven have failed, and one waits in a queue that does not run."""
    slow, browser, connection = seapost.Queue("slow"), console(database), database.connect(autocommit=True)
    quick, late = jobs.task(name="quick")(lambda: None), slow.task(name="late")(lambda: None)
    members = [quick.event(), *[jobs.task(refuse).event()] * 11, late.event()]
    database.route(slow)
    with connection.transaction():
        follow_up = str(jobs.enqueue_all(connection, members, on_end=jobs.task(name="merge")(lambda: None).event()))
    await run_until_idle_async(database, jobs)
    ids = [str(one) for one in jobs.group(connection, follow_up).member_ids]
    for job, words in {ids[0]: "Follow-up merge waiting", follow_up: "Follow-up This job"}.items():
        page = await browser.get(f"/events/{job}")
        assert "Group 13 jobs: 1 waiting, 1 succeeded, 11 failed" in visible(page.text)
        assert (f"and 1 more {words}" in visible(page.text), "hx-get" in page.text) == (True, True)
        assert linked_jobs(page, job) == {*ids[1:11], follow_up} - {job}
    assert "scheduled waits for its group" in await read(browser, "/deliveries")
