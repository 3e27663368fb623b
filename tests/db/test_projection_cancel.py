"""Projections, rebuilds and proofs go on past a cancelled event, in the producer's database and in another."""

from contextlib import nullcontext
from datetime import UTC, datetime, timedelta
from functools import partial

import psycopg
import pytest

from seapost.database.installer import GuardLevel
from seapost.projections.completeness import prove
from seapost.testing import run_until_idle
from seapost.upkeep.archive.reading import Archive
from seapost.upkeep.archive.source import applicable_envelopes
from seapost.upkeep.archive.storage import Folder
from seapost.upkeep.producers import Producers
from tests.db.test_projection_replay import COMPLETE, GAPS, movements, route_others
from tests.kit import accounts as kit
from tests.kit import archives, builders
from tests.kit.clock import Clock
from tests.kit.kernel import Kernel
from tests.kit.two_versions import onlooker, two_versions

__all__ = ["onlooker", "two_versions"]

pytestmark = pytest.mark.req("DLY-02")

LATER = datetime.now(UTC) + timedelta(days=30)
APPEND = "select seapost.outbox_append_v2(%s, %s::timestamptz[])"
CANCEL = "select seapost.outbox_cancel_v1(%s)"


@pytest.fixture
def elsewhere(database_server):
    consumer = database_server.create(GuardLevel.LEAN)
    kit.prepare_database(consumer, "1", "2")
    yield consumer
    database_server.drop(consumer)


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("place", ["same", "other", "other, which knew its type"])
def test_a_cancelled_revision_is_passed_over(database, kernel, request, place):
    """By deliveries that waited for it and by a rebuild. Nor does a cancelled last revision spoil the proof."""
    route_others(kernel)
    consumer = database if place == "same" else request.getfixturevalue("elsewhere")
    view = Kernel(consumer.connect(autocommit=True))
    producers = Producers({} if place == "same" else {"shop": partial(database.connect, autocommit=True)})
    envelopes = movements("a1 a2 a3 a4")
    kernel.run(APPEND, envelopes, [None, LATER, None, LATER])
    deliver = partial(run_until_idle, database, kit.accounts("1").inbox, consumer_database=consumer, set_roles=True)
    assert deliver().waiting == 1
    if "knew" in place:
        view.run("select seapost.projection_note_revisions_v1('{shop}', '{account}', '{a}', '{2}', %s)", [kit.MOVED])
    for one in (envelopes[1], envelopes[3]):
        assert kernel.value(CANCEL, builders.event_id_of(one)) == "cancelled"
    for version in "21" if "knew" in place else "12":
        projection = kit.accounts(version)
        if version == "1":
            assert deliver().acknowledged == 1
        else:
            producers.gather(view.connection, projection)
            assert kit.rebuild(consumer, projection).is_complete
        assert kit.balances(view, version) == kit.fold_of([envelopes[0], envelopes[2]])
    for projection in map(kit.accounts, "12"):
        covered = producers.consult(view.connection, projection)
        assert prove(view.connection, projection, producers=covered, rehash=True).result == COMPLETE
    assert view.rows(GAPS) == []


@pytest.mark.parametrize("seconds", [4, 5])
@pytest.mark.parametrize("modes", [["immediate"], ["immediate", "immediate"], ["immediate", "deferred", "immediate"]])
def test_set_constraints_does_not_end_the_check_at_commit(database, kernel, modes, seconds):
    """Django's `check_constraints` runs it. The event that is due first is cancelled second."""
    route_others(kernel)
    clock, envelopes = Clock(kernel.connection), movements("a1 b1 c1")
    kernel.run(APPEND, envelopes, [clock.now + timedelta(seconds=one) for one in (60, 5, 60)])
    with database.connect("producer") as connection:
        assert {Kernel(connection).value(CANCEL, builders.event_id_of(one)) for one in envelopes} == {"cancelled"}
        for mode in modes:
            connection.execute(f"set constraints all {mode}")
        clock.advance(seconds)
        with pytest.raises(psycopg.errors.SerializationFailure) if seconds == 5 else nullcontext():
            connection.commit()
    assert kernel.value("select count(*) from seapost.cancelled_events") == (0 if seconds == 5 else 3)


def test_an_event_that_a_rebuild_can_read_is_not_cancelled(database, kernel):
    """A rebuild takes no claim, so the cancellation must commit before the event is due."""
    route_others(kernel)
    clock, envelopes = Clock(kernel.connection), movements("a1 b1")
    kernel.run(APPEND, envelopes, [None, clock.now + timedelta(seconds=5)])
    assert kernel.value(CANCEL, builders.event_id_of(envelopes[0])) == "too_late"
    with database.connect("producer") as connection:
        connection.execute("set constraints all immediate")
        assert Kernel(connection).value(CANCEL, builders.event_id_of(envelopes[1])) == "cancelled"
        clock.advance(5)
        assert kit.rebuild(database, kit.accounts("2")).applied == 2
        with pytest.raises(psycopg.errors.SerializationFailure, match="became due"):
            connection.commit()


@pytest.mark.parametrize("is_read_only", [False, True])
def test_an_event_that_another_database_has_fetched_is_not_cancelled(database_server, elsewhere, is_read_only):
    """The producer has no route to that projection. If it cannot record the fetch, the proof fails."""
    shop, projection, envelope = database_server.create(GuardLevel.LEAN), kit.accounts("2"), kit.moved("a", 1)
    producer, view = Kernel(shop.connect(autocommit=True)), elsewhere.connect(autocommit=True)
    producer.route("1", {kit.MOVED: ("billing",)})
    producer.append(envelope)

    def connect():
        connection = shop.connect("auditor", autocommit=True)
        connection.execute(f"set default_transaction_read_only = {is_read_only}")
        return connection

    producers = Producers({"shop": connect})
    producers.gather(view, projection)
    assert producer.value(CANCEL, builders.event_id_of(envelope)) == ("cancelled" if is_read_only else "too_late")
    assert kit.rebuild(elsewhere, projection).applied == 1
    assert (prove(view, projection, producers=producers.consult(view, projection)).result == COMPLETE) != is_read_only
    database_server.drop(shop)


def test_an_archive_does_not_supply_a_cancelled_event(database, kernel, tmp_path):
    """Also to a database that knows nothing of the cancellation."""
    route_others(kernel)
    envelopes = movements("a1 a2")
    kernel.run(APPEND, envelopes, [LATER, None])
    assert kernel.value(CANCEL, builders.event_id_of(envelopes[0])) == "cancelled"
    run_until_idle(database, kit.accounts("1").inbox)
    [sealed] = archives.export(database, tmp_path)
    assert archives.envelopes(tmp_path, sealed) == envelopes
    assert list(applicable_envelopes(Archive(Folder(tmp_path).inside(sealed.source_id)))) == envelopes[1:]
