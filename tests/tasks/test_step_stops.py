"""What a worker's stop, a timeout, a rollback of the code and a schedule do to a resumable task."""

import asyncio
import threading

import psycopg
import pytest

import seapost
from seapost.inbox.handlers import selecting
from seapost.inbox.handlers.metadata import RUNNING
from seapost.runtime import Worker
from seapost.testing import run_until_idle
from tests.kit import commands
from tests.kit.eventually import eventually, eventually_async
from tests.kit.redelivery import Jobs
from tests.tasks.test_steps import NOTES, note, results

pytestmark = [pytest.mark.req("TSK-10"), pytest.mark.usefixtures("sessions")]

UNFINISHED = "select 1 from seapost.delivery_queue"
LISTED = """select state from seapost.delivery_list_v3('queue-default', '{pending,retrying}', null, null, null, null,
    null, false, '00000000-0000-0000-0000-000000000000', 100, 100)"""


class Loader:
    """A task whose steps wait for their worker's stop, until `hurry` is set."""

    def __init__(self, database, items, **options):
        self.database, self.jobs, self.hurry = database, seapost.Queue(), False
        self.connection, self._entered, self.fails = database.connect(autocommit=True), threading.Event(), 0

        def load():
            with psycopg.connect(database.dsn) as own:
                for item in range(self.jobs.resume(own, 0), items):
                    with self.jobs.step(own, item + 1):
                        note(own, item)
                        if item and self.fails:
                            self.fails -= 1
                            raise KeyError
                        self._entered.set()
                        eventually(lambda: self.hurry or RUNNING.get().caller.is_stopping(), deadline_seconds=60)

        self.task = self.jobs.task(resumable=True, **options)(load)
        database.route(self.jobs)

    def enqueue(self):
        """One call."""
        with self.connection.transaction():
            return self.task.enqueue(self.connection)

    async def deploy(self):
        """Start a worker, and stop it during a step."""
        self._entered.clear()
        async with Worker(self.jobs, dsn=self.database.dsn):
            await eventually_async(self._entered.is_set, deadline_seconds=30)

    async def finish(self, column, jobs=None):
        """Run a worker until nothing waits."""
        self.hurry = True
        async with Worker(jobs or self.jobs, dsn=self.database.dsn):
            await eventually_async(lambda: not column(UNFINISHED), deadline_seconds=30)


@pytest.mark.slow
async def test_stops_use_no_attempt_and_keep_the_place_in_the_queue(database, column, caplog):
    """Even with one attempt, and more often than a call that is cut off may keep its place."""
    loader = Loader(database, 8, max_attempts=1)
    call = loader.enqueue()
    due = column("select available_at from seapost.delivery_ready")
    for stops in range(1, 7):
        await loader.deploy()
        found = loader.task.result(loader.connection, call)
        assert (found.state, found.error, found.progress) == ("waiting", None, stops)
        assert (column("select available_at from seapost.delivery_ready"), column(LISTED)) == (due, ["pending"])
    assert column(f"select seapost.delivery_cut_offs('{call}', 'queue-default')") == [0]
    assert column("select event_id from seapost.destination_failure_v1('queue-default')") == []
    await loader.finish(column)
    assert (loader.task.result(loader.connection, call).state, column(NOTES)) == ("succeeded", [*range(8)])
    assert [one.getMessage() for one in caplog.records if one.levelname == "ERROR"] == []


async def test_a_call_that_has_failed_before_is_not_retrying_while_it_is_paused(database, column):
    """Its failure still counts."""
    loader = Loader(database, 4)
    loader.enqueue()
    loader.fails = 1
    await loader.deploy()
    await loader.deploy()
    assert (column(LISTED), column("select failure_count from seapost.delivery_ready")) == (["pending"], [1])


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("is_atomic", [False, True])
async def test_a_call_with_a_place_waits_for_resumable_code(database, column, tmp_path, is_atomic):
    """The application is rolled back, and deployed again."""
    loader, old, starts = Loader(database, 3), seapost.Queue(), []
    call = loader.enqueue()
    await loader.deploy()
    old.task(name="load", atomic=is_atomic)((lambda _own: starts.append(1)) if is_atomic else lambda: starts.append(1))
    async with Worker(old, dsn=database.dsn):
        refused = "select failure_count from seapost.outbox_deliveries where last_error_ref ~ '^not_resumable'"
        await eventually_async(lambda: column(refused), deadline_seconds=30)
    assert (starts, column(refused)) == ([], [0])
    said = commands.seapost("delivery", "show", str(call), "queue-default", "--dsn", database.dsn, folder=tmp_path)
    assert "Deploy the resumable task" in " ".join(said.stdout.split())
    await loader.finish(column)
    assert column(NOTES) == [0, 1, 2]


async def test_a_timeout_ends_an_attempt_before_its_next_step_and_a_redelivery_resumes(database, column):
    """The function never runs beside its retry or its hook. The last step outlasts the timeout too, and succeeds."""
    jobs, events, connection = seapost.Queue(), [], database.connect(autocommit=True)

    @jobs.task
    def sorry():
        events.append("hook")

    @jobs.task(resumable=True, timeout_seconds=0.2, max_attempts=1, on_failure=sorry)
    def load():
        with psycopg.connect(database.dsn) as own:
            for item in range(jobs.resume(own, 0), 2):
                with jobs.step(own, item + 1):
                    note(own, item)
                    eventually(lambda: RUNNING.get().caller.is_overdue)
                    events.append(item)

    database.route(jobs)
    with connection.transaction():
        call = load.enqueue(connection)
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: "hook" in events, deadline_seconds=30)
        found = load.result(connection, call)
        assert (found.state, found.error, found.progress) == ("failed", "TimeoutError", 1)
        operator = await Jobs.open(database)
        await operator.start(await operator.preview("redeliver", destination="queue-default"))
        await eventually_async(lambda: load.result(connection, call).state == "succeeded", deadline_seconds=30)
    assert (events, column(NOTES)) == ([0, "hook", 1], [0, 1])


async def test_a_coroutine_finishes_after_its_timeout_unless_it_has_further_steps_or_hangs(database, column):
    """Its second step ends after the timeout, but no step takes as long as that."""
    jobs, connection = seapost.Queue(max_attempts=1), database.connect(autocommit=True)

    @jobs.task(resumable=True, timeout_seconds=3)
    async def load(items: int, *, hangs: bool):
        async with await psycopg.AsyncConnection.connect(database.dsn) as own:
            for item in range(await jobs.resume_async(own, 0), items):
                async with jobs.step_async(own, item + 1):
                    await asyncio.sleep(3_600 if hangs and item else 1.6)

    database.route(jobs)
    with connection.transaction():
        calls = [load.enqueue(connection, items, hangs=hangs) for items, hangs in [(2, False), (3, False), (2, True)]]
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: not column(UNFINISHED), deadline_seconds=30)
    found = [(one.state, one.error, one.progress) for one in (load.result(connection, call) for call in calls)]
    assert found == [("succeeded", None, 2), ("failed", "TimeoutError", 2), ("failed", "TimeoutError", 1)]


def test_resume_in_a_task_that_is_not_resumable_fails_without_a_retry(database, column):
    """So does a step."""
    jobs, own = seapost.Queue(), database.connect()

    @jobs.task
    def forgetful(verb: str):
        getattr(jobs, verb)(own, 0)

    found = results(database, jobs, forgetful, "resume", "step")
    assert [(one.state, "resumable=True" in one.error) for one in found] == [("failed", True)] * 2
    assert column("select attempt_count from seapost.outbox_deliveries") == [1, 1]


async def test_the_default_timeout_is_that_of_one_step(database, column, monkeypatch):
    """A coroutine would otherwise be cancelled, and use its one attempt."""
    monkeypatch.setattr(selecting, "HANDLER_TIMEOUT_SECONDS", 2.0)
    jobs, connection = seapost.Queue(max_attempts=1), database.connect(autocommit=True)

    @jobs.task(resumable=True)
    async def load():
        async with await psycopg.AsyncConnection.connect(database.dsn) as own:
            first, steps = RUNNING.get().caller.deadline, await jobs.resume_async(own, 0)
            while asyncio.get_running_loop().time() < first + 0.2:
                async with jobs.step_async(own, steps := steps + 1):
                    await asyncio.sleep(0.05)

    database.route(jobs)
    with connection.transaction():
        call = load.enqueue(connection)
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: not column(UNFINISHED), deadline_seconds=30)
    assert load.result(connection, call).state == "succeeded"


async def test_an_operator_retires_a_running_call_after_its_step(database, column):
    """The console and the admin mark the attempt as the last."""
    loader = Loader(database, 1_000_000)
    call = loader.enqueue()
    loader.hurry = True
    mark = """insert into seapost.last_attempt select event_id, attempt_id, destination, a, a
        from seapost.delivery_lease, seapost.delivery_own_authority(destination, 'test') as a returning 1"""
    async with Worker(loader.jobs, dsn=database.dsn):
        await eventually_async(lambda: column(NOTES) and column(mark), deadline_seconds=30)
        await eventually_async(lambda: not column(UNFINISHED), deadline_seconds=30)
    assert column("select status from seapost.outbox_deliveries") == ["retired"]
    assert loader.task.result(loader.connection, call).progress == len(column(NOTES))


@pytest.mark.scenario(cases=1)
@pytest.mark.req("PER-01")
@pytest.mark.parametrize("fails", [0, 1])
async def test_a_paused_tick_is_not_replaced_and_the_next_waits_for_it(database, column, fails):
    """Each tick has a place of its own."""
    loader = Loader(database, 3, cron="0 3 * * *")
    loader.fails, tick = fails, "select seapost.schedule_advance(null)"
    async with Worker(loader.jobs, dsn=database.dsn):
        await eventually_async(lambda: column("select 1 from seapost.schedules"), deadline_seconds=30)
    column(tick)
    await loader.deploy()
    await loader.deploy()
    column(tick)
    await loader.deploy()
    assert column("select status from seapost.outbox_deliveries order by event_id") == ["pending", "pending"]
    assert column("select place from seapost.task_progress") == ["3"]
    loader.hurry = True
    assert (await asyncio.to_thread(run_until_idle, database, loader.jobs)).acknowledged == 2
    assert column(NOTES) == [0, 0, 1, 1, 2, 2]
