"""A legal hold retains exactly the events in its scope, while it is active (RET-08)."""

from datetime import timedelta
from uuid import UUID

import pytest

from seapost.store import retention as store
from seapost.store.retention import LegalHoldScope
from seapost.upkeep.retention import Retention, plan
from tests.kit import builders, old_events
from tests.kit.builders import PLACED, SHIPPED
from tests.kit.clock import Clock
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel, refused


def _held(scope: str, event_id: UUID) -> LegalHoldScope:
    """A hold of this scope on a placed order whose aggregate ID is the event's ID."""
    return {
        "everything": LegalHoldScope(),
        "event_type": LegalHoldScope(event_type=PLACED),
        "aggregate": LegalHoldScope(aggregate=("order", f"order-{event_id}")),
        "event": LegalHoldScope(event_id=event_id),
    }[scope]


def _staying(kernel: Kernel) -> set[UUID]:
    """The events that a purge would retain because of a hold."""
    found = plan(kernel.connection, store.status(kernel.connection)[0])
    assert found is not None
    assert set(found.stay_counts) <= {"legal_hold"}
    return {event_id for event_id, _ in found.examples}


@pytest.mark.req("RET-08", "REF-55", "NEG-49")
@pytest.mark.parametrize("scope", ["everything", "event_type", "aggregate", "event"])
def test_a_hold_keeps_what_it_names_until_it_is_released_or_ends(
    database: TestDatabase, lean_kernel: Kernel, scope: str
) -> None:
    """After its release the same events are purged, and the audit log names the operator."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    old = old_events.delivered(kernel, clock, 2)
    old += old_events.envelopes(clock.now, 1, SHIPPED)
    kernel.append(old[-1])
    old_events.settle(kernel)
    old_events.split(kernel)
    old_events.archive(kernel, old)
    clock.advance(old_events.OLD.total_seconds())
    named, same_type, other = (builders.event_id_of(text) for text in old)
    expected = {"everything": {named, same_type, other}, "event_type": {named, same_type}}.get(scope, {named})
    with database.connect("keeper", autocommit=True) as keeper:
        hold_id = store.place_legal_hold(keeper, _held(scope, named), until=None, reason="case 7", actor="ann")
        assert _staying(kernel) == expected
        store.release(keeper, hold_id, reason="closed", actor="ben")
        assert _staying(kernel) == set()
        until = clock.now + timedelta(days=1)
        store.place_legal_hold(keeper, _held(scope, named), until=until, reason="case 8", actor="ann")
        assert _staying(kernel) == expected
        clock.advance(timedelta(days=1).total_seconds())
        removal = Retention(keeper, actor="tester").remove("event")
    assert removal is not None
    assert (removal.left, kernel.count("event")) == (3, 0)
    assert kernel.rows("select actor, action from seapost.audit_records where action ~ '^retention.(hold|rel)'") == [
        ("ann", "retention.hold"),
        ("ben", "retention.release"),
        ("ann", "retention.hold"),
    ]


@pytest.mark.req("RET-08")
def test_a_hold_is_released_once_and_never_altered(lean_kernel: Kernel) -> None:
    """Not even the owner can shorten a hold, change its scope, or delete it."""
    hold_id = store.place_legal_hold(
        lean_kernel.connection, LegalHoldScope(event_type=PLACED), until=None, reason="case 7", actor="ann"
    )
    for statement in (
        "update seapost.legal_hold set event_type = 'other@1'",
        "update seapost.legal_hold set hold_until = now()",
        "delete from seapost.legal_hold",
        "truncate seapost.legal_hold",
    ):
        with refused("SP020"):
            lean_kernel.run(statement)
    store.release(lean_kernel.connection, hold_id, reason="closed", actor="ben")
    with refused("SP020", "released once"):
        lean_kernel.run("update seapost.legal_hold set released_at = null, released_by = null")
