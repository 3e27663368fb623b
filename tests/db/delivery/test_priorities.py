"""A task's priority is a lane that is served strictly, and that every query of the queue knows."""

import json
import random
from datetime import timedelta

import pytest

from benchmarks import fill
from seapost.model.delivery import SHARDS_MAX
from seapost.model.task_names import PRIORITY_MAX, TYPE_PREFIXES
from tests.kit import builders
from tests.kit.builders import BILLING
from tests.kit.clock import Clock
from tests.kit.planners import await_horizon
from tests.kit.plans import Watched
from tests.kit.redelivery import Jobs

pytestmark = pytest.mark.req("CLM-01", "CLM-02")

TYPES = [f"{prefix}default" for prefix in TYPE_PREFIXES]
STATUS = "select due, starved_since from seapost.destination_status where destination = 'billing'"
SCANS = "select pg_stat_get_xact_numscans('seapost.delivery_ready_claim'::regclass)"
URGENT = "update seapost.delivery_ready set lane = seapost.delivery_lane_of(9)"
EXTRA_PAGES_MAX = 40


@pytest.fixture
def queue(lean_kernel):
    """A kernel that routes both kinds of task, and a plain event, to one destination."""
    lean_kernel.route("tasks", dict.fromkeys([*TYPES, builders.PLACED], (BILLING,)))
    return lean_kernel


def task(priority, event_type=TYPES[0], **changes):
    """The envelope of a call."""
    call = {"task": "jobs:note", "args": [], "kwargs": {}} | ({"$priority": priority} if priority else {})
    return builders.envelope(event_type, payload=call, **changes)


def priorities(claims):
    """What their envelopes say."""
    return [json.loads(one.envelope)["payload"].get("$priority", 0) for one in claims]


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize(("limit", "shards"), [(1, 1), (7, 1), (500, 1), (7, 4)])
def test_the_highest_priority_goes_first_and_then_the_oldest(queue, limit, shards):
    """Every priority twice, with both kinds of event type."""
    queue.run("select seapost.destination_set_fair_lanes_v1('billing', %s, 'tester')", shards)
    given = [*range(-PRIORITY_MAX, PRIORITY_MAX + 1)] * 2
    random.Random(1).shuffle(given)
    tasks = [(one, task(one, TYPES[number % 2])) for number, one in enumerate(given)]
    queue.append(*(envelope for _, envelope in tasks[:200]))
    for _, envelope in tasks[200:]:
        queue.append(envelope)
    claimed = [one.envelope for claims in iter(lambda: queue.claim(limit=limit), []) for one in claims]
    assert claimed == [envelope for _, envelope in sorted(tasks, key=lambda pair: -pair[0])]


def test_sql_and_python_agree_on_the_first_priority_lane(queue):
    """It follows the last tenant shard."""
    assert queue.value("select seapost.delivery_lane_of(%s)", PRIORITY_MAX) == SHARDS_MAX


def test_nothing_else_is_taken_for_a_priority(queue):
    """Not the same key in a plain event or among the arguments, nor a value outside the range."""
    nested = builders.envelope(TYPES[0], payload={"args": [{"payload": {"$priority": 9, "a": 1}}], "task": "a:b"})
    queue.append(task(9, builders.PLACED), nested, *map(task, (101, -101, 1000, 1.5, "9", True)))
    assert [one.lane for one in queue.claim()] == [0] * 8


def test_hints_hide_neither_another_lane_nor_the_shards(queue):
    """A claim stops its search at each lane with a hint, and goes on behind it."""
    queue.append(task(5), task(-5))
    hints = {one.lane: one.available_at for one in queue.claim()}
    queue.append(*map(task, (-6, -5, -4, 0, 4, 5, 6)))
    low = [hints.get(lane) for lane in range(max(hints) + 1)]
    assert priorities(queue.claim(low=low)) == [6, 5, 4, 0, -4, -5, -6]


def test_a_retry_keeps_its_priority_and_holds_up_nothing_until_it_is_due(queue):
    """Meanwhile `status` finds its failure, and the poll finds it when it is due."""
    clock, due = Clock(queue.connection), "select * from seapost.dispatcher_due_v1('{billing}')"
    queue.append(task(9), task(-9))
    queue.retry(urgent := queue.claim(limit=1)[0], delay=timedelta(seconds=5))
    assert priorities(queue.claim()) == [-9]
    assert queue.value("select event_id from seapost.destination_failure_v1('billing')") == urgent.fence.event_id
    assert queue.rows(due) == []
    clock.advance(5)
    assert queue.rows(due) == [(BILLING,)]
    queue.append(task(8), task(10))
    assert priorities(queue.claim()) == [10, 9, 8]


def test_suspects_keep_their_priority_and_the_first_decides_how_many_go_together(queue):
    """The urgent task has been lost three times, so it goes alone, although an older suspect was lost only once."""
    clock = Clock(queue.connection)
    queue.append(task(0), task(-9), task(9))
    *others, urgent = queue.claim()[::-1]
    queue.retry(*others, lost=True)
    for _ in range(3):
        clock.advance(6)
        queue.retry(urgent, lost=True)
        urgent, *others = queue.claim(suspects=True, limit=64)
        assert priorities([urgent]) == [9]
        if others:
            queue.run("update seapost.delivery_lease set lost_count = 0 where lane <> %s", urgent.lane)
            queue.retry(*others, lost=True)
    assert others == []
    queue.acknowledge(urgent)
    assert priorities(queue.claim(suspects=True, limit=64)) == [0, -9]


async def test_a_task_from_quarantine_keeps_its_priority(database, queue):
    """It overtakes an older task."""
    jobs = await Jobs.open(database)
    queue.append(task(9), task(-9))
    queue.quarantine(*queue.claim())
    queue.append(task(0))
    assert await jobs.run() == 2
    assert priorities(queue.claim()) == [9, 0, -9]


def test_a_probe_of_the_breaker_finds_a_task_with_a_priority(queue):
    """It takes the newest that has not failed."""
    queue.append(task(-9))
    probe = "select count(*) from seapost.delivery_claim_v5('billing', 1, 'worker', '1 min', p_unfailed => true)"
    assert queue.value(probe) == 1


def test_every_priority_runs_under_a_limit_per_tenant(queue):
    """The tenant's queue takes from every lane."""
    queue.run("select seapost.destination_set_tenant_concurrency_v1('billing', 10, 'tester')")
    queue.append(task(-9), task(0), task(9))
    assert sorted(priorities(queue.claim())) == [-9, 0, 9]


@pytest.mark.req("MET-01")
def test_a_task_that_waits_for_a_higher_priority_is_due_but_not_starved(queue):
    """Only the highest priority that is due counts."""
    clock, times = Clock(queue.connection), []
    for number, priority in enumerate((-9, -1, 0, 1, 9), 1):
        times.append(clock.advance(60))
        queue.append(task(priority))
        assert queue.row(STATUS) == (number, times[-1])


def claim_of_four(watched, **options):
    """What a claim reads once its plans are made."""
    watched.kernel.claim(limit=4, **options)
    ran, claims = watched.run("delivery_ready", lambda kernel: kernel.claim(limit=4, **options))
    assert len(claims) == 4
    assert "delivery_ready" not in ran.sequential
    return ran


def test_a_queue_without_priorities_pays_one_probe(queue):
    """Beside the scan that takes the rows, whether that fills the claim or not."""
    queue.append_new(count=6)
    for expected in 4, 2, 0:
        with queue.connection.transaction():
            before = queue.value(SCANS)
            assert len(queue.claim(limit=4)) == expected
            assert queue.value(SCANS) - before == 2


@pytest.mark.parametrize("rows", [3_000, pytest.param(100_000, marks=pytest.mark.scenario)])
@pytest.mark.parametrize("is_delayed", [True, False], ids=["delayed", "retrying"])
def test_urgent_tasks_that_are_not_due_are_not_read(queue, rows, is_delayed):
    """A delayed task is outside the claim index. Of retries, the claim reads the first in their lane."""
    watched = Watched(queue)
    fill.waiting(queue.connection, BILLING, rows, envelope_bytes=60)
    plain = claim_of_four(watched)
    queue.run(URGENT + ", available_at = now() + interval '1 day', scheduled = %s", is_delayed)
    await_horizon(queue)
    queue.run("vacuum analyze seapost.delivery_ready")
    queue.append(*(task(0) for _ in range(8)))
    ran = claim_of_four(watched)
    assert ran.read <= 4 * 3 + 2, ran
    assert ran.pages <= plain.pages + EXTRA_PAGES_MAX, (plain, ran)


@pytest.mark.parametrize("rows", [3_000, pytest.param(100_000, marks=pytest.mark.scenario)])
def test_dead_urgent_tasks_behind_an_old_snapshot_are_not_read_again(queue, database, rows):
    """The hint of the emptied lane takes a claim past them. Without it, the claim reads them all."""
    watched, holder = Watched(queue), database.connect()
    fill.waiting(queue.connection, BILLING, rows, envelope_bytes=60)
    queue.run(URGENT)
    await_horizon(queue)
    queue.run("vacuum analyze seapost.delivery_ready")
    holder.execute("set transaction isolation level repeatable read")
    holder.execute("select count(*) from seapost.delivery_lease")
    queue.run("update seapost.delivery_ready set scheduled = true, available_at = now() + interval '1 day'")
    queue.append(task(9), *(task(one) for one in (0, -9) for _ in range(10)))
    (last,) = queue.claim(limit=1)
    assert priorities([last]) == [9]
    assert claim_of_four(watched, low=[None] * last.lane + [last.available_at]).read <= 40
    assert claim_of_four(watched).read >= rows
    holder.rollback()
