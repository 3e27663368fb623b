"""Waking, status and retention consider only the results that a subscription receives."""

import pytest

from orbit.access.token import digest_of
from orbit.journal.wake import WakeHub
from orbit.store.database import Database
from orbit.store.tasks import Confirmation
from orbit.subscriptions.service import Subscriptions
from orbit.tasks.service import Tasks
from packages.orbit.tests.kit.consuming import change, seed_results
from packages.orbit.tests.kit.customers import new_customer, result_for
from packages.orbit.tests.kit.retention import advance, apply, keep, purge, violations
from packages.orbit.tests.kit.scene import Scene

pytestmark = pytest.mark.req("orbit:AUT-15", "orbit:OPS-06", "orbit:P6-04", "orbit:P6-08", "orbit:MAT-12")

KEPT = "select array(select sequence from orbit.result_events order by 1)"
FOLLOW = "select orbit.subscription_follow_v1(%s)"


def status(scene):
    """The reason of each subscription, and whether a poll finds work."""
    query = "select name, reason, orbit.delivery_waiting_v1(subscription_id, null, null) from orbit.subscription_status"
    return {name: tuple(rest) for name, *rest in scene.rows(query)}


def test_a_subscription_without_results_is_idle_and_holds_nothing_back(orbit_scene):
    """Whatever filters them out. A dry run predicts the cleanup, and moves no cursor."""
    scene, customer = orbit_scene, new_customer(orbit_scene, "quiet")
    scene.add_queue("other")
    scene.subscribe("application", credential=customer)
    scene.subscribe("type", types=["task.failed"])
    scene.subscribe("queue", queue="other")
    change(scene, "pause", scene.subscribe("paused", types=["task.failed"]), 1)
    scene.results(3)
    idle = dict.fromkeys(["application", "type", "queue"], ("IDLE", False)) | {"paused": ("PAUSED", False)}
    assert status(scene) == idle
    result_for(scene, customer)
    scene.result()
    assert status(scene) == idle | {"application": ("NOT_PULLED", True)}
    cleanup = "select * from orbit.admin_advance_watermark_v1(%s, 99, false, %s)"
    assert scene.row(cleanup, scene.namespace, "on") == (1, 4, ["application"])
    assert scene.value("select max(cursor_sequence) from orbit.event_subscriptions") == 0
    assert scene.row(cleanup, scene.namespace, "off") == (1, 4, ["application"])
    assert purge(scene) == [4, 5]


@pytest.mark.parametrize(("window", "kept"), [(None, [2, 4, 6]), (2, [2, 4, 6, 7])])
def test_an_absent_customer_keeps_only_its_own_results(orbit_scene, orbit_database, window, kept):
    """Beyond its window, it holds the watermark. It gets them all when it returns, each as a first attempt."""
    scene, absent = orbit_scene, new_customer(orbit_scene, "absent")
    one = scene.subscribe(credential=absent, max_pending=window)
    for sequence in range(1, 8):
        result_for(scene, None if sequence % 2 else absent)
    keep(scene, 0, ["journal"])
    apply(orbit_database)
    assert scene.value(KEPT) == kept
    assert status(scene) == {"results": ("NOT_PULLED", True)}
    received = []
    while leases := scene.lease(one, credential=absent).leases:
        received += [(lease.event_sequence, lease.attempts) for lease in leases]
        scene.acknowledge(one, *leases, credential=absent)
    assert received == [(2, 1), (4, 1), (6, 1)]
    assert violations(scene) == []


@pytest.mark.req("orbit:MIG-15")
def test_an_expired_cursor_never_moves(orbit_scene, orbit_database):
    """Its result is deleted, so it only seems to have none. The cursors of the next namespace still move."""
    scene, absent = orbit_scene, new_customer(orbit_scene, "absent")
    scene.subscribe(credential=absent)
    result_for(scene, absent)
    advance(scene, expire=True)
    purge(scene)
    scene.result()
    keep(scene, 0, ["journal"])
    apply(orbit_database)
    other = Scene(scene.connection, namespace="other")
    other.subscribe("other", types=["task.failed"])
    other.result()
    after = ""
    while after is not None:
        after = scene.value(FOLLOW, after)
    found = scene.rows("select reason, cursor_sequence from orbit.subscription_status order by namespace")
    assert found == [("HISTORY_EXPIRED", 0), ("IDLE", 1)]


@pytest.mark.scenario
@pytest.mark.req("orbit:MAT-13")
def test_a_long_run_of_foreign_results_is_passed_in_bounded_steps(orbit_scene):
    """By a claim, and by the server."""
    scene, quiet = orbit_scene, new_customer(orbit_scene, "quiet")
    pulled, followed = (scene.subscribe(name, credential=quiet) for name in "ab")
    seed_results(scene, 1, 20_200)
    result_for(scene, quiet)
    assert scene.lease(pulled, credential=quiet).scan_again
    assert [one.event_sequence for one in scene.lease(pulled, credential=quiet).leases] == [20_201]
    query = "select cursor_sequence from orbit.event_subscriptions where subscription_id = %s"
    for cursor in (20_000, 20_200, 20_200):
        scene.run(FOLLOW, "")
        assert scene.value(query, followed) == cursor


@pytest.mark.req("orbit:WSS-17")
async def test_each_kind_of_result_wakes_only_its_customer(orbit_scene, orbit_database):
    """A subscription to the whole queue is woken too."""
    scene, hub = orbit_scene, WakeHub()
    busy, quiet = new_customer(scene, "busy"), new_customer(scene, "quiet")
    for _ in range(4):
        scene.submit(credential=busy)
    single, batched, lost, cancelled = scene.claim(count=4)
    scene.age_attempt(lost.attempt_id)
    worker, own = digest_of(scene.owner.token), digest_of(busy.token)
    keyed = {"idempotency_key": "k", "request_sha256": "0" * 64, "reason": "r"}
    resolution = {"outcome": "failed", "result_json": None, "result_given": False, "expected_revision": 3}
    batch = [
        Confirmation(batched.attempt_id, batched.secret_sha256, "failed", "none", retryable=False, result_json=None)
    ]
    async with Database(orbit_database.dsn, role="orbit_server", size_max=1) as database:
        tasks = Tasks(database, hub)

        async def listen(who):
            one = scene.subscribe(scene.key(), credential=who)
            seen = await Subscriptions(database, hub).hello(digest_of(who.token), subscription_id=one)
            return hub.listen(seen.queue_id, one, seen.only_application_id)

        with await listen(busy) as first, await listen(quiet) as second, await listen(scene.owner) as third:
            for step in (
                tasks.confirm(
                    worker, attempt_id=single.attempt_id, secret_sha256=single.secret_sha256, outcome="failed"
                ),
                tasks.confirm_batch(worker, batch),
                tasks.recover(),
                tasks.resolve(own, task_id=lost.task_id, **resolution, **keyed),
                tasks.cancel(own, task_id=cancelled.task_id, expected_revision=None, **keyed),
            ):
                await step
                assert [await one.wait(0) for one in (first, second, third)] == [True, False, True], step
