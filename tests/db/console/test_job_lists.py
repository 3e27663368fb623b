"""The lists find jobs by the names that people know, name each state truly, and the audit log counts all of them."""

import html
import re
import threading
from datetime import UTC, datetime

import pytest

import seapost
from seapost.errors import InvalidSetting
from seapost.runtime import DeliveryFilter, Operator, Worker
from seapost.runtime.jobs import search
from seapost.testing import run_until_idle_async
from tests.db.console.test_calls import claim, command, shown
from tests.db.console.test_task_search import QUEUE, console, listed
from tests.kit.console import fields, links
from tests.kit.eventually import eventually_async
from tests.kit.html_pages import all_rows, read, visible

pytestmark = pytest.mark.req("RTY-06", "TSK-42")


def refuse(customer: str = "ann"):
    """Fails for good."""
    raise seapost.Reject(customer)


@pytest.fixture
def jobs(database):
    """A routed queue, whose tasks each test declares."""
    database.route(queue := seapost.Queue())
    return queue


def enqueue(database, task, count=1):
    """The IDs of so many jobs."""
    with database.connect() as connection:
        return [str(task.enqueue(connection)) for _ in range(count)]


async def retire(browser, **selection):
    """Confirm the preview, and return the page that follows."""
    form = fields(await browser.get("/deliveries/preview", params=QUEUE | {"action": "retire"} | selection))
    return visible((await browser.post("/deliveries/action", data=form | {"case": "old"}, follow_redirects=True)).text)


async def found(browser, path, **query):
    """The IDs in a list, after any redirect."""
    return sorted(listed(await browser.get(path, params=query, follow_redirects=True)))


@pytest.mark.scenario
async def test_a_task_is_found_without_its_module(database, jobs):
    """A whole name comes first, so the links to a task's jobs list no others. The actions keep the wider filter."""
    names = "shop.tasks.send_invoice", "crm.send_invoice", "shop.resend_invoice", "build", "reports.build"
    ids = {name: enqueue(database, jobs.task(name=name)(refuse)) for name in names}
    browser = console(database, actions=True)
    for path in "/deliveries", "/events":
        assert await found(browser, path, type="Send_Invoice") == ids[names[0]] + ids[names[1]]
        assert await found(browser, path, type="build") == ids["build"]
        assert await found(browser, path, type="*.build") == ids["build"] + ids["reports.build"]
        assert "The type invoice selects nothing" in await read(browser, path, type="invoice")
    page = await browser.get("/deliveries", params={"type": "send_invoice"}, follow_redirects=True)
    typed = html.unescape(re.search(r'name="type" type="text" value="([^"]*)"', page.text)[1])
    assert "2 of 2 retired." in await retire(browser, type=typed)


@pytest.mark.scenario
async def test_a_schedule_is_found_by_the_name_that_is_shown(database):
    """Its name need not be its task's."""
    jobs = seapost.Queue()
    jobs.periodic("nightly", "0 3 * * *", jobs.task(name="report")(refuse).event(), missed="latest")
    other = jobs.task(name="other")(refuse)
    database.route(jobs)
    enqueue(database, other)
    await run_until_idle_async(database, jobs, advance="tick")
    query = "select event_id::text from seapost.outbox_events where aggregate_kind = 'report'"
    [(run,)], browser = database.connect().execute(query), console(database, payloads=True)
    [name] = re.findall(r"\S+/nightly", await read(browser, "/"))
    for path in "/deliveries", "/events":
        for typed in {"type": name}, {"type": "nightly"}, {"q": name}:
            assert await found(browser, path, **typed) == [run], typed


async def test_without_the_permission_a_search_matches_names_but_no_argument(database, jobs):
    """Django's admin searches in this way."""
    with database.connect() as connection:
        job = jobs.task(name="shop.send_invoice")(refuse).enqueue(connection, "eve")
    operator = Operator(database.dsn)
    for text, expected in {"send_inv": [job], str(job): [job], "eve": [], "customer=eve": []}.items():
        waiting = await search.find(operator, DeliveryFilter(), text, None, may_read=False, limit=9, seconds=60)
        stored = await search.find_events(operator, seapost.runtime.EventFilter(), text, None, may_read=False)
        for page in waiting, stored:
            assert [one.event_id for one in page.items] == expected, text
            assert not any(call.arguments for call in page.jobs.values())


async def test_the_second_page_has_the_actions(database, jobs):
    """The filter names no destination, but all its matches have the same."""
    ids, browser = enqueue(database, jobs.task(refuse), 52), console(database, actions=True)
    [second] = [one for one in links(await browser.get("/deliveries?type=refuse")) if "cursor=" in one]
    page = await browser.get(second)
    assert (listed(page), fields(page)["target"], "Retire…" in page.text) == (ids[50:], "queue-default", True)


async def test_a_filter_that_names_nothing_known_says_so(database, jobs):
    """It does not just show an empty list."""
    enqueue(database, jobs.task(refuse))
    browser = console(database)
    assert "there is no error code timout" in await read(browser, "/deliveries", 400, error="timout")
    for path, name in ("/deliveries", "destination"), ("/events", "succeeded_in"):
        assert "no registered route has the destination mail" in await read(browser, path, 400, **{name: "mail"})
    with pytest.raises(InvalidSetting, match="since: must be a datetime with a time zone"):
        await Operator(database.dsn).deliveries(DeliveryFilter(since=datetime.now(UTC).replace(tzinfo=None)))


@pytest.mark.scenario
async def test_a_job_whose_lease_has_expired_is_interrupted(database, jobs):
    """No worker is left to recover it. A job with a valid lease still runs."""
    lost, running = enqueue(database, jobs.task(refuse), 2)
    claim(database)
    claim(database)
    with database.connect() as connection:
        query = "update seapost.delivery_lease set expires_at = now() - interval '1 second' where event_id = %s"
        connection.execute(query, (lost,))
    browser = console(database)
    for state, job in {"interrupted": lost, "running": running}.items():
        assert await found(browser, "/deliveries", state=state) == [job]
        assert f"{job} {state}" in await read(browser, "/events")
        assert f"Attempt 1: {state}" in (page := await read(browser, f"/events/{job}"))
        assert f"State {state}" in page
    starts = database.connect().execute("select started_at from seapost.delivery_attempt_start order by event_id")
    assert [(one.since,) for one in (await Operator(database.dsn).deliveries()).items] == starts.fetchall()
    assert "Running 1 Interrupted 1" in await read(browser, "/destinations/queue-default")
    assert "Attempt 1 was interrupted" in await shown(database, lost)
    assert re.search(f"{lost} +refuse +interrupted", await command(database, "delivery", "list"))


@pytest.mark.scenario
async def test_a_retired_job_is_listed_as_retired(database, jobs):
    """The list of failures has it beside the quarantined, from a time on if one is given."""
    task, browser = jobs.task(refuse), console(database, actions=True)
    quarantined, retired = enqueue(database, task, 2)
    await run_until_idle_async(database, jobs)
    [(between,)] = database.connect().execute("select clock_timestamp()")
    await retire(browser, event=retired)
    assert [row[1] for row in await all_rows(browser, "/events")] == ["retired", "failed"]
    assert "State retired" in await read(browser, f"/events/{retired}")
    assert await found(browser, "/deliveries", state="quarantined,retired") == [quarantined, retired]
    page = await browser.get("/deliveries", params={"state": "quarantined,retired", "since": between.isoformat()})
    assert (listed(page), "Retire…" in page.text, ">quarantined</span>" in page.text) == ([retired], False, False)


@pytest.mark.req("TSK-06")
@pytest.mark.parametrize("error", [KeyError, seapost.Reject, seapost.Retire])
@pytest.mark.scenario(cases=1)
async def test_a_job_that_was_retired_while_it_ran_gets_no_failure_task(database, jobs, error):
    """As the preview says. The job beside it gets its own."""
    release, started, apologies = threading.Event(), [], []
    apologize = jobs.task(name="apologize")(lambda: apologies.append(jobs.received().correlation.causation_id))

    @jobs.task(max_attempts=1, on_failure=apologize)
    def export():
        started.append(True)
        release.wait(60)
        raise error("no such customer")

    (retired, other), connection = enqueue(database, export, 2), database.connect(autocommit=True)
    async with Worker(jobs, dsn=database.dsn):
        try:
            await eventually_async(lambda: len(started) == 2, deadline_seconds=60)
            assert "1 still running" in await retire(console(database, actions=True), event=retired)
        finally:
            release.set()
        await eventually_async(lambda: not connection.execute("select from seapost.delivery_queue").fetchall())
    assert apologies == [other]


@pytest.mark.scenario
async def test_the_audit_log_counts_running_jobs_and_names_a_single_one(database, jobs):
    """A job that an earlier retirement has covered is not counted again."""
    ids, browser = enqueue(database, jobs.task(refuse), 6), console(database, actions=True)
    for _ in range(3):
        claim(database)
    page = await retire(browser, event=ids[0])
    assert ("1 still running" in page, "0 of 1" in page) == (True, False)
    assert "3 of 6 retired. 3 still running" in await retire(browser)
    rows = await all_rows(browser, "/audit")
    ends = [subject.partition(": ")[2] for _, _, action, subject in rows if action == "redelivery.finish"]
    assert ends == ["retire, 5 deliveries", f"retire, 1 deliveries, event {ids[0]}"]
    assert f"/events/{ids[0]}" in links(await browser.get("/audit"))
