"""A worker of tasks loads nothing that only other destinations, projections, a monitor or a terminal need."""

import sys
from pathlib import Path

from tests.kit.commands import finished

PROGRAM = """
import os, signal, sys
import seapost
from seapost import runtime

jobs, dsn = seapost.Queue(), sys.argv[1]

@jobs.task
def report():
    print(*sys.modules, flush=True)
    os.kill(os.getpid(), signal.SIGTERM)

runtime.apply_routes(jobs, dsn)
with runtime.connect(dsn) as connection:
    report.enqueue(connection)
runtime.Worker(jobs, dsn=dsn).run()
"""


def test_a_worker_of_tasks_loads_no_other_transport_projection_or_monitor(database, tmp_path):
    """The task itself lists the modules, so the worker has started, logged and claimed by then."""
    done = finished(Path(sys.executable), ("-c", PROGRAM, database.dsn), folder=tmp_path, env=None)
    loaded = set(done.stdout.split())
    assert "seapost.dispatcher.loop" in loaded, done.stderr
    assert loaded & {"cryptography", "jwt", "aiohttp", "rich", "seapost.streams.publisher"} == set()
    assert loaded & {"prometheus_client", "http.server", "seapost.projections", "seapost.dispatcher.webhooks"} == set()
    transports = {one.removeprefix("seapost.transport.") for one in loaded if one.startswith("seapost.transport.")}
    settings = {"brokers", "brokers.settings", "nats", "nats.settings"}
    assert transports - settings == {
        "base",
        "causes",
        "deadline",
        "inprocess",
        "lookup",
        "occupancy",
        "progress",
        "protocol",
    }
