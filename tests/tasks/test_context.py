"""A task runs with its metadata and its request's ID, from the adapter's `context` to the commit."""

import subprocess
import sys
from contextlib import contextmanager
from contextvars import ContextVar

import pytest
from sqlalchemy import create_engine
from sqlalchemy.orm import sessionmaker

import seapost
from seapost.adapters.sqlalchemy import SessionTransactions
from seapost.errors import InvalidSetting
from seapost.inbox.scheduling.pool_share import share_of
from seapost.testing import Drained, run_until_idle

pytestmark = pytest.mark.req("TSK-09")

WITHOUT_OPTIONS = """
import sys, seapost
from seapost.runtime import Worker
jobs = seapost.Queue()
jobs.task(name="one")(lambda: None).using(priority=1)
print(*(one for one in ("results", "sessions", "unique", "values") if f"seapost.tasks.{one}" in sys.modules))
"""


def test_a_request_id_reaches_the_task_and_its_children(database):
    """Without a valid one, the variable holds the call's own ID."""
    request_id, seen = ContextVar("request_id", default=None), {}
    jobs = seapost.Queue(correlation_id=request_id)

    @jobs.task
    async def child(case: int):
        seen[case].append(request_id.get())

    @jobs.task(atomic=True)
    def parent(connection, case: int):
        seen[case] = [request_id.get()]
        child.enqueue(connection, case)

    database.route(jobs)
    ids = []
    with database.connect() as connection:
        for case, value in enumerate(["request-1", None, "", "x" * 500]):
            request_id.set(value)
            ids.append(str(parent.using(priority=1).enqueue(connection, case)))
    run_until_idle(database, jobs)
    assert [seen[case] for case in range(4)] == [[one, one] for one in ("request-1", *ids[1:])]
    assert request_id.get() == "x" * 500
    with pytest.raises(InvalidSetting, match="correlation_id: must be a ContextVar, not str"):
        seapost.Queue(correlation_id="request_id")


@pytest.mark.parametrize("atomic", [False, True])
def test_the_adapters_context_may_call_received(database, sessions, atomic):
    """Its error uses the attempts of that call, and stops no other."""
    seen = []

    @contextmanager
    def context():
        seen.append(job := jobs.received().event_id)
        if job == failing:
            raise KeyError
        yield

    jobs = seapost.Queue(transactions=SessionTransactions(sessions, context=context), max_attempts=2)
    task = jobs.task(name="note", atomic=atomic)((lambda _session: None) if atomic else lambda: None)
    database.route(jobs)
    with sessions.begin() as session:
        failing, fine = task.enqueue(session), task.enqueue(session)
    assert run_until_idle(database, jobs) == Drained(acknowledged=1, retried=1, quarantined=1)
    with sessions() as session:
        assert (seen.count(failing), seen.count(fine), task.result(session, failing).error) == (2, 1, "KeyError")


async def test_such_a_context_keeps_the_share_of_the_pool(database):
    """Seapost enters it without a task to find the engine."""

    @contextmanager
    def context():
        yield jobs.received().event_id

    adapter = SessionTransactions(
        sessionmaker(create_engine(database.url(), pool_size=5, max_overflow=1)), context=context
    )
    jobs = seapost.Queue(transactions=adapter)
    assert share_of(adapter).limit == 6


@pytest.mark.slow
def test_a_program_without_options_imports_none_of_their_modules():
    """Neither a producer nor a worker."""
    assert subprocess.run([sys.executable, "-c", WITHOUT_OPTIONS], capture_output=True, check=True).stdout == b"\n"
