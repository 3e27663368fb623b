"""While a call of a task with some key waits or runs, another with that key is refused."""

import pickle
from concurrent.futures import ThreadPoolExecutor
from contextvars import Context
from datetime import timedelta
from uuid import uuid4

import pytest

import seapost
from seapost.errors import InvalidSetting
from seapost.testing import run_until_idle
from tests.kit.backends import backends
from tests.kit.eventually import eventually

pytestmark = pytest.mark.req("TSK-07")


def holder(task, session, key, *arguments):
    """The ID of the call that has the key, or None if this one has got it."""
    try:
        task.using(unique=key).enqueue(session, *arguments)
    except seapost.AlreadyEnqueued as error:
        return pickle.loads(pickle.dumps(error)).event_id  # noqa: S301
    return None


@pytest.mark.parametrize("ending", ["succeeded", "rejected", "retired", "cancelled"])
def test_a_key_is_held_until_its_call_has_ended(database, ending):
    """While it waits, runs and waits for its retry. The transaction stays usable."""
    jobs, other, held = seapost.Queue(), database.connect(), []

    @jobs.task
    def export(user: int):
        with other.transaction(force_rollback=True):
            held.append(Context().run(holder, export, other, user, user))
        if len(held) == 1:
            raise seapost.Retry(after_seconds=60)
        if ending != "succeeded":
            raise seapost.Reject if ending == "rejected" else seapost.Retire

    database.route(jobs)
    connection = database.connect()
    first = export.using(unique=7, not_before=timedelta(minutes=1)).enqueue(connection, 7)
    assert holder(export, connection, "7", 8) == first
    connection.commit()
    if ending == "cancelled":
        seapost.cancel(connection, first)
    else:
        for _ in range(2):
            assert holder(export, connection, 7, 7) == first
            connection.commit()
            run_until_idle(database, jobs, advance=timedelta(minutes=3))
        assert held == [first, first]
    assert holder(export, connection, 7, 7) is None
    connection.commit()
    assert connection.execute("select count(*) from seapost.event").fetchone() == (2,)


def test_a_key_belongs_to_one_task_of_one_queue(database):
    """It may be of any length."""
    queues = seapost.Queue(), seapost.Queue("other")
    tasks = [jobs.task(name=name)(lambda: None) for jobs in queues for name in ("export", "scan")]
    for jobs in queues:
        database.route(jobs)
    connection, keys = database.connect(), [1, uuid4(), "", "\x00" + "ü" * 5_000]
    assert [holder(task, connection, key) for task in tasks for key in keys] == [None] * 16
    assert len({holder(task, connection, key) for task in tasks for key in keys} - {None}) == 16
    with pytest.raises(InvalidSetting, match="unique: must be a string, an integer or a UUID, not tuple"):
        tasks[0].using(unique=(1, 2))


@pytest.mark.parametrize("end", ["commit", "rollback"])
def test_a_second_click_waits_for_the_first(database, end):
    """So a rollback loses nothing."""
    jobs = seapost.Queue()
    export = jobs.task(name="export")(lambda: None)
    database.route(jobs)
    first, second, observer = database.connect(), database.connect(), database.connect(autocommit=True)
    job = export.using(unique=1).enqueue(first)
    with ThreadPoolExecutor(1) as pool:
        answer = pool.submit(holder, export, second, 1)
        eventually(lambda: backends(observer, "wait_event_type = 'Lock'"))
        getattr(first, end)()
    assert answer.result() == (job if end == "commit" else None)


def test_a_call_may_enqueue_its_successor(database):
    """But only one."""
    jobs, seen = seapost.Queue(), []

    @jobs.task(atomic=True)
    def page(connection, number: int):
        if number < 3:
            seen.append([holder(page, connection, "import", number + 1) is None for _ in range(2)])

    database.route(jobs)
    page.using(unique="import").enqueue(connection := database.connect(), 1)
    assert (run_until_idle(connection, jobs).acknowledged, seen) == (3, [[True, False]] * 2)
