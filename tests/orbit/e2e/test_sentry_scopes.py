"""Each call of a runner's or consumer's handler has its own scope in Sentry."""

import asyncio
import sys
from pathlib import Path

import pytest

from orbit.sdk import NewTask, TaskClient
from tests.kit import sentry
from tests.kit.commands import finished
from tests.orbit.kit.scene import QUEUE

pytest.importorskip("sentry_sdk")

PROGRAM = """
import asyncio, signal, sys
from orbit import sdk

kind, url, token, name = sys.argv[1:]
CALLS = [("ada", False), (None, True), ("bob", True)]

class Report(logging.Handler):
    def emit(self, record):
        record.exc_info and sentry_sdk.capture_exception(record.exc_info)

def handle(_):
    customer, fails = CALLS.pop(0)
    customer and serve(customer)
    if not CALLS:
        signal.raise_signal(signal.SIGTERM)
    if fails:
        raise KeyError

async def handle_async(given):
    handle(given)

def on_error(_, error):
    isinstance(error, KeyError) and sentry_sdk.capture_exception(error)

async def consume():
    consumer = sdk.AsyncEventConsumer(url, token, name, handle_async, capacity=1, on_error=on_error)
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, lambda: asyncio.create_task(consumer.stop()))
    await consumer.run()

if kind.endswith("runner"):
    logging.getLogger("orbit").addHandler(Report())
    (runner := sdk.TaskRunner(url, token, concurrency=1)).task(name)(handle if kind == "runner" else handle_async)
    runner.run()
elif kind == "consumer":
    sdk.EventConsumer(url, token, name, handle, capacity=1, on_error=on_error).run()
else:
    asyncio.run(consume())
sentry_sdk.capture_message("request")
"""


@pytest.mark.req("orbit:SDK-01")
@pytest.mark.slow
@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("kind", ["runner", "async runner", "consumer", "async consumer"])
async def test_a_failure_has_only_its_own_calls_customer(orbit_server, orbit_scene, tmp_path, kind):
    """The runner's log and a consumer's `on_error` are in that scope, and the program around them is not."""
    access, name = [orbit_server.base_url, orbit_scene.owner.token], QUEUE
    if kind.endswith("runner"):
        with TaskClient(*access) as client:
            client.submit_many(NewTask(QUEUE, number) for number in range(3))
    else:
        name = orbit_scene.subscribe()
        for _ in range(3):
            orbit_scene.result()
    arguments = ["-c", sentry.START + PROGRAM, kind, *access, str(name)]
    done = await asyncio.to_thread(finished, Path(sys.executable), arguments, folder=tmp_path, env={})
    found = sorted(map(sentry.customers, sentry.events(tmp_path)), key=str)
    assert found == [sentry.only("bob"), (None, None, ["start-up"]), sentry.only(None)], done.stderr
