"""Appends whose header fields come from the client, and the routes that they read."""

import json

import pytest

from seapost.contracts.envelope import new_event_id
from seapost.contracts.events import Event
from seapost.model.errors import BackPressure, EventConflict, EventNotRoutable
from seapost.outbox.append import append_many, batch_of, prepare
from tests.kit.builders import BILLING, SEARCH
from tests.kit.kernel import Kernel, refused

APPEND = "select seapost.outbox_append_prepared_v4(%s, null, null, %s, '1', %s, null)"
TYPE, OTHER = "parcel.weighed@1", "parcel.lost@1"


class Weighed(Event, type=TYPE, producer="depot"):
    """An event for the routes below."""

    grams: int


class Lost(Event, type=OTHER, producer="depot"):
    """Another type in the same batch."""


def routed(database):
    """A kernel on which both types are routed."""
    kernel = Kernel(database.connect(autocommit=True))
    kernel.route("1", {TYPE: [BILLING, SEARCH], OTHER: [SEARCH]})
    return kernel


def weighed(count):
    """Prepared events with ascending IDs."""
    return [prepare(Weighed(grams=n)) for n in range(count)]


def append(kernel, events):
    """Append through the library, in a transaction."""
    with kernel.connection.transaction():
        return append_many(kernel.connection, events)


def queued(kernel, events, column="destination"):
    """A column of each event's queue rows."""
    query = f"select {column} from seapost.delivery_ready where event_id = %s order by destination"  # noqa: S608
    return [[value for (value,) in kernel.rows(query, event.event_id)] for event in events]


@pytest.mark.req("APP-04")
def test_every_kind_of_batch_gets_its_deliveries(each_guard_database):
    """Only one type in ascending order has headers. A partial repeat counts the new events, and a conflict fails."""
    kernel = routed(each_guard_database)
    ascending, descending, mixed = weighed(3), weighed(3)[::-1], [*weighed(1), prepare(Lost())]
    assert [batch_of(events).headers is not None for events in (ascending, descending, mixed)] == [True, False, False]
    assert [append(kernel, events) for events in (ascending[1:2], ascending, descending, mixed)] == [1, 2, 3, 2]
    assert queued(kernel, [*ascending, *descending, *mixed]) == [[BILLING, SEARCH]] * 7 + [[SEARCH]]
    with pytest.raises(EventConflict):
        append(kernel, [prepare(Weighed(grams=-1), event_id=ascending[0].event_id), *weighed(1)])
    assert kernel.count("event") == 8


@pytest.mark.req("APP-01")
@pytest.mark.parametrize("count", [1, 2])
def test_the_next_append_obeys_each_change(database, count):
    """Ordering, fair lanes, backpressure and the delivery set, on and off again."""
    kernel = routed(database)

    def appended(column):
        events = weighed(count)
        assert append(kernel, events) == count
        return queued(kernel, events, column)[-1]

    for ordered in (True, False):
        kernel.run("select seapost.destination_set_ordered_v1(%s, %s, 'tester')", BILLING, ordered)
        assert appended("blocked") == [ordered, False]
    for lanes in (251, 1):
        kernel.run("select seapost.destination_set_fair_lanes_v1(%s, %s, 'tester')", SEARCH, lanes)
        tenant = kernel.value("select seapost.delivery_tenant_hash(%s)", weighed(1)[0].envelope)
        assert tenant % 251 != 0
        assert appended("lane") == [0, tenant % lanes]
    kernel.run("select seapost.backpressure_set_v1(%s, 1, 'refuse', 0, 'tester')", SEARCH)
    with pytest.raises(BackPressure):
        appended("destination")
    kernel.run("select seapost.backpressure_set_v1(%s, 1, 'off', 0, 'tester')", SEARCH)
    assert appended("destination") == [BILLING, SEARCH]
    for version, destinations in (("2", [SEARCH]), ("3", [])):
        kernel.route(version, {TYPE: destinations})
        assert appended("destination") == destinations
    kernel.route("4", {OTHER: [SEARCH]})
    with pytest.raises(EventNotRoutable):
        appended("destination")


@pytest.mark.req("APP-03")
@pytest.mark.parametrize(
    ("field", "value"),
    [(0, None), (1, "2001-02-03T04:05:06.000007Z"), (2, "7"), (3, "other"), (4, "other")],
    ids=["id", "time", "revision", "kind", "key"],
)
def test_a_wrong_header_is_refused_at_strict_and_audited_at_lean(database, field, value):
    """The database trusts the header only at guard level lean."""
    kernel = routed(database)
    batch = batch_of(weighed(1))
    header = batch.headers.decode().split("\t")
    header[field] = value or str(new_event_id())
    wrong = (batch.envelopes, TYPE, "\t".join(header).encode())
    with kernel.connection.transaction(force_rollback=True):
        assert kernel.value(APPEND, *wrong) == 1
        kernel.run("set local role seapost_auditor")
        assert kernel.rows("select defect from seapost.audit_places") == [("columns differ from the envelope",)]
    kernel.run("select seapost.guards_set_v1('strict')")
    with refused("SP006", "header fields must equal"):
        kernel.value(APPEND, *wrong)


@pytest.mark.parametrize(
    ("call", "revisions", "mismatch"),
    [
        ("v1(%s, %s)", [1, 1], "p_generated must have"),
        ("v4(%s, %s, null, null, null, null, null)", [1, 1], "p_generated must have"),
        ("v4(%s, %s, '{null}', null, null, null, null)", [1, 2], "each array of options"),
    ],
    ids=["v1", "v4", "v4 with times"],
)
def test_a_prepared_append_reads_its_options(database, call, revisions, mismatch):
    """Bit 4 assigns revisions only with an array of times."""
    kernel, query = routed(database), f"select seapost.outbox_append_prepared_{call}"
    envelopes = [prepare(Weighed(grams=n), key="k", revision=1).envelope for n in range(2)]
    assert [kernel.value(query, [envelope], "{4}") for envelope in envelopes] == [1, 1]
    assert kernel.value("select array_agg(aggregate_revision order by event_id) from seapost.event") == revisions
    with refused("SP013", mismatch):
        kernel.value(query, envelopes[:1], "{0,0}")


@pytest.mark.parametrize("key", ["a\tb", "a\nb"], ids=["tab", "newline"])
def test_a_separator_in_an_unchecked_key_is_stored_whole(database, key):
    """At lean, outbox_append_prepared_v1 does not check identifiers."""
    kernel = routed(database)
    document = json.loads(weighed(1)[0].envelope)
    document["aggregate"]["id"] = key
    assert kernel.value("select seapost.outbox_append_prepared_v1(%s)", [json.dumps(document).encode()]) == 1
    assert kernel.rows("select aggregate_id from seapost.event") == [(key,)]


@pytest.mark.req("APP-01")
def test_the_audit_finds_routes_that_replication_left_behind(database):
    """A replica fires no triggers. The statement in the finding repairs them."""
    kernel = routed(database)
    kernel.run("set session_replication_role = replica")
    kernel.route("2", {TYPE: [SEARCH]})
    kernel.run("reset session_replication_role")
    with kernel.connection.transaction():
        kernel.run("set local role seapost_auditor")
        [(finding, _, _)] = kernel.defects()
    kernel.run(finding.removeprefix("append_route is stale; repair it with: "))
    events = weighed(1)
    append(kernel, events)
    assert (queued(kernel, events), kernel.defects()) == ([[SEARCH]], [])
