"""Runs the marked code blocks of the manual as printed."""

import os
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import psycopg
import pytest

import seapost
from seapost.database.embedded import EmbeddedServer
from seapost.testing import FakeConsumer, run_until_idle
from tests.kit.database import TestDatabase, open_directory
from tests.kit.documents import DOCS, ROOT, SHOP, PageRun, pages_with_code
from tests.kit.hosting import REPORT, use_transaction_ids
from tests.kit.kernel import Kernel

ORDERS: Final = "create table public.orders (id text primary key, total numeric not null)"

# test_event_pages.py, test_two_services.py, test_readme.py and test_task_pages.py run these.
ELSEWHERE: Final = {
    *SHOP,
    *DOCS.glob("tasks/*.md"),
    *(DOCS / f"{name}.md" for name in ("advanced/projections", "events/two-services", "index", "start/first-task")),
}
FROM_NOTHING: Final = [
    *(DOCS / f"{name}.md" for name in ("events/first-event", "orbit/tutorial", "oceanway/tutorial")),
]
ANY_LANGUAGE: Final = ROOT / "examples/any_language/README.md"
BACKUP: Final = DOCS / "operations" / "backup.md"
PAGES: Final = sorted(set(pages_with_code()) - {*ELSEWHERE, *FROM_NOTHING, BACKUP})


@pytest.fixture
def folder() -> Iterator[Path]:
    """Give an empty folder that the embedded server's own user can enter."""
    directory = open_directory()
    yield directory
    shutil.rmtree(directory, ignore_errors=True)


def _name(page: Path) -> str:
    return str(page.relative_to(ROOT).with_suffix("")).removeprefix("docs/")


@pytest.mark.slow
@pytest.mark.parametrize("page", PAGES, ids=_name)
def test_a_page_runs_against_a_producers_database(page: Path, folder: Path, database: TestDatabase) -> None:
    """Every marked block of the page runs, in order, in a database that routes `order.placed@1` to billing."""
    connection = database.connect(autocommit=True)
    Kernel(connection).route()
    connection.execute(ORDERS)
    with PageRun(page, folder, database.dsn, tab="Queue") as run:
        run.run()
    database.assert_places()


@pytest.mark.slow
@pytest.mark.timeout(300)
@pytest.mark.parametrize("page", [*FROM_NOTHING, pytest.param(ANY_LANGUAGE, marks=pytest.mark.scenario)], ids=_name)
def test_a_tutorial_runs_from_nothing(page: Path, folder: Path) -> None:
    """Starting in an empty folder, the tutorial's commands give the results that it describes."""
    with PageRun(page, folder) as run:
        run.run()


class Placed(seapost.Event, type="order.placed@1", producer="shop"):
    """An order, identified by its amount."""

    cents: int


@pytest.mark.scenario
def test_the_backup_guide_keeps_every_delivery(folder, database, monkeypatch):
    """After following the guide from a long-used server onto a new one, pending events are delivered once."""
    shop, billing = seapost.Application("shop"), FakeConsumer("billing")
    shop.route(Placed, "billing")
    database.route(shop)
    for cents in (1, 2, 3):
        with database.connect() as connection:
            seapost.append(connection, Placed(cents=cents), key="order-1", revision=cents)
        if cents == 1:
            run_until_idle(database, billing)
    use_transaction_ids(database.dsn)
    database.connect(autocommit=True).execute(REPORT)

    with EmbeddedServer(folder / "new") as server:
        with psycopg.connect(server.dsn()) as connection:
            [(programs,)] = connection.execute("select setting from pg_config where name = 'BINDIR'")
        monkeypatch.setenv("PATH", programs, prepend=os.pathsep)
        with PageRun(BACKUP, folder, database.dsn, {"NEW_SERVER": server.dsn(), "NEW_DSN": server.dsn("shop")}) as run:
            run.run("Back up")
            run.run("Restore a dump")
        assert run_until_idle(TestDatabase("shop", server.dsn("shop")), billing).acknowledged == 2
    assert sorted(event.cents for event in billing.events(Placed)) == [1, 2, 3]
