"""The handler benchmark counts what the database holds, and refuses wrong results."""

import sys
from contextlib import ExitStack
from dataclasses import replace

import psycopg
import pytest

from benchmarks import entrants
from benchmarks.handlers import against_redis, peers
from benchmarks.handlers.against_celery import Project
from benchmarks.handlers.measure import SEAPOST, URGENT_TASKS, Drainer, verify
from benchmarks.handlers.workloads import EMPTY_TASKS, SCHEMA, WORKLOADS
from benchmarks.hosting import SystemFailed


@pytest.mark.scenario
@pytest.mark.parametrize(
    ("name", "events"),
    [("failing-5%", 40), ("memory-http", 2), ("django", 20), ("django-task", 20), ("plain", 20), ("atomic", 20)],
)
def test_one_worker_drains_backlog_after_backlog(empty_database, name, events):
    """Each turn verifies its rows, and events whose handler raises are not left for the next."""
    with ExitStack() as stack:
        worker = Drainer(stack, empty_database.dsn, WORKLOADS[name], SEAPOST)
        assert all(worker.drain(events).value > 0 for _ in range(2))


@pytest.mark.scenario
def test_the_backlog_with_priorities_runs_in_their_order(empty_database):
    """Otherwise its ratio would compare two plain backlogs."""
    with ExitStack() as stack:
        worker = Drainer(stack, empty_database.dsn, WORKLOADS["three priorities"], SEAPOST)
        worker.drain(300)
        thirds = worker.queue.execute("select number % 3 from effect group by 1 order by avg(xmin::text::int8)")
        assert thirds.fetchall() == [(2,), (1,), (0,)]


@pytest.mark.scenario
def test_urgent_tasks_overtake_a_backlog(empty_database):
    """Each has a wait of its own, and the last is written while older tasks still wait."""
    with ExitStack() as stack:
        worker = Drainer(stack, empty_database.dsn, WORKLOADS["urgent"], SEAPOST)
        waits = worker.overtake(2_000).times_ms
        query = """select count(*) filter (where number < 0), count(*) filter (
            where xmin::text::int8 <= (select xmin::text::int8 from effect where number = -1)) from effect"""
        urgent, written = worker.queue.execute(query).fetchone()
        (appended,) = worker.queue.execute("select count(*) from seapost.event").fetchone()
    assert len(waits) == urgent == URGENT_TASKS
    assert min(waits) > 0
    assert written < appended - 100


@pytest.mark.scenario
def test_celerys_backlog_is_drained_on_seapost(empty_database):
    """The producer holds each backlog back until it is whole, and each turn verifies its rows."""
    pytest.importorskip("celery")
    with ExitStack() as stack:
        project = Project(stack, empty_database.dsn, SEAPOST, has_worker=True)
        assert all(project.drain(20).value > 0 for _ in range(2))


@pytest.mark.scenario
@pytest.mark.skipif(sys.platform != "linux", reason="reads the CPU clocks of other processes")
@pytest.mark.parametrize("peer", peers.PEERS.values(), ids=lambda one: one.name)
def test_each_peer_drains_backlog_after_backlog(empty_database, peer):
    """Each turn counts its calls. The other systems run only after `make rivals`."""
    rival = replace(entrants.PGQUEUER, package=peer.system)
    if peer.system != SEAPOST and (reason := against_redis.missing() or rival.missing()):
        pytest.skip(reason)
    with ExitStack() as stack:
        queue = against_redis.Contestant(stack, empty_database.dsn, EMPTY_TASKS, peer, has_worker=True)
        assert all(min(one.value, one.client_us, one.mib) > 0 for one in map(queue.drain, (30, 20)))


@pytest.mark.scenario
@pytest.mark.skipif(sys.platform != "linux", reason="reads the CPU clocks of other processes")
def test_lone_events_share_no_transaction(empty_database):
    """Their figure is the CPU time of the worker and its sessions."""
    with ExitStack() as stack:
        worker = Drainer(stack, empty_database.dsn, WORKLOADS["lone"], SEAPOST)
        sample = worker.trickle(5)
        assert worker.queue.execute("select count(distinct xmin::text) from effect").fetchone() == (5,)
    assert min(sample.server_us, sample.client_us) > 0
    assert sample.value == sample.server_us + sample.client_us


@pytest.mark.parametrize(
    ("rows", "reason"), [([1, 1], "duplicate rows: 1"), ([1], "1 rows were written, not 2"), ([1, 2], "do not add up")]
)
def test_wrong_results_give_no_rate(empty_database, rows, reason):
    """An event applied twice, a lost event and a lost update."""
    with psycopg.connect(empty_database.dsn) as connection:
        connection.execute(SCHEMA)
        connection.execute("insert into effect select unnest(%s::int[])", (rows,))
        with pytest.raises(SystemFailed, match=reason):
            verify(connection, WORKLOADS["hot-counters"], 2)
