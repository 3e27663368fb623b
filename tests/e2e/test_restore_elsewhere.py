"""The backup guide moves Orbit and OceanWay from a long-used server to a new one. `test_docs.py` moves Seapost."""

import os

import pytest

from tests.compat import RELEASES
from tests.compat.installation import PROGRAMS, empty, restored
from tests.compat.test_stored_data import OCEANWAY
from tests.kit.commands import oceanway
from tests.kit.documents import ROOT, PageRun, blocks_of
from tests.kit.hosting import REPORT, use_transaction_ids

PAGE = ROOT / "docs/operations/backup.md"
HOLD = "select from seapost.database_hold_v1()"
AHEAD = "select from seapost.destination_activity where transaction_id > pg_current_xact_id()"


@pytest.fixture
def new(monkeypatch):
    """An empty server, with its programs on the path."""
    monkeypatch.setenv("PATH", str(PROGRAMS), prepend=os.pathsep)
    with empty() as site:
        yield site


def commands(section):
    """The text of each block in a section."""
    return [block.text for block in blocks_of(PAGE) if block.section == section]


@pytest.mark.scenario
def test_orbit_keeps_its_unfinished_work(new):
    """Tasks and deliveries are in every state."""
    work = (
        "select to_jsonb(t) from orbit.tasks as t union select to_jsonb(d) from orbit.event_deliveries as d order by 1"
    )
    variables = {"NEW_SERVER": new.dsn()} | dict.fromkeys(("NEW_DSN", "ORBIT_DATABASE_URL"), new.dsn("shop"))
    with restored("orbit", list(RELEASES)[-1]) as old, PageRun(PAGE, old.folder, old.dsn(), variables) as page:
        use_transaction_ids(old.dsn())
        old.run("orbit migrate up --post")
        page.run("Back up")
        page.command("\n".join(commands("Restore a dump")[0].splitlines()[:3]))
        page.run("Orbit was restored")
        assert new.rows("shop", work) == old.rows("postgres", work) != []


@pytest.mark.scenario
@pytest.mark.req("RTY-09")
@pytest.mark.parametrize("role", ["production", "copy"])
def test_oceanway_is_held_until_one_command_and_then_sound(new, role):
    """It has the old server's transaction IDs. The settings name no host, so variables point them at the new server."""
    back_up, restore, copy = commands("Restore OceanWay")
    with empty() as old:
        old.run("oceanway init --server user=postgres")
        use_transaction_ids(old.dsn())
        for database in OCEANWAY:
            old.rows(database, REPORT)
        with PageRun(PAGE, old.folder, old.dsn()) as page:
            page.command(back_up)
        with PageRun(PAGE, old.folder, None, new.env | {"NEW_SERVER": new.dsn()}) as page:
            load, _, answer = restore.partition("oceanway init\n")
            page.command(load)
            for command, code in (("init", 0), ("status", 7), ("doctor --no-audit", 7)):
                done = oceanway(*command.split(), folder=old.folder, env=new.env)
                assert (done.code, "`oceanway restored production`" in done.stdout) == (code, True), done
            assert all(new.rows(database, HOLD) for database in OCEANWAY)
            page.command(answer if role == "production" else copy + copy + "oceanway doctor")
            page.command("oceanway status")
    roles = {row for database in OCEANWAY for row in new.rows(database, "select is_copy from seapost.database_role")}
    assert (roles, [database for database in OCEANWAY if new.rows(database, HOLD)]) == ({(role == "copy",)}, [])
    assert [database for database in OCEANWAY if not new.rows(database, AHEAD)] == []
