"""A rotation repeats no task and drops no result."""

import asyncio
from uuid import UUID

import psycopg
import pytest

from orbit import sdk
from orbit.sdk import reporting, runner
from packages.orbit.tests.kit.scene import QUEUE
from tests.kit.eventually import eventually_async

REVOKE = "select orbit.credential_revoke_v1(%s)"


@pytest.mark.req("orbit:IDM-13", "orbit:SDK-04")
def test_a_successor_inherits_the_keys_of_tasks(orbit_server, orbit_scene):
    """Single or in a batch, through two rotations, and also a number or UUID. Another credential has its own."""
    scene, keys = orbit_scene, (17, UUID(int=18))

    def submit(credential):
        with sdk.TaskClient(orbit_server.base_url, credential.token) as client:
            (batched,) = client.submit_many([sdk.NewTask(QUEUE, 2, idempotency_key=keys[1])])
            return client.submit(QUEUE, 1, idempotency_key=keys[0]).task_id, batched.task_id

    first = submit(scene.owner)
    successor = scene.rotate(scene.owner)
    assert submit(successor) == first
    keys = tuple(map(str, keys))
    assert submit(scene.rotate(successor)) == first
    assert not {*submit(scene.bootstrapped)} & {*first}
    for wrong in (True, 1.5, b"k"):
        with pytest.raises(TypeError, match="idempotency_key must"):
            sdk.NewTask(QUEUE, 1, idempotency_key=wrong)


@pytest.mark.req("orbit:AUT-18")
def test_the_old_token_finishes_its_own_attempts_and_nothing_else(orbit_server, orbit_scene):
    """Until it is revoked. A token that has merely expired finishes nothing."""
    scene, url, expiring = orbit_scene, orbit_server.base_url, orbit_scene.issue()
    with sdk.TaskClient(url, scene.owner.token) as old, sdk.TaskClient(url, expiring.token) as other:
        old.submit_many(sdk.NewTask(QUEUE, number) for number in range(5))
        (single, batched, last), (foreign,) = old.claim(QUEUE, max=3), other.claim(QUEUE)
        scene.rotate(scene.owner)
        scene.run("update orbit.credentials set expires_at = now() where credential_id = %s", expiring.credential_id)
        old.heartbeat(single)
        assert old.confirm(single, outcome="succeeded") == old.confirm(single, outcome="succeeded")
        assert old.confirm_many([sdk.TaskResult(batched, outcome="succeeded")])[0].task_state == "succeeded"
        for refused in (
            lambda: old.claim(QUEUE),
            lambda: old.submit(QUEUE, 1),
            lambda: old.heartbeat(foreign),
            lambda: old.confirm_many(sdk.TaskResult(one, outcome="succeeded") for one in (last, foreign)),
            lambda: other.confirm(foreign, outcome="succeeded"),
            lambda: scene.run(REVOKE, scene.owner.credential_id) or old.confirm(last, outcome="succeeded"),
        ):
            with pytest.raises(sdk.Unauthenticated):
                refused()


@pytest.mark.req("orbit:AUT-18", "orbit:SDK-01")
@pytest.mark.parametrize("is_revoked", [False, True])
async def test_a_runner_finishes_its_tasks_after_a_rotation(orbit_server, orbit_scene, monkeypatch, is_revoked):
    """However short its grace period is, and then it raises. A revocation does not wait for them."""
    monkeypatch.setattr(reporting, "HEARTBEAT_SECONDS_MAX", 0.05)
    monkeypatch.setattr(reporting, "HEARTBEAT_SECONDS_MIN", 0.05)
    scene, started, finish = orbit_scene, asyncio.Event(), asyncio.Event()
    worker = runner.TaskRunner(orbit_server.base_url, scene.owner.token, poll_seconds=0.02, grace_seconds=0)

    @worker.task(QUEUE)
    async def work(_):
        started.set()
        await finish.wait()
        return "done"

    scene.submit()
    running = asyncio.create_task(worker.run_async())
    await started.wait()
    scene.rotate(scene.owner)
    renewed = "select lease_expires_at > %s + interval '60.5 s' from orbit.task_attempts"
    rotated_at = scene.value("select now()")
    await eventually_async(lambda: running.done() or scene.value(renewed, rotated_at))
    if is_revoked:
        scene.run(REVOKE, scene.owner.credential_id)
    else:
        finish.set()
    with pytest.raises(sdk.Unauthenticated):
        await running
    assert scene.value("select state from orbit.tasks") == ("running" if is_revoked else "succeeded")


@pytest.mark.req("orbit:AUT-09", "orbit:IDM-13")
def test_a_successor_is_told_to_rebind_its_subscription(orbit_server, orbit_scene):
    """Another name would skip the waiting results. The keys of subscriptions are not inherited."""
    scene, subscription = orbit_scene, orbit_scene.subscribe(key="k")
    newest = scene.rotate(scene.rotate(scene.owner))
    with pytest.raises(psycopg.Error, match="already in use"):
        scene.subscribe(key="k", credential=newest)
    advice = f"run `orbit subscriptions rebind {subscription} --credential {newest.credential_id} --reason rotation`"
    for credential, ending in ((newest, advice), (scene.bootstrapped, "use another name")):
        with sdk.ManagementClient(orbit_server.base_url, credential.token) as client:
            with pytest.raises(sdk.Conflict) as refused:
                client.create_subscription(name="results", queue=QUEUE, exist_ok=True)
            assert refused.value.detail.endswith(ending)
