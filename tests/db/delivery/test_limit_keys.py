"""Claims count the leases of each limit key, and block the surplus until there is room."""

import asyncio
import json
import random
from collections import Counter
from datetime import timedelta
from itertools import count

import psycopg
import pytest

import seapost
from seapost.tasks.queue import parts_of
from tests.kit.clock import Clock
from tests.kit.eventually import eventually_async
from tests.kit.kernel import Kernel
from tests.kit.planners import pages_of, remove_dead_rows, stop_autovacuum
from tests.kit.seeds import new_seed

pytestmark = pytest.mark.req("TSK-28", "TSK-30")

QUEUE, DAY = "queue-default", timedelta(days=1)
CONFIRM = "select allowed from seapost.limit_confirm_v1(%s, %s::jsonb, %s::uuid[], %s::uuid[], %s::text[], true)"


def name_of(claim):
    """The argument `name` of a claimed job."""
    return json.loads(claim.envelope)["payload"]["kwargs"]["name"]


class Bank:
    """A queue whose claims the test makes. A job's name is its account's letter, and a number."""

    def __init__(self, database, **options):
        self.database, self.kernel, self.leased = database, Kernel(database.connect(autocommit=True)), {}
        self.clock = Clock(self.kernel.connection)
        self.deploy(**options)
        database.route(self.jobs)

    def deploy(self, **options):
        """Replace the code, and do what its worker does first."""
        self.jobs = seapost.Queue()
        self.sync = self.jobs.task(name="sync", **options)(lambda name="run", account="a": (name, account))
        self.mail = self.jobs.task(name="mail")(lambda name, account=None: (name, account))
        self.limits = parts_of(self.jobs)[1].limits
        self.kernel.rows(CONFIRM, QUEUE, json.dumps(self.limits.numbers), [], [], [])

    def enqueue(self, names, **using):
        """One after another. Those that begin with `m` have no limit."""
        event_ids = []
        for name in names.split():
            self.clock.advance(0.001)
            with self.kernel.connection.transaction():
                task = (self.mail if name[0] == "m" else self.sync).using(**using)
                event_ids.append(task.enqueue(self.kernel.connection, name, name[0]))
        return event_ids

    def claim(self, lease=DAY, **options):
        """The names of the jobs that a worker would start."""
        claims = self.kernel.claim(QUEUE, lease=lease, **options)
        fences, keys = [one.fence for one in claims], [self.limits.key_of(one.envelope) or None for one in claims]
        given = [one.event_id for one in fences], [one.token for one in fences], keys
        allowed = self.kernel.value(CONFIRM, QUEUE, json.dumps(self.limits.numbers), *given)
        self.leased |= (found := {name_of(one): one for one in claims if one.fence.event_id in allowed})
        return " ".join(found)

    def finish(self, names):
        """Acknowledge these."""
        assert self.kernel.acknowledge(*map(self.leased.pop, names.split())) == []

    def is_due(self):
        """Whether an idle worker would wake."""
        return bool(self.kernel.rows("select seapost.dispatcher_due_v1(array[%s])", QUEUE))

    def starts(self):
        """How many attempts are stored."""
        return self.kernel.value("select count(*) from seapost.delivery_attempt_start")


def test_each_value_has_its_limit_and_waiting_jobs_keep_priority_and_age(database):
    """They use no attempt, wake no worker, and hold up no other job."""
    bank = Bank(database, limit=2, per="account")
    bank.enqueue("a1 a2 a3 a4 b1 m1")
    assert (bank.claim(), bank.claim(), bank.is_due(), bank.starts()) == ("a1 a2 b1 m1", "", False, 4)
    bank.enqueue("a5", priority=-1)
    bank.enqueue("a6", priority=1)
    bank.enqueue("m2 a7")
    assert bank.claim() == "m2"
    bank.enqueue("m3")
    for ended, started in [("a2", "a6"), ("a1", "a3"), ("a3 a6", "a4"), ("", "a7"), ("", "m3"), ("a4", "a5")]:
        if ended:
            bank.finish(ended)
        assert (bank.is_due(), bank.claim(limit=1)) == (True, started)
    assert (bank.is_due(), bank.starts(), bank.kernel.defects()) == (False, 11, [])


def test_every_way_of_enqueueing_stores_the_key_and_no_argument_can_imitate_it(database):
    """The worker's own check is left out here, so only the stored keys apply."""
    bank = Bank(database, limit=1)
    bank.enqueue("a1")
    bank.enqueue("a2", not_before=bank.clock.now + timedelta(seconds=1))
    key = json.loads(bank.kernel.value("select envelope from seapost.event limit 1"))["payload"]["limit"]
    with database.connect() as connection:
        seapost.append_many(connection, [bank.sync.event("a3"), bank.sync.event("a4")])
        bank.mail.enqueue(connection, "m1", {"a": 1, "limit": key, "task": "sync"})
    bank.clock.advance(2)
    assert [*map(name_of, bank.kernel.claim(QUEUE))] == ["a1", "m1"]
    assert bank.kernel.value("select count(*) from seapost.delivery_ready where blocked") == 3


@pytest.mark.req("TSK-29")
def test_a_job_that_does_not_run_does_not_count(database):
    """Whether it is delayed, waits for a retry, has failed or was cancelled."""
    bank = Bank(database, limit=1)
    bank.enqueue("a0", not_before=bank.clock.now + DAY, priority=9)
    *_, cancelled, _ = bank.enqueue("a1 a2 a3 a4")
    assert bank.claim() == "a1"
    bank.kernel.retry(bank.leased["a1"], delay=timedelta(seconds=5))
    assert bank.claim() == "a2"
    with database.connect() as connection:
        assert bank.sync.cancel(connection, cancelled)
    bank.kernel.quarantine(bank.leased["a2"])
    assert bank.claim() == "a4"
    bank.clock.advance(6)
    assert bank.claim() == ""
    bank.finish("a4")
    assert (bank.claim(), bank.kernel.rows("select from seapost.ordering_signal")) == ("a1", [])


@pytest.mark.req("TSK-29")
@pytest.mark.parametrize("ending", ["kill", "deployment"])
def test_a_job_that_may_still_run_counts_and_goes_first(database, ending):
    """Also before a higher priority."""
    bank = Bank(database, limit=1)
    bank.enqueue("a1")
    assert bank.claim(lease=timedelta(seconds=30)) == "a1"
    bank.enqueue("a2", priority=5)
    bank.clock.advance(31)
    assert bank.claim() == ""
    if ending == "kill":
        bank.kernel.recover()
        assert (bank.claim(), bank.claim(suspects=True)) == ("", "a1")
    else:
        bank.kernel.rows(
            "select seapost.delivery_retry_v3(%s, array[%s::uuid], array[%s::bigint], array[%s::uuid], '{0}',"
            " '{worker_stopped}', '{null}', '{f}', '{f}', null, null, '{none may_have_applied}')",
            QUEUE,
            *bank.leased["a1"].fence,
        )
        assert bank.claim() == "a1"
    bank.finish("a1")
    assert bank.claim() == "a2"


def test_the_key_of_a_killed_job_does_not_fill_a_claim_that_cannot_take_it(database):
    """Suspects have claims of their own."""
    bank = Bank(database, limit=1, per="account")
    bank.enqueue("a1 a2")
    assert bank.claim(lease=timedelta(seconds=30)) == "a1"
    bank.enqueue("b1 b2")
    assert bank.claim() == "b1"
    bank.clock.advance(31)
    bank.kernel.recover()
    bank.finish("b1")
    assert bank.claim(limit=1) == "b2"


async def test_a_claim_waits_for_one_whose_leases_it_cannot_see_yet(database):
    """Even if it has chosen a job that goes before the other's."""
    bank, rival = Bank(database, limit=1), Kernel(database.connect())
    bank.enqueue("a1")
    assert len(rival.claim(QUEUE)) == 1
    bank.enqueue("a2", priority=5)
    claiming = asyncio.create_task(asyncio.to_thread(bank.kernel.claim, QUEUE))
    waiter = bank.kernel.connection.info.backend_pid
    await eventually_async(lambda: claiming.done() or rival.value("select pg_blocking_pids(%s)", waiter))
    rival.connection.commit()
    assert await claiming == []


@pytest.mark.req("TSK-31")
def test_the_workers_code_decides_for_the_backlog(database):
    """A limit is added, lowered, raised and divided."""
    bank = Bank(database)
    bank.enqueue("a1 a2 a3 a4 a5 a6 a7 b1")
    bank.deploy(limit=2)
    assert bank.claim() == "a1 a2"
    bank.deploy(limit=1)
    bank.finish("a1")
    assert bank.claim() == ""
    bank.deploy(limit=3)
    assert bank.claim() == "a3 a4"
    bank.deploy(limit=3, per="account")
    bank.finish("a2 a3 a4")
    assert (bank.claim(), bank.claim()) == ("a5 a6 a7", "b1")
    assert {one.attempt_number for one in bank.leased.values()} == {1}


@pytest.mark.req("PER-01")
async def test_a_scheduled_run_obeys_its_schedule_and_its_task_s_limit(database):
    """A limit of two lets no two runs overlap, and a run waits while other jobs fill the limit."""
    bank = Bank(database, limit=2)
    bank.jobs.periodic("sync", "@hourly", lambda at: bank.sync.event(f"run{at.hour}"))
    database.route(bank.jobs)
    bank.enqueue("a1 a2")
    bank.clock.advance(2 * 3600)
    [schedule] = parts_of(bank.jobs)[0].schedules
    async with await psycopg.AsyncConnection.connect(database.dsn, autocommit=True) as connection:
        while (stored := await schedule.declare(connection, "run")).seconds <= 0:
            await schedule.append(connection, stored, await schedule.build(stored, asyncio.to_thread))
    assert (bank.claim(), bank.claim()) == ("a1 a2", "")
    bank.finish("a1 a2")
    bank.enqueue("a3 a4")
    assert [name for _ in range(3) for name in bank.claim().split()] == ["run13", "a3"]
    bank.finish("run13")
    assert (bank.claim(), bank.claim()) == ("run14", "")


def fill(bank, number):
    """Enqueue so many jobs of one key."""
    with bank.database.connect() as connection:
        for start in range(0, number, 10_000):
            seapost.append_many(connection, [bank.sync.event("a")] * min(10_000, number - start))


def test_other_jobs_pass_a_burst_in_the_first_claim(database):
    """It blocks only a thousand."""
    bank = Bank(database, limit=1, per="account")
    fill(bank, 1_500)
    bank.enqueue("m1 b1")
    assert bank.claim(limit=4) == "a m1 b1"


@pytest.mark.parametrize("many", [3_000, pytest.param(100_000, marks=pytest.mark.scenario)])
def test_a_claim_reads_about_as_much_however_many_jobs_wait(database, many):
    """Both while the key is full, and for its next job."""
    bank = Bank(database, limit=1)
    stop_autovacuum(bank.kernel)
    pages = []
    for number in (100, many):
        fill(bank, number)
        while bank.is_due():
            bank.kernel.claim(QUEUE, lease=DAY)
        remove_dead_rows(bank.kernel, "delivery_ready", "delivery_lease", "limit_wait")
        counts = []
        for _ in range(3):  # the first calls also read the catalog
            full, _ = pages_of(bank.kernel, lambda kernel: kernel.claim(QUEUE, limit=8, lease=DAY))
            assert bank.kernel.rows("delete from seapost.delivery_lease returning 1") == [(1,)]
            counts.append((full, pages_of(bank.kernel, lambda kernel: kernel.claim(QUEUE, limit=8, lease=DAY))[0]))
        pages.append([*map(min, zip(*counts, strict=True))])
    print(pages)  # noqa: T201 - pytest shows it when the test fails
    assert all(more <= 1.5 * fewer for fewer, more in zip(*pages, strict=True))


class History:
    """Random actions on a bank. The oracle counts the jobs that it has been given, and has not ended itself."""

    def __init__(self, database):
        self.rng, self.limit, self.owed, self.may_run = random.Random(new_seed()), 2, set(), set()
        self.bank, self._numbers = Bank(database, limit=self.limit, per="account"), count()

    def enqueue(self):
        """A job of one of three accounts."""
        self.owed.add(name := f"{self.rng.choice('abc')}{next(self._numbers)}")
        due_at = self.rng.choice([None, self.bank.clock.now + timedelta(seconds=2)])
        self.bank.enqueue(name, priority=self.rng.choice([0, 0, 1]), not_before=due_at)

    def claim(self):
        """A killed job has counted all along, so only another one can exceed the limit."""
        self.bank.clock.advance(self.rng.random())
        for name in self.bank.claim(limit=self.rng.randint(1, 4), suspects=self.rng.random() < 1 / 3).split():
            if name not in self.may_run:
                self.may_run.add(name)
                assert Counter(one[0] for one in self.may_run)[name[0]] <= self.limit, (name, self.may_run)

    def deploy(self):
        """Another limit."""
        self.limit = self.rng.randint(1, 3)
        self.bank.deploy(limit=self.limit, per="account")

    def end(self):
        """The attempt of a running job. None is killed twice in a row."""
        if not self.bank.leased:
            return
        kernel, job = self.bank.kernel, self.bank.leased.pop(name := self.rng.choice(sorted(self.bank.leased)))
        ending = self.rng.choice(["success", "success", "retry", "kill"])
        if ending == "kill" and job.lost_count == 0:
            expire = "update seapost.delivery_lease set expires_at = %s where event_id = %s returning 1"
            kernel.rows(expire, self.bank.clock.now, job.fence.event_id)
            kernel.recover()
            return
        self.may_run.remove(name)
        if ending == "retry":
            kernel.retry(job, delay=timedelta(seconds=self.rng.choice([0, 3])))
        else:
            self.owed.remove(name)
            kernel.acknowledge(job)


@pytest.mark.req("TSK-29", "TSK-31")
def test_no_random_history_exceeds_a_limit_or_strands_a_job(database):
    """In the end, a worker claims only when its poll says that something is due."""
    history = History(database)
    for _ in range(120):
        history.rng.choice([history.enqueue] * 3 + [history.claim] * 4 + [history.end] * 4 + [history.deploy])()
    while history.owed:
        history.bank.clock.advance(5)
        assert history.bank.leased or history.bank.is_due(), history.owed
        history.claim()
        history.end()
    assert history.bank.kernel.defects() == []
