"""A function that returns with uncommitted SQLAlchemy writes is quarantined, and one that has lost nothing succeeds."""

import asyncio
import gc
import weakref
from contextlib import asynccontextmanager, suppress
from functools import partial
from operator import methodcaller
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from sqlalchemy import NullPool, Text, create_engine, insert, select, text, update
from sqlalchemy.exc import IntegrityError
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Session, mapped_column, scoped_session, sessionmaker

import seapost
from seapost.adapters.sqlalchemy import SessionTransactions
from seapost.testing import Drained, run_until_idle

pytestmark = pytest.mark.req("TSK-03")


class Base(DeclarativeBase):
    """Of the mapped class."""


class User(Base):
    """The table begins with `ada`."""

    __tablename__ = "user"
    name = mapped_column(Text, primary_key=True)
    language = mapped_column(Text)


class Asked(seapost.Event, type="job.asked@1"):
    """Names a program."""

    program: str


@pytest.fixture
def engine(sessions):
    """Of a database with one user."""
    return with_user(sessions.kw["bind"])


def with_user(engine):
    """Create the table."""
    with engine.begin() as connection:
        Base.metadata.create_all(connection)
        connection.execute(insert(User).values(name="ada"))
        connection.execute(text("create table log (n int)"))
    return engine


def sql(*statements):
    """A step that sends these statements."""
    return lambda session: [session.execute(text(one)) for one in statements]


def in_savepoint(step, end):
    """Takes the step in a savepoint."""
    return lambda session: (savepoint := session.begin_nested(), step(session), getattr(savepoint, end)())


def caught(step):
    """The function catches the step's duplicate."""

    def run(session):
        with suppress(IntegrityError):
            step(session)

    return run


def duplicate_in_savepoint(session):
    """Only the savepoint is lost."""
    with session.begin_nested():
        DUPLICATE(session)


def change(session):
    """Sets an attribute, and flushes nothing."""
    session.get(User, "ada").language = "de"


def give_up(_session):
    """The function catches this outside the session's block."""
    raise KeyError


def abort(session):
    """The name of the function that closes it is the only sign."""
    session.close()


def save_elsewhere(leave, save, session):
    """Changes an object, and commits it in another session."""
    (user := session.get(User, "ada")).language = "de"
    leave(session)
    with Session(session.get_bind()) as second, second.begin():
        save(second, user)


def commit_on_driver(session):
    """As after a COPY."""
    session.connection().connection.commit()


CLOSE = methodcaller("close")
WRITE, DUPLICATE = sql("update \"user\" set language = 'de'"), sql("insert into \"user\" values ('ada')")
LOSE = {
    "adds": [lambda session: session.add(User(name="bob"))],
    "flushes": [lambda session: session.add(User(name="bob")), Session.flush],
    "changes": [change],
    "deletes": [lambda session: session.delete(session.get(User, "ada"))],
    "updates": [lambda session: session.execute(update(User).values(language="de"))],
    "inserts many": [lambda session: session.execute(insert(User), [{"name": "bob"}, {"name": "cy"}])],
    "writes in a CTE": [sql('with gone as (delete from "user" returning name) select * from gone')],
    "truncates": [sql('truncate "user"')],
    "writes after its commit": [Session.commit, WRITE],
    "commits only a savepoint": [in_savepoint(WRITE, "commit")],
    "rolls back only a savepoint": [WRITE, in_savepoint(WRITE, "rollback")],
    "writes after the driver's commit": [WRITE, commit_on_driver, WRITE],
    "writes only another table afterwards": [change, CLOSE, sql("insert into log values (1)"), Session.commit],
    "forgets twice": [change, CLOSE, change],
    "catches an error of a savepoint": [WRITE, caught(duplicate_in_savepoint)],
}
KEEP = {
    "commits": [WRITE, Session.commit, lambda session: session.get(User, "ada")],
    "commits in SQL": [WRITE, sql("commit")],
    "commits on the driver": [WRITE, commit_on_driver],
    "reads after the driver's commit": [WRITE, commit_on_driver, sql('select count(*) from "user"')],
    "saves in a second session": [partial(save_elsewhere, CLOSE, Session.add)],
    "merges into a second session": [partial(save_elsewhere, CLOSE, Session.merge)],
    "merges what it has flushed": [partial(save_elsewhere, lambda one: (one.flush(), one.close()), Session.merge)],
    "merges while its session is open": [partial(save_elsewhere, lambda _session: None, Session.merge)],
    "repeats a trial run": [WRITE, CLOSE, WRITE, Session.commit],
    "selects into a temporary table": [sql("select 1 as n into temp copied", "insert into copied values (2)")],
    "aborts as zope.sqlalchemy does": [change, Session.flush, lambda session: session.add(User(name="bob")), abort],
    "reads": [sql("select name from \"user\" where name <> 'delete from' for update")],
    "explains": [sql('explain delete from "user"')],
    "changes no row": [
        sql('delete from "user" where false', "insert into \"user\" values ('ada') on conflict do nothing")
    ],
    "sets the same value": [lambda session: setattr(session.get(User, "ada"), "language", None)],
    "fills a temporary table": [sql("create temp table report (n int)", "insert into report values (1)")],
    "rolls back": [change, Session.flush, Session.rollback],
    "rolls back its savepoint": [in_savepoint(WRITE, "rollback")],
    "expunges": [change, Session.expunge_all],
    "meets a duplicate": [WRITE, caught(DUPLICATE)],
    "flushes a duplicate": [WRITE, lambda session: session.add(User(name="ada")), caught(Session.commit)],
    "gives up": [WRITE, lambda session: session.add(User(name="bob")), give_up],
    "is in autocommit": [
        lambda session: session.connection(execution_options={"isolation_level": "AUTOCOMMIT"}),
        WRITE,
    ],
}
PROGRAMS = LOSE | KEEP


def perform(session, program):
    """Take the program's steps."""
    for step in PROGRAMS[program]:
        step(session)


def quarantined(column):
    """The programs that have failed, each with its own line."""
    assert all(
        f"at {__file__}:" in one
        for one in column("select error_message from seapost.delivery_attempt_finish where outcome <> 1")
    )
    return sorted(
        column(
            "select convert_from(event_envelope, 'utf8')::json #>> '{payload,program}' from seapost.outbox_events"
            " join seapost.outbox_deliveries using (event_id) where status = 'quarantined'"
        )
    )


def run_all(database, inbox, programs):
    """One event for each program."""
    shop = seapost.Application("shop")
    shop.route(Asked, inbox)
    database.route(shop)
    with database.connect() as connection:
        for program in programs:
            seapost.append(connection, Asked(program=program))
    return run_until_idle(database, inbox)


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("kind", ["effect", "handler", "prepare", "asyncpg", "psycopg"])
def test_a_job_succeeds_only_if_it_has_lost_nothing(database, engine, column, kind):
    """The inbox has no adapter, and no program runs twice."""
    inbox, ran, turn = seapost.Inbox("jobs"), [], asyncio.Lock()
    later = create_async_engine(
        database.url(f"postgresql+{kind}" if kind == "asyncpg" else "postgresql+psycopg"), poolclass=NullPool
    )

    def work(event):
        ran.append(event.program)
        with suppress(KeyError), Session(engine) as session:
            perform(session, event.program)
        database.connect(autocommit=True).execute('update "user" set language = null').connection.close()

    async def work_async(event):
        ran.append(event.program)
        with suppress(KeyError):
            async with turn, AsyncSession(later) as session:
                database.connect(autocommit=True).execute('update "user" set language = null').connection.close()
                await session.run_sync(perform, event.program)

    if kind == "handler":
        inbox.consumer(Asked)(lambda _transaction, event: work(event))
    elif kind == "prepare":
        inbox.consumer(Asked, prepare=work, prepare_concurrency=1)(lambda _transaction, _event, _prepared: None)
    else:
        inbox.effect(Asked, concurrency=1)(work if kind == "effect" else work_async)
    inbox.transaction_per_event = True
    drained = run_all(database, inbox, PROGRAMS)
    assert quarantined(column) == sorted(LOSE)
    assert (drained, sorted(ran)) == (Drained(acknowledged=len(KEEP), quarantined=len(LOSE)), sorted(PROGRAMS))


def test_a_connection_without_a_session_counts_too(database, engine, column):
    """However it commits."""
    inbox = seapost.Inbox("jobs")

    @inbox.effect(Asked, concurrency=1)
    def _(event):
        with engine.begin() if event.program == "begin" else engine.connect() as connection:
            if event.program == "autocommit":
                connection.execution_options(isolation_level="AUTOCOMMIT")
            WRITE(connection)
            if event.program in {"commit", "rollback"}:
                getattr(connection, event.program)()

    assert run_all(database, inbox, ["forget", "begin", "autocommit", "commit", "rollback"]).acknowledged == 4
    assert quarantined(column) == ["forget"]


@pytest.mark.parametrize("driver", ["asyncpg", "psycopg"])
@pytest.mark.usefixtures("engine")
def test_an_asynchronous_connection_may_give_up_by_an_exception(database, column, driver):
    """Only a block that ends without one is certain to lose its write."""
    inbox = seapost.Inbox("jobs")
    later = create_async_engine(database.url(f"postgresql+{driver}"), poolclass=NullPool)

    @asynccontextmanager
    async def wrapped():
        async with later.connect() as connection:
            yield connection

    @asynccontextmanager
    async def closed_finally():
        connection = await later.connect()
        try:
            yield connection
        finally:
            await connection.close()

    @inbox.effect(Asked, concurrency=1)
    async def _(event):
        opening, _, end = event.program.partition(" ")
        with suppress(KeyError):
            async with {"block": later.connect, "wrapped": wrapped, "finally": closed_finally}[opening]() as connection:
                await connection.run_sync(WRITE)
                if end == "raises":
                    raise KeyError

    raising = ["block raises", "wrapped raises", "finally raises"]
    assert run_all(database, inbox, [*raising, "block", "wrapped"]).acknowledged == len(raising)
    assert quarantined(column) == ["block", "wrapped"]


def test_sqlite_may_be_scratch_space(database):
    """So no write to it is certainly lost."""
    inbox = seapost.Inbox("jobs")

    @inbox.effect(Asked, concurrency=1)
    def _(event):
        scratch = with_user(create_engine("sqlite://"))
        with Session(scratch) as session:
            perform(session, event.program)
        scratch.dispose()

    assert run_all(database, inbox, ["adds", "flushes", "changes", "updates"]) == Drained(acknowledged=4)


@pytest.mark.parametrize("is_closed", [True, False])
def test_a_handler_may_merge_an_object_into_the_session_that_it_gets(database, engine, sessions, column, is_closed):
    """The inbox flushes that session only after the handler has returned."""
    inbox = seapost.Inbox("jobs", transactions=SessionTransactions(sessions))

    @inbox.consumer(Asked)
    def _(session, _event):
        (user := own.get(User, "ada")).language = "de"
        if is_closed:
            own.close()
        session.merge(user)

    with Session(engine) as own:
        assert run_all(database, inbox, "a") == Drained(acknowledged=1)
    assert column('select language from "user"') == ["de"]


def test_a_session_that_no_job_closes_blames_the_job_that_wrote(database, engine):
    """The first call leaves its transaction open, and the last finds the changes of the second."""
    inbox, session, steps = seapost.Inbox("jobs"), Session(engine, autoflush=False), iter(["reads", "changes", "reads"])
    inbox.effect(Asked, concurrency=1)(lambda _event: perform(session, next(steps)))
    with session:
        assert run_all(database, inbox, "abc") == Drained(acknowledged=2, quarantined=1)


def test_a_forgotten_session_is_still_collected(database, engine):
    """Otherwise a long job would exhaust its pool."""
    inbox, alive = seapost.Inbox("jobs"), []

    @inbox.effect(Asked)
    def _(_event):
        (session := Session(engine)).scalar(select(1))
        session.commit()
        found = weakref.ref(session)
        del session
        gc.collect()
        alive.append(found())

    assert (run_all(database, inbox, "a"), alive) == (Drained(acknowledged=1), [None])


def test_a_background_task_may_commit_after_its_job(database, engine):
    """It is in the middle of its transaction when the job returns."""
    inbox, has_written, tasks = seapost.Inbox("jobs"), asyncio.Event(), []

    async def audit():
        with Session(engine) as session, session.begin():
            WRITE(session)
            has_written.set()
            await asyncio.Future()

    @inbox.effect(Asked)
    async def _(_event):
        tasks.append(asyncio.create_task(audit()))
        await has_written.wait()

    assert run_all(database, inbox, "a") == Drained(acknowledged=1)


@pytest.fixture
def rolled_back(database, engine):
    """A queue whose sessions have savepoints on the test's connection."""
    with engine.connect() as connection, connection.begin() as transaction:
        sessions = sessionmaker(connection, join_transaction_mode="create_savepoint")
        scoped = scoped_session(sessions)
        jobs = seapost.Queue(transactions=SessionTransactions(scoped))

        @jobs.task
        def sign(commits: bool, is_scoped: bool):
            with sessions() as reader:
                reader.get(User, "ada")
                with sessions() as own:
                    (session := scoped if is_scoped else own).add(User(name="bob"))
                    (session.commit if commits else session.flush)()

        @jobs.task
        def greet():
            scoped.add(User(name="cy"))
            scoped.commit()

        database.route(jobs)
        yield SimpleNamespace(connection=connection, scoped=scoped, jobs=jobs, sign=sign, greet=greet)
        scoped.remove()
        transaction.rollback()


@pytest.mark.parametrize("commits", [False, True])
def test_a_rolled_back_test_has_the_outcome_of_production(rolled_back, commits):
    """A commit only releases a savepoint there, even one within the savepoint of another session."""
    rolled_back.sign.enqueue(rolled_back.connection, commits, is_scoped=False)
    drained = run_until_idle(rolled_back.connection, rolled_back.jobs)
    assert drained == Drained(acknowledged=commits, quarantined=not commits)


@pytest.mark.parametrize("replaced", ["scoped", "class"])
def test_a_test_may_replace_commit_with_flush(rolled_back, replaced):
    """No write of its tasks is ever committed."""
    target = rolled_back.scoped if replaced == "scoped" else Session
    rolled_back.greet.enqueue(rolled_back.connection)
    rolled_back.sign.enqueue(rolled_back.connection, commits=True, is_scoped=False)
    with patch.object(target, "commit", target.flush):
        assert run_until_idle(rolled_back.scoped, rolled_back.jobs) == Drained(acknowledged=2)
    assert replaced == "class" or rolled_back.scoped.get(User, "cy")
