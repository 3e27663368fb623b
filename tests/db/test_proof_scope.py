"""A proof covers every due, committed event of the handled types, wherever it is, and each failure has a way out."""

import asyncio
import json
import shutil
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import psycopg
import pytest

from seapost.database.installer import GuardLevel
from seapost.model.errors import InvalidArgument, NotReady, Reject
from seapost.model.outcome import NonRetryable, Retryable
from seapost.projections.completeness import Proof, compare, prove
from seapost.projections.projection import Projection
from seapost.store import completeness as store
from seapost.upkeep.producers import Producers
from tests.kit import accounts as kit
from tests.kit import archives, builders, cutovers
from tests.kit.database import DatabaseServer, TestDatabase
from tests.kit.kernel import Kernel
from tests.kit.redelivery import Jobs
from tests.kit.two_versions import onlooker, two_versions

__all__ = ["onlooker", "two_versions"]

pytestmark = pytest.mark.req("ORD-05")

NAMED = "account.named@1"


@pytest.fixture
def shop(database_server: DatabaseServer) -> Iterator[TestDatabase]:
    """Give a producer with a database of its own."""
    database = database_server.create(GuardLevel.LEAN)
    with database.connect(autocommit=True) as connection:
        Kernel(connection).register(kit.definition("1"))
        Kernel(connection).activate("1", kit.definition("1"))
    yield database
    database_server.drop(database)


def rejecting(version: str) -> Projection:
    """A version that rejects the word `bad`."""

    def reject() -> None:
        raise Reject("a bug")

    return kit.accounts(version, many=False, acts=kit.Acts({"bad": reject}))


def waive(kernel: Kernel, kind: str, *subjects: object, version: str = "2") -> int:
    """Waive something for a version."""
    target, names = kit.accounts(version).target, [str(one) for one in subjects]
    return store.waive(kernel.connection, target=target, kind=kind, subjects=names, case_id="INC-1", actor="ada")


def producers_of(shop: TestDatabase) -> Producers:
    """The shop, read as an auditor."""
    return Producers({"shop": partial(shop.connect, "auditor", autocommit=True)})


def rebuilt(database: TestDatabase, producers: Producers) -> None:
    """Fetch and apply what version 2 lacks."""
    with database.connect("consumer", autocommit=True) as connection:
        producers.gather(connection, kit.accounts("2"))
    kit.rebuild(database, kit.accounts("2"))


def proved(database: TestDatabase, producers: Producers) -> Proof:
    """Prove version 2 as the verifier."""
    with database.connect("verifier", autocommit=True) as connection:
        return prove(connection, kit.accounts("2"), producers=producers.consult(connection, kit.accounts("2")))


def archive_and_purge(database: TestDatabase, kernel: Kernel, folder: Path, *envelopes: bytes, forget: bool) -> str:
    """Leave events only in an archive, whose name is returned; `forget` also moves the horizon past them."""
    kernel.append(*envelopes)
    assert kernel.acknowledge(*kernel.claim(kit.DESTINATION), receipt_type="ProjectionAppliedReceipt") == []
    [sealed] = archives.export(database, folder)
    archives.forget(kernel)
    kernel.run("update seapost.source_floor set floor = repeat('f', 32)::uuid where source_kind = 'event'")
    if forget:
        with kernel.connection.transaction():
            kernel.run("set local session_replication_role = replica")
            kernel.run("delete from seapost.archived_event")
            kernel.run("insert into seapost.outbox_horizon (event_id) values (%s)", max(kit.event_ids(envelopes)))
    return sealed.source_id


def test_a_rejected_event_is_kept_for_the_next_version(database: TestDatabase, kernel: Kernel) -> None:
    """It fails the proof of the version that rejected it, whose own feed leaves it to the producer."""
    events = [kit.moved("a", 1, 500), kit.moved("b", 1, 90_000, "bad")]
    outcomes = asyncio.run(kit.deliver(database, rejecting("1"), *map(kit.delivery, events)))
    assert isinstance(outcomes[1], NonRetryable)
    assert prove(kernel.connection, rejecting("1")).document["unappliedEvents"] == [str(kit.event_ids(events)[1])]
    assert kit.rebuild(database, rejecting("1")).applied == 0
    assert kit.rebuild(database, kit.accounts("2")).is_complete
    assert kit.balances(kernel, "2") == kit.fold_of(events)
    assert prove(kernel.connection, kit.accounts("2")).is_complete


def test_a_rebuild_is_not_complete_while_events_await_the_versions_deliveries(
    database: TestDatabase, kernel: Kernel
) -> None:
    """It leaves them to the dispatcher, whether they are from this database or were offered by another."""
    queued, rejected = kit.moved("a", 1), kit.moved("b", 1, word="bad")
    kernel.append(queued)
    asyncio.run(kit.deliver(database, rejecting("1"), kit.delivery(rejected)))
    report = kit.rebuild(database, kit.accounts("1"))
    assert (report.is_complete, report.left_over) == (False, 2)
    asyncio.run(kit.deliver(database, kit.accounts("1"), kit.delivery(queued), kit.delivery(rejected)))
    assert kit.rebuild(database, kit.accounts("1")).is_complete


def test_a_rejection_is_not_final_until_the_event_is_kept(database: TestDatabase, kernel: Kernel) -> None:
    """The producer tries again."""
    kernel.run("revoke execute on function seapost.projection_offer_v1 from seapost_consumer")
    [outcome] = asyncio.run(kit.deliver(database, rejecting("1"), kit.delivery(kit.moved("b", 1, word="bad"))))
    assert isinstance(outcome, Retryable)


def test_a_producers_live_purged_and_forgotten_events_are_required_and_fetched(
    database: TestDatabase, kernel: Kernel, shop: TestDatabase, tmp_path: Path
) -> None:
    """None was ever delivered here. A delayed one, and the revision after it, are not due."""
    events = [kit.moved("a", revision, 10**revision) for revision in (1, 2, 3)]
    producer, producers = Kernel(shop.connect(autocommit=True)), producers_of(shop)
    assert proved(database, producers).is_complete
    archive_and_purge(shop, producer, tmp_path, events[0], forget=True)
    archive_and_purge(shop, producer, tmp_path, events[1], forget=False)
    delayed = kit.moved("a", 4)
    producer.append(events[2], delayed, kit.moved("a", 5))
    producer.run(
        "update seapost.delivery_ready set scheduled = true, available_at = now() + interval '1 day'"
        " where event_id = %s",
        builders.event_id_of(delayed),
    )
    covered = producers.consult(kernel.connection, kit.accounts("2"))
    assert compare(kernel.connection, kit.accounts("2"), producers=covered).snapshot_currency == "stale"
    proof = proved(database, producers)
    assert not proof.is_complete
    assert sorted(proof.document["producers"][0]["missingEvents"]) == sorted(map(str, kit.event_ids(events)))
    rebuilt(database, producers)
    assert kit.balances(kernel, "2") == kit.fold_of(events)
    shutil.rmtree(tmp_path)  # each archive is read once
    proof = proved(database, producers)
    assert (proof.is_complete, [one["name"] for one in proof.document["producers"]]) == (True, ["shop"])


def named(account: str, revision: int) -> bytes:
    """An event of a type that no version handles."""
    return builders.envelope(NAMED, aggregate={"kind": "account", "id": account, "revision": revision})


def route_names(kernel: Kernel) -> None:
    """Send that type to the same destination, but to no projection."""
    document = json.loads(kit.definition("1"))
    members = [
        *document["members"],
        builders.member(NAMED, kit.DESTINATION, expectedReceiptType="ProjectionAppliedReceipt"),
    ]
    candidate = builders.canonical(builders.definition_document("3", members))
    kernel.register(candidate)
    kernel.activate("3", candidate)


@pytest.mark.scenario(cases=2)
@pytest.mark.req("OPS-11")
@pytest.mark.parametrize("is_separate", [True, False])
@pytest.mark.parametrize("place", ["forgotten", "purged", "live"])
def test_fetched_events_pass_over_the_revisions_of_other_types(
    database: TestDatabase, kernel: Kernel, shop: TestDatabase, tmp_path: Path, place: str, is_separate: bool
) -> None:
    """No dispatcher has reported them. A revision that the producer lacks too stays a gap."""
    producer = Kernel(shop.connect(autocommit=True)) if is_separate else kernel
    producers = producers_of(shop) if is_separate else Producers({})
    route_names(producer)
    others = [named("a", 1), named("a", 2), named("a", 4), named("b", 1)]
    if place == "live":
        producer.append(*others)
    else:
        where = shop if is_separate else database
        archive_and_purge(where, producer, tmp_path, *others, forget=place == "forgotten")
    events = [kit.moved("a", 3, 5), kit.moved("a", 5, 7)]
    producer.append(*events, kit.moved("b", 3))
    rebuilt(database, producers)
    assert kit.balances(kernel, "2") == kit.fold_of(events)
    assert proved(database, producers).document["awaitedRevisions"] == ["shop/account/b/2"]


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("forget", [False, True])
def test_a_producers_lost_archive_and_its_revisions_are_waived_at_once(
    database: TestDatabase, kernel: Kernel, shop: TestDatabase, tmp_path: Path, forget: bool
) -> None:
    """The archive is named, and `all` covers the revisions that it held."""
    producer, producers = Kernel(shop.connect(autocommit=True)), producers_of(shop)
    lost = [kit.moved(account, revision) for account in "ab" for revision in (1, 2)]
    name = archive_and_purge(shop, producer, tmp_path, *lost, forget=forget)
    shutil.rmtree(tmp_path)
    producer.append(*(events := [kit.moved("a", 3, 5), kit.moved("b", 3, 7)]))
    with database.connect("consumer", autocommit=True) as connection:
        [covered] = producers.gather(connection, kit.accounts("2"))
    assert list(covered["unreadArchives"]) == [name]
    waive(kernel, "archive", name)
    rebuilt(database, producers)
    assert not proved(database, producers).is_complete
    assert waive(kernel, "revision", "all") == 4
    rebuilt(database, producers)
    assert proved(database, producers).is_complete
    assert kit.balances(kernel, "2") == kit.fold_of(events)


def test_a_cutover_fetches_what_the_producers_have_or_refuses(
    database: TestDatabase, kernel: Kernel, shop: TestDatabase
) -> None:
    """An unreadable producer is named before the active version is touched."""
    events = [kit.moved("a", 1, 5), kit.moved("a", 2, 7)]
    producer = Kernel(shop.connect(autocommit=True))
    producer.append(events[0])
    rebuilt(database, producers_of(shop))
    producer.append(events[1])
    denied = Producers({"shop": partial(shop.connect, "producer", autocommit=True)})
    with pytest.raises(NotReady, match="producer shop could not be read"):
        cutovers.cutover(database, gather=denied.gather).run()
    assert kernel.count("projection_cutover") == 0
    cutovers.cutover(database, gather=producers_of(shop).gather).run()
    assert (cutovers.current(kernel), kit.balances(kernel, "2")) == ("2", kit.fold_of(events))


@pytest.mark.parametrize("forget", [True, False])
def test_a_lost_archive_fails_the_proof_until_it_is_waived(
    database: TestDatabase, kernel: Kernel, tmp_path: Path, forget: bool
) -> None:
    """Whether or not the database still has an index of its events."""
    name = archive_and_purge(database, kernel, tmp_path, kit.moved("a", 1), forget=forget)
    shutil.rmtree(tmp_path)
    assert not kit.rebuild(database, kit.accounts("2")).is_complete
    assert not proved(database, Producers({})).is_complete
    waive(kernel, "archive", name)
    proof = proved(database, Producers({}))
    assert proof.is_complete
    assert ("archive", name) in [(one["kind"], one["subject"]) for one in proof.document["waivers"]]


def test_waivers_are_audited_listed_and_let_later_revisions_on(database: TestDatabase, kernel: Kernel) -> None:
    """For an unusable event and a revision that never existed; another version still needs them."""
    bad = kit.moved("a", 2, 20, "bad")
    kernel.append(kit.moved("a", 1, 1), bad, kit.moved("a", 3, 300), kit.moved("b", 2, 7))
    assert kernel.quarantine(*kernel.claim(kit.DESTINATION)) == []
    assert waive(kernel, "event", builders.event_id_of(bad)) == 1
    assert not kit.rebuild(database, rejecting("2")).is_complete
    assert "shop/account/b/1" in " ".join(prove(kernel.connection, rejecting("2")).problems)
    with pytest.raises(InvalidArgument, match="does not wait for"):
        waive(kernel, "revision", "shop/account/b/2")
    waive(kernel, "revision", "shop/account/b/1")
    assert kit.rebuild(database, rejecting("2")).is_complete
    assert kit.balances(kernel, "2") == [("a", 3, 301, "1,3,"), ("b", 2, 7, "2,")]
    proof = prove(kernel.connection, rejecting("2"))
    assert proof.is_complete
    assert [(one["subject"], one["case"], one["actor"]) for one in proof.document["waivers"]] == [
        (str(builders.event_id_of(bad)), "INC-1", "ada"),
        ("shop/account/b/1", "INC-1", "ada"),
    ]
    assert kernel.value("select count(*) from seapost.audit_record where action = 'projection.waive'") == 2
    assert prove(kernel.connection, kit.accounts("1")).document["eventReceiptAntiJoin"] == 4
    with pytest.raises(InvalidArgument, match="has been applied"):
        waive(kernel, "event", kernel.value("select event_id from seapost.inbox_receipt limit 1"))


def test_column_names_and_row_security_raise_no_alarm(database: TestDatabase, kernel: Kernel) -> None:
    """An outside change is still found, and the table's other readers stay restricted."""
    projection = Projection(
        "counts",
        "1",
        tables=("public.counts",),
        migration="create table public.counts (k int primary key, n int, o int, t int, other int default 0);"
        " alter table public.counts enable row level security; grant select on public.counts to seapost_auditor;"
        " grant all on public.counts to seapost_consumer;"
        " create policy own on public.counts to seapost_consumer using (true)",
    )

    @projection.on(kit.Moved)
    def count(transaction: psycopg.Connection, _event: kit.Moved, _context: object) -> None:
        transaction.execute(
            "insert into public.counts as c values (1, 1, 2, 3) on conflict (k) do update set n = c.n + 1"
        )

    projection.register(kernel.connection, actor="ada")
    kernel.append(kit.moved("a", 1), kit.moved("a", 2))
    kit.rebuild(database, projection)
    assert prove(kernel.connection, projection).is_complete
    assert database.connect("auditor", autocommit=True).execute("select from public.counts").rowcount == 0
    kernel.run("update public.counts set other = 1")
    assert "changed outside its handlers" in prove(kernel.connection, projection).problems[0]


def test_what_a_stream_owes_counts_if_the_version_handles_it(kernel: Kernel) -> None:
    """An event that is only on its way is not a gap."""
    kernel.run(
        "insert into seapost.stream_subscription (stream, subscriber, start_at, grace, created_at, checked_at)"
        " values ('shop', 'views', '-infinity', '1 min', now(), now())"
    )
    listed = (
        "insert into seapost.stream_event (event_id, place, noticed_at, stream, kind)"
        " values (gen_random_uuid(), 1, now() - %s::interval, 'shop', %s)"
    )
    results = []
    for age, kind in (("1 h", "other@1 1"), ("0", f"{kit.MOVED} 1"), ("1 h", f"{kit.MOVED} 1")):
        kernel.run(listed, age, kind)
        results.append(prove(kernel.connection, kit.accounts("2")).result)
    assert results == ["complete_for_supported_scope", "unknown", "partial_source_gap"]


@pytest.mark.req("AMB-19")
@pytest.mark.parametrize("kind", ["redeliver", "replay"])
def test_redelivery_goes_to_the_active_version(database: TestDatabase, kernel: Kernel, kind: str) -> None:
    """Its receipt acknowledges the delivery that was routed to the earlier one."""
    event = kit.moved("a", 1, 90_000)
    kernel.append(event)
    kernel.quarantine(kernel.claim_one(kit.DESTINATION))
    kernel.activate("2", kit.definition("2"))

    async def again() -> None:
        jobs = await Jobs.open(database)
        async with jobs.connection:
            if kind == "replay":
                await jobs.run("retire", destination=kit.DESTINATION, event_ids=kit.event_ids([event]))
            assert await jobs.run(kind, destination=kit.DESTINATION) == 1

    asyncio.run(again())
    archives.deliver_accounts(database, kernel, "2")
    assert kit.balances(kernel, "2") == kit.fold_of([event])
    assert kernel.published_at(builders.event_id_of(event)) is not None
    assert kernel.defects() == []
