"""The handler benchmark counts what the database holds, and refuses wrong results."""

from dataclasses import replace

import psycopg
import pytest

from benchmarks.handlers.measure import SEAPOST, drain, verify
from benchmarks.handlers.workloads import SCHEMA, WORKLOADS
from benchmarks.hosting import SystemFailed


@pytest.mark.parametrize(("name", "events", "done"), [("failing-5%", 40, 38), ("memory-http", 2, 2)])
def test_a_small_backlog_is_drained_through_the_command_line(empty_database, name, events, done):
    """Events whose handler raises are not counted."""
    result = drain(empty_database.dsn, replace(WORKLOADS[name], events=events), SEAPOST)
    assert (result.expected, result.done) == (done, done)


@pytest.mark.parametrize(("rows", "reason"), [([1, 1], "duplicate rows: 1"), ([1], "do not add up")])
def test_wrong_results_give_no_rate(empty_database, rows, reason):
    """An event applied twice, and a lost update."""
    with psycopg.connect(empty_database.dsn) as connection:
        connection.execute(SCHEMA)
        connection.execute("insert into effect select unnest(%s::int[])", (rows,))
        with pytest.raises(SystemFailed, match=reason):
            verify(connection, WORKLOADS["hot-counters"])
