"""`orbit demo` in small, as its user runs it; the run with kills takes a lease's time and is `make orbit-demo`."""

import io
import re
from typing import Final

import pytest
from rich.console import Console

from orbit.demo.run import DemoSettings, run_demo
from tests.kit.database import DatabaseServer
from tests.kit.interrupting import check_interruption

PROGRAM: Final = ("-c", "from orbit.cli.main import main; main()", "demo")
FLIGHTS: Final = 120


@pytest.mark.scenario
@pytest.mark.req("orbit:T-E01", "orbit:GEN-02", "orbit:EXM-03")
def test_a_small_run_ends_with_its_evidence(database_server: DatabaseServer) -> None:
    """Server, workers and subscribers as processes; every inbox equals the journal, and the history is clean."""
    database = database_server.create()
    try:
        console = Console(highlight=False, width=110, file=(said := io.StringIO()))
        settings = DemoSettings(flights=FLIGHTS, kills=0, seconds=3, server_dsn=database.dsn)
        outcome = run_demo(settings, console)
    finally:
        database_server.drop(database)
    assert outcome.holds, (outcome.evidence.defects, outcome.verdict.violations)
    found = re.fullmatch(
        rf"evidence: tasks={FLIGHTS} results=(\d+) deliveries=(\d+) acked=(\d+) redelivered=\d+ lost=0"
        r" applied_twice=0 kills=0",
        outcome.evidence.line(),
    )
    assert found is not None
    results, deliveries, acked = (int(figure) for figure in found.groups())
    assert deliveries == acked > results > FLIGHTS  # two subscribers share a queue; reviews have two results
    assert "no violations" in said.getvalue()
    assert re.search(r"every delivered or confirmed result is in the journal\W+[1-9][\d,]*\W+0 ", said.getvalue())
    assert "care rebound" in said.getvalue()
    assert re.search(r"[1-9]\d* results deleted", said.getvalue())


@pytest.mark.scenario
def test_an_interrupted_run_leaves_nothing_behind(database_server: DatabaseServer) -> None:
    """SIGTERM in the middle: exit code 130, no process, no folder, no database."""
    database = database_server.create()
    try:
        check_interruption(
            *PROGRAM, "--flights", "5000", "--dsn", database.dsn, started="orbit-demo-*/private/billing.log"
        )
        left = database.connect().execute("select datname from pg_database where datname like 'orbit_demo_%'")
        assert left.fetchall() == []
    finally:
        database_server.drop(database)
