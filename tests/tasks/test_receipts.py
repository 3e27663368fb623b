"""While tasks wait, their receipts are written together."""

import asyncio

import pytest

import seapost
from seapost.inbox.effects import recorder
from seapost.runtime import Worker
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("TSK-01")

RECEIPTS = "select count(*) from seapost.inbox_receipt"
BLOCKED = """select count(*) from pg_locks where not granted and relation = 'seapost.task_result'::regclass
and database = (select oid from pg_database where datname = current_database())"""
COMMITS = "select count(distinct committed_at) from seapost.inbox_receipt"


def backlog(database, function, count):
    """A queue that runs one call at a time, and its task."""
    jobs = seapost.Queue(concurrency=1)
    task = jobs.task(name="work")(function)
    database.route(jobs)
    with database.connect() as connection:
        seapost.append_many(connection, [task.event() for _ in range(count)])
    return jobs, task


async def test_a_backlog_shares_commits_and_a_lone_task_does_not_wait(database, column, monkeypatch):
    """The interval never passes here, so only an empty queue causes a write."""
    monkeypatch.setattr(recorder, "RECORD_EVERY_SECONDS", 3_600)

    async def work():
        await asyncio.sleep(0.003)  # longer than a commit, so that no two receipts meet by chance

    jobs, task = backlog(database, work, 150)
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: column(RECEIPTS) == [150])
        assert column(COMMITS)[0] <= 50
        with database.connect() as connection:
            task.enqueue(connection)
        await eventually_async(lambda: column(RECEIPTS) == [151])


async def test_a_receipt_does_not_wait_for_a_long_call(database, column, monkeypatch):
    """The interval never passes, and the long call never ends before the last receipt."""
    monkeypatch.setattr(recorder, "RECORD_EVERY_SECONDS", 3_600)
    jobs, started, may_end = seapost.Queue(), asyncio.Event(), asyncio.Event()
    quick = jobs.task(name="quick")(lambda: None)

    @jobs.task
    async def export():
        started.set()
        await may_end.wait()

    database.route(jobs)
    connection = database.connect(autocommit=True)
    async with Worker(jobs, dsn=database.dsn):
        with connection.transaction():
            export.enqueue(connection)
        await eventually_async(started.is_set)
        for count in 1, 2, 3:  # the first receipt starts the interval
            with connection.transaction():
                quick.enqueue(connection)
            await eventually_async(lambda count=count: column(RECEIPTS) == [count])
        may_end.set()


async def test_a_graceful_stop_writes_every_receipt(database, column):
    """Amid a backlog."""
    ended = []

    async def work():
        await asyncio.sleep(0.001)
        ended.append(None)

    jobs, _ = backlog(database, work, 3_000)
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: len(ended) > 50)
    assert column(RECEIPTS) == [len(ended)]
    assert len(ended) < 3_000


@pytest.mark.scenario
@pytest.mark.req("TSK-08")
async def test_large_values_that_wait_for_the_database_hold_calls_back(database, column):
    """A lock stands in for a slow database. Afterwards, no statement has all of them either."""
    jobs, started = seapost.Queue(concurrency=20), []

    @jobs.task(keep_result=True)
    async def render() -> str:
        started.append(None)
        return "x" * 1_000_000

    @jobs.task
    async def warm_up():  # after quick calls, the worker claims many at once
        pass

    database.route(jobs)
    with database.connect() as connection:
        seapost.append_many(connection, [warm_up.event() for _ in range(1_000)] + [render.event() for _ in range(80)])
    blocker = database.connect()
    blocker.execute("lock table seapost.task_result in share mode")
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: column(BLOCKED) != [0])
        await asyncio.sleep(0.5)  # in which all others would have run
        assert len(started) <= 9 + 20
        blocker.rollback()
        await eventually_async(lambda: column(RECEIPTS) == [1_080])
    assert max(column("select count(*) from seapost.task_result group by xmin::text")) <= 9
