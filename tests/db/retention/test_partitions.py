"""Creating future partitions does not disturb other work, and no append fails for lack of one (F71)."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from uuid import UUID

import psycopg
import pytest

from seapost.database.doctor import examine
from seapost.database.installer.tree import packaged_tree
from seapost.model.errors import CannotSplit
from seapost.store import retention as store
from seapost.upkeep.retention import Retention
from tests.kit import builders, old_events
from tests.kit.clock import Clock
from tests.kit.database import TestDatabase
from tests.kit.eventually import eventually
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
        old_events.delivered(kernel, clock, 2)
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
SPLIT_PATIENTLY = "select seapost.retention_extend_v1('event', 30000)"
MARKS = "select count(*) from pg_constraint where conname ~ '^(split|ends)_'"


def test_a_big_partition_is_read_before_it_is_split(lean_kernel: Kernel) -> None:
    """A partition too large to scan under a lock first gets a validated check constraint, which is then dropped."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    old_events.delivered(kernel, clock, 5)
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
    old_events.delivered(kernel, clock, 5)
    kernel.run(SMALL)
    assert not kernel.value("select seapost.retention_extend_v1('event', 1000)")
    assert kernel.value(MARKS) == len(TABLES)
    clock.advance(old_events.OLD.total_seconds())
    extend(database)
    assert kernel.value(MARKS) == 0
    old_events.delivered(kernel, clock, 1)


def prepared(kernel: Kernel) -> Clock:
    """Stop the split of a big partition just before its last step."""
    clock = Clock(kernel.connection)
    old_events.delivered(kernel, clock, 5)
    kernel.run(SMALL)
    for _ in range(1 + len(TABLES)):
        assert not kernel.value("select seapost.retention_extend_v1('event', 1000)")
    assert kernel.value(f"{MARKS} and convalidated") == len(TABLES)
    return clock


@pytest.mark.scenario
@pytest.mark.req("F71")
def test_an_unfinished_split_disturbs_nobody(database: TestDatabase, lean_kernel: Kernel) -> None:
    """Events beyond its bound are stored and found, also by a role that may call no function. `doctor` is silent."""
    kernel, clock = lean_kernel, prepared(lean_kernel)
    clock.advance(timedelta(days=365).total_seconds())
    [late] = map(builders.event_id_of, old_events.delivered(kernel, clock, 1))
    for connection in (kernel.connection, database.connect("pg_read_all_data")):
        query = "select count(*) from seapost.event where event_id = %s"
        assert connection.execute(query, (late,)).fetchone() == (1,)

    async def findings() -> list[str]:
        async with await database.connect_async(autocommit=True) as connection:
            return [one.subject for one in (await examine(connection)).findings]

    assert [one for one in asyncio.run(findings()) if "partition" in one] == []


@pytest.mark.req("F71")
@pytest.mark.parametrize(("isolation", "scans"), [("read committed", 0), ("repeatable read", len(TABLES))])
def test_a_prepared_split_scans_nothing_under_its_lock(lean_kernel: Kernel, isolation: str, scans: int) -> None:
    """PostgreSQL says which tables it verifies. It must do so if the split's snapshot could have missed a row."""
    kernel, said = lean_kernel, []
    prepared(kernel)
    kernel.connection.add_notice_handler(lambda notice: said.append(notice.message_primary))
    with kernel.connection.transaction():
        kernel.run(f"set transaction isolation level {isolation}; set local client_min_messages = debug1")
        kernel.run("select seapost.retention_extend_v1('event', 1000)")
    assert len(borders(kernel)) == 2
    assert len([one for one in said if one.startswith("verifying table") and "_0001" in one]) == scans


@pytest.mark.req("F71")
def test_an_event_that_arrives_beyond_the_bound_at_the_last_moment_is_moved(
    database: TestDatabase, lean_kernel: Kernel
) -> None:
    """It commits while the split waits for its lock. No scan would notice it in the wrong partition."""
    kernel, clock = lean_kernel, prepared(lean_kernel)
    producer = Kernel(database.connect())
    producer.run("select pg_advisory_xact_lock_shared(seapost.delivery_set_lock_key())")
    with ThreadPoolExecutor(1) as thread:
        split = thread.submit(database.connect(autocommit=True).execute, SPLIT_PATIENTLY)
        eventually(lambda: kernel.value("select count(*) from pg_locks where locktype = 'advisory' and not granted"))
        producer.append(*old_events.envelopes(clock.now + timedelta(days=365), 1))
        producer.connection.commit()
        split.result()
    assert [kernel.count(f"{table}_from_20260308") for table in ("event", "delivery")] == [1, 1]


@pytest.mark.req("F71")
def test_the_upgrade_drops_the_constraints_of_an_earlier_release(database: TestDatabase) -> None:
    """Up to 0.10.0, an unfinished split left constraints that refuse later events."""
    kernel = Kernel(database.connect(autocommit=True))
    kernel.route()
    for table in (*TABLES, "accepted_event"):
        bound = "check (event_id < '01900000-0000-0000-0000-000000000000')"
        kernel.run(f"alter table seapost.{table}_0001 add constraint ends_019000000000 {bound}")
    with pytest.raises(psycopg.errors.CheckViolation):
        kernel.append_new()
    kernel.connection.execute((packaged_tree().root / "migrations/0059_unfinished_splits.pre.sql").read_bytes())
    assert (len(kernel.append_new()), kernel.value(MARKS)) == (1, 0)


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
