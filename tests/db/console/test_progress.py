"""Operators see a resumable call's progress, its pause and its cancellation."""

import asyncio
import json
import re
import time

import psycopg
import pytest

import seapost
from seapost.runtime import Worker
from seapost.testing import run_until_idle_async
from tests.db.console.test_calls import command, shown
from tests.db.console.test_task_search import console
from tests.kit.eventually import eventually_async
from tests.kit.html_pages import read

pytestmark = pytest.mark.req("TSK-08", "SEC-18")


@pytest.fixture
def loading(database):
    """A queue, a task that does not end by itself, and its call."""
    jobs = seapost.Queue()

    @jobs.task(name="load", resumable=True)
    def load():
        with psycopg.connect(database.dsn) as connection:
            place = jobs.resume(connection, {"done": 0})
            while True:
                with jobs.step(connection, place := {"done": place["done"] + 1, "file": "<b>", "token": "hunter2"}):
                    time.sleep(0.05)

    database.route(jobs)
    with database.connect() as connection:
        return jobs, load, str(load.enqueue(connection))


@pytest.mark.scenario
async def test_a_paused_call_waits_with_its_masked_place(database, loading):
    """Nothing calls it retrying or failed, and only a reader of payloads sees the place."""
    (jobs, load, call), connection = loading, database.connect(autocommit=True)
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: load.result(connection, call).progress)
        assert re.search(rf"load +running +{call} +\[\d+\]\n", await command(database, "status"))
    place = load.result(connection, call).progress | {"token": "***"}
    reader, other = console(database, actions=True, payloads=True), console(database)
    paths = f"/events/{call}", "/events", "/deliveries"
    texts = [await read(reader, one) for one in paths]
    texts += await asyncio.gather(shown(database, call, "--payload"), command(database, "status", "--payload"))
    for text in texts:
        assert (json.dumps(place) in text, "hunter2" in text) == (True, False), text
    texts[2] = texts[2].partition("By cause")[2]  # its filter offers every state
    for text in *texts, await command(database, "delivery", "show", call, "queue-default"):
        assert not re.search(r"retrying|retryable|failed|retry:", text), text
    assert ("State waiting" in texts[0], "Attempt 1: paused" in texts[0], "Retry…" in texts[0]) == (True, True, False)
    assert json.loads(await command(database, "status", "--json", "--payload"))["progress"] == [
        {"task": "load", "destination": "queue-default", "state": "waiting", "eventId": call, "place": place}
    ]
    for path in paths:
        assert '"done"' not in await read(other, path)
        assert "<b>" not in (await reader.get(path)).text


async def test_without_the_flag_status_shows_only_a_checkpoints_numbers(database):
    """A key can be data too, and a masked number stays hidden. Lists of deliveries show no checkpoint."""
    cases = [
        (7, 7),
        ([3, 1.5], [3, 1.5]),
        ("ada@example.com 12", []),
        (["/users?after=ada@example.com", False, None], []),
        ({"ada@example.com": {"rows": [4, "5"], "password": 1234}, "total": -9}, [4, -9]),
    ]
    jobs = seapost.Queue()

    @jobs.task(name="load", resumable=True)
    def load(case: int):
        with psycopg.connect(database.dsn) as connection:
            if jobs.resume(connection, None) is None:
                with jobs.step(connection, cases[case][0]):
                    pass
        raise seapost.Retry(after_seconds=3_000)

    database.route(jobs)
    with database.connect() as connection:
        expected = {str(load.enqueue(connection, case)): numbers for case, (_, numbers) in enumerate(cases)}
    await run_until_idle_async(database, jobs)
    listed = json.loads(printed := await command(database, "status", "--json"))["progress"]
    assert {one["eventId"]: one["place"] for one in listed} == expected
    printed += await command(database, "status") + await command(database, "delivery", "list", "--arguments", "--json")
    assert "ada@" not in printed


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("state", ["running", "waiting"])
async def test_a_cancelled_call_reads_cancelled_and_keeps_its_place(database, loading, state):
    """It was cancelled during a step, or while it was paused."""
    (jobs, load, call), connection = loading, database.connect(autocommit=True)

    async def cancel():
        with connection.transaction():
            assert load.cancel(connection, call)
        await eventually_async(lambda: load.result(connection, call).state == "cancelled")

    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: load.result(connection, call).progress)
        if state == "running":
            await cancel()
    if state == "waiting":
        await cancel()
    browser = console(database, payloads=True)
    for options in (), ("--json",):
        assert "done" not in await shown(database, call, *options)
    printed = await shown(database, call, "--payload")
    for text in await read(browser, "/events"), await read(browser, f"/events/{call}"), printed:
        assert ("cancelled" in text, '{"done": ' in text) == (True, True), text
        assert not re.search(r"(?i)retired|failed|quarantined|rejected", text), text
