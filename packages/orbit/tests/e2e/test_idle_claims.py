"""Claims that find little or nothing: what they cost, and what the runner says of a queue's limit."""

import asyncio

import pytest

from orbit.sdk import TaskRunner
from packages.orbit.tests.kit.scene import QUEUE
from tests.kit.eventually import eventually_async

CLAIM = "select i, max_running from orbit.task_claim_v2(%s, 'narrow', 'w', %s, %s::bytea[], null)"


@pytest.mark.req("orbit:TSK-09")
@pytest.mark.parametrize(
    ("running", "waiting", "wanted", "expected"),
    [
        (0, 0, 5, []),
        (2, 0, 5, []),
        (2, 1, 5, [(None, 2)]),
        (1, 2, 5, [(None, 2), (1, None)]),
        (1, 1, 5, [(1, None)]),
        (0, 3, 2, [(1, None), (2, None)]),
    ],
)
def test_a_claim_writes_only_if_it_takes_a_task(orbit_scene, running, waiting, wanted, expected):
    """It reports the queue's limit of 2 only if that leaves a wanted task waiting."""
    orbit_scene.add_queue("narrow", max_running=2)

    def claim(most):
        return orbit_scene.rows(CLAIM, orbit_scene.owner.sha256, most, [bytes([n]) * 32 for n in range(most)])

    for number in range(running + waiting):
        orbit_scene.submit(queue="narrow")
        if number < running:
            claim(1)
    with orbit_scene.connection.transaction():
        assert claim(wanted) == expected
        has_written = orbit_scene.value("select pg_current_xact_id_if_assigned() is not null")
    assert has_written == any(line for line, _ in expected)


@pytest.mark.req("orbit:SDK-01")
@pytest.mark.parametrize(
    ("max_running", "concurrency", "started", "warnings"), [(2, 8, 2, 1), (2, 2, 2, 0), (3, 8, 3, 0)]
)
async def test_a_runner_pauses_after_a_short_claim_and_names_the_limit_once(
    orbit_server, orbit_scene, caplog, max_running, concurrency, started, warnings
):
    """Three tasks wait, and none of them finishes."""
    orbit_scene.run("update orbit.queues set max_running = %s", max_running)
    for _ in range(3):
        orbit_scene.submit()
    runner = TaskRunner(orbit_server.base_url, orbit_scene.owner.token, concurrency=concurrency, poll_seconds=0.01)
    steps, claim, pause = [], runner._claim, runner._pause
    runner._claim = lambda *arguments: steps.append("claim") or claim(*arguments)
    runner._pause = lambda *arguments: steps.append("pause") or pause(*arguments)

    @runner.task(QUEUE)
    async def hang(_task):
        await asyncio.Event().wait()

    running = asyncio.create_task(runner.run_async())
    await eventually_async(lambda: steps.count("pause") >= 3)
    assert orbit_scene.value("select count(*) from orbit.tasks where state = 'running'") == started
    runner.stop(grace=0)
    await running
    assert steps[:2] == ["claim", "pause"]
    assert caplog.text.count(f"queue {QUEUE} runs at most {max_running} at once") == warnings
