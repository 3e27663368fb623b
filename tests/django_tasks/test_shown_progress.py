"""The commands and the console show the progress of Django's tasks."""

import asyncio
import re

import pytest

from tests.db.console.test_calls import command, shown
from tests.db.console.test_task_search import console
from tests.kit.eventually import eventually_async
from tests.kit.html_pages import read

SETTINGS = "TASKS = {'default': {'BACKEND': 'seapost.django.tasks.SeapostBackend'}}"
TASKS = """
import os, time
from django.tasks import task
from seapost.django.tasks import options, resume, step

@options(resumable=True, max_attempts=1)
@task
def load():
    resume(0)
    with step({"done": 7, "password": "hunter2"}):
        pass
    while not os.path.exists("enough"):
        time.sleep(0.05)
    raise KeyError
"""
PLACE = '{"done": 7, "password": "***"}'


@pytest.mark.scenario
@pytest.mark.req("TSK-08", "DJG-08")
async def test_a_running_and_a_failed_call_show_their_masked_place(site):
    """`status` lists only calls that go on."""
    database = site.database
    site.write(SETTINGS, tasks=TASKS)
    await asyncio.to_thread(site.manage, "migrate")
    await asyncio.to_thread(site.manage, "shell", "-c", "from jobs.tasks import load; load.enqueue()")
    connection, browser = database.connect(autocommit=True), console(database, payloads=True)

    async def check(query):
        [call] = await eventually_async(lambda: connection.execute(query).fetchone(), deadline_seconds=90)
        pages = [await read(browser, one) for one in (f"/events/{call}", "/events", "/deliveries")]
        for text in *pages, await shown(database, call, "--payload"):
            assert PLACE in text, text
        return call

    with site.worker():
        call = await check("select event_id::text from seapost.task_progress")
        status = await command(database, "status", "--payload")
        assert re.search(f"jobs.tasks.load +running +{call} +{re.escape(PLACE)}", status)
        (site.folder / "enough").touch()
        await check("select event_id::text from seapost.outbox_quarantine")
