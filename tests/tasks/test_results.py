"""`task.result` gives a call's state, an error that a page may show, and the value that the task has kept."""

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID, uuid4

import asyncpg
import pytest
import sqlalchemy as sa
from pydantic import BaseModel
from sqlalchemy.ext.asyncio import AsyncSession, async_scoped_session, async_sessionmaker
from sqlalchemy.orm import scoped_session

import seapost
from seapost.adapters.sqlalchemy import AsyncSessionTransactions, SessionTransactions
from seapost.errors import InvalidSetting
from seapost.runtime import Worker
from seapost.testing import run_until_idle, run_until_idle_async
from tests.db.retention.test_deletion import run_pass
from tests.kit.clock import Clock
from tests.kit.drivers.sqlalchemy_drivers import async_engine_of
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("TSK-08")

WITH_RECEIPTS = """select bool_and(r.xmin = i.xmin) from seapost.task_result as r
join seapost.inbox_receipt as i using (event_id)"""


class Report(BaseModel):
    """A return value."""

    at: datetime
    total: Decimal
    note: str = ""


def returning(jobs, name, annotation, value, **options):
    """A task with this return type, which returns `value`."""

    def function():
        return value

    function.__annotations__["return"] = annotation
    return jobs.task(name=name, keep_result=True, **options)(function)


def test_a_result_follows_its_call(database):
    """As the session sees it. Any other ID gives None."""
    jobs, observer, seen = seapost.Queue(), database.connect(autocommit=True), []

    @jobs.task(keep_result=True)
    def export(rows: int) -> list[int]:
        seen.append(export.result(observer, jobs.received().event_id).state)
        if len(seen) == 1:
            raise seapost.Retry("See /srv/app.log", after_seconds=60)
        return list(range(rows))

    other = jobs.task(name="other")(lambda: 1)
    database.route(jobs)
    with database.connect() as connection:
        job, cancelled, unkept = export.enqueue(connection, 2), export.enqueue(connection, 0), other.enqueue(connection)
        seapost.cancel(connection, cancelled)
        assert (export.result(connection, job).state, export.result(observer, job)) == ("waiting", None)
    run_until_idle(database, jobs)
    waiting = export.result(observer, str(job))
    assert repr(waiting) == "TaskResult(state='waiting', error='Retry')"
    with pytest.raises(ValueError, match="has no value: its state is waiting"):
        _ = waiting.value
    run_until_idle(database, jobs, advance=timedelta(minutes=3))
    found = export.result(observer, job)
    assert (seen, found.state, found.error, found.value) == (["running"] * 2, "succeeded", None, [0, 1])
    assert export.result(observer, cancelled).state == "cancelled"
    assert [export.result(observer, one) for one in (unkept, uuid4(), "", "' or 1=1", "\x00", None)] == [None] * 6
    with pytest.raises(ValueError, match=r"its value was not kept\. The task needs keep_result=True"):
        _ = other.result(observer, unkept).value
    assert observer.execute("select count(*) from seapost.task_result").fetchone() == (1,)


def test_a_value_is_what_a_direct_call_returns(database):
    """Or else the call fails at once, and its error says why."""
    jobs, now = seapost.Queue(), datetime.now(UTC)
    kept = [
        (None, None),
        (int, 2**53 - 1),
        (float, 1.0),
        (float, 1),
        (UUID, uuid4()),
        (str, "ü\U0001f600" * 1_000),
        (Any, {"b": [1.0, None], "a": True}),
        (Report | None, Report(at=now, total=Decimal("1.10"))),
        (tuple[int, str], (1, "a")),
        (str, "x" * 1_000_000),
    ]
    refused = [
        (list[dict], [{"at": now}], "`value.0.at` does not fit the return type of"),
        (int, "secret", "`value` does not fit the return type of"),
        (Any, object(), "cannot be kept"),
        (str, "x" * 2**21, "the limit is 1,048,576"),
    ]
    tasks = [returning(jobs, f"task_{number}", *case[:2]) for number, case in enumerate(kept + refused)]
    database.route(jobs)
    connection = database.connect()
    ids = [task.enqueue(connection) for task in tasks]
    drained = run_until_idle(connection, jobs)
    results = [task.result(connection, one) for task, one in zip(tasks, ids, strict=True)]
    assert [one.value for one in results[: len(kept)]] == [value for _, value in kept]
    assert results[7].value.model_fields_set == {"at", "total"}
    for found, (*_, problem) in zip(results[len(kept) :], refused, strict=True):
        assert (found.state, problem in found.error, "secret" in found.error) == ("failed", True, False), found
    assert (drained.retried, drained.quarantined) == (0, len(refused))


async def test_the_logger_of_the_tasks_module_says_why_a_value_was_not_kept(database, caplog):
    """Seapost's own records withhold the reason."""
    task = returning(jobs := seapost.Queue(), "export", str, None)
    database.route(jobs)
    with database.connect() as connection:
        task.enqueue(connection)
    async with Worker(jobs, dsn=database.dsn):
        [record] = await eventually_async(lambda: [one for one in caplog.records if one.name == __name__])
    assert (record.levelname, "does not fit the return type of export" in str(record.exc_info[1])) == ("ERROR", True)


def test_a_value_that_no_longer_fits_is_an_error_only_when_read(database):
    """A deployment has changed the return type."""
    old = returning(jobs := seapost.Queue(), "count", int, 1)
    database.route(jobs)
    job = old.enqueue(connection := database.connect())
    run_until_idle(connection, jobs)
    found = returning(seapost.Queue(), "count", Report, None).result(connection, job)
    with pytest.raises(ValueError, match="does not fit the return type of count"):
        _ = found.value
    with pytest.raises(InvalidSetting, match="keep_result: the return type of row must be"):
        returning(jobs, "row", dataclass(type("Row", (), {})), None)


@pytest.mark.parametrize("kind", ["psycopg", "session", "async session", "asyncpg session"])
async def test_every_kind_of_task_writes_its_value_with_its_receipt(database, sessions, column, kind):
    """Also one that has switched to a role without rights."""
    engine = async_engine_of(database.dsn, "asyncpg" if "asyncpg" in kind else "psycopg", prepared=True)
    adapter = (
        SessionTransactions(sessions) if kind == "session" else AsyncSessionTransactions(async_sessionmaker(engine))
    )
    jobs, switch = seapost.Queue(transactions=None if kind == "psycopg" else adapter), "set local role pg_monitor"
    statement = switch if kind == "psycopg" else sa.text(switch)

    def plain(switches: bool) -> str:
        return f"kept {switches}"

    async def awaited(switches: bool) -> str:
        return plain(switches)

    def atomic(session, switches: bool) -> str:
        if switches:
            session.execute(statement)
        return plain(switches)

    async def atomic_awaited(session, switches: bool) -> str:
        if switches:
            await session.execute(statement)
        return plain(switches)

    atomics = {"psycopg": [atomic, atomic_awaited], "session": [atomic]}.get(kind, [atomic_awaited])
    tasks = [jobs.task(keep_result=True, atomic=one in atomics)(one) for one in (plain, awaited, *atomics)]
    database.route(jobs)
    with database.connect() as connection:
        calls = [(task, task.enqueue(connection, one)) for task in tasks for one in (False, True)]
    await run_until_idle_async(database, jobs)
    await engine.dispose()
    with sessions() as session:
        assert [task.result(session, one).value for task, one in calls] == ["kept False", "kept True"] * len(tasks)
    assert column(WITH_RECEIPTS) == [True]


async def test_every_session_takes_keys_and_reads_results(database, sessions):
    """A result needs no transaction."""
    export = returning(jobs := seapost.Queue(), "export", int, 7)
    database.route(jobs)
    with sessions.begin() as session:
        done = export.enqueue(session)
    await run_until_idle_async(database, jobs)
    with sessions.begin() as session:
        job = export.using(unique=1).enqueue(session)
    with sessions() as session, session.bind.connect() as core, database.connect() as plain:
        for target in session, scoped_session(sessions), core, plain:
            with pytest.raises(seapost.AlreadyEnqueued) as raised:
                export.using(unique=1).enqueue(target)
            assert (raised.value.event_id, export.result(target, done).value) == (job, 7)
            target.rollback()
        assert export.result(core.execution_options(isolation_level="AUTOCOMMIT"), done).value == 7
        with pytest.raises(InvalidSetting, match=r"call export\.result\("):
            await export.result_async(plain, done)
    with pytest.raises(InvalidSetting, match="To read a result of export, pass your session"):
        export.result(sessions, done)
    engine, raw = (
        async_engine_of(database.dsn, "asyncpg", prepared=True),
        await asyncpg.connect(database.url().replace("+psycopg", "")),
    )
    async with AsyncSession(engine) as session, engine.connect() as core:
        scoped = async_scoped_session(async_sessionmaker(engine), lambda: 1)
        for target in session, scoped, core, await database.connect_async(), raw:
            with pytest.raises(seapost.AlreadyEnqueued) as raised:
                await export.using(unique=1).enqueue_async(target)
            assert (raised.value.event_id, (await export.result_async(target, done)).value) == (job, 7)
            assert await export.result_async(target, "unknown") is None
            await (target.close() if target is raw else target.rollback())
    await engine.dispose()


def test_an_error_has_no_path_sql_or_message(database, sessions):
    """Although a test stores all three for operators."""
    jobs = seapost.Queue(max_attempts=1)

    @jobs.task
    def export(how: str):
        with sessions() as session:
            if how == "sql":
                session.execute(sa.text("select salary from staff"))
            if how == "forgets":
                export.enqueue(session, "sql")
                return
        raise {"bare": seapost.Reject(), "coded": seapost.Reject("No rows.", code="schema_invalid")}[how]

    database.route(jobs)
    with sessions.begin() as session:
        ids = [export.enqueue(session, how) for how in ("sql", "secret", "bare", "coded", "forgets")]
    run_until_idle(database, jobs)
    with sessions() as session:
        assert [export.result(session, one).error for one in ids] == [
            "ProgrammingError",
            "KeyError",
            "Reject",
            "No rows.",
            "NotCommitted",
        ]


def test_retention_deletes_values_and_keys_with_their_calls(database, column):
    """The call is then unknown."""
    export = returning(jobs := seapost.Queue(), "export", int, 7)
    database.route(jobs)
    with database.connect() as connection:
        job = export.using(unique=1).enqueue(connection)
    run_until_idle(database, jobs)
    counts = "select count(*) from seapost.task_result union all select count(*) from seapost.named_event"
    assert column(counts) == [1, 1]
    Clock(connection := database.connect(autocommit=True)).set(datetime.now(UTC) + timedelta(days=10))
    run_pass(database)
    assert (column(counts), export.result(connection, job)) == ([0, 0], None)
