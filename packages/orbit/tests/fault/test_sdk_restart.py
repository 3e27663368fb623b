"""A worker and both kinds of consumer live through SIGKILL and a restart of the server."""

import asyncio
import threading

import pytest

from orbit.sdk import AsyncEventConsumer, EventConsumer, TaskRunner
from packages.orbit.tests.kit.consumer_scripts import hasty
from packages.orbit.tests.kit.scene import QUEUE
from packages.orbit.tests.kit.server import serving, serving_process
from tests.kit.eventually import eventually_async
from tests.kit.serving import free_port


@pytest.mark.req("orbit:SDK-11", "orbit:SDK-14", "orbit:SDK-01")
async def test_work_finished_during_an_outage_is_reported_afterwards(orbit_database, orbit_scene, caplog):
    """The result and the ACKs reach the next server, new work flows again, and no handler runs twice."""
    scene, port, killed, calls = orbit_scene, free_port(), threading.Event(), []
    access = (f"http://127.0.0.1:{port}", scene.owner.token)

    def handler(item):
        calls.append(item)
        assert killed.wait(30)

    runner = TaskRunner(*access, tasks_max=2)
    runner.task(QUEUE)(handler)
    threaded = EventConsumer(*access, scene.subscribe(name="a"), handler)
    awaiting = AsyncEventConsumer(*access, scene.subscribe(name="b"), lambda event: asyncio.to_thread(handler, event))
    hasty(threaded)
    hasty(awaiting)
    scene.result()
    scene.submit()
    with serving_process(orbit_database.dsn, port=port) as first:
        runs = asyncio.gather(runner.run_async(), awaiting.run(), asyncio.to_thread(threaded.run))
        try:
            await eventually_async(lambda: len(calls) == 3)
            first.kill()
            killed.set()
            await eventually_async(lambda: "cannot confirm" in caplog.text and "cannot claim" in caplog.text)
            scene.submit()
            with serving(orbit_database.dsn, port=port):
                await eventually_async(lambda: threaded.stats.acked == awaiting.stats.acked == 3)
                await awaiting.stop()
        finally:
            runner.stop(grace=0)
            threaded.stop(grace=0)
            await awaiting.stop(grace=0)
            await runs
    assert caplog.text.count("the event connection failed") == caplog.text.count("is connected again") == 2
    assert caplog.text.count("claiming works again") == caplog.text.count("confirming works again") == 1
    assert caplog.text.count("cannot claim") == caplog.text.count("cannot confirm") == 1
    assert len(calls) == 2 + 3 + 3
    assert scene.rows("select state, attempt_count from orbit.tasks") == [("succeeded", 1)] * 3
