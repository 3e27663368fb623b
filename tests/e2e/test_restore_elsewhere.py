"""The backup guide moves Orbit and OceanWay from a long-used server to a new one. `test_docs.py` moves Seapost."""

import os

import pytest

from tests.compat import RELEASES
from tests.compat.installation import PROGRAMS, empty, restored
from tests.compat.test_stored_data import OCEANWAY
from tests.kit.documents import ROOT, PageRun, blocks_of
from tests.kit.hosting import REPORT, use_transaction_ids

PAGE = ROOT / "docs/operations/backup.md"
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
def test_oceanway_is_sound_with_the_old_servers_transaction_ids(new):
    """The settings name no host, so the variables point them at the new server."""
    back_up, restore = commands("Restore OceanWay")
    with empty() as old:
        old.run("oceanway init --server user=postgres")
        use_transaction_ids(old.dsn())
        for database in OCEANWAY:
            old.rows(database, REPORT)
        with PageRun(PAGE, old.folder, old.dsn()) as page:
            page.command(back_up)
        with PageRun(PAGE, old.folder, None, new.env | {"NEW_SERVER": new.dsn()}) as page:
            page.command(restore)
    assert [database for database in OCEANWAY if not new.rows(database, AHEAD)] == []
