"""A removal of old events that is killed between any two steps, or inside one, ends like one that was left alone."""

import os
import signal
import subprocess
import sys

import pytest

from seapost.upkeep.retention import Retention
from tests.kit import old_events
from tests.kit.clock import Clock
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel
from tests.kit.tree import ROOT

PROGRAM = """
import os, signal, sys
import psycopg
from seapost.store import retention as store
from seapost.upkeep.retention import Retention, RetentionSettings

dsn, name, inside = sys.argv[1:]
step = getattr(store, name)

def fatal(connection, *arguments, **options):
    if inside == "inside":
        with connection.transaction():
            step(connection, *arguments, **options)
            os.kill(os.getpid(), signal.SIGKILL)
    step(connection, *arguments, **options)
    os.kill(os.getpid(), signal.SIGKILL)

setattr(store, name, fatal)
with psycopg.connect(dsn, autocommit=True) as connection:
    work = Retention(connection, actor="killed", settings=RetentionSettings(page=4, wait_milliseconds=1000))
    assert work.lead()
    work.extend()
    work.remove("event")
"""


@pytest.mark.scenario(cases=1)
@pytest.mark.req("F68", "RET-09")
@pytest.mark.parametrize("inside", ["after", "inside"])
@pytest.mark.parametrize("step", ["extend", "begin", "examine", "leave", "drop"])
def test_a_killed_removal_goes_on_or_never_began(database: TestDatabase, step: str, inside: str) -> None:
    """At the kill every fact is in its place or gone with all others; the next run ends it, with one audit record."""
    kernel = Kernel(database.connect(autocommit=True))
    clock = Clock(kernel.connection)
    kernel.route()
    old = old_events.delivered(kernel, clock, 10)
    if step != "extend":
        old_events.split(kernel)
    old_events.archive(kernel, old[1:])
    clock.advance(old_events.OLD.total_seconds())
    killed = subprocess.run(
        [sys.executable, "-c", PROGRAM, database.dsn, step, inside], cwd=ROOT, env={**os.environ}, check=False
    )
    assert killed.returncode == -signal.SIGKILL
    database.assert_places()
    has_left = kernel.count("event") == 1
    assert has_left == (step == "drop" or (step == "leave" and inside == "after"))
    with database.connect(autocommit=True) as connection:
        work = Retention(connection, actor="next")
        connection.execute(
            "select pg_advisory_lock(hashtextextended('seapost.retention', 0))"
        )  # when the killed one is gone
        assert work.lead()
        work.extend()
        if step == "extend":  # its first partition begins now, so nothing is old enough yet
            assert work.remove("event") is None
            return
        found = work.remove("event")
    assert found is not None
    assert (found.examined, found.left, kernel.count("event")) == (10, 9, 1)
    assert kernel.value("select count(*) from seapost.audit_records where action = 'retention.leave'") == 1
    assert (
        kernel.value(
            "select count(*) from pg_class where relname like 'event%%' and relkind = 'r' and not relispartition"
        )
        == 0
    )
    assert kernel.append(*old) == 0
