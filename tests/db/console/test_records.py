"""The pages of projections, archives and routes, with data."""

import asyncio
import re

import pytest

from seapost.console import Access, create_console
from seapost.projections.completeness import prove
from seapost.runtime import load_settings
from seapost.testing import run_until_idle_async
from tests.kit import accounts, builders, old_events
from tests.kit.clock import Clock
from tests.kit.html_pages import all_rows, mounted, read
from tests.kit.kernel import Kernel
from tests.kit.redelivery import archive_all, purge

pytestmark = pytest.mark.req("SEC-18")


def _client(**database):
    return mounted(create_console(settings=load_settings({"database": database}, environment={}), access=Access()))


@pytest.fixture
def client(database):
    """A console with the least role that reads every page."""
    return _client(dsn=database.dsn, role="seapost_auditor")


async def test_a_rebuild_and_its_latest_proof(database, client):
    """Each version shows its own."""
    accounts.prepare_database(database, "1", "2")
    Kernel(database.connect(autocommit=True)).append(*(accounts.moved("a", revision) for revision in (1, 2, 3)))
    projection, verifier = accounts.accounts("2"), database.connect(autocommit=True)
    version = {"database": "database", "name": accounts.NAME, "version": "2"}
    prove(verifier, projection)
    assert "Rebuild – Completeness unknown checked" in await read(client, "/projections/version", **version)
    await asyncio.to_thread(accounts.rebuild, database, projection)
    prove(verifier, projection)
    first, second = sorted(await all_rows(client, "/projections"))
    assert first[2:] == ["0", "3", "0", "0", "–", "not verified"]
    assert re.match("3 0 0 0 Finished .* complete for supported scope checked", " ".join(second[2:]))


async def test_an_old_proof_is_not_green_while_deliveries_fail(database, client):
    """Waiting ones leave it as it is."""
    accounts.prepare_database(database, "1")
    kernel = Kernel(database.connect(autocommit=True))
    prove(kernel.connection, accounts.accounts("1"))
    kernel.append(*(accounts.moved(key, 1) for key in "abc"))
    [row] = await all_rows(client, "/projections")
    assert (row[3:5], row[-1].partition(" checked")[0]) == (["3", "0"], "complete for supported scope")

    def fail():
        raise ConnectionError

    kernel.append(accounts.moved("d", 1, word="fail"))
    failing = accounts.accounts("1", many=False, acts=accounts.Acts({"fail": fail}))
    await run_until_idle_async(database, failing)
    [row] = await all_rows(client, "/projections")
    assert (row[3:5], row[-1].split()[0]) == (["0", "1"], "outdated")
    version = {"database": "database", "name": accounts.NAME, "version": "1"}
    assert "Completeness outdated" in await read(client, "/projections/version", **version)


async def test_archives_purges_and_a_purged_event(database, lean_kernel, client, tmp_path):
    """Archives are listed in each state, and the event's page names the one that it was read from."""
    clock = Clock(lean_kernel.connection)
    [envelope] = old_events.delivered(lean_kernel, clock, 1)
    archive_all(database, lean_kernel, clock, tmp_path)
    purge(database)
    lean_kernel.run("set session_replication_role = replica")
    for sealed in (True, False):
        old_events.archive(lean_kernel, [], sealed=sealed, baseline=False)
    lean_kernel.run("update seapost.archive set registered_count = 2 where sealed_at is null and location = 'tests'")
    rows = await all_rows(client, "/archives")
    assert [(row[1], row[3]) for row in rows] == [("unfinished", "2"), ("sealed", "0"), ("approved", "1")]
    assert "event finished tester 1" in await read(client, "/retention")
    page = await read(client, f"/events/{builders.event_id_of(envelope)}")
    assert f"read from the archive {rows[-1][0]}" in page
    assert "Receipt recomputed" in page
    assert "Attempt 1: acknowledged" in page


async def test_an_optional_route_has_no_dead_link(lean_kernel, client):
    """It creates no deliveries, so its destination has no page."""
    members = [builders.member(builders.PLACED, name, mandatory=name == "billing") for name in ("billing", "mail")]
    lean_kernel.register(builders.canonical(builders.definition_document("2", members)))
    page = (await client.get("/routes?version=2")).text
    assert ">mail<" in page
    assert re.findall(r"/destinations/(\w+)", page) == ["billing"]


async def test_pages_behind_a_transaction_pooler(database, lean_kernel, pgbouncer_plain):
    """They need neither prepared statements nor session state."""
    event_id, _ = lean_kernel.append_new(count=2)
    lean_kernel.acknowledge(*lean_kernel.claim())
    lean_kernel.append_new()
    client = _client(dsn=pgbouncer_plain.dsn(database.dsn), behind_pooler=True)
    assert "Total backlog 1 " in await read(client, "/")
    assert "Receipt recomputed" in await read(client, f"/events/{event_id}")
    for path in ("/events", "/quarantine", "/routes", "/projections", "/archives", "/retention", "/audit"):
        await read(client, path)
