"""No task is lost or left unrun in silence."""

import inspect
import threading
from contextlib import nullcontext, suppress
from functools import wraps

import pytest
from flask import Flask
from flask_sqlalchemy import SQLAlchemy
from sqlalchemy import Column, MetaData, Table, Text, event
from sqlalchemy.ext.asyncio import AsyncSession
from sqlalchemy.orm import registry, scoped_session

import seapost
from seapost.adapters.sqlalchemy import SessionTransactions
from seapost.errors import InvalidSetting
from seapost.runtime import Operator, Worker
from seapost.testing import run_until_idle, run_until_idle_async
from tests.kit.clock import Clock
from tests.kit.drivers.sqlalchemy_drivers import async_engine_of
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("TSK-03")

ENDINGS = ("commit", "rollback", "forget")


def end(target, ending):
    """Returns an awaitable if the target is asynchronous."""
    return getattr(target, "in_transaction" if ending == "forget" else ending)()


def quarantined(column):
    """The arguments of the quarantined tasks."""
    return column(
        "select convert_from(event_envelope, 'utf8')::json #>> '{payload,kwargs,ending}' from seapost.outbox_events"
        " join seapost.outbox_deliveries using (event_id) where status = 'quarantined'"
    )


@pytest.mark.parametrize("kind", ["session", "savepoint", "core", "scoped", "flask", "atomic"])
def test_a_task_that_forgets_to_commit_another_is_quarantined(database, sessions, column, kind):
    """It is not repeated. A rollback is on purpose."""
    app, db, scoped = Flask(__name__), SQLAlchemy(), scoped_session(sessions)
    app.config.update(
        SQLALCHEMY_DATABASE_URI=database.url(), SQLALCHEMY_ENGINE_OPTIONS={"poolclass": type(sessions.kw["bind"].pool)}
    )
    db.init_app(app)
    adapters = {
        "scoped": SessionTransactions(scoped),
        "flask": SessionTransactions(db.session, context=app.app_context),
    }
    jobs, ran, mails = seapost.Queue(transactions=adapters.get(kind)), [], []
    mail = jobs.task(name="mail")(lambda ending: mails.extend([ending]))

    def export(ending: str):
        ran.append(ending)
        if kind in adapters:
            mail.enqueue(shared := adapters[kind].sessions, ending)
            end(shared(), ending)
            return
        with sessions.kw["bind"].connect() if kind == "core" else sessions() as target:
            with target.begin_nested() if kind == "savepoint" else nullcontext():
                mail.enqueue(target, ending)
            end(target, ending)

    task = (
        jobs.task(atomic=True, name="export")(lambda _, ending: export(ending))
        if kind == "atomic"
        else jobs.task(export)
    )
    database.route(jobs)
    with sessions.begin() as session:
        for ending in ENDINGS:
            task.enqueue(session, ending)
    run_until_idle(database, jobs)
    assert (sorted(ran), mails, quarantined(column)) == (sorted(ENDINGS), ["commit"], ["forget"])


@pytest.mark.parametrize("is_core", [False, True])
async def test_so_is_an_asynchronous_one(database, column, is_core):
    """Its session closes in another asyncio task."""
    engine, jobs, mails = async_engine_of(database.dsn, "asyncpg", prepared=True), seapost.Queue(), []
    mail = jobs.task(name="mail")(lambda ending: mails.extend([ending]))

    @jobs.task
    async def export(ending: str):
        async with engine.connect() if is_core else AsyncSession(engine) as target:
            await mail.enqueue_async(target, ending)
            if ending != "forget":
                await end(target, ending)

    database.route(jobs)
    with database.connect() as connection:
        for ending in ENDINGS:
            export.enqueue(connection, ending)
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(
            lambda: (
                column("select count(*) from seapost.outbox_deliveries where status in ('pending', 'leased')") == [0]
            )
        )
    await engine.dispose()
    assert (mails, quarantined(column)) == (["commit"], ["forget"])


def test_an_uncommitted_enqueue_warns_with_its_line(database, sessions, caplog):
    """On a Session and on a Connection, but neither after a rollback or an exception, nor in an atomic task."""
    jobs, lines = seapost.Queue(transactions=SessionTransactions(sessions)), []
    mail = jobs.task(name="mail")(lambda: None)
    chain = jobs.task(name="chain", atomic=True)(lambda session: mail.enqueue(session.connection()))
    database.route(jobs)
    for opened in sessions, sessions.kw["bind"].connect:
        for ending in ENDINGS:
            with opened() as target:
                chain.enqueue(target)
                target.commit()
            with opened() as target:
                _, line = mail.enqueue(target), inspect.currentframe().f_lineno
                end(target, ending)
        lines.append(f"{__file__}:{line}")
        with suppress(KeyError), opened() as target:
            mail.enqueue(target)
            raise KeyError
    assert run_until_idle(database, jobs).acknowledged == 14
    assert [one.seapost["appended_at"] for one in caplog.records if "not_committed" in one.getMessage()] == lines


async def test_a_worker_without_tasks_refuses_to_start(database):
    """It would look healthy."""
    with pytest.raises(InvalidSetting, match="queue-default has no tasks"):
        async with Worker(seapost.Queue(), dsn=database.dsn):
            pass


def with_tasks(*names):
    """A queue of which these tasks are imported. `clean` has a schedule."""
    jobs = seapost.Queue()
    for name in names:
        jobs.task(name=name, cron="@hourly" if name == "clean" else None)(lambda: None)
    return jobs


async def test_status_names_a_schedule_that_no_worker_has_imported(database):
    """A migration that imports no task at all keeps the schedule, and one that imports the others drops it."""
    database.route(with_tasks("mail", "clean"))
    database.route(with_tasks())
    async with Worker(with_tasks("mail"), dsn=database.dsn):
        [schedule] = (await Operator(database.dsn).status()).schedules
    assert (schedule.name, schedule.is_removed) == ("clean", False)
    assert "Import the module of its task" in schedule.advice
    database.route(with_tasks("mail"))
    assert not (await Operator(database.dsn).status()).schedules


async def test_a_cron_task_does_not_run_beside_itself(database):
    """The second tick waits, while a later task passes it."""
    clock, jobs, log = Clock(database.connect(autocommit=True)), seapost.Queue(), []
    release = threading.Event()
    mark = jobs.task(name="mark")(lambda: log.append("mark"))

    @jobs.task(cron="* * * * *")
    def backup():
        log.append("start")
        release.wait(60)
        log.append("end")

    database.route(jobs)
    clock.advance(61)
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: log)
        with database.connect() as connection:
            assert connection.execute("select period from seapost.schedule_tick").fetchall() == [(None,)]
        await run_until_idle_async(database, jobs, advance="tick")
        with database.connect() as connection:
            mark.enqueue(connection)
        await eventually_async(lambda: "mark" in log)
        release.set()
        await eventually_async(lambda: len(log) == 5)
    assert log == ["start", "mark", "end", "start", "end"]


@pytest.mark.parametrize(("is_fixed", "retired"), [(True, 1), (False, 0)])
def test_a_tick_replaces_a_failed_one_only_if_it_has_the_same_arguments(database, column, is_fixed, retired):
    """Otherwise a day's report would vanish."""
    jobs = seapost.Queue()

    @jobs.task
    def report(day: int):
        raise ConnectionError(day)

    jobs.periodic(
        "report", "* * * * *", report.event(0) if is_fixed else lambda at: report.event(at.minute), missed="latest"
    )
    database.route(jobs)
    for _ in range(2):
        run_until_idle(database, jobs, advance="tick", attempts_max=1)
    assert column("select count(*) from seapost.outbox_deliveries where status = 'retired'") == [retired]


def test_a_coroutine_behind_a_plain_decorator_is_quarantined_with_the_reason(database, capsys):
    """Retries would never run it."""
    jobs = seapost.Queue()

    async def send():
        raise AssertionError

    task = jobs.task(wraps(send)(lambda: send()))  # noqa: PLW0108 - the decorator's wrapper
    database.route(jobs)
    with database.connect() as connection:
        task.enqueue(connection)
    drained = run_until_idle(database, jobs)
    assert (drained.quarantined, drained.retried) == (1, 0)
    assert "decorators must be `async def`" in capsys.readouterr().err


def test_enqueue_leaves_new_rows_for_a_listener_of_the_commit(database, sessions, column):
    """A search index is often kept by reading `session.new` in `before_commit`."""
    jobs, seen = seapost.Queue(), []
    task, note = jobs.task(name="index")(lambda: None), type("Note", (), {})
    mapped = Table("note", MetaData(), Column("text", Text, primary_key=True))
    registry().map_imperatively(note, mapped)
    database.route(jobs)
    with sessions.begin() as session:
        event.listen(session, "before_commit", lambda _: seen.extend(one.text for one in session.new))
        session.add(note(text="post"))
        task.enqueue(session)
    assert seen == column("select text from note") == ["post"]
    assert run_until_idle(database, jobs).acknowledged == 1
