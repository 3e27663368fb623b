"""Writes `stored/RELEASE/options.tar.xz`: a `Queue`'s kept value, unique key, hook, used attempt and cut-off job."""

import signal
import sys
from pathlib import Path

import psycopg

from tests.compat.installation import empty
from tests.kit.eventually import eventually

JOBS = """
import asyncio
import os
from contextvars import ContextVar
from datetime import UTC, datetime
from decimal import Decimal

import psycopg
from pydantic import BaseModel

import seapost

DSN = "user=postgres"
REQUEST = ContextVar("request")
queue = seapost.Queue("jobs", correlation_id=REQUEST)

class Report(BaseModel):
    total: Decimal
    at: datetime
    note: str

REPORT = Report(total="1.50", at=datetime(2025, 1, 2, tzinfo=UTC), note="Zoë")

def record(text):
    with psycopg.connect(DSN) as connection:
        connection.execute("insert into notes values (%s, %s)", [text, REQUEST.get()])

@queue.task(keep_result=True)
def export() -> Report:
    return REPORT

@queue.task
def apologize(user: int):
    if "OUTAGE" in os.environ:
        raise seapost.Retry(after_seconds=600)
    with psycopg.connect(DSN) as connection:
        failed = charge.result(connection, queue.received().correlation.causation_id)
    record(f"sorry {user}: {failed.error}")

@queue.task(max_attempts=2, backoff_seconds=600, on_failure=apologize)
def charge(user: int, is_refused: bool):
    record(f"charge {user}")
    raise seapost.Reject("no card") if is_refused else KeyError(user)

@queue.task(max_attempts=2)
async def long():
    record("long")
    while os.path.exists("hang"):
        await asyncio.sleep(0.1)
"""
ENQUEUE = """
import json
from seapost.runtime import connect
from jobs import *

calls = {
    "kept": lambda: export.enqueue(connection),
    "waiting": lambda: export.using(not_before=datetime(2025, 6, 1, tzinfo=UTC), unique="Zoë").enqueue(connection),
    "refused": lambda: charge.using(unique=1).enqueue(connection, 1, is_refused=True),
    "retrying": lambda: charge.using(unique=2).enqueue(connection, 2, is_refused=False),
    "cut-off": lambda: long.enqueue(connection),
}
with connect(DSN) as connection:
    for name, call in calls.items():
        REQUEST.set(f"request-{name}")
        calls[name] = str(call())
print(json.dumps(calls))
"""
READ = """
import json
from seapost.runtime import connect
from jobs import *

ids, found = json.load(open("client.json")), {}
with connect(DSN) as connection:
    for name, task in zip(ids, [export, export, charge, charge, long]):
        result = task.result(connection, ids[name])
        has_value = task is export and result.state == "succeeded"
        found[name] = [result.state, result.value == REPORT if has_value else result.error]
    for task, key, arguments in (export, "Zoë", []), (charge, 1, [1, True]), (charge, 2, [2, True]):
        try:
            task.using(unique=key).enqueue(connection, *arguments)
        except seapost.AlreadyEnqueued as running:
            found.setdefault("keys", []).extend(name for name in ids if ids[name] == str(running.event_id))
    connection.rollback()
print(json.dumps(found))
"""
STARTS = "select from notes where text = 'long'"
TRIED = "select from seapost.outbox_deliveries where attempt_count > 0 and status <> 'leased'"


def write(site):
    """Five deployments cut the long job off. The others have one attempt each, and so has the hook of `refused`."""
    files = {"seapost.toml": '[database]\ndsn = "user=postgres"\n', "hang": ""}
    for name, text in (files | {"jobs.py": JOBS, "enqueue.py": ENQUEUE, "read.py": READ}).items():
        (site.folder / name).write_text(text, encoding="utf-8")
    with psycopg.connect(site.dsn("postgres")) as connection:
        connection.execute("create table notes (text text, request text)")
    site.run("seapost migrate --app jobs:queue")
    site.client = site.run("python enqueue.py").document
    for starts in range(1, 6):
        with site.start("dispatch --app jobs:queue", OUTAGE="1", SEAPOST_DISPATCHER_DRAIN_SECONDS="1") as worker:
            eventually(lambda n=starts: [len(site.rows("postgres", one)) for one in (STARTS, TRIED)] == [n, 4])
            worker.signal(signal.SIGTERM)
            worker.finish()


if __name__ == "__main__":
    with empty() as installation:
        write(installation)
        installation.save(Path(sys.argv[1], "options.tar.xz"))
