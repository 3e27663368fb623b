"""Each handler workload is held against its own goal, and unfinished work meets none."""

import pytest

from benchmarks.handlers import report
from benchmarks.handlers.measure import PGQUEUER, SEAPOST, Comparison, Drain
from benchmarks.handlers.workloads import WORKLOADS
from benchmarks.publish import NothingToPublish, publish


def _comparison(name, done=600):
    """Seapost at 60/s in 150 MiB, PgQueuer at 50/s."""
    drains = {SEAPOST: [Drain(600, done, 10, 600, 150)], PGQUEUER: [Drain(600, 600, 12, 600, 50)]}
    return Comparison(WORKLOADS[name], drains)


@pytest.mark.parametrize(
    ("name", "cells"),
    [
        ("insert", "≥ 1.6 × PgQueuer | 1.2 × PgQueuer | **missed**, by 25%"),
        ("effect-200ms", "≥ 1 × PgQueuer | 1.2 × PgQueuer | met, by 20%"),
        ("wait-20ms", "≥ 0.75 × pool limit | 0.075 × pool limit | **missed**, by 90%"),
        ("memory", "≤ 300 MiB | 150 MiB | met, by 50%"),
    ],
)
def test_a_row_states_target_measurement_and_result(name, cells):
    """The reference is PgQueuer, the pool or a memory limit."""
    assert report.results_table([_comparison(name)]).endswith(f"| 60/s | 50/s | 1 | {cells} |")


@pytest.mark.parametrize("name", ["memory", "no-op"])
def test_an_unfinished_backlog_misses_its_goal(name):
    """The figure alone would meet it."""
    assert report.goal(_comparison(name, done=599)).met is False


def test_only_a_run_of_every_workload_is_published(tmp_path):
    """It needs no run of the other benchmarks."""
    report.write([_comparison("insert")], {}, tmp_path)
    with pytest.raises(NothingToPublish, match="partial"):
        publish(tmp_path, tmp_path / "docs")
    report.write([_comparison(name) for name in WORKLOADS], {}, tmp_path)
    assert publish(tmp_path, tmp_path / "docs") == [tmp_path / "docs/benchmarks/handlers.md"]
