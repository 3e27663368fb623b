"""Every way to run a job, with its connection lost at each point. The oracle is the rows and a file of calls."""

from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from functools import partial
from inspect import isawaitable

import asyncpg
import psycopg
import pytest
from flask import Flask, g
from flask_sqlalchemy import SQLAlchemy
from sqlalchemy import text
from sqlalchemy.orm import scoped_session, sessionmaker

import seapost
from seapost import runtime
from seapost.adapters.sqlalchemy import SessionTransactions
from tests.django_tasks.test_celery_tasks import APP
from tests.django_tasks.test_task_logs import MIGRATE
from tests.kit.backends import backends
from tests.kit.drivers.django_drivers import connections
from tests.kit.drivers.inboxes import INBOXES
from tests.kit.drivers.sqlalchemy_drivers import engine_of
from tests.kit.drivers.urls import url_of
from tests.kit.eventually import eventually_async
from tests.kit.paused_job import TABLE, PausedJob, in_thread, run_in_django

pytestmark = pytest.mark.req("DLV-23", "DJG-02", "DJG-04")

BLOCKING = ["psycopg", "sqlalchemy", "flask", "django"]
LIBRARIES = [*BLOCKING, "psycopg-async", "asyncpg", "sqlalchemy-async-psycopg", "sqlalchemy-async-asyncpg"]
HANDLERS = [*(f"{one} handler" for one in LIBRARIES), "atomic task"]
EFFECTS = [*(f"{one} effect" for one in LIBRARIES), "plain task", "celery task"]

# What closes the connection, and for each point the number of calls and the committed rows.
AGAIN, COMPLETE, SWALLOWED = (2, [1, 2]), (1, [1, 2]), (1, [1])
OUTCOMES = {
    **{(row, "server"): {"before": AGAIN, "between": AGAIN, "after": COMPLETE} for row in HANDLERS},
    **{(row, "server"): {"before": COMPLETE, "between": SWALLOWED, "after": COMPLETE} for row in EFFECTS},
    **{(row, "timeout"): {"before": AGAIN, "between": AGAIN} for row in HANDLERS},
}
SETTINGS = """
INSTALLED_APPS.remove("examples.django_shop")
OPTIONS = {{"ATOMIC_QUEUES": {atomic}, "MAX_ATTEMPTS": 1000, "TIMEOUT_SECONDS": {seconds}}}
TASKS = {{"default": {{"BACKEND": "seapost.django.tasks.SeapostBackend", "OPTIONS": OPTIONS}}}}
SEAPOST = {{"SETTINGS": {{"destinations": {{"tasks-default": {quick}}}}}}}
CELERY_BROKER_URL = "seapost://"
"""
TASKS = """
from celery import shared_task
from django.db import connections
from django.tasks import task
from tests.kit.paused_job import PausedJob, run_in_django

@{decorator}
def work(point):
    run_in_django(PausedJob(".", point), connections["default"])
"""
QUICK = {"backoff_base_seconds": 0.2, "backoff_max_seconds": 0.2}
ENDED = "select from seapost.outbox_deliveries having every(status = 'acknowledged')"
FAILED = "select from seapost.outbox_deliveries where status <> 'acknowledged' and failure_count > 0"

until = partial(eventually_async, deadline_seconds=60)


class Due(seapost.Event, type="job.due@1"):
    """Where the job pauses."""

    point: str


async def done(result):
    """The result of a call in either style."""
    return await result if isawaitable(result) else result


def flask_transactions(dsn, stack):
    """As in the guide. A teardown function holds a connection after a handler's commit."""
    app, db = Flask(__name__), SQLAlchemy(engine_options={"pool_pre_ping": True})
    app.config["SQLALCHEMY_DATABASE_URI"] = url_of(dsn, "postgresql+psycopg")
    db.init_app(app)

    @app.teardown_request
    def linger(_error):
        if (job := g.get("job")) and job.point == "after" and job.count("handler"):
            db.session.execute(text("select 1"))
            in_thread(job.pause())

    @contextmanager
    def context():
        with app.app_context(), app.test_request_context():
            yield

    with app.app_context():
        stack.callback(db.engine.dispose)
    return SessionTransactions(db.session, context=context)


async def transactions_of(library, dsn, stack):
    """The inbox's adapter. Both blocking uses of SQLAlchemy have a scoped session, which Seapost closes."""
    if library == "flask":
        return flask_transactions(dsn, stack)
    if library == "sqlalchemy":
        stack.callback((engine := engine_of(dsn, prepared=True, pool_pre_ping=True)).dispose)
        return SessionTransactions(scoped_session(sessionmaker(engine)))
    return await INBOXES[library](dsn, prepared=True).open(stack) if library in INBOXES else None


async def effect_connection(library, dsn, transactions, stack):
    """What an effect opens for its first query."""
    if library in {"sqlalchemy", "flask"}:
        return transactions.sessions()
    if library.startswith("sqlalchemy"):
        await (session := transactions.sessions()).bind.dispose()  # in place of `pool_pre_ping`
        return await stack.enter_async_context(session)
    if library == "asyncpg":
        connection = await asyncpg.connect(url_of(dsn))
        stack.callback(connection.terminate)  # `close` could raise in the effect itself
        return connection
    kind = psycopg.Connection if library == "psycopg" else psycopg.AsyncConnection
    connection = await done(kind.connect(dsn, autocommit=True))
    stack.push_async_callback(lambda: done(connection.close()))
    return connection


async def perform(library, dsn, transactions, job, handed):
    """Run the job on the handler's connection, or as an effect that commits each write."""
    is_effect, is_session = handed is None, library == "flask" or library.startswith("sqlalchemy")

    async def sql(statement):
        nonlocal handed
        handed = handed or await effect_connection(library, dsn, transactions, stack)
        await done(handed.execute(text(statement) if is_session else statement))
        if is_effect and is_session and (statement.startswith("insert") or library not in BLOCKING):
            await done(handed.commit())

    if library == "django":
        run_in_django(job, connections[transactions.using])
        return
    if library == "flask":
        g.job = job
    async with AsyncExitStack() as stack:
        await job.run(sql)


@asynccontextmanager
async def inbox_worker(site, row, seconds):
    """Run a worker in this process, and yield the function that stores a job."""
    (library, kind), dsn = row.split(), site.database.dsn
    async with AsyncExitStack() as stack:
        transactions = await transactions_of(library, dsn, stack)

        async def awaiting(handed, event):
            await perform(library, dsn, transactions, PausedJob(site.folder, event.point), handed)

        def blocking(handed, event):
            in_thread(awaiting(handed, event))

        function = blocking if library in BLOCKING else awaiting
        inbox = seapost.Inbox("jobs", transactions=transactions, handler_timeout_seconds=seconds, max_attempts=1000)
        if kind == "effect":
            inbox.effect(Due, timeout_seconds=seconds)(partial(function, None))
        else:
            inbox.consumer(Due)(function)
        (application := seapost.Application("shop")).route(Due, inbox)
        await runtime.apply_routes_async(application, dsn)

        def store(point):
            with psycopg.connect(dsn) as connection:
                seapost.append(connection, Due(point=point))

        settings = runtime.load_settings({"database": {"dsn": dsn}, "destinations": {"jobs": QUICK}})
        async with runtime.Worker(inbox, settings=settings):
            yield store


@asynccontextmanager
async def task_worker(site, row, seconds):
    """The same for a Django project, whose worker is a process."""
    decorator, method = ("shared_task", "delay") if row == "celery task" else ("task", "enqueue")
    settings = SETTINGS.format(atomic=["default"] * (row == "atomic task"), seconds=seconds, quick=QUICK)
    site.write(settings, __init__=APP * (row == "celery task"), tasks=TASKS.format(decorator=decorator))
    site.manage("shell", "-c", MIGRATE)
    with site.worker():
        yield lambda point: site.manage("shell", "-c", f"from jobs.tasks import work; work.{method}({point!r})")


def rows(admin, job):
    """The job's committed writes."""
    return [n for (n,) in admin.execute("select n from public.written where point = %s order by n", [job.point])]


async def end_all_sessions(admin, job, store, row):
    """As a restart does. After a handler's commit, its delivery is not acknowledged yet."""
    is_committed = job.count("handler") and job.point == "after"
    with admin.transaction():
        if is_committed:
            admin.execute("lock table seapost.delivery_acknowledgement in share mode")
        store(job.point)
        if is_committed:
            await until(lambda: rows(admin, job), what="the commit")
        if not is_committed or row in {"flask handler", "django handler", "atomic task"}:  # these run code after it
            await until(lambda: job.count("paused"), what="the pause")
        for pid in backends(admin):
            admin.execute("select pg_terminate_backend(%s, 30000)", [pid])
    job.note("go")


async def time_out(admin, job, store, _row):
    """Seapost closes a handler's connection at the timeout."""
    store(job.point)
    await until(lambda: job.count("paused"), what="the pause")
    await until(lambda: admin.execute(FAILED).rowcount or rows(admin, job), what="the timeout")
    job.note("go")


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize(("row", "cause"), OUTCOMES)
async def test_what_is_recorded_is_what_happened(site, row, cause):
    """A handler's writes commit once. An effect that has returned is not repeated."""
    admin, expected, found = site.database.connect(autocommit=True), OUTCOMES[row, cause], {}
    admin.execute(TABLE)
    seconds, lose = (600, end_all_sessions) if cause == "server" else (2, time_out)
    async with (task_worker if row.endswith("task") else inbox_worker)(site, row, seconds) as store:
        for point in expected:
            job = PausedJob(site.folder, point)
            job.note("handler" if row in HANDLERS else "effect")
            try:
                await lose(admin, job, store, row)
            finally:
                job.note("go")
            await until(lambda: admin.execute(ENDED).rowcount, what=f"the acknowledgement at {point!r}")
            found[point] = job.count("called"), rows(admin, job)
    assert found == expected
