"""Follows the Basics from an empty folder and an empty database, as a reader would."""

import os

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from seapost.database.embedded import EmbeddedServer
from tests.kit.documents import BASICS, ROOT, PageRun, blocks_of
from tests.kit.drivers.urls import url_of
from tests.kit.eventually import eventually


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_the_basics_build_and_deploy_a_service(folder, monkeypatch):
    """Each page builds on the last. No login is a superuser, and the deployed one has only what the page grants."""
    with EmbeddedServer(folder / ".server") as server:
        with psycopg.connect(server.dsn(), autocommit=True) as superuser:
            [(programs,)] = superuser.execute("select setting from pg_config where name = 'BINDIR'")
            superuser.execute("create role ada login createrole; create role shop_app login")
            superuser.execute("create database shop owner ada")
        monkeypatch.setenv("PATH", programs, prepend=os.pathsep)
        admin, own = (url_of(make_conninfo(server.dsn("shop"), user=login)) for login in ("ada", "shop_app"))
        with psycopg.connect(server.dsn("shop"), autocommit=True) as connection:
            for page in BASICS[:-1]:
                with PageRun(page, folder, None, {"DATABASE_URL": admin}) as run:
                    run.run()

            connection.execute("grant all on orders, orders_id_seq, invoices to shop_app")
            with PageRun(BASICS[-1], folder, None, {"DATABASE_URL": own, "ADMIN_URL": admin}) as run:
                run.run()
                run.command("python orders.py ada@example.com")
                handled = "select count(*) from seapost.outbox_deliveries where status = 'acknowledged'"
                eventually(lambda: connection.execute(handled).fetchone() == (10,), what="five orders in two inboxes")
            assert connection.execute("select order_id from invoices order by 1").fetchall() == [
                (number,) for number in range(1, 6)
            ]


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_the_testing_guide_continues_the_basics(folder):
    """Its tests pass beside the files of the Basics."""
    for block in (block for page in BASICS for block in blocks_of(page) if block.order.startswith("file: ")):
        (folder / block.order.removeprefix("file: ")).write_text(block.text, encoding="utf-8")
    with PageRun(ROOT / "docs/guides/testing.md", folder) as run:
        run.run()
