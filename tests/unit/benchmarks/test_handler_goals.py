"""Each handler workload is held against its own goal, and unfinished work meets none."""

import pytest

from benchmarks.handlers import measure, report, workers
from benchmarks.handlers.measure import PGQUEUER, SEAPOST, Comparison, Drain
from benchmarks.handlers.workloads import WORKLOADS


def _comparison(name, done=600):
    """Seapost at 60/s in 150 MiB, PgQueuer at 50/s."""
    drains = {SEAPOST: [Drain(600, done, 10, 600, 150)], PGQUEUER: [Drain(600, 600, 12, 600, 50)]}
    return Comparison(WORKLOADS[name], drains)


@pytest.mark.parametrize(
    ("name", "cells"),
    [
        ("insert", "≥ 2 × PgQueuer | 1.2 × PgQueuer | **missed**, by 40%"),
        ("effect-200ms", "≥ 1 × PgQueuer | 1.2 × PgQueuer | met, by 20%"),
        ("wait-20ms", "≥ 0.75 × pool limit | 0.075 × pool limit | **missed**, by 90%"),
        ("memory", "≤ 300 MiB | 150 MiB | met, by 50%"),
    ],
)
def test_a_row_states_target_measurement_and_result(name, cells):
    """The reference is PgQueuer, the pool or a memory limit."""
    assert report.results_table([_comparison(name)]).endswith(f"| 60/s | 50/s | 1 | {cells} |")


@pytest.mark.parametrize("name", ["memory", "http"])
def test_an_unfinished_backlog_misses_its_goal(name):
    """The figure alone would meet it."""
    assert report.goal(_comparison(name, done=599)).met is False


def test_a_missing_broker_is_skipped_and_a_failure_stops_no_other_row(monkeypatch):
    """The malformed connection string fails the row that does start."""
    monkeypatch.setattr(workers, "find_nats_server", lambda: None)
    http, nats = measure.compare("malformed", [WORKLOADS["http"], WORKLOADS["nats"]], print, scale=1, repetitions=2)
    assert (report.goal(http).met, report.goal(nats).met) == (False, None)
    assert "| NATS | separate | 30,000 | not run: nats-server is not installed |" in report.results_table([nats])


def test_the_manual_compares_with_pgqueuer_instead_of_a_goal():
    """A waiting handler is not measured against the pool limit there, and an unfinished backlog gets no ratio."""
    text = report.section([_comparison("wait-20ms"), _comparison("memory"), _comparison("http", done=599)])
    last_cells = [line.split(" | ")[-1] for line in text.splitlines() if line.startswith("| `")]
    assert last_cells == ["1.2 × |", "150 MiB |", "did not finish |"]
