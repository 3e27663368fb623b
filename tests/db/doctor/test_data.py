"""`doctor` finds what a restore or logical replication leaves wrong, in all three packages."""

import asyncio
import json
import uuid
from contextlib import ExitStack

import psycopg
import pytest

from oceanway.cli.main import run as oceanway
from oceanway.installation.databases import install
from oceanway.installation.layout import Database
from oceanway.installation.store import grant_registry
from oceanway.runtime.composition import trees_of
from orbit.cli.main import run as orbit
from packages.orbit.tests.kit.database import new_orbit_database
from seapost.cli.main import run as seapost
from seapost.database.doctor import examine
from seapost.database.doctor.data import data_checks
from seapost.database.installer import GuardLevel
from tests.kit import accounts
from tests.kit.hosting import restore

STALE = "if the SQL files changed, run `make manifest`"


def _problems(program, capsys, *options):
    code = program(["doctor", "--json", *options])
    document = json.loads(capsys.readouterr().out)
    findings = [one for schema in document.get("schemas", [document]) for one in schema["findings"]]
    problems = {one["subject"]: one["text"] for one in findings if one["kind"] != "warning"}
    assert code == (7 if problems else 0), problems
    return problems


@pytest.mark.scenario
def test_sequences_behind_their_tables_come_with_a_repair(database, lean_kernel, capsys):
    """Logical replication leaves sequences at their start, which is wrong even if only the value 1 was used."""
    lean_kernel.route()
    lean_kernel.append_new()
    lean_kernel.claim_one()
    lean_kernel.run("alter sequence seapost.attempt_id restart")
    lean_kernel.run("alter table seapost.audit_record alter audit_id restart")
    problems = _problems(seapost, capsys, "--dsn", database.dsn)
    assert set(problems) == {"sequence attempt_id", "sequence audit_record_audit_id_seq"}
    for text in problems.values():
        lean_kernel.run(text.partition("run: ")[2])
    assert _problems(seapost, capsys, "--dsn", database.dsn) == {}


def test_damaged_rows_are_named(database, capsys):
    """A missing initial row, a dangling reference and OID, and a projection without checksums."""
    accounts.prepare_database(database, "1")
    connection = database.connect(autocommit=True)
    [(table,)] = connection.execute("select schema_name || '.' || table_name from seapost.projection_tables")
    connection.execute(f"alter table {table} disable trigger user")
    connection.execute("""
        set session_replication_role = replica;
        delete from seapost.source_floor where source_kind = 'event';
        update seapost.projection_pointer set projection_version = 'absent';
        insert into seapost.backpressure_limit values ('billing', 1, 'refuse', 0, 4000000000::oid, now())""")
    assert {subject.partition(", constraint")[0] for subject in _problems(seapost, capsys, "--dsn", database.dsn)} == {
        f"projection table {table}",
        "table source_floor",
        "table projection_pointer",
        "table backpressure_limit, column gate",
    }


async def test_administering_a_role_is_not_using_it(database):
    """Since PostgreSQL 16 the creator of a role has such a membership. Before, every member can SET ROLE."""
    connection = await database.connect_async()
    is_limited = connection.info.server_version >= 160_000
    options = "admin true, inherit false, set false" if is_limited else "admin option"
    await connection.execute("create role seapost_test_creator login in role seapost_owner")
    await connection.execute(f"grant seapost_dispatcher to seapost_test_creator with {options}")
    subjects = {one.subject for one in (await examine(connection)).findings}
    assert ("role seapost_test_creator" not in subjects) == is_limited


def test_orbit_doctor(database_server, capsys, request):
    """A new database is clean; an unlogged table and disabled triggers are not."""
    database = new_orbit_database(database_server)
    request.addfinalizer(lambda: database_server.drop(database))
    assert _problems(orbit, capsys, "--dsn", database.dsn) == {}, STALE
    database.connect(autocommit=True).execute(
        "alter table orbit.idempotency_records set unlogged; alter table orbit.schema_migration disable trigger user"
    )
    problems = _problems(orbit, capsys, "--dsn", database.dsn)
    assert set(problems) == {"table idempotency_records", "table schema_migration, trigger keep"}


@pytest.mark.scenario
def test_oceanway_doctor(database_server, tmp_path, capsys):
    """Only the damage is reported: not OceanWay's own grants, nor a database restored without owners and repaired."""
    prefix = f"test_{uuid.uuid4().hex[:8]}"
    with ExitStack() as stack:
        admin = stack.enter_context(psycopg.connect(database_server.dsn(), autocommit=True))
        admin.execute(f"create role {prefix}_work")
        stack.callback(admin.execute, f"drop role {prefix}_work")
        databases = {name: database_server.create(GuardLevel.STRICT) for name in Database}
        copy = database_server.create()
        for one in (*databases.values(), copy):
            stack.callback(database_server.drop, one)
        for name, one in databases.items():
            install(one.dsn, trees_of(name), None)
        restore(databases[Database.CORE].dsn, copy.dsn, "--no-owner", "--no-acl")
        install(copy.dsn, trees_of(Database.CORE), None)
        databases[Database.CORE] = copy
        billing = databases[Database.BILLING].connect(autocommit=True)
        grant_registry(billing, f"{prefix}_work")
        billing.execute("set session_replication_role = replica; delete from billing.reconciliation_gate")
        file = tmp_path / "oceanway.toml"
        dsns = "".join(f"{name} = {json.dumps(one.dsn)}\n" for name, one in databases.items())
        file.write_text(f'[trust]\nlogin_prefix = "{prefix}"\n[databases]\n{dsns}')
        assert set(_problems(oceanway, capsys, "--config", str(file))) == {"table reconciliation_gate"}, STALE
        for one in databases.values():
            assert asyncio.run(_unchecked_sequences(one)) == []


async def _unchecked_sequences(database):
    connection = await database.connect_async()
    cursor = await connection.execute("select schemaname, array_agg(sequencename) from pg_sequences group by 1")
    unchecked = []
    for schema, names in await cursor.fetchall():
        checks = dict(await data_checks(connection, schema, {}))
        unchecked += [name for name in names if f"sequence {name}" not in checks]
    return unchecked
