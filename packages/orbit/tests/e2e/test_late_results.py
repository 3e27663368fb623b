"""A living worker settles its own task after a cancellation or a lost lease, so that no operator has to."""

import asyncio
import threading

import pytest

from orbit.sdk import Conflict, ManagementClient, TaskCancelled, TaskClient, TaskResult, TaskRunner, reporting
from orbit.server.run import ServerSettings
from packages.orbit.tests.kit.platform import assert_tasks_whole
from packages.orbit.tests.kit.scene import QUEUE
from packages.orbit.tests.kit.server import serving
from tests.kit.eventually import eventually, eventually_async

pytestmark = pytest.mark.req("orbit:TSK-10", "orbit:TSK-13", "orbit:SDK-01")

STATES = "select state, result_json from orbit.tasks order by created_at"


@pytest.fixture
def access(orbit_server, orbit_scene, monkeypatch):
    """The URL and the token; heartbeats are frequent."""
    monkeypatch.setattr(reporting, "HEARTBEAT_SECONDS_MIN", 0.05)
    monkeypatch.setattr(reporting, "HEARTBEAT_SECONDS_MAX", 0.05)
    return orbit_server.base_url, orbit_scene.owner.token


async def started(access, scene, handlers):
    """Run one task for each handler; give the runner, its run and the claims once all have started."""
    runner, claims = TaskRunner(*access, tasks_max=len(handlers)), []

    async def awaiting(task):
        claims.append(task)
        return await handlers[task.input](task)

    @runner.task(QUEUE)
    def handle(task):
        if handlers[task.input].__name__.startswith("async_"):
            return awaiting(task)
        claims.append(task)
        return handlers[task.input](task)

    for number in range(len(handlers)):
        scene.submit(str(number))
    run = asyncio.create_task(runner.run_async())
    await eventually_async(lambda: len(claims) == len(handlers))
    return runner, run, sorted(claims, key=lambda one: one.input)


def expire(scene, claim):
    """Recover an attempt before a heartbeat can renew it."""
    with scene.connection.transaction():
        scene.age_attempt(claim.attempt_id)
        scene.run("select orbit.attempt_recover_v1(%s)", claim.attempt_id)


def finishes(task):
    """Return a result although the task was cancelled."""
    return eventually(lambda: task.cancelled) and 7


def stops(task):
    """Stop cleanly."""
    finishes(task)
    raise TaskCancelled


async def async_hangs(_task):
    """Be interrupted."""
    await asyncio.Future()


async def async_stops(_task):
    """Stop cleanly."""
    try:
        await asyncio.Future()
    except asyncio.CancelledError:
        raise TaskCancelled from None


async def test_only_an_interrupted_function_needs_review_after_a_cancellation(access, orbit_scene):
    """The cancellation names no revision."""
    _, run, claims = await started(access, orbit_scene, [finishes, stops, async_stops, async_hangs])
    with ManagementClient(*access) as client:
        for claim in claims:
            client.cancel_task(claim.task_id)
        assert await run == 0
        assert [one.review_cause for one in client.iter_tasks()] == [None, None, None, "cancelled"]
    assert orbit_scene.rows(STATES) == [("succeeded", "7"), *[("cancelled", None)] * 2, ("needs_review", None)]


async def test_a_function_that_sees_its_cancellation_and_returns_nothing_stays_in_review(access, orbit_scene):
    """A coroutine can see the flag just before its interruption. A function that never saw it has done its work."""

    def returns_early(task):
        finishes(task)

    async def async_returns_early(task):
        while not task.cancelled:  # noqa: ASYNC110 - runs in every iteration of the loop
            await asyncio.sleep(0)

    def never_looks(task):
        eventually(lambda: task._is_cancelled)

    _, run, claims = await started(access, orbit_scene, [returns_early, async_returns_early, never_looks])
    with ManagementClient(*access) as client:
        for claim in claims:
            client.cancel_task(claim.task_id)
    await run
    assert [state for state, _ in orbit_scene.rows(STATES)] == ["needs_review", "needs_review", "succeeded"]


async def test_a_shutdown_cancels_no_task(access, orbit_scene):
    """A clean stop is retried. After `stop()`, a thread may run on, so it keeps its lease."""
    runner, run, _ = await started(access, orbit_scene, [async_stops, async_hangs, finishes])
    runner.stop(grace=0)
    assert await run == 3
    stopped = ("needs_review", '{"error":"WorkerStopped"}')
    assert orbit_scene.rows(STATES) == [("queued", None), stopped, ("running", None)]
    assert orbit_scene.value("select available_at < updated_at from orbit.tasks where state = 'queued'")  # its place


async def test_a_coroutine_outlives_its_lease_until_an_operator_decides(access, orbit_scene):
    """Both lose their leases; the second is resolved, which interrupts it."""
    go = threading.Event()

    async def async_works(_task):
        return await eventually_async(go.is_set)

    _, run, (first, second) = await started(access, orbit_scene, [async_works, async_hangs])
    expire(orbit_scene, first)
    expire(orbit_scene, second)
    await asyncio.sleep(0.5)  # several heartbeats
    with ManagementClient(*access) as client:
        assert client.get_task(first.task_id).review_cause == "lease_expired"
        client.resolve_task(second.task_id, expected_revision=3, outcome="failed", reason="checked")
    await eventually_async(lambda: second.cancelled)
    go.set()
    await run
    assert orbit_scene.rows(STATES) == [("succeeded", "true"), ("failed", None)]


async def test_a_task_whose_worker_runs_on_is_cancelled_in_review(access, orbit_scene):
    """Only the lost lease and the function's stop publish a result; no cancellation does."""
    go = threading.Event()
    _, run, (claim,) = await started(access, orbit_scene, [lambda task: go.wait(30) and stops(task)])
    expire(orbit_scene, claim)
    with ManagementClient(*access) as client:
        assert client.cancel_task(claim.task_id) == client.cancel_task(claim.task_id)
        assert client.get_task(claim.task_id).review_cause == "cancelled"
        go.set()
        await run
        assert client.cancel_task(claim.task_id).state == "cancelled"
    assert orbit_scene.head() == 2
    assert_tasks_whole(orbit_scene.connection)


SUCCESS, RETRY = {"outcome": "succeeded"}, {"outcome": "failed", "retryable": True}
LATE = [
    ("expire", SUCCESS, "succeeded"),
    ("expire", {"outcome": "failed"}, "failed"),
    ("expire", {"outcome": "failed", "effect": "unknown"}, "ATTEMPT_LEASE_LOST"),
    ("cancel", {"outcome": "cancelled"}, "cancelled"),
    ("cancel", RETRY, "failed"),
    ("expire cancel", RETRY, "failed"),
    ("expire cancel cancel", SUCCESS, "succeeded"),
    ("expire resolve", SUCCESS, "ATTEMPT_LEASE_LOST"),
    ("expire rerun cancel", SUCCESS, "ATTEMPT_LEASE_LOST"),
    ("expire rerun claim cancel", SUCCESS, "ATTEMPT_LEASE_LOST"),
    ("expire", RETRY, "queued"),
]


@pytest.mark.parametrize("in_batch", [False, True])
def test_a_late_result_counts_unless_it_is_superseded(access, orbit_scene, in_batch):
    """A repetition gets the same answer."""
    with TaskClient(*access) as worker, ManagementClient(*access) as client:
        steps = {
            "expire": lambda one: expire(orbit_scene, one),
            "cancel": lambda one: client.cancel_task(one.task_id),
            "resolve": lambda one: client.resolve_task(one.task_id, expected_revision=3, outcome="failed", reason="r"),
            "rerun": lambda one: client.rerun_task(one.task_id, expected_revision=3, reason="r"),
            "claim": lambda _: worker.claim(QUEUE),
        }
        late = []
        for history, report, _ in LATE:
            worker.submit(QUEUE, 1)
            (claim,) = worker.claim(QUEUE)
            for step in history.split():
                steps[step](claim)
            late.append((claim, report))

        def alone(claim, report):
            try:
                return worker.confirm(claim, **report)
            except Conflict as error:
                return error

        if in_batch:
            answers = worker.confirm_many(TaskResult(claim, **report) for claim, report in late * 2)
        else:
            answers = [alone(*one) for one in late * 2]
    assert [one.code if isinstance(one, Conflict) else one.task_state for one in answers] == [o[2] for o in LATE] * 2
    assert_tasks_whole(orbit_scene.connection)


@pytest.mark.req("orbit:TSK-12")
def test_a_new_server_lets_workers_renew_their_expired_leases(orbit_database, orbit_scene):
    """Neither its recovery loop nor another worker's claim takes the task away."""
    orbit_scene.submit(policy="safe")
    orbit_scene.age_attempt(orbit_scene.claim()[0].attempt_id)
    shipped = ServerSettings(dsn="").recovery_delay_seconds
    with (
        serving(orbit_database.dsn, recovers=True, recovery_delay_seconds=shipped) as server,
        TaskClient(server.base_url, orbit_scene.owner.token) as worker,
    ):
        assert worker.claim(QUEUE) == []
    assert orbit_scene.rows(STATES) == [("running", None)]


async def test_claims_are_as_large_as_the_server_allows(access, orbit_scene):
    """One claim fills all 64 slots."""
    for _ in range(64):
        orbit_scene.submit()
    runner = TaskRunner(*access, concurrency=64, tasks_max=64)
    runner.task(QUEUE)(lambda _: 1)
    assert await runner.run_async() == 0
    assert orbit_scene.rows("select distinct count(*) from orbit.task_attempts group by started_at") == [(64,)]
