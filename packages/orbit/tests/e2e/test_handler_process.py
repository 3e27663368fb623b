"""Code that works in a script works in a runner's or consumer's handler."""

import asyncio
import sys
from pathlib import Path

import pytest

from orbit.sdk import NewTask, TaskClient
from packages.orbit.tests.kit.scene import QUEUE
from tests.kit.commands import finished

PROGRAM = """
import asyncio, contextvars, logging, multiprocessing, signal, sys, threading, time
from orbit import sdk

kind, url, token, name = sys.argv[1:]
tenant, seen, done = contextvars.ContextVar("tenant", default=None), [], threading.Event()

class Mail(logging.Handler):
    def emit(self, record):
        if record.exc_info:
            print("mailed", done.wait(20), time.sleep(0.5))

def handle(_):
    (child := multiprocessing.get_context("fork").Process(target=time.sleep, args=[5])).start()
    child.terminate()
    child.join()
    seen.append((tenant.get(), child.exitcode))
    tenant.set("north")
    if len(seen) == 1:
        raise ValueError
    if len(seen) == 2:
        print(seen, flush=True)
        done.set()
        signal.raise_signal(signal.SIGTERM)

async def consume():
    async def handle_async(event):
        handle(event)
    consumer = sdk.AsyncEventConsumer(url, token, name, handle_async, capacity=1)
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, lambda: asyncio.create_task(consumer.stop()))
    await consumer.run()

logging.getLogger().addHandler(Mail(logging.WARNING))
if kind == "runner":
    (runner := sdk.TaskRunner(url, token, concurrency=1)).task(name)(handle)
    runner.run()
elif kind == "consumer":
    sdk.EventConsumer(url, token, name, handle, capacity=1).run()
else:
    asyncio.run(consume())
"""


@pytest.mark.scenario(cases=2)
@pytest.mark.req("orbit:SDK-01")
@pytest.mark.parametrize("kind", ["runner", "consumer", "async consumer"])
async def test_a_handler_is_apart_from_its_children_its_predecessor_and_the_log(
    orbit_server, orbit_scene, tmp_path, kind
):
    """The mail about the first call's failure waits for the second call, and is sent before the exit."""
    access, name = [orbit_server.base_url, orbit_scene.owner.token], QUEUE
    if kind == "runner":
        with TaskClient(*access) as client:
            client.submit_many(NewTask(QUEUE, number) for number in range(2))
    else:
        name = orbit_scene.subscribe()
        orbit_scene.result()
        orbit_scene.result()
    arguments = ["-c", PROGRAM, kind, *access, str(name)]
    done = await asyncio.to_thread(finished, Path(sys.executable), arguments, folder=tmp_path, env={})
    assert done.stdout.splitlines() == ["[(None, -15), (None, -15)]", "mailed True None"], done.stderr
