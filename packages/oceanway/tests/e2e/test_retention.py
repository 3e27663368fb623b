"""The purge of settled runs: what is deleted, what is kept, and what is refused afterwards."""
# ruff: noqa: S608 - names from the catalog

import asyncio
import gzip
from decimal import Decimal
from unittest.mock import patch

import psycopg
import pytest

from oceanway.contracts.errors import AlreadyClosed, NotFound, Stale
from oceanway.installation.layout import Database
from oceanway.installation.schemas import api_tree
from oceanway.installation.settings import load_settings
from oceanway.pipeline.billing.store_chain import settlement_chain as billing_chain
from oceanway.pipeline.core import transactions as core
from oceanway.pipeline.execution import transactions as execution
from oceanway.pipeline.metering.store_chain import settlement_chain as metering_chain
from oceanway.pipeline.operations.projector import new_projection
from oceanway.upkeep import retention, store_retention
from packages.oceanway.tests.kit.lives import Life
from packages.oceanway.tests.kit.operations_consumer import ROLE
from packages.oceanway.tests.kit.operations_versions import Versions
from packages.oceanway.tests.kit.pipeline import Pipeline
from packages.oceanway.tests.kit.retention import PER_RUN, simulated
from seapost.database import migrate
from seapost.errors import ArchiveUnreadable, InvalidSetting
from seapost.inbox.receiving.receive import Receiving
from seapost.projections.completeness import prove
from seapost.projections.rebuild import Rebuild, RebuildSettings
from seapost.upkeep.archive.source import ArchiveSource, registered_archives

NOT_OF_RUNS = {f"billing.{name}" for name in ("account", "deposit", "price", "grant_consumed", "reconciliation_gate")}
NOT_OF_RUNS |= {"gateway.route_snapshot", "gateway.pre_binding_snapshot"}
NOT_OF_RUNS |= {"billing.advance"}  # its rows are deleted when the ledger has caught up
NOT_OF_RUNS |= {"billing.accepted_charge"}  # only runs of the API have rows, which stay because statements read them
FOREIGN_KEYS = """
select conrelid::regclass::text, confrelid::regclass::text from pg_constraint
where contype = 'f' and not condeferred and connamespace = %s::regnamespace"""


@pytest.fixture
def site(database_server, tmp_path):
    """Give five databases with a policy."""
    pipeline = Pipeline.open(database_server)
    try:
        migrate(pipeline.databases[Database.BILLING].dsn, tree=api_tree())
        with simulated(pipeline, tmp_path) as site:
            yield site
    finally:
        pipeline.close()


def billed(site, name, *quantities):
    """Bill a run for the first quantity, then correct it to each of the others. Its account covers 5,000."""
    life = Life(site.pipeline, name).admit()
    attempt = life.attempt()
    life.finish(attempt)
    life.cost(attempt, "0.31")
    life.close()
    for quantity in quantities:
        life.usage(attempt, quantity)
        site.pipeline.settle()
    return life


def proofs(site):
    """Whether metering and billing prove their halves of the chain, with an auditor's privileges."""
    found = []
    for database, chain in ((Database.METERING, metering_chain), (Database.BILLING, billing_chain)):
        with site.pipeline.connect(database) as connection, connection.transaction(force_rollback=True):
            role = f"auditor_{connection.info.backend_pid}"
            connection.execute(f"create role {role} in role oceanway_auditor, seapost_auditor; set role {role}")
            found.append(chain(connection).is_complete)
    return found


def settled(site):
    """What each run was charged."""
    return dict(site.admin[Database.BILLING].execute("select run_id, settled from billing.reservation").fetchall())


@pytest.mark.scenario
def test_every_table_is_purged_in_foreign_key_order_or_kept_on_purpose(site):
    """A new table must be added to one of the lists."""
    purged = []
    for database, connection in site.admin.items():
        purged += [
            f"{database}.{name}" for name, _ in connection.execute(f"select * from {database}.retention_rows('{{}}')")
        ]
        for child, parent in connection.execute(FOREIGN_KEYS, (database.value,)):
            if parent in purged and (child, parent) != ("metering.lane", "metering.work"):  # null in an idle lane
                assert purged.index(child) <= purged.index(parent)
    assert {table for _, table in site.rows()} - set(purged) == PER_RUN | NOT_OF_RUNS


@pytest.mark.scenario
def test_only_old_settled_runs_are_purged_and_they_cannot_change_again(site):
    """The archives hold exactly the deleted rows. Old runs that were kept still work after their events have gone."""
    plain, debtor = billed(site, "plain", "120"), billed(site, "debtor", "120", "9000")
    billed(site, "resolved", "120", "9000", "200")
    unfinished, reported = billed(site, "unfinished"), billed(site, "reported", "120")
    site.pipeline.settle()
    site.advance(100)
    billed(site, "young", "120")
    site.maintain()
    reported.usage(reported.attempts[0], "130")
    before = site.facts()
    site.purge()
    assert site.purged() == site.purged(Database.CORE) == {"run-plain", "run-resolved"}
    assert site.facts() + site.archived() == before
    left = {table for (_, table), rows in site.rows().items() for row in rows if "-plain" in row or "-resolved" in row}
    assert left - NOT_OF_RUNS == PER_RUN

    with pytest.raises(NotFound, match="not bound"):
        plain.usage(plain.attempts[0], "1")
    with pytest.raises(AlreadyClosed, match="archived and purged"), site.pipeline.connect(Database.CORE) as connection:
        core.admit(connection, core.RunAdmission(plain.manifest, "10", "EUR"))
    with pytest.raises(AlreadyClosed, match="archived and purged"), site.pipeline.connect(Database.EXECUTION) as other:
        execution.open_runs(other, [plain.manifest])
    plain.attempts.clear()
    with pytest.raises(AlreadyClosed, match="archived and purged"):
        plain.attempt()
    with pytest.raises(psycopg.Error, match="archived and purged"):
        site.admin[Database.BILLING].execute(
            "update billing.settlement_inbox set inbox_revision = inbox_revision + 1,"
            " settlement_input_state_version = 9 where run_id = 'run-plain'"
        )

    debtor.usage(debtor.attempts[0], "100")
    unfinished.usage(unfinished.attempts[0], "50")
    site.pipeline.settle()
    charges = {"plain": "2.4", "debtor": "2", "resolved": "4", "unfinished": "1", "reported": "2.6", "young": "2.4"}
    assert settled(site) == {f"run-{name}": Decimal(amount) for name, amount in charges.items()}
    assert site.admin[Database.BILLING].execute("select * from billing.audit_balance").fetchall() == []
    assert proofs(site) == [True, True]
    assert prove(site.admin[Database.CORE], new_projection("1")).is_complete


@pytest.mark.scenario
def test_no_row_is_deleted_without_an_exact_archive(site):
    """A legal hold, a damaged file, other rows and a late report each stop a purge, and an interrupted one resumes."""
    life, late = billed(site, "old", "120"), billed(site, "late", "120")
    site.advance(100)
    site.maintain()
    assert proofs(site) == [True, True]
    gateway, keys = site.admin[Database.GATEWAY], [life.attempts[0].id]
    late.usage(late.attempts[0], "130")
    before = site.facts()

    hold = "select seapost.retention_hold_v1('everything', null, null, null, null, null, 'audit', 'tester')"
    [(number,)] = gateway.execute(hold)
    site.purge()
    gateway.execute("select seapost.retention_release_v1(%s, 'done', 'tester')", (number,))
    with patch.object(gzip, "compress", return_value=b"x"), pytest.raises(ArchiveUnreadable, match="damaged"):
        site.purge()
    [damaged] = site.root.glob("runs/*/*")
    damaged.unlink()
    with pytest.raises(Stale, match="differ from their archive"):
        store_retention.purge(gateway, Database.GATEWAY, keys, bytes(32))
    with pytest.raises(Stale, match="still in use"):
        store_retention.purge(gateway, Database.GATEWAY, [late.attempts[0].id], bytes(32))
    with pytest.raises(psycopg.Error, match="immutable"):
        gateway.execute("delete from gateway.validation_receipt")
    assert site.facts() == before

    purge = store_retention.purge
    for failing in (Database.METERING, Database.CORE, Database.EXECUTION, Database.BILLING):

        def interrupted(connection, database, *arguments, failing=failing):
            if database is failing:
                raise psycopg.OperationalError
            purge(connection, database, *arguments)

        with patch.object(store_retention, "purge", interrupted), pytest.raises(psycopg.OperationalError):
            site.purge()
    site.purge()
    assert [len(site.purged(database)) for database in Database] == [1] * 5
    assert site.facts() + site.archived() == before


@pytest.mark.scenario
def test_a_redelivered_event_of_a_purged_run_changes_nothing(site):
    """Its receipt answers it. Once that has expired, the event is refused, and the proofs still hold."""
    receive, requests = Receiving.receive, []

    async def recorded(receiving, request):
        if request.destination != "core_operations":
            requests.append((receiving, request))
        return await receive(receiving, request)

    def redelivered():
        run = site.pipeline._loop.run  # the receivers belong to this loop
        return {type(one).__name__ for receiving, request in requests for one in run(receiving.receive(request))}

    with patch.object(Receiving, "receive", recorded):
        billed(site, "old", "120", "130")
    answers = redelivered()
    billed(site, "debtor", "120", "9000")
    site.advance(45)
    site.maintain()
    site.purge()
    before = site.facts()
    assert (site.purged(), redelivered()) == ({"run-old"}, answers)
    site.advance(45)
    site.maintain()
    assert redelivered() == {"NonRetryable"} != answers
    site.pipeline.settle()
    assert (site.facts(), proofs(site)) == (before, [True, True])


@pytest.mark.scenario
def test_the_read_model_is_rebuilt_from_the_archives(site):
    """Without them, the new version fails its proof."""
    billed(site, "old", "120", "9000", "200")
    site.advance(45)
    site.maintain()
    site.purge()
    database, connection = site.pipeline.databases[Database.CORE], site.admin[Database.CORE]
    versions = Versions(database)
    versions.build("2")
    assert (site.purged(), versions.prove("2").is_complete) == ({"run-old"}, False)
    sources, settings = [ArchiveSource(registered_archives(connection))], RebuildSettings(role=ROLE)
    Rebuild(versions.view("2"), database.dsn, actor="tester", sources=sources, settings=settings).run()
    assert versions.prove("2").is_complete
    first, second = (
        connection.execute("select operations.query_operation_v1(%s, 'run-old') - 'timeline'", (one,)).fetchone()
        for one in "12"
    )
    assert first == second != (None,)


@pytest.mark.scenario
def test_a_work_item_superseded_before_its_lease_does_not_block_the_proof(site):
    """Two corrections reach billing before its catch-up worker runs."""
    life = billed(site, "twice", "120")
    for quantity in ("130", "140"):
        life.usage(life.attempts[0], quantity)
        while site.pipeline.deliver() + site.pipeline.work("metering"):
            pass
    assert proofs(site) == [True, False]
    site.pipeline.settle()
    assert (settled(site), proofs(site)) == ({"run-twice": Decimal("2.8")}, [True, True])


@pytest.mark.scenario
def test_the_policy_runs_in_the_background(site):
    """`running` purges events and then facts, with no other call."""
    billed(site, "old", "120")
    site.advance(100)
    policy = site.settings.retention.model_copy(update={"every_seconds": 1})

    async def run():
        async with retention.running(site.settings.model_copy(update={"retention": policy})), asyncio.timeout(100):
            while not site.purged():  # noqa: ASYNC110 - the condition is in a database
                await asyncio.sleep(0.1)

    asyncio.run(run())
    assert site.purged() == {"run-old"}


def test_the_policy_is_off_unless_declared_completely(tmp_path):
    """A directory is relative to the settings file."""
    file = tmp_path / "oceanway.toml"
    file.write_text("")
    assert load_settings(file, {}).retention.keep_days is None
    file.write_text("[retention]\nkeep_days = 30\n")
    with pytest.raises(InvalidSetting, match="keep_days and archive_to must be set together"):
        load_settings(file, {})
    found = load_settings(file, {"OCEANWAY_RETENTION_ARCHIVE_TO": "archive"})
    assert found.retention.archive_to == str(tmp_path / "archive")
