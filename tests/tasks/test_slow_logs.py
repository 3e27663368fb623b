"""A log handler that hangs on a task's failure stalls no other task."""

import logging
import traceback
from contextvars import ContextVar
from threading import Event

import pytest

import seapost
from seapost.runtime import Worker
from seapost.telemetry.relay import RELAY, WAIT_SECONDS_MAX
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("TSK-01", "SEC-17")

REQUEST = ContextVar("request", default=None)


class Hanging(logging.Handler):
    """Like a mail server that does not answer until it is released."""

    def __init__(self):
        super().__init__(logging.ERROR)
        self.released, self.seen = Event(), []

    def emit(self, record):
        """Note the exception and the request. A handler may also read the traceback as if it were in the task."""
        self.released.wait(60)
        assert traceback.format_exc().endswith("    raise ConnectionError\nConnectionError\n")
        self.seen.append((record.exc_info[0], REQUEST.get()))


@pytest.fixture
def handler(monkeypatch):
    """On the logger of this module's tasks. Later tests get back the time that a caller may wait for a handler."""
    monkeypatch.setattr(RELAY, "_credit_seconds", WAIT_SECONDS_MAX)
    logging.getLogger(__name__).addHandler(hanging := Hanging())
    yield hanging
    hanging.released.set()
    logging.getLogger(__name__).removeHandler(hanging)
    RELAY.flush()


def fetch():
    """Fail."""
    raise ConnectionError


async def fetch_async():
    """Fail."""
    raise ConnectionError


def store(_connection):
    """Fail in a transaction."""
    raise ConnectionError


@pytest.mark.scenario(cases=2)
@pytest.mark.parametrize(("function", "atomic"), [(fetch, False), (fetch_async, False), (store, True)])
async def test_every_task_runs_while_a_handler_hangs(database, column, handler, function, atomic):
    """The handler later gets each record, with its exception and the task's context variables."""
    jobs = seapost.Queue(max_attempts=1, correlation_id=REQUEST)
    failing = jobs.task(atomic=atomic)(function)
    healthy = jobs.task(name="welcome")(lambda: None)
    database.route(jobs)
    REQUEST.set("request-1")
    with database.connect() as connection:
        for task in [failing] * 10 + [healthy] * 10:
            task.enqueue(connection)
    REQUEST.set(None)
    ended = "select count(*) from seapost.outbox_deliveries where status in ('acknowledged', 'quarantined')"
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: column(ended) == [20])
        assert handler.seen == []
        handler.released.set()
        await eventually_async(lambda: handler.seen == [(ConnectionError, "request-1")] * 10)
