"""The order in which a version gets its events, and those that it leaves out: not handled, or not due yet."""

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from uuid import UUID

import pytest

import seapost
from seapost import runtime
from seapost.database.installer import GuardLevel
from seapost.model.redelivery import Selection
from seapost.projections.completeness import prove
from seapost.projections.rebuild import Rebuild, RebuildSettings
from seapost.store.projection_feed import SourceEvent
from seapost.testing import run_until_idle
from seapost.transport import inprocess, wire
from tests.kit import accounts as kit
from tests.kit import builders
from tests.kit.kernel import Kernel
from tests.kit.two_versions import onlooker, two_versions

__all__ = ["onlooker", "two_versions"]

NAMED = "account.named@1"
GAPS = "select aggregate_id, expected_revision from seapost.projection_gaps where resolved_at is null order by 1"
COMPLETE = "complete_for_supported_scope"


def other(account, revision, event_type=NAMED, **changes):
    return builders.envelope(event_type, aggregate={"kind": "account", "id": account, "revision": revision}, **changes)


def route_others(kernel):
    """Movements go to version 1, and two other types only to billing."""
    target = {"state": "required", "projectionName": kit.NAME, "projectionVersion": "1"}
    mine = {"consumerName": kit.CONSUMER, "expectedReceiptType": "ProjectionAppliedReceipt", "projectionTarget": target}
    members = [
        builders.member(kit.MOVED, kit.DESTINATION, **mine),
        builders.member("account.moved@2", "billing"),
        builders.member(NAMED, "billing"),
    ]
    candidate = builders.canonical(builders.definition_document("3", members))
    kernel.register(candidate)
    kernel.activate("3", candidate)


def recording(kernel, *, many=False, needs=None):
    """Version 2. `needs` names, for an account, the one that must come first."""
    projection = seapost.Projection(kit.NAME, "2", consumer=kit.CONSUMER, destination=kit.DESTINATION)

    def one(transaction, _event, context):
        aggregate = context.received.aggregate
        transaction.execute("insert into seen (name) values (%s)", (f"{aggregate.id}{aggregate.revision}",))
        first = (needs or {}).get(aggregate.id)
        if first and not transaction.execute("select from seen where name = %s", (first,)).rowcount:
            raise seapost.Retry("not yet")

    def several(transaction, items):
        for item in items:
            transaction.execute("insert into seen (name) values (%s)", (f"{item.key.id}{item.revision}",))

    kernel.run("create table seen (at int generated always as identity, name text); grant all on seen to public")
    _ = projection.on_many(kit.Moved)(several) if many else projection.on(kit.Moved)(one)
    return projection


def movements(names):
    return [kit.moved(name[0], int(name[1])) for name in names.split()]


def order(kernel):
    return kernel.value("select string_agg(name, ' ' order by at) from seen")


def result(database, version):
    with database.connect(autocommit=True) as connection:
        return prove(connection, kit.accounts(version)).result


@pytest.mark.req("ORD-02")
@pytest.mark.parametrize("batch", [2, 100])
def test_a_rebuild_follows_the_ids_subject_to_revisions(database, kernel, batch):
    """With the default settings. An event with too low an ID follows its predecessor, also across batches."""
    kernel.append(*movements("z1 a2 m1 z2 a1 b1 z3"))
    report = kit.rebuild(database, recording(kernel), batch=batch)
    assert (order(kernel), report.waiting, report.is_complete) == ("z1 m1 z2 a1 a2 b1 z3", 0, True)


@pytest.mark.req("ORD-02")
def test_a_batch_handler_gets_each_aggregate_together(database, kernel):
    """In the order of their first events."""
    kernel.append(*movements("z1 a1 z2 m1 a2"))
    kit.rebuild(database, recording(kernel, many=True))
    assert order(kernel) == "z1 z2 a1 a2 m1"


@pytest.mark.req("ORD-02")
def test_other_sources_are_merged_by_id(database, kernel):
    """With each other and with the live tables. Their events of other types are passed over too."""
    envelopes = [*movements("z1 y1 x1"), other("z", 2), *movements("z3 w1")]

    class Files:
        def __init__(self, *texts):
            self.texts = texts

        def batches(self, _after, _limit):
            yield [SourceEvent(builders.event_id_of(text), text, sha256(text).digest()) for text in self.texts]

    kernel.append(envelopes[1], envelopes[5])
    sources = [Files(envelopes[2]), Files(envelopes[0], *envelopes[2:5])]
    settings = RebuildSettings(role=kit.ROLE)
    assert Rebuild(recording(kernel), database.dsn, actor="t", sources=sources, settings=settings).run().is_complete
    assert order(kernel) == "z1 y1 x1 z3 w1"


@pytest.mark.req("OPS-11")
def test_a_raised_retry_waits_and_leaves_no_writes(database, kernel):
    """It is applied once its condition holds; one whose condition never holds keeps the version incomplete."""
    kernel.append(*movements("a1 a2 n1 b1"))
    report = kit.rebuild(database, recording(kernel, needs={"a": "b1", "n": "never"}))
    assert (order(kernel), report.waiting, report.skipped, report.is_complete) == ("b1 a1 a2", 1, 0, False)


@pytest.mark.req("DLY-01")
def test_a_delayed_event_and_its_successors_wait_until_it_is_due(database, kernel):
    """They are no gap, and the version is complete without them. A delayed event of another type holds nothing."""
    route_others(kernel)
    envelopes = [*movements("a1 a2 a3"), other("b", 1), kit.moved("b", 2)]
    later = datetime.now(UTC) + timedelta(days=30)
    kernel.run("select seapost.outbox_append_v2(%s, %s::timestamptz[])", envelopes, [None, later, None, later, None])
    assert kit.rebuild(database, kit.accounts("2")).is_complete
    run_until_idle(database, kit.accounts("1").inbox)
    for version in "12":
        assert kit.balances(kernel, version) == kit.fold_of([envelopes[0], envelopes[4]])
        assert result(database, version) == COMPLETE
    kernel.run("update seapost.delivery_ready set available_at = now() where scheduled")
    assert result(database, "2") == "unknown"
    assert kit.rebuild(database, kit.accounts("2")).applied == 2
    assert result(database, "2") == COMPLETE


@pytest.mark.req("DLY-01")
@pytest.mark.parametrize("how", ["unrouted", "retired"])
async def test_a_delay_outlasts_its_deliveries(database, kernel, how):
    """No queue row holds the time of an event without a route, or of a retired delivery."""
    route_others(kernel)
    if how == "unrouted":
        members = [builders.member(kit.MOVED, "billing", mandatory=False)]
        candidate = builders.canonical(builders.definition_document("4", members))
        kernel.register(candidate)
        kernel.activate("4", candidate)
    envelopes, later = movements("a1 b1"), datetime.now(UTC) + timedelta(days=30)
    kernel.run("select seapost.outbox_append_v2(%s, %s::timestamptz[])", envelopes, [None, later])
    if how == "retired":
        jobs, waiting = runtime.Operator(database.dsn).redelivery, [builders.event_id_of(envelopes[1])]
        preview = await jobs.preview("retire", Selection(destination=kit.DESTINATION, event_ids=waiting))
        assert (await jobs.run(preview, key="k", case="OPS-1")).processed == 1
    assert kit.rebuild(database, kit.accounts("2")).is_complete
    assert (kit.balances(kernel, "2"), result(database, "2")) == (kit.fold_of(envelopes[:1]), COMPLETE)
    kinds = [f"{kit.MOVED} {json.loads(envelopes[0])['eventSchemaVersion']}"]
    assert kernel.value("select count(*) from seapost.completeness_produced_v1(%s, %s, 10)", kinds, UUID(int=0)) == 1
    kernel.run("update seapost.kept_delay set not_before = now()")
    assert kit.rebuild(database, kit.accounts("2")).applied == 1


@pytest.mark.scenario
@pytest.mark.req("OPS-11", "ORD-05")
@pytest.mark.parametrize("is_separate", [True, False])
def test_only_known_revisions_of_other_types_are_passed_over(
    database, kernel, database_server, monkeypatch, is_separate
):
    """By deliveries and by a later rebuild. Not a missing one, another producer's, or a handled type's new version."""
    route_others(kernel)
    consumer = database
    if is_separate:
        consumer = database_server.create(GuardLevel.LEAN)
        kit.prepare_database(consumer, "1", "2")
        pack = inprocess.pack

        def through_the_wire(claims):
            for parcel in pack(claims):
                body = wire.encode_request(parcel.request)
                yield replace(parcel, request=wire.decode_request(body, body_bytes_max=len(body)))

        monkeypatch.setattr(inprocess, "pack", through_the_wire)
    view = Kernel(consumer.connect(autocommit=True))

    def deliver(*envelopes):
        kernel.append(*envelopes)
        inbox = kit.accounts("1").inbox
        run_until_idle(database, inbox, consumer_database=consumer, set_roles=True, advance=timedelta(days=1))

    handled = movements("a2 a5 a6 b1")
    deliver(other("a", 1), other("a", 3), other("a", 4), other("b", 2), *handled)
    assert kit.rebuild(consumer, kit.accounts("2")).is_complete
    for version in "12":
        assert kit.balances(view, version) == kit.fold_of(handled)
        assert result(consumer, version) == COMPLETE
    assert view.rows("select applied_count from seapost.projection_versions") == [(4,), (4,)]

    late = movements("b4 c2 d2")
    deliver(other("c", 1, producer="port"), other("d", 1, "account.moved@2"), *late)
    assert kit.balances(view, "1") == kit.fold_of(handled)
    assert {("b", 3), ("c", 1), ("d", 1)} <= set(view.rows(GAPS))
    deliver(other("b", 3))
    assert kit.balances(view, "1") == kit.fold_of([*handled, late[0]])
    assert view.rows(GAPS) == [("c", 1), ("d", 1)]
    if is_separate:
        database_server.drop(consumer)
