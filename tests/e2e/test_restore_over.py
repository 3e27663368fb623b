"""The backup guide's commands for restoring over a database, and for removing Seapost."""

import os

import pytest

from tests.kit.documents import PageRun
from tests.kit.kernel import Kernel
from tests.kit.tree import ROOT


@pytest.mark.scenario
def test_a_dump_replaces_the_database_and_a_removal_keeps_the_applications_tables(database, tmp_path, monkeypatch):
    """Events and rows are back at the time of the dump."""
    kernel = Kernel(database.connect(autocommit=True))
    monkeypatch.setenv("PATH", kernel.value("select setting from pg_config where name = 'BINDIR'"), prepend=os.pathsep)
    kernel.route()
    kernel.run("create table orders as select 1 as id")
    [kept] = kernel.append_new()
    with PageRun(ROOT / "docs/operations/backup.md", tmp_path, database.dsn) as page:
        page.run("Back up")
        kernel.append_new()
        kernel.run("delete from orders")
        page.run("Restore over an existing database")
        assert kernel.claim_one().fence.event_id == kept
        page.run("Remove Seapost")
    assert kernel.rows("select id, to_regnamespace('seapost') from orders") == [(1, None)]
