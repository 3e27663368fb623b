"""A purge commits its progress in small steps, and its lag can be monitored (F68, F71)."""

from contextlib import suppress
from datetime import timedelta

import pytest

from seapost.database.pool import open_pool
from seapost.model.errors import EventsInUse, EventsStay
from seapost.runtime.serving.monitor import outbox_sampler
from seapost.store import retention as store
from seapost.telemetry import metrics
from seapost.upkeep.retention import Retention, RetentionSettings
from tests.kit import old_events
from tests.kit.clock import Clock
from tests.kit.database import TestDatabase
from tests.kit.eventually import eventually_async
from tests.kit.kernel import Kernel

MONTH = timedelta(days=30).total_seconds()
BUSY = RetentionSettings(lock_timeout_seconds=0, wait_milliseconds=50)


@pytest.mark.req("F68")
def test_the_examination_goes_on_where_another_one_stopped(database: TestDatabase, lean_kernel: Kernel) -> None:
    """Each step scans one page in its own transaction, and the next run resumes after it."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    old = old_events.delivered(kernel, clock, 10)
    old_events.split(kernel)
    old_events.archive(kernel, old)
    clock.advance(old_events.OLD.total_seconds())
    seen: list[int] = []
    for _ in range(3):
        with database.connect("keeper", autocommit=True) as keeper:
            run_id = store.begin(keeper, "event", actor="tester")
            assert run_id is not None
            store.examine(keeper, run_id, limit=4)
            seen.append(store.run(keeper, run_id).examined_count)
    assert seen == [4, 8, 10]


@pytest.mark.scenario
@pytest.mark.req("F68", "F71")
async def test_what_is_behind_is_exported_until_it_has_left(database: TestDatabase, lean_kernel: Kernel) -> None:
    """After a limited run, the status shows the overdue events and hours, and the future partitions."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    for _ in range(3):
        old = old_events.delivered(kernel, clock, 40)
        old_events.split(kernel)
        old_events.archive(kernel, old)
        clock.advance(MONTH)
    clock.advance(4 * MONTH)
    kernel.run("analyze seapost.event")
    work = Retention(database.connect("keeper", autocommit=True), actor="tester")

    def exported(name: str) -> float:
        lines = metrics.PROCESS.exposition().decode().splitlines()
        [value] = [line.rsplit(" ", 1)[1] for line in lines if line.startswith(f'{name}{{source="event"}}')] or ["-1"]
        return float(value)

    async with (
        open_pool(database.dsn, part="monitor", role="seapost_dispatcher") as pool,
        outbox_sampler(pool, (), every_seconds=0.02),
    ):
        await eventually_async(lambda: exported("seapost_retention_behind_events") == 120, what="120 behind")
        assert exported("seapost_retention_behind_seconds") > 2 * MONTH
        assert exported("seapost_partitions_ahead") == 0
        work.extend()
        await eventually_async(lambda: exported("seapost_partitions_ahead") == 2, what="two ahead")
        assert work.remove("event") is not None
        await eventually_async(lambda: exported("seapost_retention_behind_events") == 80, what="80 behind")
        while work.remove("event") is not None:
            pass
        await eventually_async(lambda: exported("seapost_retention_behind_seconds") == 0, what="nothing behind")


@pytest.mark.req("F71")
def test_neither_a_reader_nor_a_refused_removal_costs_an_append_its_partition(
    database: TestDatabase, lean_kernel: Kernel
) -> None:
    """A long query delays new partitions but not appends. Retained events do not block new partitions."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    old_events.delivered(kernel, clock, 3)  # in no archive, so they are never purged
    work = Retention(database.connect("keeper", autocommit=True), actor="tester", settings=BUSY)
    reader = database.connect()
    reader.execute("select count(*) from seapost.event")
    with pytest.raises(EventsInUse, match=f"process {reader.info.backend_pid}"):
        work.extend()
    old_events.delivered(kernel, clock, 1)
    reader.rollback()
    for _ in range(6):
        work.extend()
        with suppress(EventsStay):
            assert work.remove("event") is None
        assert store.status(kernel.connection)[0].ahead_count >= 2
        clock.advance(MONTH)
        old_events.delivered(kernel, clock, 1)
    assert kernel.value("select count(*) from seapost.retention_run where state = 'refused'") > 0
    assert kernel.count("event") == 10
