"""What a cancellation answers, and what repeats, ordered keys, jobs and archives make of a cancelled event."""

from datetime import UTC, datetime, timedelta
from uuid import UUID

import pytest

import seapost
from seapost.console import Access, create_console
from seapost.runtime import Operator, load_settings
from seapost.testing import appended, assert_appended, refute_appended
from tests.kit import archives, builders
from tests.kit.builders import BILLING, PLACED, SEARCH, SHIPPED
from tests.kit.clock import Clock
from tests.kit.html_pages import mounted, read
from tests.kit.kernel import refused
from tests.kit.ordering import revisions, set_ordered, take
from tests.kit.redelivery import WITH_AUDIT, Jobs, archive_all, claimed, purge

pytestmark = pytest.mark.req("DLY-02")

LATER = datetime.now(UTC) + timedelta(days=400)


class Due(seapost.Event, type="reminder.due@1", producer="shop"):
    """A reminder."""

    text: str


def cancel(kernel, event_id=None, name=None):
    """The answer of a cancellation."""
    return kernel.value("select seapost.outbox_cancel_v1(%s, %s)", event_id, name)


def named(kernel, envelope, name, not_before=None, *, replace=False):
    """Append under a name; return what became of its previous event."""
    return kernel.value("select seapost.outbox_append_named_v1(%s, %s, %s, %s)", envelope, name, not_before, replace)


def delayed(kernel, envelopes, *times):
    """Append with not-before times; return how many were new."""
    return kernel.value("select seapost.outbox_append_v2(%s, %s::timestamptz[])", envelopes, list(times))


@pytest.mark.parametrize("progress", ["leased", "retrying", "quarantined", "acknowledged"])
def test_any_attempt_at_any_destination_makes_it_too_late(lean_kernel, progress):
    """The other destination still gets the event, and the name passes to the next one."""
    kernel = lean_kernel
    envelope = builders.envelope(SHIPPED)
    event_id = builders.event_id_of(envelope)
    assert named(kernel, envelope, "n") == "not_found"
    claim = kernel.claim_one(SEARCH)
    settle = {"retrying": kernel.retry, "quarantined": kernel.quarantine, "acknowledged": kernel.acknowledge}
    if progress in settle:
        assert settle[progress](claim) == []
    assert cancel(kernel, event_id) == cancel(kernel, name="n") == "too_late"
    assert named(kernel, builders.envelope(), "n", LATER, replace=True) == "too_late"
    assert cancel(kernel, name="n") == "cancelled"
    assert claimed(kernel) == [event_id]


def test_every_destination_is_cancelled(kernel):
    """With the producer's role, at both guard levels."""
    [event_id] = kernel.append_new(SHIPPED)
    kernel.run("set role seapost_producer")
    assert [cancel(kernel, event_id) for _ in range(2)] == ["cancelled", "already_cancelled"]
    assert cancel(kernel, seapost.new_event_id()) == "not_found"
    kernel.run("reset role")
    assert [(kernel.status(event_id, one), claimed(kernel, one)) for one in (BILLING, SEARCH)] == [
        ("cancelled", [])
    ] * 2
    assert kernel.rows("select state from seapost.outbox_event_summaries") == [("cancelled",)]
    for change in ("delete from seapost.cancellation", "update seapost.cancellation set cancelled_at = null"):
        with refused("SP020"):
            kernel.run(change)


@pytest.mark.parametrize("destinations", [(BILLING,), ()])
def test_a_repeat_passes_only_if_nothing_differs(kernel, clock, destinations):
    """Also once its time has come, and for an event without deliveries."""
    members = [builders.member(PLACED, BILLING, mandatory=bool(destinations))]
    candidate = builders.canonical(builders.definition_document("2", members))
    kernel.register(candidate)
    kernel.activate("2", candidate)
    hour, start = timedelta(hours=1), datetime.now(UTC)
    clock.set(start)
    due, (plain, late, with_name, new) = clock.now + hour, [builders.envelope() for _ in range(4)]
    assert delayed(kernel, [plain, late], None, due) == 2
    named(kernel, with_name, "n", due)
    for _ in range(2):
        assert delayed(kernel, [plain, late], start - hour, due) == 0
        assert named(kernel, with_name, "n", due) == "not_found"
        for envelope, moment in ((plain, due), (late, due + hour), (late, due - hour / 2), (late, None)):
            with refused("SP002", "not-before"):
                delayed(kernel, [envelope], moment)
        with refused("SP002", "not-before"):
            kernel.append(late)
        with refused("SP002", "not-before"):
            delayed(kernel, [new, new], clock.now + hour, None)
        with refused("SP002", "name"):
            delayed(kernel, [with_name], due)
        for envelope in (late, with_name):
            with refused("SP002", "name"):
                named(kernel, envelope, "other", due, replace=True)
        clock.advance(3 * 3600)
    assert [named(kernel, new, "n", replace=True) for _ in range(2)] == ["cancelled"] * 2
    assert cancel(kernel, builders.event_id_of(plain)) == "cancelled"
    with refused("SP002", "cancelled"):
        kernel.append(plain)
    with refused("SP002", "cancelled"):
        named(kernel, with_name, "n", due, replace=True)
    assert cancel(kernel, name="n") == "cancelled"


@pytest.mark.parametrize("is_admitted", [True, False])
def test_an_ordered_key_goes_on(kernel, is_admitted):
    """Past a cancelled head, and past a cancelled revision behind a running one."""
    set_ordered(kernel)
    envelopes = revisions("a1 a2 a3 a4")
    delayed(kernel, envelopes, LATER, None, None, None)
    if is_admitted:
        take(kernel, "")
    assert cancel(kernel, builders.event_id_of(envelopes[0])) == "cancelled"
    [second] = take(kernel, "a2")
    assert cancel(kernel, builders.event_id_of(envelopes[2])) == "cancelled"
    take(kernel, "")
    kernel.acknowledge(second)
    take(kernel, "a4")


async def test_no_job_and_no_purge_brings_it_back(database, lean_kernel, tmp_path):
    """A replay that was queued before is cancelled too. The archive records it, and retention removes it."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    clock.set(datetime.now(UTC))
    first, second = builders.envelope(), builders.envelope()
    named(kernel, first, "first", LATER)
    named(kernel, second, "second", LATER)
    assert cancel(kernel, name="first") == "cancelled"
    kernel.route("2", WITH_AUDIT)
    jobs = await Jobs.open(database)
    assert await jobs.run("replay", destination="audit") == 1
    assert cancel(kernel, name="second") == "cancelled"

    async def replayed():
        return [await jobs.run(kind, destination=one) for one in (BILLING, "audit") for kind in ("replay", "reconcile")]

    assert (await replayed(), kernel.count("delivery_ready"), kernel.defects()) == ([0] * 4, 0, [])
    sealed = archive_all(database, kernel, clock, tmp_path)
    assert (archives.checked(tmp_path, sealed).events, archives.checked(tmp_path, sealed).faults) == (2, [])
    clock.advance(31 * 86_400)  # by today's date, the partition ends up to 31 days after its events
    purge(database)
    assert (kernel.count("event"), kernel.count("named_event"), await replayed()) == (0, 0, [0] * 4)
    wanted = await jobs.preview("replay", destination=BILLING, event_ids=[builders.event_id_of(first)])
    assert (wanted.total, list(wanted.problems)) == (0, ["cancelled"])
    found = await Operator(database.dsn).event(builders.event_id_of(first))
    assert [one.status for one in found.deliveries] == ["cancelled"]
    assert cancel(kernel, builders.event_id_of(first)) == "already_cancelled"
    with refused("SP002", "cancelled"):
        delayed(kernel, [first], LATER)


async def test_operators_see_it(database, lean_kernel):
    """In the status, and on the event's page."""
    first, second = builders.envelope(), builders.envelope()
    for envelope in (first, second):
        named(lean_kernel, envelope, "<reminder>", LATER, replace=True)
    settings = load_settings({"database": {"dsn": database.dsn, "role": "seapost_auditor"}}, environment={})
    status = await Operator(settings=settings).status(audit=True)
    assert (status.cancelled, sum(one.scheduled for one in status.destinations), status.defects) == (1, 1, [])
    client = mounted(create_console(settings=settings, access=Access()))
    page = await read(client, f"/events/{builders.event_id_of(first)}")
    assert f"replaced by {builders.event_id_of(second)}" in page
    assert "<reminder>" in page


def test_the_testing_kit_counts_only_events_that_will_be_sent(database, lean_kernel):
    """`appended` lists the others too."""
    lean_kernel.route("2", routes={"reminder.due@1": (BILLING,)})
    with database.connect() as connection:
        for text in "ab":
            seapost.replace(connection, Due(text=text), name="n", not_before=LATER)
        assert assert_appended(connection, Due).event.text == "b"
        refute_appended(connection, Due, text="a")
        assert [(one.name, one.is_cancelled, one.deliveries[BILLING]) for one in appended(connection, Due)] == [
            ("n", True, "cancelled"),
            ("n", False, "pending"),
        ]


def test_bad_arguments_are_named(database, lean_kernel):
    """And only a cancelled event makes the answer true."""
    lean_kernel.route("2", routes={"reminder.due@1": (BILLING,)})
    event = Due(text="a")
    assert [bool(one) for one in seapost.Cancellation] == [True, True, False, False]
    with database.connect() as connection:
        for wrong, word in (
            (lambda: seapost.cancel(connection), "either"),
            (lambda: seapost.cancel(connection, UUID(int=1), name="n"), "either"),
            (lambda: seapost.cancel(connection, "reminder:42"), "name="),
            (lambda: seapost.cancel(connection, name=42), "string"),
            (lambda: seapost.replace(connection, event), "name="),
            (lambda: seapost.append(connection, event, name=""), "1 to 200"),
            (lambda: seapost.ingest(connection, event, source="s", message_id=1, name="n"), "no name"),
        ):
            with pytest.raises(seapost.ContractError, match=word):
                wrong()
        with pytest.raises(seapost.EventConflict, match="one name"):
            seapost.append_many(connection, [seapost.prepare(event, name="n") for _ in range(2)])
    for arguments in ((None, None), (UUID(int=1), "n"), (None, " n")):
        with refused("SP013"):
            cancel(lean_kernel, *arguments)
    with refused("SP013", "name"):
        named(lean_kernel, builders.envelope("reminder.due@1"), None)
    with refused("SP006"):
        named(lean_kernel, builders.envelope("reminder.due@1", surplus=1), "n")
