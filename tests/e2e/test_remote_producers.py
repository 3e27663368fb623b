"""A read model in a database of its own equals its producers' events, or the command says why not."""

from datetime import UTC, datetime, timedelta

import pytest

import seapost
from seapost.database.installer import GuardLevel
from tests.e2e.test_new_version import Placed, Refunded, Site, site
from tests.kit import builders, commands
from tests.kit.database import DatabaseServer
from tests.kit.eventually import eventually

__all__ = ["site"]

pytestmark = [pytest.mark.req("AMB-39"), pytest.mark.parametrize("site", ["two databases"], indirect=True)]


def lines(site: Site, version: str) -> object:
    """A version's rows in the order in which they were written."""
    return site.value(f"select array_agg(cents order by ctid) from public.lines_{version}")  # noqa: S608


def deliver(site: Site, version: str, total: int) -> None:
    """Run a worker until a version's table has this sum."""
    with site.serving("first.inbox" if version == "1" else "second.inbox"):
        eventually(lambda: site.total(version) == total)


def restore(site: Site, *keys: str) -> None:
    """Leave the producer as a backup from before the first events of these keys would."""
    with site.shop.connect() as connection:
        connection.execute("set local session_replication_role = replica")
        for table in ("delivery", "delivery_acknowledgement", "latest_receipt"):
            lost = "select event_id from seapost.event where aggregate_id = any (%s)"
            connection.execute(f"delete from seapost.{table} where event_id in ({lost})", (list(keys),))  # noqa: S608
        for table in ("event", "aggregate_counter"):
            connection.execute(f"delete from seapost.{table} where aggregate_id = any (%s)", (list(keys),))  # noqa: S608


def test_a_followed_version_gets_undelivered_types_in_order(site: Site) -> None:
    """After a rollback, refunds are not routed. The order that follows one must not overtake it."""
    site.cut_over()
    site.run("projection rollback views:first --consumer")
    site.append(Refunded(cents=20), "a")
    site.append(Placed(cents=7), "b")
    with site.serving("first.inbox"):
        eventually(lambda: site.total("1") == 507)
    with site.views.connect(autocommit=True) as connection:
        [(token,)] = connection.execute("select seapost.projection_claim_v1('totals', '2', 'ann')")
        fed = "select from seapost.projection_feed_v1('totals', '2', %s, repeat('0', 32)::uuid, 9, 0, 1, false)"
        assert connection.execute(fed, (token,)).rowcount == 0
    with site.serving("both"):
        eventually(lambda: site.value("select count(follower) from seapost.projection_version") == 2)
        site.cut_over()
    assert lines(site, "2") == [500, -20, 7]


@pytest.mark.scenario
def test_the_follow_command_fetches_undelivered_types(site: Site) -> None:
    """So a shadow that is built days ahead stays current, and in order."""
    site.run("projection register views:second --consumer")
    site.run("projection rebuild views:second --consumer", SEAPOST_CONSUMER_ROLE="seapost_consumer")
    site.append(Refunded(cents=20), "a")
    site.append(Placed(cents=7), "b")
    with site.serving("first.inbox"):
        eventually(lambda: site.total("1") == 507)
    with commands.Running("projection", "follow", "views:second", "--consumer", folder=site.folder, env=site.env):
        eventually(lambda: site.total("2") == 487)
    assert lines(site, "2") == [500, -20, 7]


@pytest.mark.scenario
def test_a_revision_whose_event_is_delayed_is_not_waived(site: Site) -> None:
    """Only the producer knows of that event. A revision that never existed is waived beside it."""
    waive = "projection waive views:first --consumer --case INC-1 --revision"
    with site.shop.connect() as connection:
        seapost.append(connection, Placed(cents=30), key="b", revision=1, not_before=datetime.now(UTC) + timedelta(1))
        seapost.append(connection, Placed(cents=1), key="b", revision=2)
        seapost.append(connection, Placed(cents=7), key="c", revision=2)
    with site.serving("first.inbox"):
        eventually(lambda: site.value("select count(*) from seapost.projection_gaps") == 2)
    assert "the producer has the event of shop/order/b/1" in site.run(f"{waive} shop/order/b/1", 1)
    assert "could not be read" in site.run(f"{waive} all", 1, SEAPOST_DATABASE_ROLE="seapost_producer")
    assert "such as shop/order/b/1" in site.run(f"{waive} all")
    assert site.value("select array_agg(subject) from seapost.projection_waiver") == ["shop/order/c/1"]
    with site.shop.connect() as connection:
        connection.execute("update seapost.delivery_ready set available_at = now() where not scheduled")
    deliver(site, "1", 507)


@pytest.mark.scenario
def test_events_that_the_producer_has_lost_are_named_and_kept_or_dropped(site: Site) -> None:
    """The version that applied one may keep it, and a new version may go without it."""
    site.append(Placed(cents=7), "b")
    with site.serving("first.inbox"):
        eventually(lambda: site.total("1") == 507)
    waive = "projection waive views:{} --consumer --case INC-1 --lost {}".format
    assert "has lost an event" in site.run(waive("first", "keep"), 1)
    lost = site.value("select event_id from seapost.event where aggregate_id = 'b'", site.shop)
    site.run("projection prove views:first --consumer")  # it sees the event at the producer
    restore(site, "b")
    assert f"after its restore: 1, such as {lost}" in site.run("projection prove views:first --consumer", 7)
    assert "has been applied" in site.run(waive("first", "drop"), 1)
    site.run(waive("first", "keep"))
    assert "lost_event" in site.run("projection prove views:first --consumer")
    assert "--lost drop" in site.cut_over(1)
    site.run(waive("second", "drop"))
    site.cut_over()
    site.run("projection prove views:second --consumer")
    assert (site.total("1"), site.total("2")) == (507, 500)


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("backup", ["after a delivery", "before any dispatcher"])
def test_a_restored_producer_fails_the_proof_although_nobody_reconciled(
    site: Site, database_server: DatabaseServer, backup: str
) -> None:
    """Nor has a proof seen the lost event, and no revision is reused. A later dispatcher changes nothing."""
    if backup == "after a delivery":
        deliver(site, "1", 500)
    restored = Site(site.folder, database_server.copy(site.shop), site.views)
    try:
        site.append(Placed(cents=7), "b")
        deliver(site, "1", 507)
        lost = site.value("select event_id from seapost.event where aggregate_id = 'b'", site.shop)
        assert f"after its restore: 1, such as {lost}" in restored.run("projection prove views:first --consumer", 7)
        restored.append(Placed(cents=10), "c")
        deliver(restored, "1", 517)
        site.append(Placed(cents=100), "d")  # too late to be lost: the original lives on as an unnamed database
        deliver(site, "1", 617)
        said = restored.run("projection prove views:first --consumer", 7)
        assert f"after its restore: 1, such as {lost}" in said
        restored.run("projection waive views:first --consumer --case INC-1 --lost keep")
        assert "no database in the settings has: 1," in restored.run("projection prove views:first --consumer")
    finally:
        database_server.drop(restored.shop)


@pytest.mark.scenario
def test_status_doubts_a_version_whose_routes_were_applied_after_a_restore(
    site: Site, database_server: DatabaseServer
) -> None:
    """The restored producer had routed to the old version. A cutover's own change of routes raises no doubt."""
    restored = Site(site.folder, database_server.copy(site.shop), site.views)
    try:
        site.cut_over()
        assert "projections:" not in site.run("status")
        restored.append(Refunded(cents=20), "a")
        with restored.shop.connect() as connection:  # a restore takes a while
            connection.execute(
                "create or replace function seapost.clock_now() returns timestamptz language sql"
                " as $$ select clock_timestamp() + interval '1 second' $$"
            )
        restored.run("migrate --app views:to_second")
        assert "Version 2 of totals may lack events" in restored.run("status")
        restored.cut_over()
        restored.run("projection prove views:second --consumer")
        assert site.total("2") == 480
        assert "projections:" not in restored.run("status")
    finally:
        database_server.drop(restored.shop)


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("evidence", ["reconciled", "revision reused"])
def test_a_producer_that_has_lost_every_event_is_doubted_and_then_fails_the_proof(site: Site, evidence: str) -> None:
    """At first it looks like an idle producer beside an unnamed one, and the proof says so."""
    deliver(site, "1", 500)
    lost = site.value("select event_id from seapost.event", site.shop)
    restore(site, "a")
    for command in ("prove", "status"):
        assert "Not verified" in site.run(f"projection {command} views:first --consumer")
    if evidence == "reconciled":
        site.run("destination reconcile views --case INC-1 --yes", 7)
    else:
        site.append(Placed(cents=7), "a")
    said = site.run("projection prove views:first --consumer", 7)
    assert f"after its restore: 1, such as {lost}" in said
    assert "Not verified" not in said
    site.run("projection register views:second --consumer")
    site.run("projection waive views:second --consumer --case INC-1 --lost drop")
    site.cut_over()
    assert site.total("2") == (None if evidence == "reconciled" else 7)


@pytest.mark.scenario
def test_a_projection_passes_over_the_revisions_that_a_restored_producer_skips(site: Site) -> None:
    """Only the types that it does not get jump ahead, in old and new aggregates. A missing revision stays a gap."""
    deliver(site, "1", 500)
    site.append(Placed(cents=7), "b")
    deliver(site, "1", 507)
    restore(site, "b")
    site.run("destination reconcile views --case INC-1 --yes", 7)
    site.run("projection waive views:first --consumer --case INC-1 --lost keep")
    for key in "abc":
        site.append(Refunded(cents=1), key)
        site.append(Placed(cents=10), key)
    assert site.value("select max(aggregate_revision) from seapost.event", site.shop) == 1003
    deliver(site, "1", 537)
    site.run("projection prove views:first --consumer")
    site.run("projection register views:second --consumer")
    site.run("projection waive views:second --consumer --case INC-1 --lost keep")
    site.cut_over()
    assert site.total("2") == 534
    assert site.value("select count(*) from seapost.remote_revision") <= 6
    with site.shop.connect() as connection:
        seapost.append(connection, Placed(cents=1), key="a", revision=1005)
    site.run("projection rebuild views:second --consumer", 8, SEAPOST_CONSUMER_ROLE="seapost_consumer")
    assert "shop/order/a/1004" in site.run("projection prove views:second --consumer", 7)


@pytest.mark.scenario
def test_a_revision_that_a_restored_producer_gave_to_another_type_can_be_waived(site: Site) -> None:
    """The projection was told of a refund there, which is lost. No rebuild would ever fetch the other event."""
    site.append(Refunded(cents=20), "a")
    site.append(Placed(cents=7), "a")
    deliver(site, "1", 507)
    with site.shop.connect() as connection:
        connection.execute("set local session_replication_role = replica")
        connection.execute("update seapost.event set event_type = 'order.shipped@1' where aggregate_revision = 2")
    site.cut_over(1)
    site.run("projection waive views:second --consumer --case INC-1 --revision shop/order/a/2")
    site.cut_over()
    assert site.total("2") == 507


@pytest.mark.scenario
def test_an_unnamed_database_with_the_same_producer_name_fails_no_proof(
    site: Site, database_server: DatabaseServer
) -> None:
    """Nor can its events be dropped as lost. Once it is named, no doubt is left."""
    other = Site(site.folder, database_server.create(GuardLevel.LEAN), site.views)
    try:
        other.run("migrate --app views:to_first")
        other.append(Placed(cents=7), "b")
        deliver(site, "1", 500)
        deliver(other, "1", 507)
        for _ in range(2):  # the first proof is no evidence for the second
            said = site.run("projection prove views:first --consumer")
            assert "no database in the settings has: 1, from shop" in said
            assert "the events that" in said
        site.run("projection waive views:first --consumer --case INC-1 --lost keep", 1)
        named = {"SEAPOST_MAINTENANCE_PRODUCER_DSNS": other.shop.dsn}
        assert "Not verified" not in site.run("projection prove views:first --consumer", **named)
    finally:
        database_server.drop(other.shop)


def test_a_cutover_names_a_producer_that_the_settings_do_not(site: Site) -> None:
    """Its events are neither lost nor a reason to fail. A producer that is reached or named causes no warning."""
    aggregate = {"kind": "order", "id": "t", "revision": 1}
    envelope = builders.envelope("order.placed@1", producer="till", payload={"cents": 7}, aggregate=aggregate)
    with site.views.connect() as connection:
        connection.execute(
            "select seapost.projection_accept_v1(%s, %s)", ([builders.event_id_of(envelope)], [envelope])
        )
    said = site.cut_over()
    assert "The producer till has delivered events here" in said
    assert "The producer shop" not in said
    assert site.total("2") == 507
    assert "has delivered" not in site.run("projection cutover views:second --consumer --producer till")


@pytest.mark.scenario
def test_a_rollback_names_the_event_that_the_old_version_rejects(site: Site) -> None:
    """It was delivered to that version, so only the cutover's own catching up meets it. The waiver is the way out."""
    with site.serving("first.inbox"):
        eventually(lambda: site.total("1") == 500)
    site.append(Placed(cents=7), "b")
    rejected = site.value("select event_id from seapost.event where aggregate_id = 'b'", site.shop)
    faulty = site.env | {"FAULT": "old poison"}
    with commands.Running("dispatch", "--app", "views:first.inbox", folder=site.folder, env=faulty):
        eventually(lambda: site.value("select count(*) from seapost.projection_offer") == 1)
    site.cut_over()
    said = site.run("projection rollback views:first --consumer", 1, FAULT="old poison")
    assert f"projection waive APP --case ID --event {rejected}" in said
    assert "Unexpected" not in said
    assert site.versions() == ("2", "2")
    site.run(f"projection waive views:first --consumer --case INC-1 --event {rejected}")
    site.run("projection rollback views:first --consumer", FAULT="old poison")
    assert (site.versions(), site.total("1")) == (("1", "1"), 500)


@pytest.mark.scenario
def test_legacy_rows_that_the_producer_set_aside_count_until_they_are_waived(site: Site) -> None:
    """As they do in one database. A row of another type does not, and a later row needs another waiver."""

    def set_aside(key: str, event_type: str) -> None:
        with site.shop.connect() as connection:
            connection.execute("set local session_replication_role = replica")
            connection.execute(
                "insert into seapost.bootstrap_quarantine (migration_id, quarantined_at, event_id, classification,"
                " legacy_key, event_type, schema_version, reason, raw_bytes)"
                " values (1, now(), gen_random_uuid(), 'payload_damaged', %s, %s, '1', 'damaged', '')",
                (key, event_type),
            )

    waive = "projection waive views:second --consumer --case INC-1 --legacy-rows"
    set_aside("1", "order.shipped@1")
    set_aside("2", "order.refunded@1")
    assert ": 1. See its seapost.outbox_bootstrap_quarantine" in site.cut_over(1)
    site.run(waive)
    site.cut_over()
    assert "no legacy row counts" in site.run(waive, 1)
    set_aside("3", "order.placed@1")
    assert "--legacy-rows" in site.run("projection prove views:second --consumer", 7)
    site.run(waive)
    assert "2 rows at" in site.run("projection prove views:second --consumer --json")
