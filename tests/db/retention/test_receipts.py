"""A projection's receipts are deleted only after its retirement and their events' purge (RET-10, RET-11, AMB-42)."""

from datetime import timedelta
from typing import LiteralString

import pytest

from seapost.model.errors import EventsStay, ReceiptsStay, ReceiptsTooShort
from seapost.store import retention as store
from seapost.store.retention import LegalHoldScope
from seapost.upkeep.retention import Removal, Retention
from tests.kit import builders, old_events
from tests.kit.builders import PLACED
from tests.kit.clock import Clock
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel, refused

VIEW = "view"
HALF_A_YEAR = timedelta(days=181)


def key(version: str) -> str:
    """The consumer key of a version's receipts."""
    return f"search@{VIEW}@{version}"


def register(kernel: Kernel, version: str) -> None:
    """Register a version that applies placed orders; the first one is active at once."""
    kernel.run(
        "select seapost.projection_register_v2(%s, %s, %s, '{1}', '{}', '{}', %s, 'tester')",
        VIEW,
        version,
        [PLACED],
        key(version),
    )


def fold(kernel: Kernel, version: str, found: list[bytes]) -> None:
    """Write the receipts of a version."""
    ids, digests = [builders.event_id_of(text) for text in found], [builders.digest(text) for text in found]
    kernel.rows(
        "select * from seapost.inbox_receive_v1(%s, %s, %s, %s, %s)",
        key(version),
        ids,
        digests,
        [str(one) for one in ids],
        [b"{}"] * len(ids),
    )


def retire(kernel: Kernel, clock: Clock, version: str) -> None:
    """End a version, as the last step of its retirement does."""
    kernel.run(
        "update seapost.projection_version set state = 'retired', retired_at = %s where projection_version = %s",
        clock.now,
        version,
    )


def delete(kernel: Kernel, name: str = VIEW, version: str = "2") -> int:
    """Delete some receipts, as the maintenance role."""
    kernel.run("set role seapost_keeper")
    try:
        return store.delete_receipts(kernel.connection, name, version, limit=2, actor="tester")
    finally:
        kernel.run("reset role")


def refusal(kernel: Kernel, name: str = VIEW, version: str = "2") -> str:
    """Why the deletion is refused; no receipt is deleted."""
    before = kernel.count("inbox_receipt")
    with pytest.raises(ReceiptsStay) as caught:
        delete(kernel, name, version)
    assert kernel.count("inbox_receipt") == before
    return str(caught.value)


def remove(database: TestDatabase) -> Removal | None:
    """Purge the oldest partition."""
    return Retention(database.connect("keeper", autocommit=True), actor="tester").remove("event")


@pytest.mark.req("RET-09", "NEG-49", "F70")
def test_a_rebuild_that_lacks_events_keeps_them(database: TestDatabase, lean_kernel: Kernel) -> None:
    """Archived events are retained until a building version has applied them."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    old = old_events.delivered(kernel, clock, 4)
    old_events.split(kernel)
    old_events.archive(kernel, old)
    register(kernel, "1")
    fold(kernel, "1", old)
    clock.advance(old_events.OLD.total_seconds())
    run_id = kernel.value("select seapost.retention_begin_v1('event', 'tester')")
    assert kernel.value("select seapost.retention_examine_v1(%s::int, 100)", run_id) == "examined"
    register(kernel, "2")  # just before the partition swap
    with pytest.raises(EventsStay, match="every event must be retained: not_projected 4"):
        remove(database)
    fold(kernel, "2", old)
    found = remove(database)
    assert found is not None
    assert found.left == 4


@pytest.mark.req("RET-10", "TST-41", "TST-42", "AMB-42")
def test_receipts_of_living_versions_and_of_consumers_stay(lean_kernel: Kernel) -> None:
    """The receipts of an active or building version, or of a consumer that is not a projection, are refused."""
    register(lean_kernel, "1")
    register(lean_kernel, "2")
    fold(lean_kernel, "1", [builders.envelope()])
    fold(lean_kernel, "2", [builders.envelope()])
    assert "the version is active" in refusal(lean_kernel, version="1")
    for state in ("building", "shadow", "draining"):
        lean_kernel.run("update seapost.projection_version set state = %s where projection_version = '2'", state)
        assert f"the version is {state}" in refusal(lean_kernel)
    assert "a redelivered event would be applied twice" in refusal(lean_kernel, name="metering", version="1")


@pytest.mark.req("RET-10", "RET-11", "TST-39", "TST-40", "SEC-05")
def test_receipts_of_a_retired_version_follow_their_events(database: TestDatabase, lean_kernel: Kernel) -> None:
    """Receipts of purged events can be deleted, and those of stored events cannot."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    old = old_events.delivered(kernel, clock, 7)
    old_events.split(kernel)
    for version in ("1", "2"):
        register(kernel, version)
        fold(kernel, version, old)
    retire(kernel, clock, "2")
    assert "they are retained until" in refusal(kernel)
    clock.advance(HALF_A_YEAR.total_seconds())
    assert "events must be purged first" in refusal(kernel)
    kernel.run(
        "update seapost.source_floor set floor = %s where source_kind = 'accepted_event'",
        old_events.identifier(clock.now),
    )
    assert "not in an approved archive" in refusal(kernel)
    old_events.archive(kernel, old[:5])
    assert delete(kernel) == 0  # archived, but still here
    found = remove(database)
    assert found is not None
    assert found.left == 5
    assert [delete(kernel) for _ in range(4)] == [2, 2, 1, 0]
    counts = dict(kernel.rows("select consumer, count(*) from seapost.inbox_receipt group by 1"))
    assert counts == {key("1"): 7, key("2"): 2}
    assert kernel.count("receipt_release") == 0


REFERENCES: dict[str, LiteralString] = {
    "its rollback window is open until": (
        "update seapost.projection_version set rollback_until = seapost.clock_now() + interval '1 day'"
        " where projection_version = '2'"
    ),
    "readers still use the version": "update seapost.projection_pointer set projection_version = '2'",
    "a cutover refers to the version": (
        "insert into seapost.projection_cutover (projection_name, token, phase, from_version, to_version,"
        " delivery_set_version, definition_digest, started_at, phase_at, actor, producers)"
        " values ('view', gen_random_uuid(), 'switched', '2', '1', '9', sha256(''), now(), now(), 'x', '{}')"
    ),
    "the active delivery set routes to it": (
        "update seapost.delivery_set_version set status = 'retired' where status = 'active';"
        "update seapost.delivery_set_version set status = 'active', activated_at = now()"
        " where delivery_set_version = '9'"
    ),
    "it has unfinished deliveries": (
        "insert into seapost.delivery_ready (event_id, available_at, created_at, member_id, attempt_count,"
        " failure_count, lost_count, event_digest, destination) select gen_random_uuid(), now(), now(), m.member_id,"
        " 0, 0, 0, sha256(''), m.destination from seapost.delivery_set_member as m where m.projection_name = 'view'"
    ),
    "deliveries to it are in quarantine": (
        "with q as (insert into seapost.delivery_quarantine select gen_random_uuid(), 1, now(), 'search',"
        " 'schema_invalid', null, sha256('') returning event_id)"
        " insert into seapost.delivery (event_id, created_at, member_id, destination) select q.event_id, now(),"
        " m.member_id, m.destination from q, seapost.delivery_set_member as m where m.projection_name = 'view'"
    ),
    "another version uses them": (
        "update seapost.projection_version set receipt_key = 'search@view@2' where projection_version = '1'"
    ),
}


@pytest.mark.req("RET-10", "RET-11", "F70")
def test_whatever_refers_to_a_retired_version_keeps_its_receipts(database: TestDatabase, lean_kernel: Kernel) -> None:
    """Any one reference keeps the receipts, and so does a hold on a purged event. Without them they are deleted."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    old = old_events.delivered(kernel, clock, 2)
    old_events.split(kernel)
    for version in ("1", "2"):
        register(kernel, version)
        fold(kernel, version, old)
    target = {"state": "required", "projectionName": VIEW, "projectionVersion": "2"}
    line = builders.member(PLACED, "search", projectionTarget=target, expectedReceiptType="ProjectionAppliedReceipt")
    kernel.register(builders.canonical(builders.definition_document("9", [line])))
    retire(kernel, clock, "2")
    clock.advance(HALF_A_YEAR.total_seconds())
    old_events.archive(kernel, old)
    assert remove(database) is not None
    for words, reference in REFERENCES.items():
        with kernel.connection.transaction(force_rollback=True):
            kernel.run(reference)
            with pytest.raises(ReceiptsStay, match=words), kernel.connection.transaction():
                store.delete_receipts(kernel.connection, VIEW, "2", limit=2, actor="tester")
    with kernel.connection.transaction(force_rollback=True):
        store.place_legal_hold(
            kernel.connection, LegalHoldScope(event_type=PLACED), until=None, reason="case 7", actor="ann"
        )
        assert delete(kernel) == 0
    assert delete(kernel) == 2


@pytest.mark.req("RET-11", "SEC-05")
def test_a_receipt_leaves_by_the_procedure_only(lean_kernel: Kernel) -> None:
    """Not even the owner can delete a receipt, also after another transaction has recorded a release."""
    register(lean_kernel, "1")
    fold(lean_kernel, "1", [builders.envelope()])
    lean_kernel.run("insert into seapost.receipt_release values ('view@1', '3')")
    for statement in ("delete from seapost.inbox_receipt", "update seapost.inbox_receipt set receipt_ref = 'x'"):
        with refused("SP020", "receipts are never changed"):
            lean_kernel.run(statement)  # pyright: ignore[reportArgumentType]


@pytest.mark.req("RET-02", "TST-42", "F31")
def test_receipts_outlive_the_last_possible_delivery(lean_kernel: Kernel) -> None:
    """A policy that would delete receipts before their events is refused."""
    with pytest.raises(ReceiptsTooShort, match=r"p_receipt_days \(90\) must exceed p_keep_days \(90\)"):
        store.set_(
            lean_kernel.connection, partition_days=7, ahead_count=2, keep_days=90, receipt_days=90, actor="governance"
        )
    store.set_(
        lean_kernel.connection, partition_days=7, ahead_count=2, keep_days=30, receipt_days=31, actor="governance"
    )
    assert store.settings(lean_kernel.connection)[:5] == (7, 2, 30, 31, "governance")
