"""What a job in a child has of its application, and what is refused because it could not have it."""

import json
import os
import signal
import sys
from pathlib import Path

import pytest

import seapost
from seapost.errors import InvalidSetting
from seapost.runtime import Worker, load_settings
from seapost.runtime.workers.budget import Budget
from seapost.tasks.queue import parts_of
from seapost.testing import run_until_idle
from tests.kit import sentry
from tests.kit.commands import finished
from tests.kit.documents import ROOT, blocks_of
from tests.kit.eventually import eventually

pytestmark = pytest.mark.req("DLV-29", "DLV-31")

SCRIPT = """
import asyncio, logging, os, psycopg, seapost
from contextvars import ContextVar
from seapost.runtime import Worker, apply_routes

DSN, STATE, REQUEST = os.environ["DSN"], {}, ContextVar("request")
ENDED = "select 1 from seapost.outbox_deliveries having not bool_or(status in ('pending', 'leased'))"
jobs = seapost.Queue(max_attempts=1, concurrency=1, correlation_id=REQUEST)

def set_up():
    STATE["key"] = "from the initializer"

async def work(*tasks):
    apply_routes(jobs, DSN)
    REQUEST.set("request-1")
    with psycopg.connect(DSN, autocommit=True) as connection:
        with connection.transaction():
            ids = [task.enqueue(connection) for task in tasks]
        async with Worker(jobs, dsn=DSN, initializer=set_up):
            while not connection.execute(ENDED).fetchone():
                await asyncio.sleep(0.05)
        for task, job in zip(tasks, ids):
            found = task.result(connection, job)
            print(found.state, found.error or found.value)
"""
SURROUNDINGS = """
from sqlalchemy import create_engine, text
from sqlalchemy.orm import Session

@jobs.task(process=True, keep_result=True)
def look() -> list[str]:
    logging.getLogger("shop").info("logged by %s", "the job")
    return [STATE["key"], REQUEST.get(), jobs.received().consumer, str(STATE.get("worker"))]

@jobs.task(process=True)
def forget():
    with Session(create_engine("postgresql+psycopg://", creator=lambda: psycopg.connect(DSN))) as session:
        session.execute(text("insert into note values ('lost')"))

if __name__ == "__main__":
    STATE["worker"] = os.getpid()
    logging.basicConfig(level="INFO", filename="shop.log")
    asyncio.run(work(look, forget))
"""
TRACES = """
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, SpanExporter

class ToFile(SpanExporter):
    def export(self, spans):
        with open("spans", "a") as file:
            file.writelines(one.to_json(indent=None) + "\\n" for one in spans)

trace.set_tracer_provider(provider := TracerProvider())
provider.add_span_processor(BatchSpanProcessor(ToFile()))

@jobs.task(process=True)
def fail():
    with trace.get_tracer("shop").start_as_current_span("own"):
        raise KeyError(7)

if __name__ == "__main__":
    exec(os.environ["SENTRY"])
    asyncio.run(work(fail))
"""
BUFFERS = """
import os, psycopg, signal, seapost
from seapost.runtime import Worker, apply_routes
jobs, audit = seapost.Queue(), open("audit", "w")

@jobs.task
def write():
    audit.write("buffered")
    os.kill(os.getpid(), signal.SIGTERM)

apply_routes(jobs, os.environ["DSN"])
with psycopg.connect(os.environ["DSN"]) as connection:
    write.enqueue(connection)
Worker(jobs, dsn=os.environ["DSN"]).run()
"""
STEPS = """
import psycopg
jobs = seapost.Queue(max_attempts=3)

@jobs.task(process=True, resumable=True, timeout_seconds=4)
def load(how: str):
    with psycopg.connect(os.environ["SEAPOST_DATABASE_DSN"]) as own:
        for item in range(jobs.resume(own, 0), 3):
            with jobs.step(own, item + 1):
                own.execute("insert into note values (%s)", [item])
                note("step", item)
                if item == 1 and jobs.received().attempt_number == 1:
                    wait(how)
"""


def _run(folder, database, program, **env):
    (folder / "shop.py").write_text(program)
    done = finished(Path(sys.executable), ["shop.py"], folder=folder, env={"DSN": database.dsn, **env})
    assert done.code == 0, done.stderr
    return done


def _queue(**options):
    jobs = seapost.Queue(**options)
    return jobs, jobs.task(name="convert", process=True, keep_result=True)(_process_id)


def _process_id() -> int:
    return os.getpid()


@pytest.mark.scenario
@pytest.mark.usefixtures("sessions")
def test_a_job_has_the_surroundings_of_a_thread_and_none_of_the_workers_memory(tmp_path, database):
    """Its log reaches a handler that only the worker has, and a write that it does not commit fails it."""
    done = _run(tmp_path, database, SCRIPT + SURROUNDINGS)
    assert done.stdout.splitlines() == [
        "succeeded ['from the initializer', 'request-1', 'queue-default', 'None']",
        "failed NotCommitted",
    ]
    assert (tmp_path / "shop.log").read_text().count("INFO:shop:logged by the job") == 1


@pytest.mark.scenario
def test_a_failure_reaches_the_workers_sentry_and_its_span(tmp_path, database):
    """The job has one `process` span, which is the parent of its own. The worker says that the child lacks Sentry."""
    pytest.importorskip("sentry_sdk")
    done = _run(tmp_path, database, SCRIPT + TRACES, SENTRY=sentry.START)
    [event] = sentry.events(tmp_path)
    assert (event["tags"]["seapost.task"], sentry.raised(event), sentry.stack(event)[-1]) == (
        "fail",
        "KeyError",
        "fail",
    )
    spans = [json.loads(one) for one in (tmp_path / "spans").read_text().splitlines()]
    [process], [own] = ([one for one in spans if one["name"] == name] for name in ("process queue-default", "own"))
    assert (own["parent_id"], process["attributes"]["error.type"]) == (process["context"]["span_id"], "KeyError")
    assert done.stderr.count("inbox.process_lacks") == 1


async def test_a_program_with_its_own_worker_must_name_an_initializer(database):
    """A child could not find a local function. Without such a task, nothing is asked for."""
    jobs, _ = _queue()
    database.route(jobs)
    with pytest.raises(InvalidSetting, match=r"initializer: .* initializer=None"):
        await Worker(jobs, dsn=database.dsn).__aenter__()
    with pytest.raises(InvalidSetting, match="initializer: must be None, or a function at the top level"):
        Worker(jobs, dsn=database.dsn, initializer=lambda: None)
    async with Worker(jobs, dsn=database.dsn, initializer=None):
        pass


def test_only_a_synchronous_task_that_is_not_atomic_takes_the_option():
    """The others have a timeout that works."""

    async def coroutine(): ...

    with pytest.raises(InvalidSetting, match=r"process: .* is an `async def`"):
        seapost.Queue().task(process=True)(coroutine)
    with pytest.raises(InvalidSetting, match=r"process: .* is atomic"):
        seapost.Queue().task(name="one", process=True, atomic=True)(lambda _session: None)


def test_run_until_idle_stays_in_the_tests_process(database):
    """So the test's mocks apply."""
    jobs, convert = _queue()
    database.route(jobs)
    with (connection := database.connect(autocommit=True)).transaction():
        job = convert.enqueue(connection)
    run_until_idle(database, jobs)
    assert convert.result(connection, job).value == _process_id()


def test_each_child_counts_as_a_connection():
    """The same queue without such a task has that many fewer."""
    threads = seapost.Queue(concurrency=7)
    threads.task(name="convert")(_process_id)
    totals = [Budget(load_settings({}), [parts_of(one)[1]]).total for one in (threads, _queue(concurrency=7)[0])]
    assert totals[1] - totals[0] == 7


@pytest.mark.scenario
def test_under_connections_max_fewer_children_run(fleet):
    """Four jobs share the one child that fits."""
    fleet.deploy("jobs = seapost.Queue()\n@jobs.task(process=True)\ndef work(n: int): note(os.getpid())")
    fleet.enqueue("work", *range(4))
    worker = fleet.worker(SEAPOST_DATABASE_CONNECTIONS_MAX="4")
    assert len({*fleet.notes(4)}) == 1
    assert worker.logged("database.connections_scarce")["limit"] == 1


@pytest.mark.scenario
def test_a_child_imports_the_module_that_the_command_names(fleet):
    """Also if its package has declared the task before that module's own set-up ran."""
    source = "jobs = seapost.Queue()\nKEYS = []\n@jobs.task(process=True)\ndef work(n: int): note(KEYS)"
    fleet.deploy(source)
    (package := fleet.folder / "shop").mkdir()
    (package / "__init__.py").write_text("import app")
    (package / "main.py").write_text("from app import KEYS, jobs\nKEYS.append('set')")
    fleet.enqueue("work", 1)
    fleet.worker(app="shop.main:jobs")
    assert fleet.notes(1) == ["['set']"]


@pytest.mark.scenario
def test_a_factory_may_declare_the_task(fleet):
    """The script is then only a command, so the child does not run it, and it needs no guard."""
    fleet.deploy(
        "jobs = seapost.Queue()\ndef create_app():\n    jobs.task(process=True)(work)\ndef work(n: int): note(n)"
    )
    run = "import app, seapost.runtime as r\napp.create_app()\nr.Worker(app.jobs, initializer=app.create_app).run()"
    (fleet.folder / "script.py").write_text(run)
    fleet.names["work"] = fleet.names["jobs"].task(fleet.names["work"])
    fleet.enqueue("work", 1)
    fleet.script("script.py")
    assert fleet.notes(1) == ["1"]


@pytest.mark.scenario
@pytest.mark.req("DLV-30", "TSK-10")
@pytest.mark.usefixtures("sessions")
@pytest.mark.parametrize("how", ["hangs", "stops"])
def test_a_resumable_job_commits_each_step_once(fleet, how):
    """A hung step is killed and rolled back. A graceful stop waits for the step."""
    fleet.deploy(STEPS.replace("=4", "=4" if how == "hangs" else "=600"), "backoff_max_seconds = 1")
    fleet.enqueue("load", how)
    worker = fleet.worker()
    fleet.notes(2)
    if how == "stops":
        worker.signal(signal.SIGTERM)
        worker.logged("inbox.still_running")
        fleet.open(how)
        assert worker.finish().code == 0
        fleet.worker()
    fleet.finish()
    assert fleet.column("select text from note order by 1") == ["0", "1", "2"]
    assert fleet.notes().count("step 1") == (2 if how == "hangs" else 1)


@pytest.mark.scenario
def test_a_script_without_a_guard_is_not_run_again(fleet):
    """Its job waits, and says what to add."""
    run = "from seapost.runtime import Worker\nnote('script')\nWorker(jobs, initializer=None).run()"
    fleet.deploy("jobs = seapost.Queue()\n@jobs.task(process=True)\ndef work(n: int): note('job')\n")
    (fleet.folder / "script.py").write_text((fleet.folder / "app.py").read_text() + run)
    fleet.enqueue("work", 1)
    fleet.script("script.py")
    messages = "select error_message from seapost.delivery_attempt_finish"
    assert "needs `if __name__" in eventually(lambda: fleet.column(messages), deadline_seconds=60)[0]
    assert fleet.notes() == ["script"]


@pytest.mark.slow
def test_a_modules_open_file_is_flushed_when_the_worker_exits(tmp_path, database):
    """The worker has frozen what was loaded, and the collector would otherwise never close the file."""
    _run(tmp_path, database, BUFFERS)
    assert (tmp_path / "audit").read_text() == "buffered"


@pytest.mark.scenario
def test_the_guides_job_is_killed_at_its_timeout(fleet):
    """Its program hangs, and its timeout is shortened."""
    [example] = blocks_of(ROOT / "docs/tasks/timeouts.md", tab="Queue")
    (program := fleet.folder / "ocrmypdf").write_text("#!/bin/sh\nexec sleep 300")
    program.chmod(0o755)
    fleet.deploy("jobs = seapost.Queue(max_attempts=3)\n" + example.text.replace("600", "1"), "backoff_max_seconds = 1")
    [job] = fleet.enqueue("recognize", 7)
    fleet.worker(PATH=f"{fleet.folder}:/usr/bin:/bin")
    fleet.finish()
    found = fleet.names["recognize"].result(fleet.connection, job)
    assert (found.state, found.error) == ("failed", "TimeoutError")
