"""Attempts that do not count: a graceful stop (TSK-24), and a lease that another task may have cost (TSK-25)."""

import json
from collections import Counter
from itertools import product

import pytest

from packages.orbit.tests.kit.platform import Platform, assert_tasks_whole, found

STOP = '{"error":"WorkerStopped"}'


@pytest.fixture
def platform(orbit_database):
    """One application with two queues."""
    connection = orbit_database.connect(autocommit=True)
    yield Platform(connection, found(connection, queues=("billing", "mail")))
    assert_tasks_whole(connection)


def kill(platform, claims):
    """The worker dies, its attempts are recovered in this order, and the backoff passes."""
    for held in claims:
        platform.lose(held)
    for held in claims:
        platform.recover(held)
    platform.make_ready()


@pytest.mark.req("orbit:TSK-24")
@pytest.mark.parametrize("confirm", [Platform.confirm, Platform.confirm_in_batch])
def test_a_stop_uses_no_attempt(platform, confirm):
    """Ten times at most, and not if the task may start only once. The stored limit never changes."""
    for most, results, starts in (
        (3, [STOP] * 20, 13),
        (1, [STOP] * 20, 1),
        (2, ["1", STOP, STOP, "1", "1"], 4),
        (2, ['{"error":"WorkerStopped","at":"x"}'] * 5, 2),
    ):
        task_id = platform.submitted(policy="safe", max_attempts=most)
        for result in results:
            for held in platform.claim():
                confirm(platform, held, "failed", effect="unknown", result=result)
            platform.make_ready()
        task = platform.task(task_id)
        assert (task["state"], task["attempt_count"], task["max_attempts"]) == ("failed", starts, most)


@pytest.mark.req("orbit:TSK-24", "orbit:TSK-22")
def test_an_unsafe_task_that_was_stopped_needs_review_and_keeps_its_attempts(platform):
    """Its reruns need no higher limit."""
    task_id = platform.submitted(max_attempts=2)
    for _ in range(3):
        receipt = platform.confirm(*platform.claim(), "failed", effect="unknown", result=STOP).body
        assert receipt["task_state"] == "needs_review"
        platform.rerun(task_id, receipt["task_revision"])
    assert platform.task(task_id)["max_attempts"] == 2


@pytest.mark.scenario(cases=1)
@pytest.mark.req("orbit:TSK-25")
@pytest.mark.parametrize("take_turns", [False, True])
def test_a_task_that_kills_its_worker_fails_alone(platform, take_turns):
    """Whatever their limits, the number of neighbours and the order of recovery. It needs one run apart to be found."""
    platform.take_turns(wanted=take_turns)
    for killers_most, most, neighbours, step in product((2, 3, 6), (2, 3), (1, 3), (1, -1)):
        killer = platform.submitted(policy="safe", max_attempts=killers_most)
        others = [platform.submitted(policy="safe", max_attempts=most) for _ in range(neighbours)]
        while claims := platform.claim(16):
            if killer in {held.task_id for held in claims}:
                kill(platform, sorted(claims, key=lambda held: held.task_id == killer)[::step])
            else:
                for held in claims:
                    platform.confirm(held)
        case = (killers_most, most, neighbours, step)
        assert [platform.task(one)["state"] for one in (killer, *others)] == ["failed"] + ["succeeded"] * neighbours, (
            case
        )
        assert platform.task(killer)["attempt_count"] <= max(killers_most, most) + 1, case


@pytest.mark.req("orbit:TSK-12", "orbit:TSK-13")
def test_a_task_that_failed_with_its_worker_shows_the_cause(platform):
    """Unlike one whose function failed, or that an operator has failed."""
    lost, raised, resolved = (platform.start(policy=one, max_attempts=1) for one in ("safe", "safe", "unsafe"))
    platform.confirm(raised, "failed", effect="unknown")
    kill(platform, [lost, resolved])
    platform.resolve(resolved.task_id, 3, "failed")
    platform.connection.execute("update orbit.credentials set actions = '{tasks:inspect}'")
    for held, cause in ((lost, "lease_expired"), (raised, None), (resolved, None)):
        for_operator = platform.value("select orbit.admin_get_task_v1(%s)", held.task_id)
        for_owner = platform.value("select orbit.task_details_v1(%s, %s)", platform.place.token_sha256, held.task_id)
        for task in map(json.loads, (for_operator, for_owner)):
            assert (task["state"], task["review_cause"]) == ("failed", cause)


@pytest.mark.req("orbit:TSK-25")
def test_a_killer_gets_no_further_attempt_beside_new_tasks_or_other_workers(platform):
    """It has lost more leases than anything on its own worker."""
    bystander = platform.start(policy="safe", max_attempts=9)
    for _ in range(3):
        kill(platform, [bystander])
        (bystander,) = platform.claim(worker="other")
    killer = platform.submitted(policy="safe")
    for _ in range(3):
        platform.submitted(policy="unsafe")
        kill(platform, platform.claim(2))
    assert (platform.task(killer)["state"], platform.task(killer)["attempt_count"]) == ("failed", 3)


@pytest.mark.req("orbit:TSK-25")
@pytest.mark.parametrize("take_turns", [False, True])
def test_tasks_restart_together_twice_and_then_one_on_each_worker(platform, take_turns):
    """In all its queues, a worker then holds one of them, and as many new tasks as it likes."""
    queues = [platform, Platform(platform.connection, platform.place, "mail")]
    for queue in queues:
        queue.take_turns(wanted=take_turns)
        for _ in range(5):
            queue.submitted(policy="safe")
    for _ in range(3):
        claims = [held for queue in queues for held in queue.claim(16)]
        assert len(claims) == 10
        kill(platform, claims)
        queues[1].make_ready()
    for queue in queues * 2:
        queue.submitted()
    for worker, expected in (("first", {4: 1, 1: 4}), ("first", {}), ("second", {4: 1})):
        claims = [held for queue in queues for size in (2, 16) for held in queue.claim(size, worker=worker)]
        assert Counter(held.number for held in claims) == expected
    platform.confirm(*claims)
    assert [held.number for held in queues[1].claim(16, worker="second")] == [4]
