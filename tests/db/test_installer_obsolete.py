"""The installer keeps what only an earlier release uses until `post`, and then drops nothing else."""

import psycopg
import pytest

from seapost.database.doctor.examine import examine
from seapost.database.installer import migrate
from seapost.model.errors import UnsupportedDatabase

OBJECTS = """select oid::regprocedure::text from pg_proc where proname like 'old\\_%'
union all select oid::regclass::text from pg_class where relname like 'old\\_%'"""
LEFT_BY_0_3 = """set role seapost_owner;
create function seapost.outbox_append_one(int) returns int return 1;
insert into seapost.schema_object values ('function', 'outbox_append_one', repeat('0', 64), '0.2.0');
reset role"""


def _function(files, name, arguments="", body="1"):
    text = f"create or replace function fake.old_{name}({arguments}) returns int return {body};"
    files.write(f"functions/old/{name}.sql", text)


@pytest.fixture
def site(empty_database, sql_files):
    """Give functions that migrate, that run a statement, and that list the objects named `old_*`."""
    connection = empty_database.connect(autocommit=True)
    return (
        lambda **options: migrate(empty_database.dsn, tree=sql_files.tree, **options),
        connection.execute,
        lambda: {name for (name,) in connection.execute(OBJECTS)},
    )


def test_deleted_files_are_dropped_by_post_alone(site, sql_files):
    """Their objects depend on each other in both directions, and a dry run names them."""
    upgrade, execute, objects = site
    _function(sql_files, "a")
    sql_files.write("views/old_view.sql", "create view fake.old_view as select fake.old_a() as n;")
    upgrade()
    _function(sql_files, "z", body="(select n from fake.old_view)")
    upgrade()
    for name in ("functions/old/a.sql", "functions/old/z.sql", "views/old_view.sql"):
        sql_files.remove(name)

    assert "drop function fake.old_a();" in upgrade(post=True, dry_run=True).to_text()
    assert upgrade().plan.post_pending == ("view old_view", "function old_a()", "function old_z()")
    assert not upgrade().changed
    assert execute("select fake.old_z()").fetchone() == (1,)
    assert upgrade(post=True).changed
    assert objects() == set()
    assert not upgrade(post=True).changed


def test_obsolete_objects_keep_exactly_their_grants(site, sql_files):
    """Through two upgrades, whose privileges revoke from one role and grant to another on the whole schema."""
    upgrade, execute, _ = site
    revoke = "".join(f"revoke all on all {kind} in schema fake from pg_monitor;" for kind in ("functions", "tables"))
    grant = "grant execute on function fake.old_gone, fake.old_changed, fake.old_stays to pg_monitor;"
    for name in ("gone", "changed", "stays"):
        _function(sql_files, name)
    sql_files.write("views/old_view.sql", "create view fake.old_view as select 1;")
    sql_files.write("privileges/grants.sql", f"{revoke}{grant}grant select on fake.old_view to pg_monitor;")
    upgrade()
    for name in ("functions/old/gone.sql", "views/old_view.sql"):
        sql_files.remove(name)
    _function(sql_files, "changed", "int")
    sql_files.write("privileges/grants.sql", f"{revoke}grant execute on all functions in schema fake to pg_checkpoint;")
    allowed = """select array_agg(oid::regprocedure::text order by proname) from pg_proc
        where proname like 'old\\_%%' and has_function_privilege(%s, oid, 'execute')"""
    for body in ("2", "3"):
        _function(sql_files, "stays", body=body)
        upgrade()
        assert execute(allowed, ("pg_monitor",)).fetchone() == (["fake.old_changed()", "fake.old_gone()"],)
        assert execute(allowed, ("pg_checkpoint",)).fetchone() == (["fake.old_changed(integer)", "fake.old_stays()"],)
        assert execute("select has_table_privilege('pg_monitor', 'fake.old_view', 'select')").fetchone() == (True,)


@pytest.mark.parametrize("at_once", [False, True])
def test_a_function_with_new_arguments_loses_its_old_overload(site, sql_files, at_once):
    """Earlier arguments can also return, in a rollback."""
    upgrade, _, objects = site
    for arguments in ("int", "fake.thing", "int"):
        _function(sql_files, "f", arguments)
        upgrade()
    _function(sql_files, "f", "text")
    if not at_once:
        assert set(upgrade().plan.post_pending) == {"function old_f(integer)", "function old_f(fake.thing)"}
        assert len(objects()) == 3
    assert "old_f(integer): dropped" in upgrade(post=True).to_text()
    assert objects() == {"fake.old_f(text)"}


def test_a_file_that_returns_is_kept(site, sql_files):
    """Its object is no longer obsolete."""
    upgrade, execute, objects = site
    _function(sql_files, "f")
    upgrade()
    sql_files.remove("functions/old/f.sql")
    upgrade()
    _function(sql_files, "f")
    upgrade(post=True)
    execute("set role fake_owner; create function fake.old_f(int) returns int return 1")
    upgrade(post=True)
    assert objects() == {"fake.old_f()", "fake.old_f(integer)"}


def test_a_users_objects_stay(site, sql_files):
    """They can have the schema's owner, as in single-role mode, or the name of a deleted or changed function."""
    upgrade, execute, objects = site
    for name in ("deleted", "ambiguous", "changed", "dropped"):
        _function(sql_files, name)
    upgrade()
    execute("create function fake.old_deleted(text) returns int return 1; set role fake_owner")
    execute("create view fake.old_report as select 1")
    for name in ("own", "ambiguous", "changed", "dropped"):
        execute(f"create function fake.old_{name}(text) returns int return 1")
    for name in ("deleted", "ambiguous", "dropped"):
        sql_files.remove(f"functions/old/{name}.sql")
    _function(sql_files, "changed", body="2")
    sql_files.write("migrations/0002_drop.pre.sql", "drop function fake.old_dropped();")
    before = objects()
    for _ in range(2):
        upgrade(post=True)
    assert before - objects() == {"fake.old_deleted()", "fake.old_dropped()"}


def test_a_users_dependent_view_stops_the_drop(site, sql_files):
    """The error names it, and the upgrade itself is complete."""
    upgrade, execute, objects = site
    for name in ("unused", "used"):
        _function(sql_files, name)
    upgrade()
    execute("create view public.report as select fake.old_used()")
    for name in ("unused", "used"):
        sql_files.remove(f"functions/old/{name}.sql")
    _function(sql_files, "successor")
    with pytest.raises(UnsupportedDatabase, match=r"old_used\(\) is in use.*view public\.report depends"):
        upgrade(post=True)
    assert len(objects()) == 3
    execute("drop view public.report")
    upgrade(post=True)
    assert objects() == {"fake.old_successor()"}


@pytest.mark.scenario
async def test_doctor_tells_an_obsolete_function_from_a_foreign_one(database):
    """Release 0.3.0 left deleted functions behind. The auditor sees a warning until they are dropped."""
    database.connect(autocommit=True).execute(f"{LEFT_BY_0_3}; create view seapost.mine as select 1")

    async def findings():
        async with await psycopg.AsyncConnection.connect(database.dsn, autocommit=True) as connection:
            await connection.execute("set role seapost_auditor")
            found = (await examine(connection)).findings
        return {one.subject: str(one.kind) for one in found if one.subject.startswith(("function", "view mine"))}

    migrate(database.dsn)
    assert await findings() == {"function outbox_append_one(integer)": "warning", "view mine": "drift"}
    migrate(database.dsn, post=True)
    assert await findings() == {"view mine": "drift"}


@pytest.mark.scenario
async def test_doctor_expects_a_table_and_column_only_until_their_post_migration(database):
    """Afterwards they are drift. A session that has claimed before the column goes can claim on."""
    owner = database.connect(autocommit=True)
    owner.execute("create table seapost.schedule_turn (); alter table seapost.destination_setting add tick_members int")
    owner.execute("alter table seapost.schedule_turn owner to seapost_owner")

    async def kinds():
        async with await psycopg.AsyncConnection.connect(database.dsn, autocommit=True) as connection:
            return [str(one.kind) for one in (await examine(connection)).findings if one.subject.startswith("table ")]

    assert await kinds() == ["drift", "drift"]
    owner.execute("set session_replication_role = replica; delete from seapost.schema_migration where phase = 'post'")
    assert await kinds() == ["warning", "warning"]
    owner.execute(
        "insert into seapost.destination_setting (destination, fair_lanes, lanes_claimed, changed_at)"
        " values ('mail', 1, 1, now())"
    )
    owner.execute(claim := "select * from seapost.delivery_claim_v5('mail', 1, 'worker', '1 minute')")
    migrate(database.dsn, post=True)
    assert (await kinds(), owner.execute(claim).fetchall()) == ([], [])
