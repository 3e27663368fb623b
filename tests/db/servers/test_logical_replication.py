"""Every table can be published, and a subscriber follows deliveries across new partitions and retention."""

import pytest
from psycopg import sql

from oceanway.installation.layout import OWNERS
from packages.oceanway.tests.kit.database import clone_of
from packages.orbit.tests.kit.database import install_orbit
from seapost.database.installer import GuardLevel
from seapost.upkeep.retention import Retention
from tests.kit import builders, commands, old_events
from tests.kit.clock import Clock
from tests.kit.eventually import eventually
from tests.kit.hosting import restore
from tests.kit.kernel import Kernel

# An identity must not contain a generated column, which is not published by default. No function updates or
# deletes a row of `database_origin`.
WITHOUT_IDENTITY = """
select c.oid::regclass::text from pg_class as c
left join pg_index as i on i.indexrelid = pg_get_replica_identity_index(c.oid)
where c.relkind = 'r' and c.relnamespace::regnamespace::text not in ('pg_catalog', 'information_schema')
  and c.relname <> 'database_origin'
  and (c.relreplident <> 'f' and i.indexrelid is null or exists (
      select from pg_attribute as a
      where a.attrelid = c.oid and a.attgenerated <> '' and (c.relreplident = 'f' or a.attnum = any(i.indkey))))"""
ROOT_TABLES = """
select oid::regclass::text from pg_class
where relnamespace = 'seapost'::regnamespace and relkind in ('r', 'p') and not relispartition"""


@pytest.mark.scenario
def test_every_table_of_every_package_has_a_replica_identity(database_server):
    """Without one, PostgreSQL refuses UPDATE and DELETE on a published table."""
    database = clone_of(database_server, [owner for owners in OWNERS.values() for owner in owners])
    try:
        install_orbit(database.dsn)
        assert database.connect().execute(WITHOUT_IDENTITY).fetchall() == []
    finally:
        database_server.drop(database)


def test_a_subscriber_follows_deliveries_and_retention(own_server):
    """It receives every row once, and keeps the events whose partition the publisher drops."""
    source = own_server.create(GuardLevel.STRICT)
    target = own_server.copy(source)
    kernel, replica = (Kernel(one.connect(autocommit=True)) for one in (source, target))
    tables = [name for (name,) in kernel.rows(ROOT_TABLES)]
    clock = Clock(kernel.connection)
    kernel.run("alter table test_clock replica identity full")
    kernel.run("create publication everything for all tables")
    kernel.run(f"create publication roots for table {', '.join(tables)} with (publish_via_partition_root)")
    kernel.run("select pg_create_logical_replication_slot('copy', 'pgoutput')")
    subscribe = "create subscription copy connection {} publication roots with (create_slot = off, copy_data = off)"
    replica.connection.execute(sql.SQL(subscribe).format(source.dsn))

    def contents(side):
        return {table: sorted(side.rows(f"select t::text from {table} as t")) for table in tables}  # noqa: S608

    try:
        kernel.route()
        retention = Retention(kernel.connection, actor="tester")
        old = old_events.delivered(kernel, clock, 5)
        retention.extend()
        clock.advance(old_events.OLD.total_seconds())
        old_events.delivered(kernel, clock, 3)
        old_events.archive(kernel, old)
        kernel.append(*old_events.envelopes(clock.start, 1))  # undelivered, so retention copies it to a new partition
        eventually(lambda: contents(replica) == contents(kernel))
        assert retention.remove("event").left == 5
        kernel.append_new(builders.PLACED)
        eventually(lambda: replica.count("event") == 10)
        assert kernel.count("event") == 5
        assert kernel.rows(WITHOUT_IDENTITY) == []  # now including the new partitions
    finally:
        replica.run("drop subscription copy")
        own_server.drop(target)
        own_server.drop(source)


@pytest.mark.parametrize("is_migrated", [False, True], ids=["by the guide", "after migrate"])
def test_doctor_names_the_tables_that_a_move_has_not_copied(own_server, tmp_path, is_migrated):
    """The rows that `migrate` inserts conflict with the copy. A dumped schema is empty, and says what it needs."""
    source = own_server.create(GuardLevel.LEAN)
    target = own_server.copy(source)
    old, new = (one.connect(autocommit=True) for one in (source, target))

    def run(*words):
        return commands.seapost(*words, "--dsn", target.dsn, folder=tmp_path)

    try:
        if not is_migrated:
            new.execute("drop schema seapost cascade")
            restore(source.dsn, target.dsn, "--schema-only")
            for done in map(run, ("migrate", "status", "doctor")):
                assert done.code != 0
                assert "drop schema seapost cascade" in done.stdout + done.stderr
        old.execute("create publication moving for table seapost.retention_setting")
        old.execute("select pg_create_logical_replication_slot('moving', 'pgoutput')")
        subscribe = "create subscription moving connection {} publication moving with (create_slot = off)"
        new.execute(sql.SQL(subscribe).format(source.dsn))
        if not is_migrated:
            eventually(lambda: new.execute("select srsubstate in ('s', 'r') from pg_subscription_rel").fetchone()[0])
        findings = run("doctor", "--json", "--no-audit").document["findings"]
        named = {one["kind"]: one["text"] for one in findings if one["subject"] == "replication"}
        assert ("retention_setting" in named.get("defect", "")) == is_migrated
        assert " event," in named["warning"]
    finally:
        new.execute("drop subscription if exists moving")
        own_server.drop(target)
        own_server.drop(source)
