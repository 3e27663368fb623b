"""Creating future partitions does not disturb other work, and no append fails for lack of one (F71)."""

from __future__ import annotations

from datetime import timedelta
from uuid import UUID

import pytest

from seapost.model.errors import CannotSplit
from seapost.store import retention as store
from seapost.upkeep.retention import Retention
from tests.kit import builders, old_events
from tests.kit.clock import Clock
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel

TABLES = (
    "event",
    "delivery",
    "delivery_attempt_start",
    "delivery_attempt_finish",
    "delivery_acknowledgement",
    "publication",
)


def extend(database: TestDatabase) -> None:
    """Create the future partitions, as the maintenance role."""
    Retention(database.connect("keeper", autocommit=True), actor="tester").extend()


def borders(kernel: Kernel, table: str = "event") -> list[UUID | None]:
    """The lower bounds of a table's partitions."""
    return [low for (low,) in kernel.rows("select low from seapost.retention_partitions(%s)", table)]


@pytest.mark.req("F71")
def test_partitions_lie_ready_and_appends_need_none(
    each_guard_database: TestDatabase, kernel: Kernel, clock: Clock
) -> None:
    """All tables get the same bounds. Appends still succeed after years without new partitions."""
    extend(each_guard_database)
    assert len(borders(kernel)) == 3
    assert {tuple(borders(kernel, table)) for table in TABLES} == {tuple(borders(kernel))}
    extend(each_guard_database)
    assert len(borders(kernel)) == 3
    for _ in range(5):
        clock.advance(timedelta(days=400).total_seconds())
        _ = old_events.delivered(kernel, clock, 2)
    assert store.status(kernel.connection)[0].ahead_count == 0
    extend(each_guard_database)
    assert store.status(kernel.connection)[0].ahead_count == 2
    assert kernel.count("event") == 10


@pytest.mark.req("F71")
def test_events_from_the_future_move_to_their_partition(
    each_guard_database: TestDatabase, kernel: Kernel, clock: Clock
) -> None:
    """An event whose ID is a year ahead does not block a split; it moves with its history."""
    [early] = old_events.envelopes(clock.now + timedelta(days=365), 1)
    kernel.append(early)
    old_events.settle(kernel)
    extend(each_guard_database)
    name = kernel.value("select tableoid::regclass::text from seapost.event")
    assert name == "seapost.event_from_20260407"
    assert kernel.published_at(builders.event_id_of(early)) is not None


SMALL = "create or replace function seapost.retention_small_bytes() returns bigint language sql immutable as 'select 0'"
MARKS = "select count(*) from pg_constraint where conname ~ '^ends_'"


def test_a_big_partition_is_read_before_it_is_split(lean_kernel: Kernel) -> None:
    """A partition too large to scan under a lock first gets a validated check constraint, which is then dropped."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    _ = old_events.delivered(kernel, clock, 5)
    kernel.run(SMALL)
    steps = 0
    while not kernel.value("select seapost.retention_extend_v1('event', 1000)"):
        steps += 1
    assert steps == 1 + len(TABLES) + 1 + 1  # mark, read each, split; the second one splits an empty partition
    assert kernel.value(MARKS) == 0
    assert len(borders(kernel)) == 3


@pytest.mark.req("F71")
def test_a_split_that_was_given_up_closes_no_door(database: TestDatabase, lean_kernel: Kernel) -> None:
    """The next run undoes a split that stopped after its first step, however much later, and appends succeed."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    _ = old_events.delivered(kernel, clock, 5)
    kernel.run(SMALL)
    assert not kernel.value("select seapost.retention_extend_v1('event', 1000)")
    assert kernel.value(MARKS) == len(TABLES)
    clock.advance(old_events.OLD.total_seconds())
    extend(database)
    assert kernel.value(MARKS) == 0
    _ = old_events.delivered(kernel, clock, 1)


def test_what_cannot_be_split_is_said(strict_database: TestDatabase, strict_kernel: Kernel) -> None:
    """A big partition is split neither at guard level strict nor below an event from the future."""
    kernel, clock = strict_kernel, Clock(strict_kernel.connection)
    [early] = old_events.envelopes(clock.now + timedelta(days=365), 1)
    kernel.append(early)
    kernel.run(SMALL)
    with pytest.raises(CannotSplit, match="--guards lean"):
        extend(strict_database)
    kernel.run("select seapost.guards_set_v1('lean')")
    with pytest.raises(CannotSplit, match=str(builders.event_id_of(early))):
        extend(strict_database)
    kernel.run("select seapost.guards_set_v1('strict')")
    assert kernel.value(MARKS) == 0


@pytest.mark.req("F68")
def test_nobody_waits_for_the_disk_while_partitions_are_exchanged(database: TestDatabase) -> None:
    """The transaction that locks all tables commits asynchronously, and no other does."""
    connection = database.connect()
    connection.execute("set synchronous_commit = on")
    connection.commit()
    connection.execute("select seapost.retention_extend_v1('event', 1000)")
    assert connection.execute("show synchronous_commit").fetchone() == ("off",)
    connection.commit()
    assert connection.execute("show synchronous_commit").fetchone() == ("on",)
