"""Random stops, kills and freezes with two workers. The oracle is the table that the steps write."""

import os
import random
import signal
import time
from collections import Counter

import pytest

from tests.kit.eventually import eventually
from tests.kit.fleet import WAYS
from tests.kit.seeds import new_seed

pytestmark = [pytest.mark.req("TSK-10"), pytest.mark.scenario]

SECONDS = float(os.environ.get("HISTORY_SECONDS", "12"))
CALLS = 4
FAULTS = {"stop": 1, "kill": 1, "freeze": 2}
"""At least so many of each."""
TASKS = """
import psycopg
jobs = seapost.Queue(max_attempts=1_000)

@jobs.task(resumable=True)
def load(call: int):
    with psycopg.connect(os.environ["SEAPOST_DATABASE_DSN"], prepare_threshold=None) as connection:
        item, is_done = jobs.resume(connection, [0, False])
        while not is_done:
            is_done = os.path.exists("enough")
            with jobs.step(connection, [item + 1, is_done]):
                connection.execute("insert into item values (%s, %s, %s)", [call, item, os.getpid()])
                time.sleep(0.03)
            item += 1
"""
SETTINGS = "lease_seconds = 2\nbackoff_base_seconds = 0.1\nbackoff_max_seconds = 0.2"
EXPIRE = "delete from seapost.inbox_owner; update seapost.delivery_lease set expires_at = now()"
LATEST = "select distinct on (call) pid from item order by call, item desc"


@pytest.mark.parametrize("fleet", WAYS[:2], indirect=True)
def test_every_item_is_written_once(fleet):
    """A frozen worker wakes after the other has taken over its calls, usually in the middle of a step."""
    rng, faults, until = random.Random(new_seed()), Counter(), time.monotonic() + SECONDS
    fleet.deploy(TASKS, SETTINGS)
    fleet.connection.execute("create table item (call int, item int, pid int)")
    calls, workers = fleet.enqueue("load", *range(CALLS)), [fleet.worker(), fleet.worker()]

    def pid(worker):
        return worker._process.pid

    def writer():
        """A worker that has made the latest step of a call."""
        return next((one for one in rng.sample(workers, 2) if pid(one) in fleet.column(LATEST)), None)

    def overtakes(worker):
        """Whether the other worker soon goes on with one of its calls. One that is frozen in a commit keeps its own."""
        held, waited = fleet.column(LATEST).count(pid(worker)), time.monotonic() + 8
        fleet.connection.execute(EXPIRE)
        eventually(
            lambda: fleet.column(LATEST).count(pid(worker)) < held or time.monotonic() > waited, deadline_seconds=60
        )
        return time.monotonic() < waited

    while missing := [one for one in FAULTS if faults[one] < FAULTS[one] or time.monotonic() < until]:
        eventually(writer, deadline_seconds=90)
        time.sleep(rng.uniform(0, 0.5))  # the time between two faults
        if (worker := writer()) is None:
            continue
        fault = rng.choice(missing)
        worker.signal({"stop": signal.SIGTERM, "kill": signal.SIGKILL, "freeze": signal.SIGSTOP}[fault])
        if fault == "freeze":
            faults[fault] += overtakes(worker)
            worker.signal(signal.SIGCONT)
        else:
            worker.finish()
            faults[fault] += 1
            workers[workers.index(worker)] = fleet.worker()
            if fault == "kill":
                fleet.connection.execute(EXPIRE)  # the other worker loses its leases too
    fleet.open("enough")
    fleet.finish()
    print(faults, fleet.column("select count(*) from item"))  # noqa: T201
    for number, call in enumerate(calls):
        found = fleet.names["load"].result(fleet.connection, call)
        items = fleet.column(f"select item from item where call = {number} order by 1")  # noqa: S608
        assert (found.state, items) == ("succeeded", [*range(found.progress[0])])
