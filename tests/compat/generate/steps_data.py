"""Writes `stored/RELEASE/steps.tar.xz`: a `Queue`'s checkpoints, cancellations, and a job that may start only once."""

import signal
import sys
from pathlib import Path

import psycopg

from tests.compat.installation import empty
from tests.kit.eventually import eventually

JOBS = """
import os
import time

import psycopg

import seapost

DSN = "user=postgres"
queue = seapost.Queue("jobs")

def note(name, number):
    with psycopg.connect(DSN) as connection:
        connection.execute("insert into notes values (%s, %s)", [name, number])

@queue.task(resumable=True, keep_result=True)
def load(name: str) -> str:
    with psycopg.connect(DSN) as connection:
        checkpoint = queue.resume(connection, {"next": 0})
        for number in range(checkpoint["next"], 5):
            if number == 2 and "OUTAGE" in os.environ:
                if name.endswith("retrying"):
                    raise seapost.Retry(after_seconds=600)
                while os.path.exists(name):
                    time.sleep(0.05)
            with queue.step(connection, {"next": number + 1, "cursor": ["Zoë", 2**63]}):
                connection.execute("insert into notes values (%s, %s)", [name, number])
    return repr(checkpoint.get("cursor"))

@queue.task(max_attempts=1)
def pay(name: str):
    note(name, 0)
    while "OUTAGE" in os.environ:
        time.sleep(0.05)
"""
CALL = """
import json
import sys
from seapost.runtime import connect
from jobs import *

verb, *names = sys.argv[1:]
ids = json.load(open("client.json"))
with connect(DSN) as connection:
    for name in names:
        task = pay if name == "once" else load
        if verb == "enqueue":
            ids[name] = str(task.enqueue(connection, name))
        else:
            assert task.cancel(connection, ids[name])
json.dump(ids, open("client.json", "w"))
print(json.dumps(ids))
"""
READ = """
import json
from seapost.runtime import connect
from jobs import *

found = {}
with connect(DSN) as connection:
    for name, job in json.load(open("client.json")).items():
        result = (pay if name == "once" else load).result(connection, job)
        found[name] = [result.state, result.value if result.state == "succeeded" else result.progress]
print(json.dumps(found))
"""
WORKER = "dispatch --app jobs:queue"


def write(site):
    """Each resumable job has committed two steps, but the one that a deployment has paused three."""
    files = {"seapost.toml": '[database]\ndsn = "user=postgres"\n', "client.json": "{}"}
    files |= dict.fromkeys(["paused", "killed", "cancelled-running"], "")
    for name, text in (files | {"jobs.py": JOBS, "call.py": CALL, "read.py": READ}).items():
        (site.folder / name).write_text(text, encoding="utf-8")
    with psycopg.connect(site.dsn("postgres")) as connection:
        connection.execute("create table notes (name text, number int)")
    site.run("seapost migrate --app jobs:queue")

    site.run("python call.py enqueue killed retrying cancelled-running cancelled-retrying once")
    with site.start(WORKER, OUTAGE="1", SEAPOST_DESTINATIONS_QUEUE_JOBS_LEASE_SECONDS="900"):
        eventually(lambda: len(site.rows("postgres", "select from notes")) == 9)
        eventually(lambda: site.deliveries("postgres") == {"leased": 3, "pending": 2})
    site.run("python call.py cancel cancelled-running cancelled-retrying")

    site.client = site.run("python call.py enqueue paused").document
    with site.start(WORKER, OUTAGE="1") as worker:
        eventually(lambda: len(site.rows("postgres", "select from notes")) == 11)
        worker.signal(signal.SIGTERM)
        worker.logged("dispatcher.stopping")
        (site.folder / "paused").unlink()
        assert worker.finish().code == 0
    assert len(site.rows("postgres", "select from notes")) == 12


if __name__ == "__main__":
    with empty() as installation:
        write(installation)
        installation.save(Path(sys.argv[1], "steps.tar.xz"))
