"""A runner whose blocked event loop has cost it a lease names the function."""

import asyncio
import time

import pytest

from orbit.sdk import TaskRunner, blocking, reporting
from packages.orbit.tests.kit.scene import QUEUE
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("orbit:SDK-01")


@pytest.fixture
def runner(orbit_server, orbit_scene, monkeypatch, caplog):
    """Makes a runner. Its clock jumps when a function calls `block`, and heartbeats are frequent."""
    monkeypatch.setattr(reporting, "HEARTBEAT_SECONDS_MAX", 0.05)
    jumped = []
    monkeypatch.setattr(blocking, "monotonic", lambda: time.monotonic() + sum(jumped))

    def block(seconds, *expired):
        jumped.append(seconds)
        for claim in expired:
            with orbit_scene.connection.transaction():
                orbit_scene.age_attempt(claim.attempt_id)
                orbit_scene.run("select orbit.attempt_recover_v1(%s)", claim.attempt_id)

    def make(tasks):
        return TaskRunner(orbit_server.base_url, orbit_scene.owner.token, tasks_max=tasks)

    def lost():
        return [one.getMessage() for one in caplog.records if "lost its lease" in one.getMessage()]

    return make, block, lost


@pytest.mark.parametrize("policy", ["safe", "unsafe"])
async def test_each_task_that_lost_its_lease_names_the_function_that_blocked(runner, orbit_scene, policy):
    """The blocking function returns at once, and the other goes on. Late results of unsafe tasks still count."""
    make, block, lost = runner
    made, waiting = make(2), []
    orbit_scene.add_queue("other")

    @made.task("other")
    async def innocent(task):
        waiting.append(task)
        await eventually_async(lambda: len(lost()) == 2)

    @made.task(QUEUE)
    async def export(task):
        await eventually_async(lambda: waiting)
        block(70, task, *waiting)

    orbit_scene.submit(policy=policy)
    orbit_scene.submit(policy=policy, queue="other")
    await made.run_async()
    await eventually_async(lambda: len(lost()) == 2)
    assert {one.split()[1] for one in lost()} == {row[0] for row in orbit_scene.rows("select task_id from orbit.tasks")}
    assert all(f" s by {export.__qualname__};" in one and "blocked for 7" in one for one in lost())


async def test_a_block_in_a_child_task_names_the_running_functions(runner, orbit_scene):
    """No step of the function itself is long."""
    make, block, lost = runner
    made = make(1)

    @made.task(QUEUE)
    async def export(task):
        async def part():
            block(70, task)

        await asyncio.gather(part())

    orbit_scene.submit()
    await made.run_async()
    (message,) = await asyncio.wait_for(eventually_async(lost), 10)
    assert f" s during {export.__qualname__};" in message


@pytest.mark.scenario(cases=2)
@pytest.mark.parametrize("case", ["lease outlasts the block", "lost without a block", "lost after a renewal"])
async def test_nothing_is_blamed_for_another_loss_or_for_none(runner, orbit_scene, monkeypatch, case):
    """A loaded machine can hold the loop for seconds, so only the jump counts as a block."""
    make, block, lost = runner
    made = make(1)
    monkeypatch.setattr(blocking, "BLOCKED_SECONDS_MIN", 60)

    @made.task(QUEUE)
    async def export(task):
        block(0 if case == "lost without a block" else 70)
        if case == "lost after a renewal":
            await eventually_async(lambda: not made._watch.was_blocked(task))
        if case.startswith("lost"):
            block(0, task)
            await asyncio.Future()

    orbit_scene.submit(policy="safe")
    await made.run_async()
    assert lost() == []
