"""A job may start processes, which share neither the worker's signal handlers nor its connections."""

import signal
import sys
from pathlib import Path

import pytest

from tests.kit.commands import Running
from tests.kit.eventually import eventually_row

pytestmark = pytest.mark.req("DLV-25")

APP = """
import asyncio, multiprocessing, os, signal, subprocess, time
from concurrent.futures import ProcessPoolExecutor
import seapost
from seapost import runtime

class Report(seapost.Event, type="report@1"):
    pass

fork, PID = multiprocessing.get_context("fork"), "select pg_backend_pid()"
{job}

async def embedded(worker):
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, (stop := asyncio.Event()).set)
    async with worker:
        await stop.wait()

if __name__ == "__main__":
    (shop := seapost.Application("shop")).route(Report, jobs)
    runtime.apply_routes(shop)
    with runtime.connect() as appending:
        seapost.append(appending, Report())
    worker = runtime.Worker(shop, jobs)
    {run}
"""
POOL = """
jobs = seapost.Inbox("jobs", max_attempts=1)

@jobs.consumer(Report)
def report(transaction, event):
    context = multiprocessing.get_context("METHOD")
    with context.Pool(1) as pool:
        assert pool.map(abs, [-1]) == [1]
    for _ in range(3):
        (child := fork.Process(target=time.sleep, args=[20])).start()
        child.terminate()
        child.join()
        assert child.exitcode == -signal.SIGTERM
    (child := fork.Process(target=transaction.close)).start()
    child.join()
    transaction.execute(PID)
"""
COROUTINE = """
jobs = seapost.Inbox("jobs", max_attempts=1)

@jobs.effect(Report)
async def report(event):
    with ProcessPoolExecutor(1, fork) as pool:
        assert await asyncio.wrap_future(pool.submit(abs, -1)) == 1
    (child := await asyncio.create_subprocess_exec("sleep", "20")).terminate()
    assert await child.wait() == -signal.SIGTERM
    (child := subprocess.Popen(["sleep", "20"], preexec_fn=os.setsid)).terminate()
    assert child.wait() == -signal.SIGTERM
"""
CHILDREN = """
def report(*_):
    own = session()
    with fork.Pool(2) as pool:
        assert own not in pool.map(session, range(4))
    assert session() == own
"""
DJANGO = f"""
from django.conf import settings
from django.db import connection
from psycopg.conninfo import conninfo_to_dict
options = conninfo_to_dict(os.environ["SEAPOST_DATABASE_DSN"])
default = dict(ENGINE="django.db.backends.postgresql", NAME=options.pop("dbname"), OPTIONS=options)
settings.configure(DATABASES=dict(default=default))
from seapost.adapters.django import DjangoTransactions
jobs = seapost.Inbox("jobs", max_attempts=1, transactions=DjangoTransactions(threads=1))

def session(_=None):
    with connection.cursor() as cursor:
        return cursor.execute(PID).fetchone()
{CHILDREN}"""
SQLALCHEMY = f"""
import sqlalchemy, seapost.adapters.sqlalchemy
engine = sqlalchemy.create_engine(runtime.database_url("postgresql+psycopg"))
jobs = seapost.Inbox("jobs", max_attempts=1)

def session(_=None):
    with engine.connect() as connection:
        return connection.exec_driver_sql(PID).scalar()
{CHILDREN}"""
EFFECT = "jobs.effect(Report)(lambda event: report())"
JOBS = {method: POOL.replace("METHOD", method) for method in ("fork", "spawn", "forkserver")} | {
    "embedded": POOL.replace("METHOD", "fork"),
    "coroutine": COROUTINE,
    "django effect": DJANGO + EFFECT,
    "django handler": DJANGO + "jobs.consumer(Report)(lambda transaction, event: report())",
    "sqlalchemy": SQLALCHEMY + EFFECT,
}


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("job", JOBS)
def test_a_job_with_children_succeeds_and_its_worker_goes_on(database, tmp_path, job):
    """Until it gets a signal of its own."""
    run = "asyncio.run(embedded(worker))" if job == "embedded" else "worker.run()"
    (tmp_path / "app.py").write_text(APP.format(job=JOBS[job], run=run))
    env = {"SEAPOST_DATABASE_DSN": database.dsn, "SEAPOST_LOG_ERROR_DETAILS": "true"}
    ended = "select status from seapost.outbox_deliveries where status in ('acknowledged', 'quarantined')"
    with Running("app.py", folder=tmp_path, env=env, program=Path(sys.executable)) as worker:
        worker.logged("dispatcher.started")
        assert eventually_row(database.connect(autocommit=True), ended) == ("acknowledged",), worker.stderr
        assert "dispatcher.stop" not in "".join(worker.stderr)
        worker.signal(signal.SIGTERM)
        assert worker.finish().code == 0
