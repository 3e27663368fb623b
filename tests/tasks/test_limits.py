"""A task's own attempts, backoff and timeout replace those of its queue."""

import asyncio
import threading
from datetime import timedelta

import pytest
import sqlalchemy as sa

import seapost
from seapost.adapters.sqlalchemy import SessionTransactions
from seapost.errors import InvalidSetting
from seapost.runtime import Worker, load_settings
from seapost.runtime.workers.assembly import chosen_destinations
from seapost.tasks.queue import parts_of
from seapost.testing import Drained, run_until_idle
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("TSK-05")

STATES = "select status from seapost.outbox_deliveries order by event_id"
DELAYS = """select d.available_at - f.finished_at from seapost.outbox_deliveries as d
join seapost.delivery_attempt_finish as f using (event_id) order by event_id"""


@pytest.mark.parametrize("way", ["committed", "rolled back"])
def test_each_task_has_its_own_attempts(database, way, tmp_path):
    """Also above the queue's, and against the settings. A test skips the delay."""
    jobs, lasts = seapost.Queue(max_attempts=3), {}
    (config := tmp_path / "seapost.toml").write_text("[destinations.queue-default]\nmax_attempts = 2\n")

    def failing(name, **options):
        def fail():
            lasts.setdefault(name, []).append(jobs.received().is_last_attempt)
            raise OSError

        return jobs.task(name=name, **options)(fail)

    tasks = failing("usual"), failing("once", max_attempts=1), failing("Once", max_attempts=5, backoff_seconds=600)
    database.route(jobs)
    connection = database.connect()
    for task in tasks:
        task.enqueue(connection)
    if way == "committed":
        connection.commit()
    drained = run_until_idle(database if way == "committed" else connection, jobs, config=config)
    assert lasts == {"usual": [False, True], "once": [True], "Once": [False] * 4 + [True]}
    assert drained == Drained(retried=5, quarantined=3)


async def test_no_retry_comes_sooner_than_the_backoff(database, column):
    """Not even one that the task asks for. A later one that it asks for stands."""
    jobs = seapost.Queue()

    @jobs.task(backoff_seconds=7_200)
    def poll(after: int | None):
        raise OSError if after is None else seapost.Retry(after_seconds=after)

    database.route(jobs)
    with database.connect() as connection:
        for after in None, 0, 86_400:
            poll.enqueue(connection, after)
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: len(column(DELAYS)) == 3)
    assert [one // timedelta(hours=1) for one in column(DELAYS)] == [2, 2, 24]


async def test_a_tasks_timeout_replaces_the_queues(database, sessions, column):
    """In both directions: the patient tasks end only after the hasty ones, which have the longer timeout."""
    jobs = seapost.Queue(max_attempts=1, timeout_seconds=0.05, transactions=SessionTransactions(sessions))
    gate = threading.Event()

    async def wait():
        await eventually_async(gate.is_set)

    def write(session):
        gate.wait(60)
        session.execute(sa.text("insert into note values ('written')"))

    tasks = [
        jobs.task(name=f"{function.__name__}_{number}", atomic=function is write, timeout_seconds=seconds)(function)
        for number, seconds in enumerate((0.5, 120))
        for function in (wait, write)
    ]
    database.route(jobs)
    with database.connect() as connection:
        ids = [task.enqueue(connection) for task in tasks]
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: column(STATES).count("quarantined") >= 2)
        gate.set()
        await eventually_async(lambda: set(column(STATES)) <= {"quarantined", "acknowledged"})
    with sessions() as session:
        errors = [task.result(session, one).error for task, one in zip(tasks, ids, strict=True)]
    assert errors == ["TimeoutError", "TimeoutError", None, None]
    assert column("select text from note") == ["written"]


@pytest.mark.parametrize(("name", "spelled"), [("default", "DEFAULT"), ("bulk-mail.eu", "BULK_MAIL_EU")])
def test_variables_reach_a_queue_that_is_imported_after_the_settings(name, spelled):
    """`seapost dispatch --app` loads them in that order."""
    start = f"SEAPOST_DESTINATIONS_QUEUE_{spelled}_"
    settings = load_settings(environment={f"{start}MAX_ATTEMPTS": "2", f"{start}BACKOFF_BASE_SECONDS": "600"})
    found = chosen_destinations(settings, (), [parts_of(seapost.Queue(name))[1]])
    assert [
        (key, one.worker.name, one.worker.max_attempts, one.worker.backoff_base_seconds) for key, one in found.items()
    ] == [(f"queue-{name}", f"queue-{name}", 2, 600)]


async def awaits():
    """Could have a timeout."""
    await asyncio.sleep(0)


@pytest.mark.parametrize(
    ("options", "function", "problem"),
    [
        ({"timeout_seconds": 5}, lambda: None, "timeout_seconds: Python cannot stop one, .* process=True"),
        ({"timeout_seconds": 0}, awaits, "timeout_seconds: must be"),
        ({"timeout_seconds": "5", "atomic": True}, lambda _session: None, "timeout_seconds: must be"),
        ({"max_attempts": 0}, awaits, "max_attempts: must be"),
        ({"max_attempts": "3"}, awaits, "max_attempts: must be"),
        ({"backoff_seconds": -1}, awaits, "backoff_seconds: must be"),
        ({"backoff_seconds": float("nan")}, awaits, "backoff_seconds: must be"),
        ({"backoff_seconds": timedelta(minutes=1)}, awaits, "backoff_seconds: must be a number"),
    ],
)
def test_a_wrong_limit_is_refused(options, function, problem):
    """The task is then not declared."""
    jobs = seapost.Queue()
    with pytest.raises(InvalidSetting, match=problem):
        jobs.task(name="one", **options)(function)
    assert jobs.task(name="one")(awaits).name == "one"
