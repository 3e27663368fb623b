"""The worker runtime against a real server: outcomes, concurrency, heartbeats and every way of stopping."""

import asyncio
import json
import signal
import subprocess
import sys
import threading
import time
from contextlib import ExitStack, asynccontextmanager

import pytest

from orbit.console import create_console
from orbit.sdk import AsyncTaskClient, NewTask, NotFound, TaskClient, TaskFailed, TaskRunner, reporting
from packages.orbit.tests.kit.scene import QUEUE
from seapost.console import Access
from tests.kit.eventually import eventually_async
from tests.kit.html_pages import mounted, read

pytestmark = pytest.mark.req("orbit:SDK-01")


@pytest.fixture
def runner_for(orbit_server, orbit_scene):
    """Submit one task per input and make a runner for them."""

    def make(handler, inputs, **options):
        with TaskClient(orbit_server.base_url, orbit_scene.owner.token) as client:
            client.submit_many(NewTask(QUEUE, value) for value in inputs)
        runner = TaskRunner(orbit_server.base_url, orbit_scene.owner.token, poll_seconds=0.02, **options)
        runner.task(QUEUE)(handler)
        return runner

    return make


@asynccontextmanager
async def running(runner):
    """Run until the block ends."""
    task = asyncio.create_task(runner.run_async())
    try:
        yield task
    finally:
        runner.stop(grace=0)
        await task


def states(scene):
    """The state of each task, oldest first."""
    return [state for (state,) in scene.rows("select state from orbit.tasks order by created_at")]


def throw(error):
    """Raise from a lambda."""
    raise error


@pytest.mark.parametrize("in_batches", [True, False])
async def test_an_odd_handler_affects_only_its_own_task(runner_for, orbit_scene, monkeypatch, in_batches):
    """All tasks share one claim. Results go in batches, or one by one if a batch fails."""
    cases = [
        (lambda: {"price": 19.9}, "succeeded", '{"price":19.9}'),
        (lambda: None, "succeeded", None),
        (lambda: asyncio.sleep(0, 7), "succeeded", "7"),
        (lambda: throw(TaskFailed("declined")), "failed", '"declined"'),
        (lambda: throw(TaskFailed(retryable=True)), "queued", None),
        (lambda: throw(TaskFailed(object())), "needs_review", '{"error":"TypeError"}'),
        (lambda: throw(KeyError("secret")), "needs_review", '{"error":"KeyError"}'),
        (lambda: throw(asyncio.CancelledError()), "needs_review", '{"error":"CancelledError"}'),
        (lambda: next(iter(())), "needs_review", '{"error":"RuntimeError"}'),
        (lambda: (yield), "needs_review", '{"error":"TypeError"}'),
        (lambda: float("nan"), "needs_review", '{"error":"ValueError"}'),
        (lambda: "x" * 2**20, "needs_review", '{"error":"ValueError"}'),
    ]
    missing = "confirm" if in_batches else "confirm_many"
    monkeypatch.setattr(AsyncTaskClient, missing, lambda *_, **__: throw(NotFound(404, "ROUTE_NOT_FOUND", "")))
    await runner_for(lambda task: cases[task.input][0](), range(len(cases)), tasks_max=len(cases)).run_async()
    found = orbit_scene.rows("select state, result_json from orbit.tasks order by created_at")
    assert found == [case[1:] for case in cases]


async def test_the_console_says_which_task_failed_and_where(runner_for, orbit_scene, orbit_database):
    """With `error_details`; without it, the page names that option. Inputs and messages need the permission."""

    def render(_task):
        raise ValueError('no "tax" at postgresql://shop:hunter2@db ' + "\ud800\0" * 10_000)

    await runner_for(render, [{"order_id": 17}], tasks_max=1, error_details=True).run_async()
    await runner_for(render, [{"order_id": 18}], tasks_max=1).run_async()
    (task, result), (plain, _) = orbit_scene.rows("select task_id, result_json from orbit.tasks order by created_at")
    place = f"test_task_runner.py:{render.__code__.co_firstlineno + 1}"
    assert (json.loads(result)["at"], "hunter2" in result, "orbit/sdk" in result) == (place, False, False)
    console = mounted(create_console(orbit_database.dsn, access=Access(payloads=True), role="orbit_operator"))
    listed = await read(console, "/tasks")
    assert '{"order_id":17} handler failed ValueError: no "tax" at postgresql://shop:(withheld)@db' in listed
    assert place in listed
    assert "in render" in await read(console, "/task", id=task)
    assert "error_details=True" in await read(console, "/task", id=plain)
    hidden = mounted(create_console(orbit_database.dsn, access=Access(), role="orbit_auditor"))
    pages = [await read(hidden, "/"), await read(hidden, "/tasks"), await read(hidden, "/task", id=task)]
    assert not [text for text in pages if "order_id" in text or "tax" in text]


async def test_stop_finishes_running_tasks_and_claims_no_more(runner_for, orbit_scene):
    """Exactly `concurrency` threads run side by side."""
    barrier = threading.Barrier(4, timeout=30)
    runner = runner_for(lambda _: barrier.wait(), range(5), concurrency=3)
    async with running(runner) as run:
        await eventually_async(lambda: barrier.n_waiting == 3)
        runner.stop()
        barrier.wait()
        await run
    assert states(orbit_scene) == ["succeeded"] * 3 + ["queued"] * 2


async def test_heartbeats_renew_the_lease_and_a_lost_lease_cancels(runner_for, orbit_scene, monkeypatch):
    """A handler that swallows its cancellation, after a lost lease or the grace period, has not succeeded."""
    monkeypatch.setattr(reporting, "HEARTBEAT_SECONDS_MIN", 0.02)
    monkeypatch.setattr(reporting, "HEARTBEAT_SECONDS_MAX", 0.02)
    started, cancelled = [], []

    async def handler(task):
        started.append(task)
        try:
            await asyncio.Future()
        except asyncio.CancelledError:
            cancelled.append(task.input)

    async with running(runner_for(handler, [0, 1], concurrency=1)):
        renewed = "select 1 from orbit.task_attempts where lease_expires_at > started_at + interval '60.1 s'"
        await eventually_async(lambda: orbit_scene.rows(renewed))
        cancel = "select orbit.task_cancel_v1(%s, %s, 2, null, 'k', repeat('0', 64))"
        orbit_scene.run(cancel, orbit_scene.owner.sha256, started[0].task_id)
        await eventually_async(lambda: len(started) == 2)
    assert (cancelled, states(orbit_scene)) == ([0, 1], ["needs_review"] * 2)


async def test_a_disabled_queue_is_skipped_and_a_missing_one_is_an_error(runner_for, orbit_scene):
    """Only an error that waiting cannot fix ends the run."""
    orbit_scene.run("update orbit.queues set enabled = false where queue_id = %s", orbit_scene.add_queue("off"))
    runner = runner_for(lambda _: 1, [0, 1], concurrency=1, tasks_max=2)
    runner.task("off")(print)
    await runner.run_async()
    assert states(orbit_scene) == ["succeeded"] * 2
    runner = runner_for(print, [])
    runner.task("missing")(print)
    with pytest.raises(NotFound, match="QUEUE_NOT_FOUND"):
        await runner.run_async()


PROGRAM = """
import os, signal, sys, threading
from orbit.sdk import EventConsumer, TaskRunner, runner as module
module.GRACE_SECONDS = 0  # applies to stop(), and not to a signal
signal.signal(signal.SIGINT, signal.default_int_handler)
url, token, name = sys.argv[1:]
def handler(item):
    os.write(1, b"started\\n")
    ends = getattr(item, "input", None) or getattr(item, "result_text", "") == "[]"
    os.read(0, 1) if ends else threading.Event().wait()
if name.startswith("sub_"):
    sys.exit(EventConsumer(url, token, name, handler).run())
runner = TaskRunner(url, token, concurrency=2, on_receipt=lambda _: os.write(1, b"confirmed\\n"))
runner.task(name)(handler)
sys.exit(runner.run())
"""


@pytest.fixture
def start(orbit_server, orbit_scene):
    """Start a worker for a queue, or a consumer for a subscription, and wait for its first handler."""
    with ExitStack() as stack:

        def started(name):
            command = [sys.executable, "-c", PROGRAM, orbit_server.base_url, orbit_scene.owner.token, name]
            process = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
            stack.callback(process.kill)
            assert process.stdout.readline() == b"started\n"
            return process

        yield started


def test_ctrl_c_stops_a_worker_gracefully_and_a_second_signal_at_once(start, runner_for, orbit_scene):
    """The hung thread does not keep the process alive, and its task is reported and counted."""
    runner_for(print, [1, 0, 1])
    process = start(QUEUE)
    assert process.stdout.readline() == b"started\n"
    process.send_signal(signal.SIGINT)
    time.sleep(0.5)  # outlasts that grace
    process.stdin.close()
    assert process.stdout.readline() == b"confirmed\n"
    process.terminate()
    assert process.wait(30) == 1
    assert states(orbit_scene) == ["succeeded", "needs_review", "queued"]


@pytest.mark.req("orbit:SDK-09")
def test_ctrl_c_ends_a_consumer_without_acknowledging(start, orbit_scene):
    """The event of the interrupted handler stays leased, and so is redelivered."""
    subscription = orbit_scene.subscribe()
    orbit_scene.result()
    process = start(subscription)
    process.send_signal(signal.SIGINT)
    assert process.wait(30) == -signal.SIGINT
    assert orbit_scene.value("select state from orbit.event_deliveries") == "LEASED"


@pytest.mark.req("orbit:SDK-15")
def test_sigterm_lets_a_consumer_finish_and_acknowledge(start, orbit_scene):
    """The handler returns only after the signal."""
    subscription = orbit_scene.subscribe()
    orbit_scene.result("[]")
    process = start(subscription)
    process.terminate()
    process.stdin.close()
    assert process.wait(30) == 0
    assert orbit_scene.value("select state from orbit.event_deliveries") == "ACKED"


async def test_one_claim_refills_all_slots_of_a_confirmed_batch(runner_for, orbit_scene):
    """Quick tasks stay in batches of 16, which keeps the requests per task at their minimum."""

    async def handler(claim):
        return claim.input

    runner = runner_for(handler, range(64), tasks_max=64, on_receipt=lambda _: time.sleep(0.002))  # a busy event loop
    assert await runner.run_async() == 0
    for query in (
        "select count(*) from orbit.task_attempts group by started_at",
        "select count(*) from orbit.task_attempts group by finished_at",
    ):
        assert orbit_scene.rows(query) == [(16,)] * 4
