"""An outage of the database is no worker's death: its running jobs keep their attempts, and start nowhere else."""

import signal
from contextlib import ExitStack

import pytest

from tests.kit.clock import Clock
from tests.kit.eventually import eventually
from tests.kit.proxy import Proxy

pytestmark = pytest.mark.req("DLV-28")

TASKS = """
jobs = seapost.Queue()

@jobs.task
def refund(gate: str):
    note("refund", gate)

@jobs.task(max_attempts=1, on_failure=refund)
def charge(gate: str):
    note("charge", gate)
    wait(gate)
    note("charged", gate)

@jobs.task
def export(gate: str):
    note("export", gate)
    wait(gate)

@jobs.task
def greet(name: str):
    note("greet", name)
"""
LOST = "select event_id from seapost.delivery_attempt_finish where error_code = 'lease_expired'"
WAITING = "select 1 from seapost.dispatcher_heartbeat"
ASKED = "select query_start from pg_stat_activity where datname = current_database() and query like '%any_expired_v1()'"
OTHERS_TERMINATED = (
    "select pg_terminate_backend(pid) from pg_stat_activity"
    " where datname = current_database() and pid <> pg_backend_pid()"
)
LONG_EXPIRED = "select max(expires_at) < now() - interval '3 s' from seapost.delivery_lease"


@pytest.fixture
def linked(fleet, database):
    """Starts a worker behind a network of its own, and returns both."""
    with ExitStack() as stack:

        def start(*, is_refusing=False):
            network = stack.enter_context(Proxy.before_database(database.dsn))
            network.is_refusing = is_refusing
            return fleet.worker(SEAPOST_DATABASE_DSN=network.dsn(database.dsn)), network

        yield start


def take_down(*networks):
    """Return once a connection of each worker has been refused."""
    for network in networks:
        network.is_refusing = True
        network.cut()
    eventually(lambda: all(network.refused for network in networks))


def await_failed_recovery(worker):
    """As in any real outage that outlasts a lease. One refused connection may be that of its listener alone."""
    eventually(lambda: "dispatcher.recover_failed" in "".join(worker.stderr), deadline_seconds=60)


def await_rounds_of_recovery(fleet):
    """Return when the only connected worker has finished two."""
    began = set()
    eventually(lambda: began.update(fleet.column(ASKED)) or len(began) > 2)


@pytest.mark.slow
@pytest.mark.parametrize("other", ["idle", pytest.param("starting", marks=pytest.mark.scenario)])
def test_the_first_worker_to_reconnect_leaves_the_jobs_of_the_other_alone(fleet, linked, other):
    """Default settings, and 70 seconds by the database's clock. One job ends during the outage, and two after it."""
    fleet.deploy(TASKS)
    clock = Clock(fleet.connection)
    _, busy = linked()
    jobs = {"charge": fleet.enqueue("charge", "during", "after"), "export": fleet.enqueue("export", "after")}
    started = fleet.notes(3)
    first, idle = linked(is_refusing=other == "starting")
    eventually(lambda: other == "starting" or len(fleet.column(WAITING)) == 2)
    take_down(busy, idle)
    if other == "idle":
        await_failed_recovery(first)
    fleet.open("during")
    fleet.notes(4)
    clock.advance(70)
    idle.is_refusing = False
    fleet.enqueue("greet", "ada")
    fleet.notes(5)
    await_rounds_of_recovery(fleet)

    def states():
        return {fleet.names[task].result(fleet.connection, one).state for task in jobs for one in jobs[task]}

    assert (states(), fleet.column(LOST)) == ({"running"}, [])
    busy.is_refusing = False
    fleet.open("after")
    fleet.finish()
    assert fleet.notes() == sorted([*started, "charged during", "charged after", "greet ada"])
    assert (states(), fleet.column(LOST)) == ({"succeeded"}, [])


@pytest.mark.scenario
def test_a_worker_that_dies_in_an_outage_loses_its_job_one_lease_period_after_it(fleet, linked):
    """The wait for the others ends."""
    fleet.deploy(TASKS, "lease_seconds = 4")
    worker, busy = linked()
    fleet.enqueue("export", "after")
    fleet.notes(1)
    survivor, idle = linked()
    eventually(lambda: len(fleet.column(WAITING)) == 2)
    take_down(busy, idle)
    await_failed_recovery(survivor)
    worker.signal(signal.SIGKILL)
    fleet.connection.execute("update seapost.delivery_lease set expires_at = now(); delete from seapost.inbox_owner")
    (back_at,), idle.is_refusing = fleet.column("select clock_timestamp()"), False
    assert fleet.notes(2) == ["export after"] * 2
    (lost_at,) = fleet.column("select finished_at from seapost.delivery_attempt_finish where outcome = 4")
    assert (lost_at - back_at).total_seconds() >= 4
    fleet.open("after")
    fleet.finish()


@pytest.mark.scenario
def test_a_write_freeze_that_outlasts_the_lease_costs_no_attempt(fleet, database):
    """The calls for one job are repeated throughout. The other job fails meanwhile, and its own error is stored."""
    failing = "@jobs.task(max_attempts=1)\ndef bill(gate: str):\n    note('bill')\n    wait(gate)\n    raise KeyError\n"
    fleet.deploy(TASKS + failing, "lease_seconds = 12\ntimeout_seconds = 2")
    fleet.worker()
    fleet.enqueue("export", "after")
    fleet.notes(1)
    (bill,) = fleet.enqueue("bill", "during")
    started = fleet.notes(2)

    def set_read_only(value):
        fleet.connection.execute(f'alter database "{database.name}" set default_transaction_read_only = {value}')

    set_read_only("on")
    fleet.column(OTHERS_TERMINATED)
    fleet.open("during")
    eventually(lambda: fleet.column(LONG_EXPIRED) == [True], deadline_seconds=30)
    set_read_only("off")
    eventually(lambda: fleet.names["bill"].result(fleet.connection, bill).error == "KeyError")
    eventually(lambda: fleet.column("select expires_at > now() from seapost.delivery_lease") == [True])
    fleet.open("after")
    fleet.finish()
    assert (fleet.notes(), fleet.column("select count(*) from seapost.delivery_attempt_start")) == (started, [2])
