"""Applications alternate starts in a queue that takes turns (TSK-26)."""

import asyncio
import random
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise

import pytest

from orbit.store import operator
from orbit.store.database import Database
from packages.orbit.tests.kit.platform import ANY_REQUEST, Platform, assert_tasks_whole, found
from packages.orbit.tests.kit.task_plans import Plans, faults
from tests.kit.seeds import new_seed

pytestmark = pytest.mark.req("orbit:TSK-26")

FILL = """
insert into orbit.tasks (task_id, namespace_id, application_id, queue_id, state, effect_policy, input_json, created_by,
    available_at)
select 'task_' || md5(random()::text), namespace_id, 'app_' || md5((n %% %s)::text), queue_id, 'queued', 'safe', '{}',
    'cred', now() + %s::interval + n * interval '1 ms'
from orbit.queues, generate_series(1, %s) as n"""
UNENTERED = "select count(*) - (select count(*) from orbit.task_turns) from orbit.tasks where state = 'queued'"


@pytest.fixture
def customers(orbit_database):
    """Three applications that share a queue; each can also work for all."""
    connection = orbit_database.connect(autocommit=True)
    return [Platform(connection, found(connection, namespace="shop", application=name)) for name in "abc"]


def submit(customer, count):
    """The IDs of new `safe` tasks."""
    return [customer.submitted(policy="safe") for _ in range(count)]


def defer(customer, delay):
    """The ID of a task with a start time."""
    query = (
        "select response_json::json ->> 'task_id' from orbit.task_submit_v2("
        "%s, 'billing', '1', 'safe', 3, gen_random_uuid()::text, %s, clock_timestamp() + %s::interval)"
    )
    return customer.value(query, customer.place.token_sha256, ANY_REQUEST, delay)


def started(worker, *sizes):
    """The IDs of the tasks that claims of these sizes get."""
    return [held.task_id for size in sizes for held in worker.claim(size)]


def switch_on(database):
    """What `orbit queues update --take-turns` does."""

    async def update():
        async with Database(database.dsn, role="orbit_operator") as opened:
            await operator.update_queue(opened, "shop", "billing", take_turns=True)

    asyncio.run(update())


def assert_fair(order, backlogs):
    """Each backlog keeps its order, and between two of its starts, every other one that is not yet empty has one."""
    for own in backlogs:
        assert [one for one in order if one in own] == own
        for first, second in pairwise(order.index(one) for one in own):
            for other in backlogs:
                if other is not own and order.index(other[-1]) > first:
                    assert len(set(order[first:second]) & set(other)) == 1


def test_applications_alternate_until_turns_are_switched_off(customers):
    """Tasks that waited before the switch take part, and no claim is short while tasks are ready."""
    first, second, third = customers
    backlogs = [submit(first, 12), submit(second, 5)]
    first.take_turns()
    backlogs.append(submit(third, 2))
    defer(third, "1 day")
    assert_fair(started(first, 1, 1, 3, 7, 2, 5), backlogs)
    assert first.claim() == []
    oldest = submit(first, 3) + submit(second, 3)
    assert_tasks_whole(first.connection)
    first.take_turns(wanted=False)
    assert started(first, 2, 4) == oldest
    assert_tasks_whole(first.connection)


@pytest.mark.parametrize("way", ["start time", "retry", "batch retry", "lost lease", "rerun"])
def test_a_task_that_becomes_ready_later_does_not_wait_for_anothers_backlog(customers, way):
    """It starts within one round."""
    big, small, _ = customers
    big.take_turns()
    held = None if way == "start time" else small.start(policy="safe")
    submit(big, 6)
    task_id = defer(small, "50 ms") if held is None else held.task_id
    if way == "retry":
        small.confirm(held, "failed", retryable=True)
    elif way == "batch retry":
        small.confirm_in_batch(held, "failed", retryable=True)
    elif way == "lost lease":
        small.lose(held)
        small.recover(held)
    elif way == "rerun":
        small.rerun(task_id, small.confirm(held, "failed").body["task_revision"])
    assert_tasks_whole(big.connection)
    big.rows("select pg_sleep_until(available_at) from orbit.tasks where task_id = %s", task_id)
    assert task_id in started(big, 1, 1)


def test_a_submission_that_overlaps_a_switch_starts_once(customers, orbit_database):
    """One misses the start of turns, and has no entry. The other misses their end, and its entry outlives it."""
    worker, customer, _ = customers
    late = Platform(orbit_database.connect(autocommit=True), customer.place)
    with late.connection.transaction():
        missed = submit(late, 1)
        worker.take_turns()
    assert started(worker, 3) == missed
    with late.connection.transaction():
        kept = submit(late, 1)
        worker.take_turns(wanted=False)
    waiting = submit(worker, 1)
    assert started(worker, 1) == kept
    worker.take_turns()
    # A claim ignores entries before its oldest task.
    worker.connection.execute("update orbit.task_turns set available_at = now() where task_id = %s", kept)
    waiting += submit(worker, 1)
    assert started(worker, 3) == waiting


def test_the_order_stays_while_the_waiting_tasks_are_entered(customers):
    """Until the last batch, the oldest go first: a new task would otherwise overtake its application's backlog."""
    customer = customers[0]
    oldest = submit(customer, 3)
    customer.rows("select orbit.admin_update_queue_v3('shop', 'billing', null, null, null, null, null, true, null)")
    oldest += submit(customer, 2)
    assert '"take_turns":false' in customer.value("select orbit.admin_list_queues_v1('shop')")
    assert started(customer, 2, 3) == oldest
    assert_tasks_whole(customer.connection)


def test_workers_that_claim_at_once_share_one_round(customers, orbit_database):
    """The starts are as fair as one worker's, and each task starts once."""
    chance = random.Random(new_seed())
    customers[0].take_turns()
    backlogs = [submit(customer, count) for customer, count in zip(customers, (60, 25, 8), strict=True)]

    def work(seed):
        worker = Platform(orbit_database.connect(autocommit=True), customers[0].place)
        sizes = random.Random(seed)
        while claims := worker.claim(sizes.choice((1, 1, 2, 5)), worker=str(seed)):
            for held in claims:
                worker.confirm(held)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(work, [chance.random() for _ in range(4)]))
    starts = customers[0].rows("select task_id from orbit.task_attempts order by started_at, attempt_id")
    assert_fair([task_id for (task_id,) in starts], backlogs)
    assert_tasks_whole(customers[0].connection)


@pytest.mark.req("orbit:GEN-11")
def test_a_claim_reads_no_more_under_a_backlog_of_many_applications(customers, orbit_database):
    """Its plans are made on tiny tables. Then 5,000 applications have deferred tasks, and later ready ones."""
    worker = customers[0]
    plans = Plans(worker.connection)

    def pages():
        submit(worker, 4)
        submit(customers[1], 4)
        explain = "explain (analyze, buffers, format json) select * from orbit.task_claim_v2(%s, %s, 'w', 4, %s, null)"
        plan = worker.value(explain, worker.place.token_sha256, worker.queue, [bytes(32)] * 4)[0]["Plan"]
        nodes, claims = plans.of(lambda: worker.claim(4))
        assert (faults(nodes), len(claims)) == ([], 4)
        return plan["Shared Hit Blocks"] + plan["Shared Read Blocks"]

    worker.take_turns()
    worker.connection.execute("analyze")
    small = [pages() for _ in range(3)][-1]
    for delay in ("1 day", "-1 hour"):
        worker.connection.execute(FILL, (5000, delay, 5000))
        switch_on(orbit_database)
        assert pages() < 2.5 * small  # the indexes are two levels deeper
    assert worker.value(UNENTERED) == 0


@pytest.mark.scenario
def test_the_switch_holds_the_queue_for_one_batch_at_a_time(customers, orbit_database):
    """Claims and results, and so the server's connections, get the queue between the batches of 100,000 tasks."""
    worker = customers[0]
    worker.connection.execute(FILL, (3, "-1 hour", 100_000))
    waits, entered = [], set()
    with ThreadPoolExecutor(1) as pool:
        switching = pool.submit(switch_on, orbit_database)
        while not switching.done():
            began = time.monotonic()
            worker.submitted()
            worker.confirm(*worker.claim())
            waits.append(time.monotonic() - began)
            entered.add(worker.value("select count(*) from orbit.task_turns") // 10_000)
            time.sleep(0.05)
        switching.result()
    print(f"longest submission, claim and result: {max(waits):.3f} s")  # noqa: T201
    assert len(entered) > 3
    assert worker.value(UNENTERED) == 0
