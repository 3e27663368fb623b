"""Each call of a runner's or consumer's handler has its own scope in Sentry, where its failure is reported."""

import asyncio
import json
import socket
import sys
from pathlib import Path

import pytest

from orbit.sdk import NewTask, TaskClient
from packages.orbit.tests.kit.scene import QUEUE
from tests.kit import sentry
from tests.kit.commands import finished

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


@pytest.mark.scenario
@pytest.mark.req("orbit:SDK-01")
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


FAILING = """
import sys, time
from orbit import sdk

url, token, name, subscription = sys.argv[1:]
runner = sdk.TaskRunner(url, token, tasks_max=7, poll_seconds=0.05)

@runner.task("slow", timeout_seconds=0.01)
def hang(task):
    while not task.cancelled:
        time.sleep(0.01)
    raise KeyError

@runner.task(name)
def work(task):
    sentry_sdk.set_tag("call", f"{task.input['kind']} {task.number}")
    if task.input["kind"] == "not JSON":
        return {"text": task.input["text"], "labels": {1}}
    if task.input["kind"] == "deliberate":
        raise sdk.TaskFailed
    try:
        sdk.TaskClient("http://127.0.0.1:" + os.environ["CLOSED"], sys.argv[2], max_retries=0).claim(name)
    except sdk.Unreachable as error:
        task.input["kind"] == "own" and sentry_sdk.capture_exception(error)
        raise

def handle(event):
    sentry_sdk.set_tag("call", f"event {event.attempts}")
    event.attempts == 3 and consumer.stop()
    raise KeyError

runner.run()
(consumer := sdk.EventConsumer(url, token, subscription, handle, on_error=lambda *_: None)).run()
"""


@pytest.mark.req("orbit:SDK-21")
@pytest.mark.slow
async def test_the_first_and_the_last_failure_are_one_event_each(orbit_server, orbit_scene, tmp_path):
    """Also if the function has captured it. No event has the token, a lease secret, an input or a result."""
    scene, subscription = orbit_scene, orbit_scene.subscribe(types=["task.succeeded"], max_attempts=3)
    scene.result()
    scene.add_queue("slow")
    scene.submit(queue="slow")
    scene.submit('{"kind":"retried"}', policy="safe", max_attempts=3)
    for kind in ("own", "not JSON", "deliberate"):
        scene.submit(json.dumps({"kind": kind, "text": "DIAGNOSIS"}))
    arguments = ["-c", sentry.START + FAILING, orbit_server.base_url, scene.owner.token, QUEUE, subscription]
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        env = {"TRACKER": "plain", "CLOSED": str(closed.getsockname()[1])}
        done = await asyncio.to_thread(finished, Path(sys.executable), arguments, folder=tmp_path, env=env)
    events = sentry.events(tmp_path)
    calls = ["TimeoutError", "event 1", "event 3", "not JSON 1", "own 1", "retried 1", "retried 3"]
    assert sorted(one["tags"].get("call", sentry.raised(one)) for one in events) == calls, done.stderr
    traces = [value.get("stacktrace") or {} for one in events for value in one["exception"]["values"]]
    text = json.dumps([frame.get("vars") for trace in traces for frame in trace.get("frames", ())])
    assert [one for one in (scene.owner.token, "lease_secret", "DIAGNOSIS") if one in text] == []
    assert '{"task": ' in text
