"""The take-over of an old outbox: every row ends in its place, whatever is wrong with it."""

import json
import time
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import psycopg
import pytest

import seapost
from seapost.model.errors import InvalidSetting
from seapost.upkeep.bootstrap.backfill import Backfill, BackfillSettings
from tests.bootstrap import legacy, oracle, scene
from tests.bootstrap.scene import GOOD, MOMENT, finish, take_over, write
from tests.kit import commands
from tests.kit.builders import BILLING, SEARCH
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel, refused
from tests.kit.seeds import new_seed

ROWS = 1_500
STATES = """select e.aggregate_revision, d.destination, d.status
from seapost.outbox_deliveries as d join seapost.outbox_events as e using (event_id) order by 1, 2"""


@pytest.mark.slow
@pytest.mark.req("BOOT-02", "BOOT-03", "BOOT-04", "BOOT-05", "BOOT-06", "BOOT-07", "BOOT-08")
@pytest.mark.req("TST-36", "NEG-39", "AMB-02", "REF-56", "F66")
def test_every_row_ends_in_its_place(each_guard_database: TestDatabase) -> None:
    """Good rows are events with the digest that another program computes, damaged ones stand in their class, whole."""
    database, seed = each_guard_database, new_seed()
    kernel = scene.prepare(database)
    expected = legacy.fill(kernel.connection, ROWS, seed)
    assert {one.fault for one in expected.values()} >= set(legacy.FAULTS)
    ended = finish(database)
    assert oracle.problems(kernel.connection, expected) == []
    assert ended.evidence is not None
    assert oracle.evidence_problems(json.loads(ended.evidence), expected) == []


@pytest.mark.req("F66", "BOOT-03", "BOOT-08")
def test_a_second_run_changes_nothing(database: TestDatabase) -> None:
    """Run to the end twice: the same events, the same rows set aside, and the very same evidence."""
    kernel = scene.prepare(database)
    legacy.fill(kernel.connection, 200, new_seed())
    first = finish(database)
    facts = kernel.row(oracle.FACTS)
    second = finish(database)
    assert (second.evidence, kernel.row(oracle.FACTS)) == (first.evidence, facts)


@pytest.mark.req("BOOT-01", "BOOT-02", "SET-40", "AMB-40")
def test_one_definition_names_the_pairs_found_and_the_destinations_of_then(database: TestDatabase) -> None:
    """The quad is fixed, no new event can ever freeze it, and a destination that came later gets no old event."""
    kernel = scene.prepare(database)
    write(kernel, GOOD)
    take_over(database)
    kernel.route("2", {"order.placed@1": (BILLING, SEARCH, "mail")})
    write(kernel, replace(GOOD, id=2, revision=2))
    take_over(database)
    assert kernel.rows(
        "select event_type, destination from seapost.delivery_set_members where delivery_set_version = 'bootstrap-1'"
    ) == [("order.placed@1", BILLING)]
    assert kernel.rows("select distinct delivery_set_version, destination from seapost.outbox_deliveries") == [
        ("bootstrap-1", BILLING)
    ]
    digest = kernel.value(
        "select definition_digest from seapost.delivery_set_version where status = 'retired' and activated_at is null"
    )
    with refused("SP021", "cannot become active"):
        kernel.run("select seapost.delivery_set_activate_v1('bootstrap-1', %s, 'ann')", digest)


@pytest.mark.req("BOOT-06", "AMB-40")
def test_a_pair_that_appears_later_is_set_aside(database: TestDatabase) -> None:
    """The definition is fixed when the take-over begins: what it does not name cannot be under it."""
    kernel = scene.prepare(database)
    write(kernel, GOOD)
    take_over(database)
    write(kernel, replace(GOOD, id=2, revision=2, kind="shipped"))
    assert take_over(database).set_aside == 1
    assert kernel.rows("select classification, event_type from seapost.outbox_bootstrap_quarantine") == [
        ("definition_mismatch", "order.shipped@1")
    ]


@pytest.mark.req("AMB-40", "PUB-05")
def test_what_the_old_outbox_has_sent_is_delivered_only_by_a_replay(
    each_guard_database: TestDatabase, tmp_path: Path
) -> None:
    """The replay's acknowledgement leaves the old time of publication as it is."""
    database = each_guard_database
    kernel = scene.prepare(database)
    write(kernel, replace(GOOD, sent_at=MOMENT), replace(GOOD, id=2, revision=2))
    take_over(database)
    published = "select published_at from seapost.outbox_events order by aggregate_revision"
    assert kernel.rows(published) == [(MOMENT,), (None,)]
    (unsent,) = kernel.claim()
    assert kernel.acknowledge(unsent) == []
    assert kernel.rows(STATES) == [(1, BILLING, "retired"), (2, BILLING, "acknowledged")]
    database.assert_places()

    line = f"destination replay {BILLING} --undelivered --case OPS-1 --yes".split()
    assert commands.seapost(*line, "--dsn", database.dsn, folder=tmp_path).code == 0
    (sent,) = kernel.claim()
    assert kernel.acknowledge(sent) == []
    (kept,), (new,) = kernel.rows(published)
    assert kept == MOMENT
    assert new > MOMENT
    database.assert_places()


@pytest.mark.req("AMB-40")
def test_a_projection_gets_what_was_sent_and_an_ordered_destination_goes_on_after_it(database: TestDatabase) -> None:
    """The retired first revision blocks no key."""
    source, shop = scene.declared(), seapost.Application("shop")
    view = seapost.Destination(SEARCH, projection=seapost.ProjectionTarget("orders", "1"))
    shop.route(source.events["placed", "1"], seapost.Destination(BILLING, ordered=True), view)
    database.route(shop)
    kernel = Kernel(database.connect(autocommit=True))
    kernel.run(legacy.TABLE)
    kernel.run("grant select on public.old_outbox to seapost_keeper")
    write(kernel, replace(GOOD, sent_at=MOMENT), replace(GOOD, id=2, revision=2))
    assert finish(database).evidence is not None
    assert len(kernel.claim()) == 1
    assert kernel.rows(STATES) == [
        (1, BILLING, "retired"),
        (1, SEARCH, "pending"),
        (2, BILLING, "leased"),
        (2, SEARCH, "pending"),
    ]
    database.assert_places()


@pytest.mark.scenario
@pytest.mark.req("AMB-40")
def test_what_the_old_outbox_has_sent_is_archived_and_restored(
    database: TestDatabase, empty_database: TestDatabase, tmp_path: Path
) -> None:
    """It has a publication, but no acknowledgement."""
    write(scene.prepare(database), replace(GOOD, sent_at=MOMENT))
    take_over(database)
    time.sleep(1)  # `--before` has whole seconds
    for arguments in (
        ["run", "--to", "archives", "--before", f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S}", "--dsn", database.dsn],
        ["verify", "archives", "--registered", "--dsn", database.dsn],
        ["drill", "archives", "--to-dsn", empty_database.dsn, "--dsn", database.dsn],
    ):
        done = commands.seapost("archive", *arguments, folder=tmp_path)
        assert done.code == 0, done
    restored = Kernel(empty_database.connect(autocommit=True))
    assert restored.rows(STATES) == [(1, BILLING, "retired")]
    assert restored.value("select published_at from seapost.outbox_events") == MOMENT


@pytest.mark.req("F66", "BOOT-02")
def test_rows_behind_the_cursor_are_found(database: TestDatabase) -> None:
    """A smaller key that commits late is taken by the next run, and a finish while somebody writes proves nothing."""
    kernel = scene.prepare(database)
    write(kernel, replace(GOOD, id=10))
    with psycopg.connect(database.dsn) as late:
        write(Kernel(late), replace(GOOD, id=5, revision=2))
        ended = finish(database)
        assert (ended.writers, ended.left, ended.evidence) == (1, 0, None)
        late.commit()
    assert take_over(database).rows == 1
    assert finish(database).evidence is not None


@pytest.mark.req("BOOT-04", "BOOT-07")
def test_no_event_can_be_without_its_digest(database: TestDatabase) -> None:
    """Both columns are NOT NULL from the start: what cannot have a digest never comes to stand among the events."""
    kernel = scene.prepare(database)
    assert kernel.rows(
        "select a.attname, a.attnotnull from pg_attribute as a where a.attrelid = 'seapost.event'::regclass"
        " and a.attname in ('digest', 'digest_algorithm') order by a.attname"
    ) == [("digest", True), ("digest_algorithm", True)]


@pytest.mark.req("BOOT-04", "TST-36")
def test_a_row_that_changed_since_fails_the_golden_run(database: TestDatabase) -> None:
    """There is no evidence while the digest of one old row comes out otherwise than that of its event."""
    kernel = scene.prepare(database)
    write(kernel, GOOD, replace(GOOD, id=2, revision=2))
    take_over(database)
    kernel.run("""update public.old_outbox set body = '{"total": "2.00"}' where id = 2""")
    ended = finish(database)
    assert (ended.passed, ended.failed, ended.evidence) == (1, ("2",), None)


@pytest.mark.req("BOOT-04", "TST-36")
def test_rows_that_the_old_code_deleted_are_verified_from_their_events(database: TestDatabase) -> None:
    """An outbox that deletes what it has published does not stand in the way of the evidence."""
    kernel = scene.prepare(database)
    write(kernel, GOOD, replace(GOOD, id=2, revision=2))
    take_over(database)
    kernel.run("delete from public.old_outbox where id = 1")
    ended = finish(database)
    assert ended.evidence is not None
    assert json.loads(ended.evidence)["goldenRun"]["passed"] == 2


@pytest.mark.req("F66")
def test_history_leaves_room_for_new_events(database: TestDatabase) -> None:
    """A run stops at half of a destination's watermark, waits, and goes on when deliveries leave."""
    kernel = scene.prepare(database)
    kernel.run("select seapost.backpressure_set_v1('billing', 4, 'refuse', 0, 'ann')")
    write(kernel, *(replace(GOOD, id=place, revision=place) for place in range(1, 5)))
    waited: list[int] = []
    with scene.reading(database) as reading:
        work = Backfill(reading, actor=scene.ACTOR, settings=scene.small_batches())

        def look(progress: object) -> None:
            if getattr(progress, "is_waiting", False):
                waited.append(kernel.value("select count(*) from seapost.delivery_ready"))
                assert kernel.append_new(count=1)
                assert kernel.acknowledge(*kernel.claim()) == []

        assert work.run(look).rows == 4
    assert waited
    assert max(waited) == 2


@pytest.mark.req("F66", "BOOT-06")
def test_a_wrong_declaration_does_not_set_everything_aside(database: TestDatabase) -> None:
    """What is set aside stays so for ever: a run stops at its limit, also when it is started again."""
    kernel = scene.prepare(database)
    write(kernel, *(replace(GOOD, id=place, revision=place, body="[]") for place in range(1, 6)))
    for _ in range(2):
        with scene.reading(database) as reading:
            settings = BackfillSettings(batch=1, set_aside_max=3)
            with pytest.raises(InvalidSetting, match="4 rows would be quarantined permanently"):
                Backfill(reading, actor=scene.ACTOR, settings=settings).run()
        assert kernel.count("outbox_bootstrap_quarantine") == 3
