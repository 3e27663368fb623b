"""The page Tasks: its figures agree with the database, and each opens exactly its jobs."""

import html
import re
import time
from datetime import UTC, datetime, timedelta

import pytest

import seapost
from benchmarks import fill
from seapost.database.pool import open_pool
from seapost.dispatcher import heartbeat
from seapost.runtime import Operator, Selection, Worker
from seapost.runtime.jobs.task_table import read_tasks
from seapost.runtime.serving.monitor import outbox_sampler
from seapost.telemetry.metrics import Metrics
from seapost.testing import run_until_idle_async
from tests.db.console.test_calls import claim
from tests.db.console.test_job_lists import enqueue, refuse, retire
from tests.db.console.test_task_search import console, listed
from tests.kit.clock import Clock
from tests.kit.console import links, route
from tests.kit.eventually import eventually_async
from tests.kit.html_pages import read, visible
from tests.kit.plans import Watched
from tests.kit.telemetry import values

pytestmark = pytest.mark.req("TSK-39")

HEARTBEAT = "select seapost.dispatcher_report_v1(%s, 'worker', 'host', 1, 1, 'running', 0, 0, '{}', null)"
COLUMNS = "waiting", "running", "succeeded", "failed"


def report(database, destination="queue-default"):
    """Send a heartbeat, as a worker of this release or the last does."""
    with database.connect() as connection:
        connection.execute(HEARTBEAT, (destination,))


async def table(database):
    """The rows, by task."""
    async with Operator(database.dsn).readers.connection() as connection:
        return {row.task: row for row in (await read_tasks(connection)).rows}


async def opened(browser):
    """Follow each count of the page. Returns the jobs of each task, queue and column or part; it counts those."""
    found = {}
    for row in (await browser.get("/")).text.partition('id="tasks"')[2].partition("</table>")[0].split("<tr>")[2:]:
        name, *cells = re.findall(r"<td.*?</td>", row, re.DOTALL)
        for column, cell in zip(COLUMNS, cells, strict=False):
            for link, count, part in re.findall(r'href="([^"]*)" *>(\d+) ?([^<]*)<', cell):
                jobs = sorted(listed(await browser.get(html.unescape(link))))
                assert len(jobs) == int(count), link
                found[*visible(name).split(), part or column] = jobs
    return found


@pytest.fixture
def shop(database):
    """A queue whose task `send` succeeds, `charge` fails until `repaired` has an item, and `flaky` is retried."""
    jobs, repaired = seapost.Queue(), []
    send = jobs.task(name="send")(lambda: None)
    charge = jobs.task(name="charge")(lambda: repaired or refuse())
    flaky = jobs.task(name="flaky", backoff_seconds=600)(lambda: {}["key"])
    database.route(jobs)
    return jobs, send, charge, flaky, repaired


@pytest.mark.scenario
async def test_each_figure_opens_its_jobs(database, shop):
    """Before and after a heartbeat has counted the successes. Another queue has a task of the same name."""
    (jobs, send, charge, flaky, _), mail, browser = shop, seapost.Queue("mail"), console(database, actions=True)
    other = mail.task(name="send")(lambda: None)
    database.route(mail)
    sent, mailed, failed = enqueue(database, send, 3), enqueue(database, other, 2), enqueue(database, charge, 2)
    retrying = enqueue(database, flaky)
    await run_until_idle_async(database, jobs, mail, attempts_max=1)
    running, waiting, cancelled = enqueue(database, send, 3)
    claim(database)
    with database.connect() as connection:
        send.cancel(connection, cancelled)
    await retire(browser, event=failed[0])
    expected = {
        ("charge", "queue-default", "failed"): failed,
        ("charge", "queue-default", "retired"): failed[:1],
        ("flaky", "queue-default", "waiting"): retrying,
        ("flaky", "queue-default", "retrying"): retrying,
        ("send", "queue-default", "waiting"): [waiting],
        ("send", "queue-default", "running"): [running],
        ("send", "queue-default", "succeeded"): sent,
        ("send", "queue-mail", "succeeded"): mailed,
    }
    assert list((await opened(browser)).items()) == list(expected.items())
    for destination in "queue-default", "queue-default", "queue-mail":
        report(database, destination)
    assert database.connect().execute("select from seapost.task_success").fetchall() == []
    assert ["last error" in await read(browser, path) for path in ("/", "/overview")] == [False, True]
    assert await opened(console(database)) == expected
    assert len(listed(await browser.get("/events?type=send"))) == 8
    assert "/events?type=send" in links(await browser.get("/"))


async def test_a_job_counts_once_by_how_it_has_ended(database, shop):
    """A retry moves it from failed to succeeded, and a replay adds nothing."""
    jobs, _, charge, _, repaired = shop
    ids, redelivery = enqueue(database, charge, 2), Operator(database.dsn).redelivery
    await run_until_idle_async(database, jobs)
    repaired.append(True)
    for kind in "redeliver", "replay":
        preview = await redelivery.preview(kind, Selection(destination="queue-default", event_ids=ids[:1]))
        assert (await redelivery.run(preview, key=kind, case="repaired")).processed == 1
        await run_until_idle_async(database, jobs)
        report(database)
        row = (await table(database))["charge"]
        assert (row.succeeded, row.failed.count, row.waiting.count) == (1, 1, 0), kind


async def test_the_last_day_goes_by_when_a_job_ended(database, shop):
    """One that was enqueued before it counts, and an older failure stays in sight. Old hours are deleted."""
    (jobs, send, charge, _, _), connection = shop, database.connect(autocommit=True)
    (clock := Clock(connection)).set(start := datetime.now(UTC))
    enqueue(database, send)
    old = enqueue(database, charge)
    await run_until_idle_async(database, jobs)
    report(database)
    late = enqueue(database, send)
    clock.set(start + timedelta(hours=24))
    assert (await table(database))["send"].succeeded == 1
    clock.set(start + timedelta(hours=25, seconds=1))
    new = enqueue(database, charge)
    await run_until_idle_async(database, jobs)
    report(database)
    assert await opened(console(database)) == {
        ("charge", "queue-default", "failed"): new,
        ("charge", "queue-default", "in quarantine in all"): old + new,
        ("send", "queue-default", "succeeded"): late,
    }
    assert connection.execute("select sum(succeeded) from seapost.task_hour").fetchone() == (1,)


async def test_the_page_says_if_an_upgrade_has_left_successes_uncounted(database, shop):
    """Only in a database that had events before it."""
    connection, browser = database.connect(autocommit=True), console(database)
    [(upgraded,)] = connection.execute("select applied_at from seapost.schema_versions where name = 'task_figures'")
    (clock := Clock(connection)).set(upgraded - timedelta(seconds=1))
    assert "not counted" not in await read(browser, "/")
    enqueue(database, shop[1])
    assert f"upgrade at {upgraded.astimezone(UTC):%Y-%m-%d %H:%M:%S} UTC are not counted" in await read(browser, "/")
    clock.set(upgraded + timedelta(hours=25))
    assert "not counted" not in await read(browser, "/")


async def test_tasks_come_first_only_in_a_project_that_has_any(database):
    """The page names what holds up a queue, and points to trouble elsewhere."""
    browser = console(database)
    route(database, "billing")
    assert "Seapost Overview Deliveries" in await read(browser, "/")
    assert "<h1>Overview</h1>" in (await browser.get("/")).text
    database.route(seapost.Queue())
    page = await read(browser, "/")
    assert ("Seapost Tasks Overview" in page, "No jobs in the last day" in page) == (True, True)
    assert ("queue-default : No dispatcher is running" in page, "need attention: 1." in page) == (True, True)
    assert "Healthy destinations" in await read(browser, "/overview")


@pytest.mark.req("MET-09")
@pytest.mark.parametrize("kind", ["thread", "coroutine", "atomic"])
@pytest.mark.scenario(cases=1)
async def test_a_duration_has_no_wait_in_it(database, monkeypatch, kind):
    """The quick job waits for the only slot. The bounds are times that the test has seen, so load cannot break them."""
    monkeypatch.setattr(heartbeat, "REPORT_SECONDS", 0)
    jobs, times = seapost.Queue(concurrency=1), []

    def hold(*_):
        times.append(time.monotonic())
        time.sleep(0.5)
        times.append(time.monotonic())

    async def hold_async():
        hold()

    async def nothing():
        pass

    functions = {
        "thread": (lambda: hold(), lambda: None),  # noqa: PLW0108 - a task has named parameters
        "coroutine": (hold_async, nothing),
        "atomic": (lambda session: hold(session), lambda _session: None),  # noqa: PLW0108
    }[kind]
    slow, quick = (
        jobs.task(name=name, atomic=kind == "atomic")(one) for name, one in zip("ab", functions, strict=True)
    )
    database.route(jobs)
    enqueue(database, slow)
    enqueue(database, quick)
    connection = database.connect(autocommit=True)

    async def measured():
        rows = await table(database)
        return rows if len(rows) == 2 and all(row.usual_seconds for row in rows.values()) else None

    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: not connection.execute("select from seapost.delivery_queue").fetchall())
        after_the_wait = time.monotonic() - times[1]
        rows = await eventually_async(measured, deadline_seconds=60)
    assert rows["a"].usual_seconds == rows["a"].slow_seconds >= (times[1] - times[0]) / 1.1
    assert rows["b"].usual_seconds <= max(after_the_wait, 0.001) * 1.1


@pytest.mark.req("MET-08")
async def test_a_workers_metrics_have_the_same_figures(database, shop):
    """Two workers report durations. Beyond the limit of a label's values, tasks are added up."""
    jobs, send, charge, _, _ = shop
    enqueue(database, send, 3)
    enqueue(database, charge, 2)
    await run_until_idle_async(database, jobs)
    enqueue(database, send, 5)
    claim(database)
    with database.connect() as connection:
        for histogram in '{"send": {"24": 4, "40": 5}}', '{"send": {"24": 6, "20": 1}}':  # 64 ms, 1,024 ms and 32 ms
            connection.execute("select seapost.task_add_durations_v1('queue-default', %s)", (histogram,))
    for number in range(6):
        enqueue(database, jobs.task(name=f"zone{number}")(refuse))
    metrics = Metrics(distinct_max=4)
    async with (
        open_pool(database.dsn, part="dispatcher", role="seapost_dispatcher") as pool,
        outbox_sampler(pool, (), every_seconds=60, metrics=metrics),
    ):
        await eventually_async(lambda: values(metrics.exposition(), "seapost_task_jobs"), deadline_seconds=60)
        text = metrics.exposition()
    assert values(text, "seapost_task_jobs", task="send", destination="queue-default") == [4, 1]
    assert values(text, "seapost_task_jobs_last_day", state="succeeded", task="send") == [3]
    assert values(text, "seapost_task_jobs_last_day", state="failed", task="charge") == [2]
    assert values(text, "seapost_task_duration_seconds", task="send", quantile="0.5") == [0.064]
    assert values(text, "seapost_task_duration_seconds", task="send", quantile="0.95") == [1.024]
    assert values(text, "seapost_task_jobs", task="other", state="waiting") == [4]
    assert "send queue-default 4 1 3 0 64 ms 1 s" in await read(console(database), "/")


@pytest.mark.req("MET-09")
def test_the_figures_read_no_job_that_was_counted(database, lean_kernel):
    """So the page costs the same with any number of finished jobs."""
    database.route(seapost.Queue())
    fill.finished(lean_kernel.connection, "queue-default", 2_000)
    lean_kernel.run(
        "insert into seapost.task_success select now(), 1, 'queue-default', array_agg(event_id) from seapost.event"
    )
    query, watched = "select succeeded from seapost.task_ended_v1('queue-default', '-infinity')", Watched(lean_kernel)
    before, _ = watched.run("event_0001", lambda kernel: kernel.rows(query))
    report(database)
    after, _ = watched.run("event_0001", lambda kernel: kernel.rows(query))
    assert (before.read >= 2_000, after.read, lean_kernel.rows(query)) == (True, 0, [(2_000,)])


@pytest.mark.scenario(cases=1)
@pytest.mark.req("TSK-40")
@pytest.mark.parametrize("fails", [False, True])
async def test_a_schedule_shows_its_last_run(database, fails):
    """While a run is in progress, the one before it tells how the schedule is doing."""
    jobs, browser, connection = seapost.Queue(), console(database), database.connect(autocommit=True)
    jobs.task(name="nightly", cron="0 3 * * *", backoff_seconds=600)(lambda: {}["key"] if fails else None)
    database.route(jobs)

    async def last_runs(path="/"):
        card = (await browser.get(path)).text.partition('id="schedules"')[2].partition("</table>")[0]
        return re.findall(r'>(\w+)</span> <a href="/events/([\w-]+)"', card)

    assert (await last_runs(), "None yet" in await read(browser, "/")) == ([], True)
    await run_until_idle_async(database, jobs, advance="tick", attempts_max=1)
    [(first,)] = connection.execute("select event_id::text from seapost.event")
    assert await last_runs() == await last_runs("/overview") == [("retrying" if fails else "succeeded", first)]
    await Operator(database.dsn).pause("queue-default")
    connection.execute("select seapost.schedule_advance(null)")
    async with Worker(jobs, dsn=database.dsn):
        query = "select event_id::text from seapost.event where event_id <> %s"
        [(second,)] = await eventually_async(lambda: connection.execute(query, (first,)).fetchall())
    assert await last_runs() == [("waiting", second), ("failed" if fails else "succeeded", first)]
