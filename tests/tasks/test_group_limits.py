"""Groups whose members or follow-ups have limits."""

import pytest

import seapost
from seapost.testing import run_until_idle
from tests.tasks.test_groups import DEFECTS, WAITS, counts, summarizing

pytestmark = pytest.mark.req("TSK-35")


def test_a_follow_up_does_not_pass_a_burst_of_limited_members(database, column):
    """A claim that has blocked the burst chooses again, and then meets the follow-up."""
    jobs, connection, seen = seapost.Queue(), database.connect(), []
    part, summary = jobs.task(name="part", limit=1)(lambda: None), summarizing(jobs, seen)
    database.route(jobs)
    group_id = jobs.enqueue_all(connection, [part.event()] * 6, on_end=summary.event())
    connection.commit()
    claimed = column("select event_id from seapost.delivery_claim_v5('queue-default', 3, 'test', '1 minute')")
    assert claimed == jobs.group(connection, group_id).member_ids[:1]
    assert counts(jobs.group(connection, group_id)) == {"running": 1, "waiting": 5}


def test_a_waiting_follow_up_does_not_block_the_members_of_its_limit_key(database, column):
    """A member snoozes, and so comes back behind it, even if the follow-up was released and postponed again."""
    jobs, connection, ran = seapost.Queue(), database.connect(), []

    @jobs.task(limit=1, limit_group="bank")
    def fetch(page: int):
        if page == 0 and jobs.received().attempt_number == 1:
            raise seapost.Snooze("not ready", after_seconds=600)
        ran.append(page)

    summary = jobs.task(name="summary", limit=1, limit_group="bank")(lambda: ran.append("summary"))
    database.route(jobs)
    group_id = jobs.enqueue_all(connection, map(fetch.event, range(3)), on_end=summary.event())
    connection.commit()
    run_until_idle(database, jobs)
    connection.execute("select seapost.task_group_release('queue-default', %s, now())", [[group_id]])
    connection.commit()
    run_until_idle(database, jobs)
    assert ran == [1, 2]
    connection.execute(  # `advance` would move the member's position ahead of the follow-up's
        "update seapost.delivery_ready set available_at = now() where event_id <> %s", [group_id]
    )
    connection.commit()
    run_until_idle(database, jobs)
    assert (ran, column(DEFECTS)) == ([1, 2, 0, "summary"], [])


def test_a_follow_up_keeps_its_position_under_its_limit_key(database):
    """Jobs that were enqueued after it, and blocked while it waited, do not pass it."""
    jobs, slow, connection, ran = seapost.Queue(), seapost.Queue("slow"), database.connect(), []
    part = slow.task(name="part")(lambda: None)

    @jobs.task(limit=1)
    def call(text: str):
        ran.append(text)
        if text == "first":
            with database.connect() as own:
                jobs.cancel_group(own, group_id)

    database.route(jobs)
    database.route(slow)
    group_id = jobs.enqueue_all(connection, [part.event()], on_end=call.event("follow-up"))
    connection.commit()
    run_until_idle(database, jobs)
    jobs.enqueue_all(connection, map(call.event, ["first", "second", "third"]))
    connection.commit()
    run_until_idle(database, jobs)
    assert ran == ["first", "follow-up", "second", "third"]


def test_a_claim_that_frees_a_limited_job_is_no_sweep(database, column):
    """Otherwise each limited job would pay for reading the wait of every follow-up."""
    jobs, connection = seapost.Queue(), database.connect(autocommit=True)
    part, summary = jobs.task(name="part", limit=1)(lambda: None), summarizing(jobs, [])
    claim = "select event_id from seapost.delivery_claim_v5('queue-default', 5, 'test', '1 minute', {})"
    database.route(jobs)
    with connection.transaction():
        group_id = jobs.enqueue_all(connection, [part.event()] * 3, on_end=summary.event())
    first, second, last = jobs.group(connection, group_id).member_ids
    assert column(claim.format("null")) == [first]
    assert part.cancel(connection, last)
    column("update seapost.delivery_lease set limit_key = null returning 1")  # the key has room again
    assert (column(claim.format("array[now()]")), column(WAITS)) == ([second], [last])
