"""The steps of a resumable task commit once with every driver, and no mistake in them reads as a success."""

import asyncio
import sys
import threading
from collections import Counter
from contextlib import AsyncExitStack, suppress
from datetime import date

import asyncpg
import psycopg
import pytest
from sqlalchemy import NullPool, text
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import scoped_session

import seapost
from seapost.errors import InvalidSetting
from seapost.testing import run_until_idle
from tests.kit import commands

pytestmark = pytest.mark.req("TSK-10")

NOTES = "select text::int from note order by 1"
DISCONNECT = "select pg_terminate_backend(pg_backend_pid())"


def execute(session, statement):
    """With any driver."""
    is_driver = hasattr(session, "pgconn") or isinstance(session, asyncpg.Connection)
    return session.execute(statement if is_driver else text(statement))


def note(session, number):
    """Write a row."""
    return execute(session, f"insert into note values ({number})")  # noqa: S608


def results(database, jobs, task, *calls):
    """Enqueue a call for each argument, and run them."""
    database.route(jobs)
    connection = database.connect(autocommit=True)
    with connection.transaction():
        ids = [task.enqueue(connection, one) for one in calls]
    run_until_idle(database, jobs)
    return [task.result(connection, one) for one in ids]


class Trouble:
    """Item 1 is bad, item 3 loses its connection once, and item 4 fails its task once."""

    def __init__(self):
        self.tries, self.skipped = Counter(), []

    def statement(self, item):
        """What the item's step sends after its write."""
        self.tries[item] += 1
        if item == 4 and self.tries[item] == 1:
            raise seapost.Retry
        return "select 1 / 0" if item == 1 else DISCONNECT if (item, self.tries[item]) == (3, 1) else "select"

    def caught(self, item, error):
        """As a task that skips bad items."""
        if isinstance(error, seapost.Retry):
            raise error
        self.skipped.append(item)

    def check(self, found, column):
        """Only the steps that failed were repeated."""
        assert (found.state, found.progress, column(NOTES)) == ("succeeded", 6, [0, 2, 3, 4, 5])
        assert (self.skipped, self.tries) == ([1], Counter([0, 1, 2, 3, 3, 4, 4, 5]))


@pytest.mark.parametrize("driver", ["session", "scoped", "connection", "psycopg", "autocommit"])
def test_a_retry_resumes_at_the_step_that_failed(database, sessions, column, driver):
    """A task may catch the error of an item, but not the loss of its connection."""
    jobs, trouble = seapost.Queue(), Trouble()
    opened = {
        "session": sessions,
        "scoped": lambda: scoped_session(sessions),
        "connection": sessions.kw["bind"].connect,
        "psycopg": lambda: psycopg.connect(database.dsn),
        "autocommit": lambda: psycopg.connect(database.dsn, autocommit=True),
    }[driver]

    @jobs.task(resumable=True)
    def load(items: int):
        session = opened()
        try:
            for item in range(jobs.resume(session, 0), items):
                try:
                    with jobs.step(session, item + 1):
                        note(session, item)
                        execute(session, trouble.statement(item))
                except Exception as error:  # noqa: BLE001
                    trouble.caught(item, error)
        finally:
            session.close()

    trouble.check(*results(database, jobs, load, 6), column)


@pytest.mark.usefixtures("sessions")
@pytest.mark.parametrize("driver", ["session", "connection", "psycopg", "asyncpg"])
def test_a_coroutine_resumes_too(database, column, driver):
    """`resume` leaves no transaction open."""
    jobs, trouble = seapost.Queue(), Trouble()

    async def opened():
        if driver == "psycopg":
            return await psycopg.AsyncConnection.connect(database.dsn)
        if driver == "asyncpg":
            return await asyncpg.connect(database.url().replace("+psycopg", ""))
        engine = create_async_engine(database.url().replace("psycopg", "asyncpg"), poolclass=NullPool)
        return AsyncSession(engine) if driver == "session" else await engine.connect()

    @jobs.task(resumable=True)
    async def load(items: int):
        async with AsyncExitStack() as stack:
            stack.push_async_callback((session := await opened()).close)
            start = await jobs.resume_async(session, 0)
            assert not column("select 1 from pg_stat_activity where query ~ 'task_resume' and state ~ '^idle in'")
            for item in range(start, items):
                try:
                    async with jobs.step_async(session, item + 1):
                        await note(session, item)
                        await execute(session, trouble.statement(item))
                except Exception as error:  # noqa: BLE001
                    trouble.caught(item, error)

    trouble.check(*results(database, jobs, load, 6), column)


def test_no_mistake_reads_as_a_success(database, sessions, column):
    """The task catches every exception. Each call fails in its first attempt, and its reason names the rule."""
    jobs, plain = seapost.Queue(), database.connect()

    def inside(session, action, place=1):
        with jobs.step(session, place):
            note(session, 1)
            action()

    def within(block, session):
        with block:
            inside(session, bool)

    def swallowed(session):
        with suppress(Exception):
            execute(session, "select 1 / 0")

    def discarded():
        raise psycopg.Rollback

    def second_in_begin(_):
        with sessions.begin() as session:
            with jobs.step(session, 1):
                pass
            inside(session, bool)

    def autocommit(_):
        with sessions.kw["bind"].execution_options(isolation_level="AUTOCOMMIT").connect() as connection:
            inside(connection, bool)

    def changed(session):
        inside(session, lambda: place.append((1, 2)), place := [])

    mistakes = [
        ("only flush", lambda s: inside(s, s.commit)),
        ("only flush", lambda s: inside(s, lambda: s.connection().commit())),
        ("only flush", lambda _: inside(plain, plain.commit)),
        ("only flush", lambda _: inside(plain, plain.rollback)),
        ("undone", lambda s: inside(s, s.rollback)),
        ("undone", lambda s: inside(s, s.close)),
        ("undone", lambda s: inside(s, lambda: swallowed(s))),
        ("undone", lambda _: inside(plain, lambda: swallowed(plain))),
        ("undone", lambda _: inside(plain, discarded)),
        ("its own", lambda s: within(s.begin_nested(), s)),
        ("its own", lambda _: within(plain.transaction(), plain)),
        ("one at a time", lambda s: inside(s, lambda: inside(plain, bool))),
        ("AUTOCOMMIT", autocommit),
        ("only once", lambda s: jobs.resume(s, 0)),
        ("`with`", lambda s: jobs.step(s, 1)),
        ("None", lambda s: inside(s, bool, None)),
        ("plain JSON", lambda s: inside(s, bool, date(2030, 1, 1))),
        ("plain JSON", lambda s: inside(s, bool, {1: 2})),
        ("plain JSON", lambda s: inside(s, bool, float("nan"))),
        ("plain JSON", changed),
        ("64 KiB", lambda s: inside(s, bool, "x" * 65_536)),
        ("has caught", second_in_begin),  # the test's stop after its first step
    ]

    @jobs.task(resumable=True)
    def careless(number: int):
        with lock, sessions() as session:
            jobs.resume(session, 0)
            with suppress(BaseException):
                mistakes[number][1](session)

    lock = threading.Lock()  # for the one plain connection
    found = results(database, jobs, careless, *range(len(mistakes)))
    for (words, _), one in zip(mistakes, found, strict=True):
        assert (one.state, words in one.error) == ("failed", True), (words, one)
    assert (column(NOTES), column("select max(attempt_count) from seapost.outbox_deliveries")) == ([], [1])


@pytest.mark.parametrize("commits", [False, True])
def test_a_stop_loses_no_write_of_another_session(database, sessions, column, commits):
    """A task that would commit it only at its end fails at its first step."""
    jobs = seapost.Queue()

    @jobs.task(resumable=True)
    def load(items: int):
        with sessions() as session, sessions() as other:
            for item in range(jobs.resume(session, 0), items):
                with jobs.step(session, item + 1):
                    note(other, item)
                    other.commit() if commits else other.flush()
            other.commit()

    [found] = results(database, jobs, load, 3)
    assert (found.error, column(NOTES)) == ((None, [0, 1, 2]) if commits else ("NotCommitted", []))


def test_savepoints_and_earlier_writes_belong_to_a_step(database, sessions, column):
    """A direct call commits its steps and stores no place, also inside another task's step."""
    jobs = seapost.Queue()

    @jobs.task(resumable=True)
    def load(first: int):
        with sessions() as session:
            for item in range(jobs.resume(session, first), first + 2):
                note(session, item)
                with jobs.step(session, item + 1):
                    with suppress(Exception), session.begin_nested():
                        note(session, "1 / 0")
                    with session.begin_nested():
                        note(session, item)
                    if item == 1:
                        load(10)

    load(20)
    assert results(database, jobs, load, 0)[0].progress == 2
    assert (column(NOTES), column("select steps from seapost.task_place")) == (sorted([0, 1, 10, 11, 20, 21] * 2), [2])


@pytest.mark.parametrize("is_rolled_back", [False, True])
def test_a_test_notices_a_counter_outside_the_place(database, sessions, is_rolled_back):
    """It resumes the call at most nine times, within one attempt. A database error leaves the finished steps."""
    jobs, starts = seapost.Queue(), []

    @jobs.task(resumable=True, keep_result=True, max_attempts=1)
    def count(items: list[int]) -> list[int]:
        local = 0
        with sessions() as session:
            starts.append(done := jobs.resume(session, 0))
            del items[:done]
            for item in items:
                local, done = local + 1, done + 1
                with jobs.step(session, done):
                    note(session, f"1 / {item}")
        return [local, done]

    database.route(jobs)
    with sessions.kw["bind"].connect() as connection:
        if is_rolled_back:
            connection.begin()
            sessions.configure(bind=connection, join_transaction_mode="create_savepoint")
        with sessions() as session:
            for items, state, progress in (([1] * 15, "succeeded", 15), ([1, 1, 0], "failed", 2)):
                call = count.enqueue(session, items)
                session.commit()
                assert run_until_idle(session if is_rolled_back else database, jobs).retried == 0
                found = count.result(session, call)
                assert (found.state, found.progress) == (state, progress)
                assert state == "failed" or (found.value, starts) == ([5, 15], [0, 1, *range(3, 11)])
            assert session.scalar(text("select count(*) from note")) == 17


def test_a_step_of_a_stale_attempt_rolls_back(database, sessions, column):
    """Another attempt commits the second step while this one is inside it."""
    jobs, other = seapost.Queue(), database.connect(autocommit=True)

    @jobs.task(resumable=True)
    def load(items: int):
        with sessions() as session:
            for item in range(jobs.resume(session, 0), items):
                with jobs.step(session, item + 1):
                    note(session, item)
                    if item == 1 and jobs.received().attempt_number == 1:
                        note(other, item)
                        other.execute("update seapost.task_place set steps = 2, place = '2'")

    assert results(database, jobs, load, 4)[0].state == "succeeded"
    assert column(NOTES) == [0, 1, 2, 3]


@pytest.mark.parametrize("is_async", [False, True])
def test_a_failed_task_leaves_alone_the_connection_that_it_has_returned(database, is_async):
    """A pool lends that very object to other code, whose transaction a further statement could commit."""
    jobs, returned, last = seapost.Queue(), [], "select query from pg_stat_activity where pid = %s"

    def load(_: int):
        returned.append(connection := database.connect(autocommit=True))
        jobs.resume(connection, 0)
        connection.execute("select 'returned'")
        raise seapost.Reject

    async def load_async(_: int):
        returned.append(connection := await psycopg.AsyncConnection.connect(database.dsn, autocommit=True))
        await jobs.resume_async(connection, 0)
        await connection.execute("select 'returned'")
        raise seapost.Reject

    [found] = results(database, jobs, jobs.task(resumable=True)(load_async if is_async else load), 1)
    query = database.connect().execute(last, [returned[0].info.backend_pid]).fetchone()
    returned[0].pgconn.finish()
    assert (found.state, query) == ("failed", ("select 'returned'",))


def test_options_and_sessions_that_do_not_fit_are_refused(database):
    """Each message names the remedy."""
    jobs, connection = seapost.Queue(), database.connect()
    with pytest.raises(InvalidSetting, match="resumable: one is atomic"):
        jobs.task(name="one", atomic=True, resumable=True)(lambda _session: None)
    with pytest.raises(InvalidSetting, match=r"Give it process=True.*or resumable=True"):
        jobs.task(name="one", timeout_seconds=1)(lambda: None)
    with pytest.raises(InvalidSetting, match="need a task with resumable=True"):
        jobs.resume(connection, 0)
    with pytest.raises(InvalidSetting, match=r"To call queue\.step, pass your session"):
        jobs.task(name="one", resumable=True)(lambda: jobs.step(1, 1))()
    with pytest.raises(InvalidSetting, match=r"call queue\.resume\("):
        jobs.task(name="two", resumable=True)(lambda: asyncio.run(jobs.resume_async(connection, 0)))()


def test_other_tasks_load_no_code_of_steps(database, tmp_path):
    """Nor does their first attempt ask for a place: it runs although their table is missing."""
    database.connect(autocommit=True).execute("alter table seapost.task_place rename to gone")
    program = f"""
import asyncio, sys, psycopg, seapost
from seapost.runtime import Worker
jobs, ran = seapost.Queue(), asyncio.Event()
@jobs.task
async def plain(): ran.set()
async def main():
    with psycopg.connect({database.dsn!r}) as connection:
        plain.enqueue(connection)
    async with Worker(jobs, dsn={database.dsn!r}):
        await asyncio.wait_for(ran.wait(), 30)
asyncio.run(main())
print([one for one in sys.modules if one.startswith("seapost.tasks.step")])
"""
    database.route(seapost.Queue())
    assert commands.finished(sys.executable, ["-c", program], folder=tmp_path, env=None).stdout.endswith("[]\n")
