"""A projection's user learns of outdated views and missing grants before the read model is unreadable."""

import logging
import re

import psycopg
import pytest

import seapost
from seapost.model.errors import ContractError, NotReady
from seapost.projections import switching_view
from seapost.projections.cutover import Cutover
from seapost.projections.rebuild import Rebuild
from seapost.store.projection_changes import missing_grants
from seapost.testing import run_until_idle
from tests.kit.server_defaults import set_defaults

READER = "seapost_auditor"
WRITER = "seapost_consumer"


class Packed(seapost.Event, type="crate.packed@1", producer="depot"):
    """The first event of a crate."""


def deployed(database, *events, number="1", table="public.crates_1", script=""):
    """A registered version that stores a row for each event. The first one gets the routes."""
    migration = f"create schema if not exists next; create table {table} (id serial); {script}"
    crates, application = (
        seapost.Projection("crates", number, tables=(table,), migration=migration),
        seapost.Application("depot"),
    )

    def store(transaction, _event, _context):
        transaction.execute(f"insert into {table} default values")

    for event in events:
        crates.on(event)(store)
        application.route(event, crates)
    if number == "1":
        database.route(application)
    with database.connect(autocommit=True) as connection:
        crates.register(connection, actor="tester")
    return crates


def append(database, *events, **options):
    """Commit each event twice."""
    with database.connect() as connection:
        for event in events * 2:
            seapost.append(connection, event(), **options)


@pytest.mark.req("ORD-17")
def test_a_switching_view_is_never_silently_empty(database):
    """A cutover waits for the view, and one that an old release creates again raises. Other projections' views pass."""
    deployed(database, Packed)
    append(database, Packed)
    second = deployed(database, Packed, number="2", table="next.crates")
    Rebuild(second, database.dsn, actor="tester").run()
    cutover, old = Cutover(second, database.dsn, actor="tester"), {"1": "public.crates_1"}
    with database.connect(autocommit=True) as connection:
        connection.execute(switching_view("public.crates", "crates", old))
        connection.execute(switching_view("public.unknown", "crate", old))
        with pytest.raises(NotReady, match=r"no table for version 2: crates\. Add"):
            cutover.run()
        connection.execute(switching_view("public.crates", "crates", old | {"2": "next.crates"}))
        cutover.run()
        assert len(connection.execute("table crates").fetchall()) == 2
        connection.execute(switching_view("public.crates", "crates", old))
        for view, words in ("crates", "no table for the active version, 2"), ("unknown", "is not registered"):
            with pytest.raises(psycopg.DataError, match=words):
                connection.execute(f"select count(*) from {view} where id = 1")  # noqa: S608 - two literals
    with pytest.raises(ContractError, match="at least one version"):
        switching_view("public.crates", "crates", {})


@pytest.mark.req("SET-30")
@pytest.mark.parametrize("remedy", ["grant", "revoke"])
def test_a_cutover_names_the_grants_that_its_readers_and_writers_lack(database, remedy):
    """PostgreSQL itself then lets them use the table, its schema and its sequence."""
    grants = f"grant select on crates_1 to {READER}; grant insert on crates_1 to {WRITER}"
    grants += f"; grant usage on crates_1_id_seq to {WRITER}"
    deployed(database, Packed, script=grants)
    append(database, Packed)
    second = deployed(database, Packed, number="2", table="next.crates")
    Rebuild(second, database.dsn, actor="tester").run()
    cutover = Cutover(second, database.dsn, actor="tester")
    with pytest.raises(NotReady, match="REVOKE") as refusal:
        cutover.run()
    with database.connect(autocommit=True) as connection:
        assert connection.execute("select seapost.projection_current('crates')").fetchone() == ("1",)
        [advised] = re.findall("`(.+)`", str(refusal.value))
        connection.execute(advised if remedy == "grant" else f"revoke all on crates_1 from {READER}, {WRITER}")
        cutover.run()
        assert connection.execute("select seapost.projection_current('crates')").fetchone() == ("2",)
    if remedy == "grant":
        with database.connect(READER) as reader, database.connect(WRITER) as writer:
            assert len(reader.execute("table next.crates").fetchall()) == 2
            writer.execute("insert into next.crates default values")
            with pytest.raises(psycopg.errors.InsufficientPrivilege):
                reader.execute("insert into next.crates default values")


PRIVATE = "revoke usage on schema public from public"
OPEN = "grant usage on schema next to public"


@pytest.mark.req("SET-30")
@pytest.mark.parametrize(
    ("script", "expected"),
    [
        (f"{PRIVATE}; grant select on crates_1, next.crates to public, {READER}", []),
        (f"grant select on crates_1, next.crates to public; {OPEN}", []),
        (
            f"{PRIVATE}; grant select on crates_1, next.crates to public; grant usage on schema public to {READER}",
            [f"GRANT USAGE ON SCHEMA next TO {READER};"],
        ),
        (
            f"{OPEN}; grant insert, update, delete on crates_1 to {WRITER}; grant insert on next.crates to {WRITER}",
            [f"GRANT DELETE, UPDATE ON next.crates TO {WRITER};"],
        ),
        (
            f"{OPEN}; grant insert on crates_1, next.crates to {WRITER}; grant usage on crates_1_id_seq to {WRITER}",
            [f"GRANT USAGE ON SEQUENCE next.crates_id_seq TO {WRITER};"],
        ),
        (f"{OPEN}; grant insert on crates_1, next.crates to {WRITER}", []),
    ],
    ids=["no schema", "open schema", "table through a group", "some writes", "sequence", "no sequence"],
)
def test_a_cutover_demands_exactly_what_a_role_has(database, script, expected):
    """Each privilege counts by itself, and one that the role lacks on the active version is not demanded."""
    deployed(database, Packed)
    second = deployed(database, Packed, number="2", table="next.crates")
    with database.connect(autocommit=True) as connection:
        connection.execute(script)
        assert missing_grants(connection, second.target) == expected


def test_a_conflict_at_the_commit_is_no_error(database, caplog, capfd):
    """Under a serializable default, the server cancels one of two transactions that write receipts."""
    inbox, application = seapost.Inbox("depot"), seapost.Application("depot")
    application.route(Packed, inbox)
    database.route(application)
    with database.connect(autocommit=True) as connection:
        set_defaults(connection, default_transaction_isolation="serializable")
        connection.execute("""
            create table seen (); create sequence commits;
            create function conflict() returns trigger language plpgsql as $$ begin
                if nextval('public.commits') <= 2 then raise serialization_failure; end if;
                return null;
            end $$;
            create constraint trigger conflict after insert on seen initially deferred
                for each row execute function conflict()""")

    @inbox.consumer(Packed)
    def see(transaction, _event):
        transaction.execute("insert into seen default values")

    append(database, Packed)
    caplog.set_level(logging.INFO, "seapost.inbox")
    drained = run_until_idle(database, inbox)
    assert (drained.acknowledged, drained.retried > 0) == (2, True)
    assert {one.levelname for one in caplog.records if one.name == "seapost.inbox"} == {"INFO"}
    assert '"level": "warning"' not in capfd.readouterr().err
