"""What was set aside: whole, in sight, and in nobody's way."""

from dataclasses import replace
from datetime import timedelta
from uuid import UUID

import pytest

from tests.bootstrap import scene
from tests.bootstrap.scene import GOOD, take_over, write
from tests.kit import builders
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel, refused

BROKEN = '{"total": "1.00'


def _bring(kernel: Kernel, database: TestDatabase) -> UUID:
    """Set one damaged row aside; its identifier."""
    event_id = builders.new_event_id()
    write(kernel, replace(GOOD, uuid=str(event_id), body=BROKEN))
    assert take_over(database).set_aside == 1
    return event_id


@pytest.mark.req("AMB-02", "BOOT-07")
def test_its_identifier_stays_refused_for_new_events(each_guard_database: TestDatabase) -> None:
    """One event, many events, a caller above READ COMMITTED: none gets the identifier, nothing of the call stays."""
    kernel = scene.prepare(each_guard_database)
    event_id = _bring(kernel, each_guard_database)
    taken = builders.envelope(eventId=str(event_id))
    for envelopes in ([taken], [builders.envelope(), taken], [taken, builders.envelope()]):
        with refused("SP002", f"event id {event_id} belongs to a quarantined row of a legacy outbox"):
            kernel.append(*envelopes)
    with (
        refused("SP002", "quarantined row"),
        kernel.connection.transaction(),
    ):
        kernel.run("set transaction isolation level repeatable read")
        kernel.append(taken)
    assert kernel.count("event") == 0


@pytest.mark.req("AMB-02", "APP-16")
def test_other_events_are_appended_as_ever(database: TestDatabase) -> None:
    """Newer identifiers take the short way, older free ones the long way, and a repetition does no harm."""
    kernel = scene.prepare(database)
    old = builders.envelope()
    event_id = _bring(kernel, database)
    new = builders.envelope()
    assert builders.event_id_of(old) < event_id < builders.event_id_of(new)
    assert kernel.append(new) == 1
    assert kernel.append(old) == 1
    assert kernel.append(old, new) == 0


@pytest.mark.req("AMB-02", "BOOT-06")
def test_an_event_keeps_its_identifier_when_another_row_claims_it(database: TestDatabase) -> None:
    """The first row is the event and can be appended again; the second one, with other content, is set aside."""
    kernel = scene.prepare(database)
    event_id = str(builders.new_event_id())
    first = replace(GOOD, uuid=event_id)
    write(kernel, first, replace(first, id=2, revision=2))
    assert take_over(database).set_aside == 1
    assert kernel.rows("select legacy_key, classification from seapost.outbox_bootstrap_quarantine") == [
        ("2", "identity_conflict")
    ]
    stored = kernel.value("select event_envelope from seapost.outbox_events")
    assert kernel.append(stored) == 0


@pytest.mark.req("BOOT-06", "F66")
def test_an_old_identifier_that_was_replaced_is_known_again(database: TestDatabase) -> None:
    """Two rows with one UUID of version 4 are one event at most, even when their times make two identifiers of it."""
    kernel = scene.prepare(database)
    first = replace(GOOD, uuid="7c9e6679-7425-40de-944b-e07fc1f90ae7")
    write(kernel, first, replace(first, id=2, revision=2, created_at=scene.MOMENT + timedelta(hours=1)))
    assert take_over(database).set_aside == 1
    assert kernel.value("select classification from seapost.outbox_bootstrap_quarantine") == "identity_conflict"


@pytest.mark.req("AMB-02", "BOOT-07", "STO-28")
def test_its_bytes_make_the_row_again(database: TestDatabase) -> None:
    """Every column comes back from the quarantine, its hash is that of the bytes, and nobody changes either."""
    kernel = scene.prepare(database)
    write(kernel, replace(GOOD, order_id='a "quoted", (odd) \\ name\n', body=BROKEN))
    take_over(database)
    assert kernel.value(
        "select (convert_from(q.raw_bytes, 'UTF8')::public.old_outbox) = o"
        " and q.raw_bytes_sha256 = encode(sha256(q.raw_bytes), 'hex')"
        " from seapost.outbox_bootstrap_quarantine as q, public.old_outbox as o"
    )
    for statement in (
        "update seapost.bootstrap_quarantine set reason = 'x'",
        "delete from seapost.bootstrap_quarantine",
    ):
        with refused("SP020"):
            kernel.run(statement)


@pytest.mark.req("ORD-05", "AMB-02")
def test_it_counts_as_quarantine_in_a_proof(database: TestDatabase) -> None:
    """A row whose event is not known may have been for any projection; a known one counts where it is folded."""
    kernel = scene.prepare(database)
    write(kernel, replace(GOOD, body=BROKEN))
    take_over(database)
    counted = "select seapost.completeness_legacy_rows('orders')"
    assert kernel.value(counted) == 0
    kernel.run(
        "select seapost.projection_register_v2('orders', '1', '{order.placed@1}', '{1}', '{}', '{}',"
        " 'c@orders@1', 'ann')"
    )
    assert kernel.value(counted) == 1
    write(kernel, replace(GOOD, id=2, kind="lost"))
    take_over(database)
    assert kernel.value(counted) == 2
