"""`run_until_idle` returns in a test that has frozen the clock, however the last calls of a batch end."""

import sys
from pathlib import Path

import pytest

from tests.kit.commands import finished

pytestmark = pytest.mark.req("TSK-01")

# Both libraries patch every loaded module, so they get a process of their own.
PROGRAM = """
import os, threading, time, freezegun, psycopg, seapost, time_machine
from datetime import UTC, datetime
from seapost.runtime import apply_routes
from seapost.testing import TestDatabase, run_until_idle

class Placed(seapost.Event, type="order.placed@1"):
    ending: str

def act(ending: str):
    time.sleep(0.02)
    if ending != "succeed":
        raise {"reject": seapost.Reject(), "fail": KeyError(), "delay": seapost.Retry(after_seconds=600)}[ending]

async def act_async(ending: str): act(ending)
def act_atomically(connection, ending: str): act(ending)

database, jobs = TestDatabase("shop", os.environ["DSN"]), seapost.Queue(max_attempts=2)
shop, mail = seapost.Application("shop"), seapost.Inbox("mail", max_attempts=2)
shop.route(Placed, mail)
mail.effect(Placed, concurrency=4)(lambda event: act(event.ending))
tasks = jobs.task(act), jobs.task(act_async), jobs.task(atomic=True)(act_atomically)
for one in jobs, shop:
    apply_routes(one, database.dsn)

frozen = {"freezegun": freezegun.freeze_time, "time-machine": lambda now: time_machine.travel(now, tick=False)}
with frozen[os.environ["LIBRARY"]](datetime.now(UTC)):
    for event_of in *(task.event for task in tasks), lambda ending: Placed(ending=ending):
        for last in "succeed", "reject", "fail", "delay":
            with psycopg.connect(database.dsn) as connection:
                seapost.append_many(connection, [event_of(one) for one in ["succeed"] * 6 + [last] * 6])
            done = run_until_idle(database, jobs, mail)
            print(done.acknowledged, done.quarantined)
assert not [one.name for one in threading.enumerate() if "scheduler" in one.name]
"""


@pytest.mark.slow
@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("library", ["freezegun", "time-machine"])
def test_tasks_and_effects_end_under_a_frozen_clock(tmp_path, database, library):
    """Each batch exceeds the concurrency, so the first receipts are written while other calls wait."""
    done = finished(
        Path(sys.executable), ["-c", PROGRAM], folder=tmp_path, env={"DSN": database.dsn, "LIBRARY": library}
    )
    assert done.code == 0, done.stderr[-2_000:]
    assert done.stdout.splitlines() == ["12 0", "6 6", "6 6", "6 0"] * 4
