"""Writes `stored/RELEASE/queue.tar.xz`: the waiting tasks of a `Queue`, of several kinds and priorities."""

import sys
from pathlib import Path

import psycopg

from tests.compat.installation import empty

JOBS = """
from datetime import datetime
from decimal import Decimal

import psycopg
from pydantic import BaseModel

import seapost

DSN = "user=postgres"
queue = seapost.Queue("jobs", concurrency=1, max_attempts=2)

class Order(BaseModel):
    total: Decimal
    note: str = "unset"

def record(text):
    with psycopg.connect(DSN) as connection:
        connection.execute("insert into notes (text) values (%s)", [text])

@queue.task
def note(text: str):
    record(text)

@queue.task(name="bill", priority=5)
async def charge(order: Order, at: datetime, extra=None):
    record(f"{order.model_dump(exclude_unset=True)} {at.isoformat()} {extra}")

@queue.task(atomic=True)
def book(session, text: str, fails: bool = False):
    session.execute("insert into bookings values (%s)", [text])
    assert not fails

@queue.task(cron="0 0 1 1 *")
def yearly():
    record("tick")
"""
ENQUEUE = """
from datetime import UTC, timedelta
from seapost.runtime import connect
from jobs import *

with connect(DSN) as connection:
    for priority in (0, -100, 100, -1):
        note.using(priority=priority).enqueue(connection, f"priority {priority}")
    charge.enqueue(connection, Order(total="1.50"), datetime(2025, 1, 2, tzinfo=UTC), {"z": 1.0, "a": [2**63, "Zoë"]})
    book.enqueue(connection, "atomic")
    book.enqueue(connection, "rolled back", fails=True)
    note.using(not_before=timedelta(days=9 * 365), priority=50).enqueue(connection, "deferred")
"""


def write(site):
    """No worker has run."""
    files = {"seapost.toml": '[database]\ndsn = "user=postgres"\n', "jobs.py": JOBS, "enqueue.py": ENQUEUE}
    for name, text in files.items():
        (site.folder / name).write_text(text, encoding="utf-8")
    with psycopg.connect(site.dsn("postgres")) as connection:
        connection.execute("create table notes (id serial, text text); create table bookings (text text)")
    site.run("seapost migrate --app jobs:queue")
    site.run("python enqueue.py")


if __name__ == "__main__":
    with empty() as installation:
        write(installation)
        installation.save(Path(sys.argv[1], "queue.tar.xz"))
