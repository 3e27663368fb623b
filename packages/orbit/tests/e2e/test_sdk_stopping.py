"""A stop starts no new work and reports what it abandons; each callback gets the event as it was stored."""

import asyncio
import copy

import pytest

from orbit.sdk import AsyncTaskClient, NewTask, TaskClient, TaskRunner
from packages.orbit.tests.kit.consumer_scripts import base_url, give, serve_acks
from packages.orbit.tests.kit.scene import QUEUE
from packages.orbit.tests.kit.scripted_server import scripted_server
from tests.kit.eventually import eventually_async


@pytest.fixture
def runner(orbit_server, orbit_scene):
    """A runner and three tasks, of which the last has a single attempt."""
    with TaskClient(orbit_server.base_url, orbit_scene.owner.token, worker_id="w") as client:
        client.submit_many(NewTask(QUEUE, number, max_attempts=most) for number, most in enumerate((3, 3, 1)))
    return TaskRunner(orbit_server.base_url, orbit_scene.owner.token)


@pytest.mark.req("orbit:SDK-01")
@pytest.mark.parametrize(("stopper", "expected"), [("claim", [2]), ("handler", [0, 2])])
async def test_claimed_tasks_are_given_back_unless_that_would_fail_them(
    runner, orbit_scene, monkeypatch, stopper, expected
):
    """The stop comes while the claim is in flight, or from the first handler of its batch."""
    started, claim = [], AsyncTaskClient.send

    async def claim_and_stop(*arguments, **options):
        runner.stop()
        return await claim(*arguments, **options)

    @runner.task(QUEUE)
    async def handle(task):
        started.append(task.input)
        runner.stop()

    if stopper == "claim":
        monkeypatch.setattr(AsyncTaskClient, "send", claim_and_stop)
    assert (await runner.run_async(), started) == (0, expected)
    states = orbit_scene.rows("select state from orbit.tasks order by input_json")
    assert states == [("succeeded" if number in expected else "queued",) for number in range(3)]


@pytest.mark.req("orbit:SDK-01")
async def test_a_runner_reports_abandoned_tasks(runner, orbit_scene, caplog):
    """The server learns it at once, and the log names them."""
    started = []

    @runner.task(QUEUE)
    async def hang(task):
        started.append(task.task_id)
        await asyncio.Event().wait()

    running = asyncio.create_task(runner.run_async())
    await eventually_async(lambda: len(started) == 3)
    runner.stop(grace=0.3)
    assert await running == len(orbit_scene.rows("select from orbit.tasks where state = 'needs_review'")) == 3
    assert all(task_id in caplog.text for task_id in started)


@pytest.mark.req("orbit:SDK-15")
async def test_a_received_event_does_not_start_after_the_stop(flavour, orbit_server, orbit_scene):
    """It is given back at once, without a call of `on_error`."""
    subscription, started = orbit_scene.subscribe(), []
    orbit_scene.result()

    async def handle(event):
        started.append(event)

    def stop_on_receipt(consumer):
        received = consumer._core.received

        def receive(text):
            event, replies = received(text)
            if event is not None:
                consumer._core.stop(10)
            return event, replies

        consumer._core.received = receive

    address = (orbit_server.base_url, orbit_scene.owner.token, subscription)
    async with flavour.consuming(*address, handle, prepare=stop_on_receipt) as consuming:
        assert (await consuming.running, started, consuming.errors) == (0, [], [])
    await eventually_async(lambda: orbit_scene.value("select state from orbit.event_deliveries") != "LEASED")


@pytest.mark.req("orbit:SDK-15")
async def test_a_consumer_reports_abandoned_events(flavour, caplog):
    """One handler finishes within the grace period and is acknowledged; the other does not."""
    releases = {1: asyncio.Event(), 2: asyncio.Event()}
    started = []

    async def handle(event):
        started.append(event)
        await releases[event.sequence].wait()

    async def script(peer):
        await peer.greet()
        await give(peer, 1, 2)
        await serve_acks(peer)

    async with scripted_server(script) as server, flavour.consuming(base_url(server), "t", "sub_1", handle) as one:
        await eventually_async(lambda: len(started) == 2)
        stopping = asyncio.create_task(one.stop(grace=1))
        await eventually_async(lambda: one.consumer._core.draining)
        releases[1].set()
        await stopping
        releases[2].set()
        assert (one.running.result(), one.consumer.stats.acked) == (1, 1)
    assert "1 unconfirmed events" in caplog.text


async def test_changes_to_a_snapshot_reach_no_other_call(flavour):
    """Not a redelivery, not `on_error`, and not a copy made for another function."""
    seen = []

    async def handle(event):
        other = copy.deepcopy(event)
        seen.extend([event.snapshot["result"].pop("discount"), other.snapshot["result"].get("discount")])
        raise OSError

    async def script(peer):
        await peer.greet()
        for epoch in (1, 2):
            await give(peer, 1, epoch=epoch, result='{"discount":5}')
            await eventually_async(lambda count=epoch: len(errors) == count)
        await serve_acks(peer)

    errors = []
    async with (
        scripted_server(script) as server,
        flavour.consuming(base_url(server), "t", "sub_1", handle, on_error=lambda event, _: errors.append(event)),
    ):
        await eventually_async(lambda: len(errors) == 2)
    assert seen + [event.snapshot["result"].get("discount") for event in errors] == [5] * 6
