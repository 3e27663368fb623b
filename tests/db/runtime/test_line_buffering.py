"""What a job prints reaches a file at once, however its worker was started."""

import sys

import pytest

import seapost
from seapost.runtime import Worker, configure_logging
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("TSK-01")


@pytest.fixture
def log(tmp_path):
    """A file, which Python buffers by blocks."""
    with (tmp_path / "log").open("w") as file:
        yield file


async def test_a_worker_in_a_programs_own_loop_writes_each_line(database, log, tmp_path, monkeypatch):
    """The file is read while the worker still runs."""
    jobs = seapost.Queue()
    welcome = jobs.task(name="welcome")(lambda: print("Welcome"))  # noqa: T201
    database.route(jobs)
    with database.connect() as connection:
        welcome.enqueue(connection)
    monkeypatch.setattr(sys, "stdout", log)
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: (tmp_path / "log").read_text() == "Welcome\n")


def test_the_commands_do_so_too_and_accept_a_closed_output(log, monkeypatch):
    """`dispatch`, `serve`, `consume` and their child processes begin with `configure_logging`."""
    monkeypatch.setattr(sys, "stdout", log)
    configure_logging()
    assert log.line_buffering
    log.close()
    configure_logging()
