"""SIGTERM lets asynchronous runners and consumers finish, and still ends the program that they are part of."""

import signal
import sys
from pathlib import Path

import pytest

from orbit.sdk import TaskClient
from packages.orbit.tests.kit.scene import QUEUE
from tests.kit.commands import finished

pytestmark = pytest.mark.req("orbit:SDK-01")

PROGRAM = """
import asyncio, faulthandler, signal, sys
from orbit import sdk

host, url, token, queue, subscription = sys.argv[1:]
faulthandler.dump_traceback_later(30, exit=True)
both = asyncio.Barrier(2)

async def on_task(_):
    await both.wait()
    signal.raise_signal(signal.SIGTERM)
    await asyncio.sleep(0.3)

async def on_event(_):
    await both.wait()
    await asyncio.sleep(0.6)
    print("handled", flush=True)

async def main():
    runner = sdk.TaskRunner(url, token, on_receipt=lambda _: print("confirmed", flush=True))
    runner.task(queue)(on_task)
    consumer = sdk.AsyncEventConsumer(url, token, subscription, on_event, capacity=1)
    def stop():
        runner.stop()
        asyncio.create_task(consumer.stop())
    if host == "own handler":
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop)
    other_work = [asyncio.Event().wait()] if host == "other work" else []
    await asyncio.gather(runner.run_async(), consumer.run(), *other_work)

async def idle():
    (runner := sdk.TaskRunner(url, token, tasks_max=0)).task(queue)(on_task)
    await runner.run_async()
    assert signal.getsignal(signal.SIGTERM) is signal.SIG_DFL

asyncio.run(idle())
asyncio.run(main())
"""


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize(("host", "code"), [("other work", -signal.SIGTERM), ("own handler", 0)])
def test_the_running_handlers_finish_first(orbit_server, orbit_scene, tmp_path, host, code):
    """The signal arrives while a task and an event are being handled."""
    access, subscription = [orbit_server.base_url, orbit_scene.owner.token], str(orbit_scene.subscribe())
    orbit_scene.result()
    with TaskClient(*access) as client:
        client.submit(QUEUE, 1)
    arguments = ["-c", PROGRAM, host, *access, QUEUE, subscription]
    done = finished(Path(sys.executable), arguments, folder=tmp_path, env={})
    assert (done.code, sorted(done.stdout.split())) == (code, ["confirmed", "handled"]), done.stderr


KILLED = """
import signal, sys
from orbit.sdk import TaskRunner

url, token, queue = sys.argv[1:]
runner = TaskRunner(url, token)

@runner.task(queue)
def work(task):
    print("started", task.input)
    signal.raise_signal(signal.SIGKILL)

runner.run()
"""


def test_a_kill_loses_nothing_that_a_task_has_printed(orbit_server, orbit_scene, tmp_path):
    """Standard output is not a terminal here, so Python would keep the line in its buffer."""
    orbit_scene.submit("17")
    arguments = ["-c", KILLED, orbit_server.base_url, orbit_scene.owner.token, QUEUE]
    done = finished(Path(sys.executable), arguments, folder=tmp_path, env={"PYTHONUNBUFFERED": ""})
    assert (done.code, done.stdout) == (-signal.SIGKILL, "started 17\n"), done.stderr


KILLED_CONSUMER = """
import asyncio, signal, sys
from orbit import sdk

def handle(_):
    print("started")
    signal.raise_signal(signal.SIGKILL)

async def handle_async(event):
    handle(event)

kind, *access = sys.argv[1:]
if kind == "threads":
    sdk.EventConsumer(*access, handle).run()
else:
    asyncio.run(sdk.AsyncEventConsumer(*access, handle_async).run())
"""


@pytest.mark.parametrize("kind", ["threads", "asyncio"])
def test_a_kill_loses_nothing_that_a_consumer_has_printed(orbit_server, orbit_scene, tmp_path, kind):
    """As for a task."""
    access = [orbit_server.base_url, orbit_scene.owner.token, str(orbit_scene.subscribe())]
    orbit_scene.result()
    arguments = ["-c", KILLED_CONSUMER, kind, *access]
    done = finished(Path(sys.executable), arguments, folder=tmp_path, env={"PYTHONUNBUFFERED": ""})
    assert (done.code, done.stdout) == (-signal.SIGKILL, "started\n"), done.stderr
