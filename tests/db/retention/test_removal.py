"""`Retention` purges expired partitions, and retains the events that are still needed, each with its reason."""

import json
from datetime import timedelta
from uuid import UUID

import psycopg
import pytest

from seapost.model.errors import EventsInUse, EventsStay
from seapost.store import retention as store
from seapost.upkeep.retention import Removal, Retention, RetentionSettings, plan
from tests.kit import builders, old_events
from tests.kit.builders import PLACED, SHIPPED
from tests.kit.clock import Clock
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel, refused

KINDS = (
    "event",
    "delivery",
    "delivery_attempt_start",
    "delivery_attempt_finish",
    "delivery_acknowledgement",
    "publication",
)


def retention(database: TestDatabase, **settings: float) -> Retention:
    """A `Retention` on its own connection, with only the privileges that it needs."""
    given = RetentionSettings(**{"page": 7, "lock_timeout_seconds": 20.0, "wait_milliseconds": 200, **settings})  # pyright: ignore[reportArgumentType]
    return Retention(database.connect("keeper", autocommit=True), actor="tester", settings=given)


def removed(database: TestDatabase, source_kind: str = "event") -> Removal:
    """Purge the oldest partition."""
    found = retention(database).remove(source_kind)
    assert found is not None
    return found


@pytest.mark.req("RET-01", "RET-05", "RET-12", "STO-02", "SEC-05", "REF-55")
def test_archived_events_leave_with_all_their_facts(
    each_guard_database: TestDatabase, kernel: Kernel, clock: Clock
) -> None:
    """No live table has rows for them. They still belong to the source, and the audit log records the purge."""
    old = old_events.delivered(kernel, clock, 20)
    retention(each_guard_database).extend()
    clock.advance(old_events.OLD.total_seconds())
    young = old_events.delivered(kernel, clock, 3)
    source = set(kernel.rows("select event_id, digest from seapost.source_events"))
    old_events.archive(kernel, [*old, *young])
    found = removed(each_guard_database)
    assert (found.examined, found.left, found.stay_counts) == (20, 20, {})
    assert [kernel.count(table) for table in KINDS] == [3] * 6
    assert set(kernel.rows("select event_id, digest from seapost.source_events")) == source
    assert found.manifest_digests == [
        digest.hex() for (digest,) in kernel.rows("select manifest_digest from seapost.archive")
    ]
    actor, subject = kernel.row("select actor, subject_ref from seapost.audit_records where action = 'retention.leave'")
    assert actor == "tester"
    assert "20 examined" in subject
    assert retention(each_guard_database).remove("event") is None


@pytest.mark.req("TST-09", "TST-10", "REF-55")
def test_an_event_that_left_is_recognised(each_guard_database: TestDatabase, kernel: Kernel, clock: Clock) -> None:
    """Appending the same bytes again changes nothing; other bytes with the same ID are refused."""
    old = old_events.delivered(kernel, clock, 4)
    old_events.split(kernel)
    old_events.archive(kernel, old)
    clock.advance(old_events.OLD.total_seconds())
    assert removed(each_guard_database).left == 4
    assert kernel.append(old[0]) == 0
    assert kernel.append(*old) == 0
    assert kernel.count("event") == 0
    other = json.loads(old[0])
    other["payload"] = {"total": "0.01"}
    with refused("SP002", "already stored with different content"):
        kernel.append(builders.canonical(other))
    late = old_events.envelopes(clock.start, 2)  # new events with old IDs can still be appended
    assert kernel.append(*late) == 2
    old_events.settle(kernel)


@pytest.mark.req("TST-10")
def test_a_revision_that_left_is_still_taken(strict_database: TestDatabase, strict_kernel: Kernel) -> None:
    """At guard level strict, no other event can take the revision of a purged event."""
    kernel, clock = strict_kernel, Clock(strict_kernel.connection)
    old = old_events.delivered(kernel, clock, 1)
    old_events.split(kernel)
    old_events.archive(kernel, old)
    clock.advance(old_events.OLD.total_seconds())
    assert removed(strict_database).left == 1
    again = json.loads(old[0])
    again["eventId"] = str(old_events.identifier(clock.now))
    with refused("SP002", "revision 1"):
        kernel.append(builders.canonical(again))


@pytest.mark.req("F70", "RET-08", "RET-09", "NEG-49")
def test_old_is_not_deletable(each_guard_database: TestDatabase, kernel: Kernel, clock: Clock) -> None:
    """An event that is waiting, half delivered, leased, quarantined or held stays, and the report says why."""
    gone = old_events.delivered(kernel, clock, 5)
    names: dict[str, str] = {}

    def stays(reason: str, event_type: str = PLACED) -> bytes:
        [text] = old_events.envelopes(clock.now, 1, event_type)
        names[str(builders.event_id_of(text))] = reason
        kernel.append(text)
        return text

    held = stays("legal_hold")
    old_events.settle(kernel)
    half = stays("unfinished", SHIPPED)
    assert kernel.acknowledge(kernel.claim_one()) == []
    quarantined = stays("quarantined")
    assert kernel.quarantine(kernel.claim_one()) == []
    leased = stays("leased")
    kernel.claim_one(lease=timedelta(days=1))
    waiting = stays("unfinished")
    old_events.split(kernel)
    old_events.archive(kernel, [*gone, held, half, quarantined, leased, waiting])
    event_id = builders.event_id_of(held)
    kernel.value("select seapost.retention_hold_v1('event', null, null, null, %s, null, 'case 7', 'ann')", event_id)
    clock.advance(old_events.OLD.total_seconds())
    found = removed(each_guard_database)
    assert {str(event_id): reason for event_id, reason in found.examples} == names
    assert (found.left, kernel.count("event")) == (5, 5)
    old_events.settle(kernel)  # retained events are delivered normally
    kernel.recover()
    clock.advance(1)
    old_events.settle(kernel)


def test_the_plan_says_the_same_and_changes_nothing(
    each_guard_database: TestDatabase, kernel: Kernel, clock: Clock
) -> None:
    """The plan has the same counts as the purge, and works in a read-only session."""
    old = old_events.delivered(kernel, clock, 9)
    old_events.split(kernel)
    old_events.archive(kernel, old[:6])
    clock.advance(old_events.OLD.total_seconds())
    with each_guard_database.connect("auditor", autocommit=True) as connection:
        connection.execute("set default_transaction_read_only = on")
        source = store.status(connection)[0]
        found = plan(connection, source, page=4)
    assert found is not None
    assert (found.examined, found.left, found.stay_counts, found.refusal) == (9, 6, {"not_archived": 3}, None)
    assert (source.due_at, source.behind_seconds > 0) == (found.border_at, True)
    assert kernel.count("retention_run") == 0
    assert removed(each_guard_database).left == 6


@pytest.mark.req("F68")
def test_a_second_runner_steps_aside(database: TestDatabase) -> None:
    """Only one session runs retention; its lock is released when it ends."""
    first = database.connect("keeper", autocommit=True)
    assert Retention(first, actor="a").lead()
    assert not retention(database).lead()
    first.close()
    database.connect(autocommit=True).execute("select pg_advisory_lock(hashtextextended('seapost.retention', 0))")


def test_an_open_reader_postpones_the_removal_and_stops_nobody(database: TestDatabase, lean_kernel: Kernel) -> None:
    """If an open transaction has read events, the purge fails without queueing for the lock, and names it."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    old = old_events.delivered(kernel, clock, 3)
    old_events.split(kernel)
    old_events.archive(kernel, old)
    clock.advance(old_events.OLD.total_seconds())
    reader = database.connect()
    reader.execute("select count(*) from seapost.event")
    with pytest.raises(EventsInUse, match=f"process {reader.info.backend_pid}"):
        retention(database, lock_timeout_seconds=0).remove("event")
    assert kernel.count("event") == 3
    reader.rollback()
    assert removed(database).left == 3


def refusal(database: TestDatabase) -> str:
    """Why the purge is refused."""
    with pytest.raises(EventsStay) as caught:
        retention(database).remove("event")
    return str(caught.value)


@pytest.mark.req("TST-37", "RET-03", "RET-04")
def test_neither_snapshot_nor_projection_takes_the_place_of_an_archive(
    database: TestDatabase, lean_kernel: Kernel
) -> None:
    """Nothing is purged without an archive of the events. Neither a proof nor a projection's state replaces it."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    old_events.delivered(kernel, clock, 3)
    old_events.split(kernel)
    clock.advance(old_events.OLD.total_seconds())
    assert "a projection is no substitute" in refusal(database)
    with refused("23514"):
        old_events.archive(kernel, [], source_kind="projection_state")
    assert kernel.count("event") == 3


@pytest.mark.req("TST-38", "RET-05", "RET-07")
def test_a_wrong_or_unproven_archive_lets_nothing_go(database: TestDatabase, lean_kernel: Kernel) -> None:
    """An archive does not count if it is unsealed, was approved with another manifest, or has other bytes."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    old = old_events.delivered(kernel, clock, 3)
    old_events.split(kernel)
    clock.advance(old_events.OLD.total_seconds())
    archive_id = old_events.archive(kernel, old[:1], baseline=False)
    old_events.approve(kernel, archive_id, manifest=b"another")
    old_events.archive(kernel, old[1:2], sealed=False, baseline=False)
    assert "events is in an approved archive" in refusal(database)
    old_events.archive(kernel, old[2:], wrong=old[2:])
    assert "differs from the database for 1 events" in refusal(database)
    assert kernel.count("event") == 3


@pytest.mark.req("NEG-49", "RET-09")
def test_a_hold_that_comes_meanwhile_is_kept(database: TestDatabase, lean_kernel: Kernel) -> None:
    """A hold placed between the scan and the partition swap makes the purge scan again."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    old = old_events.delivered(kernel, clock, 5)
    old_events.split(kernel)
    old_events.archive(kernel, old)
    clock.advance(old_events.OLD.total_seconds())
    run_id = kernel.value("select seapost.retention_begin_v1('event', 'tester')")
    assert kernel.value("select seapost.retention_examine_v1(%s::int, 100)", run_id) == "examined"
    kernel.run("select seapost.retention_hold_v1('event_type', %s, null, null, null, null, 'r', 'ann')", PLACED)
    assert kernel.value("select seapost.retention_leave_v1(%s::int, 100)", run_id) is False
    found = removed(database)
    assert (found.left, found.stay_counts, kernel.count("event")) == (0, {"legal_hold": 5}, 5)


@pytest.mark.req("F68", "RET-08")
def test_a_hold_does_not_keep_later_partitions(database: TestDatabase, lean_kernel: Kernel) -> None:
    """A partition whose events are all on hold does not block the purge of the next one."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    [held] = old_events.delivered(kernel, clock, 1)
    old_events.split(kernel)
    kernel.run(
        "select seapost.retention_hold_v1('event', null, null, null, %s, null, 'r', 'ann')", builders.event_id_of(held)
    )
    clock.advance(timedelta(days=32).total_seconds())
    later = old_events.delivered(kernel, clock, 3)
    old_events.archive(kernel, later)
    clock.advance(timedelta(days=130).total_seconds())
    assert removed(database).stay_counts == {"legal_hold": 1}
    assert (removed(database).left, kernel.count("event")) == (3, 1)


@pytest.mark.req("NEG-49")
def test_what_moves_meanwhile_is_taken_along(each_guard_database: TestDatabase, kernel: Kernel, clock: Clock) -> None:
    """An event that is appended or settled after the scan keeps all its rows through the partition swap."""
    old = old_events.delivered(kernel, clock, 5)
    [waiting] = old_events.envelopes(clock.now, 1)
    kernel.append(waiting)
    old_events.split(kernel)
    old_events.archive(kernel, old)
    clock.advance(old_events.OLD.total_seconds())
    run_id = kernel.value("select seapost.retention_begin_v1('event', 'tester')")
    assert kernel.value("select seapost.retention_examine_v1(%s::int, 100)", run_id) == "examined"
    [late] = old_events.envelopes(clock.start, 1)
    kernel.append(late)
    old_events.settle(kernel)
    found = removed(each_guard_database)
    assert found.run_id == run_id
    stayed: set[tuple[UUID]] = {(builders.event_id_of(waiting),), (builders.event_id_of(late),)}
    assert set(kernel.rows("select event_id from seapost.publication")) == stayed


def test_more_than_a_few_that_stay_are_too_many(database: TestDatabase, lean_kernel: Kernel) -> None:
    """Above the limit the purge is refused with the counts, and can be retried when there are fewer."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    old = old_events.delivered(kernel, clock, 9)
    old_events.split(kernel)
    old_events.archive(kernel, old[:5])
    kernel.run(
        "create or replace function seapost.retention_stay_max() returns int language sql immutable as 'select 3'"
    )
    clock.advance(old_events.OLD.total_seconds())
    assert "4 events must be retained, but a purge can carry over at most 3: not_archived 4" in refusal(database)
    old_events.archive(kernel, old[5:7])
    assert removed(database).stay_counts == {"not_archived": 2}


def test_the_record_of_a_removal_is_kept(database: TestDatabase, lean_kernel: Kernel) -> None:
    """No role can update or delete the record of a purge."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    old = old_events.delivered(kernel, clock, 1)
    old_events.split(kernel)
    old_events.archive(kernel, old)
    clock.advance(old_events.OLD.total_seconds())
    removed(database)
    for statement in ("update seapost.retention_run set actor = 'x'", "delete from seapost.retention_run"):
        with pytest.raises(psycopg.Error) as caught:
            kernel.run(statement)  # pyright: ignore[reportArgumentType]
        assert caught.value.sqlstate == "SP020"


@pytest.mark.req("RET-05", "DLY-01")
def test_delayed_events_block_a_purge_only_above_the_limit(database, lean_kernel):
    """A partition of only delayed events does not hold back later ones, and its events are still delivered."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    due = clock.now + 3 * old_events.OLD
    kernel.run("select seapost.outbox_append_v2(%s, %s)", old_events.envelopes(clock.now, 2), [due] * 2)
    old_events.split(kernel)
    clock.advance(old_events.OLD.total_seconds())
    assert removed(database).stay_counts == {"scheduled": 2}
    reason = store.refusal(kernel.connection, 20_000, '{"scheduled": 10001}')
    assert "set keep_days above the longest delay" in reason
    clock.set(due)
    assert "unfinished 2" in refusal(database)
    claims = kernel.claim()
    assert (len(claims), kernel.acknowledge(*claims)) == (2, [])
