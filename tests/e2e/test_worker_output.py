"""What a worker prints during an outage and during development."""

import json
import signal
import sys
from pathlib import Path

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from tests.kit.commands import Running, finished
from tests.kit.eventually import eventually
from tests.kit.tree import ROOT

PYTHON = Path(sys.executable)
SERVICE = """
import logging, seapost
from seapost.runtime import Worker, connect, migrate

class Due(seapost.Event, type="job.due@1"): ...

logging.basicConfig(handlers=[logging.StreamHandler(), logging.FileHandler("own.log")])
shop, jobs = seapost.Application("shop"), seapost.Inbox("jobs", max_attempts=1)
shop.route(Due, jobs)

@jobs.consumer(Due)
def fail(connection, event):
    logging.getLogger("psycopg.pool").warning("error connecting in %r", "pool-1")
    raise KeyError

migrate(applications=[shop])
with connect() as connection:
    seapost.append(connection, Due())
Worker(shop, jobs).run()
"""
PROJECT = {
    "manage.py": """
from django.core.management import execute_from_command_line
if __name__ == "__main__":
    execute_from_command_line()
""",
    "settings.py": "from examples.django_shop.settings import *\nDEBUG = True\nINSTALLED_APPS += ['jobs']\n",
    "jobs/__init__.py": "",
    "jobs/inbox.py": """
import seapost
from examples.django_shop.outbox import OrderPlaced, application

mail = seapost.Inbox("mail")
application.route(OrderPlaced, mail)

@mail.effect(OrderPlaced)
def send(event):
    raise LookupError("first".upper())
""",
}


def _wait_for(worker, text):
    """Django starts twice before the first job, and a reload that kills the worker leaves its lease for a minute."""
    try:
        eventually(lambda: text in "".join(worker.stderr), what=text, deadline_seconds=90)
    except AssertionError as error:
        error.add_note("".join([*worker.stdout, *worker.stderr]))
        raise


def test_each_record_is_printed_once_as_json(database, tmp_path):
    """With a root logger, and through an outage. The application's file and its own pool's warnings are unaffected."""
    env = {"SEAPOST_DATABASE_DSN": database.dsn}
    with (
        Running("-c", SERVICE, folder=tmp_path, env=env, program=PYTHON) as worker,
        psycopg.connect(make_conninfo(database.dsn, dbname="postgres"), autocommit=True) as admin,
    ):
        worker.logged("dispatcher.delivery_quarantined")
        admin.execute(f"alter database {database.name} allow_connections false")
        try:
            admin.execute("select pg_terminate_backend(pid) from pg_stat_activity where datname = %s", [database.name])
            worker.logged("library.warning")
        finally:
            admin.execute(f"alter database {database.name} allow_connections true")
    assert [line for line in worker.stderr if line[0] != "{"] == ["WARNING:psycopg.pool:error connecting in 'pool-1'\n"]
    (failure,) = (json.loads(line) for line in worker.stderr if "inbox.handler_failed" in line)
    assert failure["error_messages"].endswith("set SEAPOST_LOG_ERROR_DETAILS=true")
    assert (tmp_path / "own.log").read_text().count("inbox.handler_failed") == 1


@pytest.fixture
def start(database, tmp_path):
    """Start the worker of a Django project under `DEBUG`, whose one job fails."""
    (tmp_path / "jobs").mkdir()
    for name, text in PROJECT.items():
        (tmp_path / name).write_text(text)
    env = {"DJANGO_SHOP_DSN": database.dsn, "DJANGO_SETTINGS_MODULE": "settings", "PYTHONPATH": str(ROOT)}
    for arguments in (["migrate"], ["shell", "-c", "from examples.django_shop.services import *; place_order('a', 7)"]):
        done = finished(PYTHON, ["manage.py", *arguments], folder=tmp_path, env=env)
        assert done.code == 0, done.stderr
    return lambda *flags, **more: Running(
        "manage.py", "seapost_worker", *flags, folder=tmp_path, env=env | more, program=PYTHON
    )


@pytest.mark.scenario
@pytest.mark.timeout(300)
def test_a_debug_worker_prints_tracebacks_and_reloads(start, tmp_path):
    """It outlives a syntax error, and the next version gets the event."""
    module = tmp_path / "jobs" / "inbox.py"
    with start("--reload") as worker:
        _wait_for(worker, "\nLookupError: FIRST")
        module.write_text("def")
        _wait_for(worker, "SyntaxError")
        module.write_text(PROJECT["jobs/inbox.py"].replace("first", "second"))
        _wait_for(worker, "\nLookupError: SECOND")
        worker.signal(signal.SIGTERM)
        assert worker.finish().code == 0


@pytest.mark.scenario
def test_the_setting_withholds_messages_under_debug(start):
    """`DEBUG` only changes the default."""
    with start(SEAPOST_LOG_ERROR_DETAILS="false") as worker:
        worker.logged("inbox.handler_failed")
    assert "FIRST" not in "".join(worker.stderr)
