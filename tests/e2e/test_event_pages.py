"""Follows the pages on events and projections from an empty folder and an empty database, as a reader would."""

import os

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from seapost.database.embedded import EmbeddedServer
from tests.kit.documents import DOCS, SHOP, PageRun
from tests.kit.drivers.urls import url_of
from tests.kit.eventually import eventually

pytestmark = pytest.mark.timeout(300)

APP_DB = """
import os
from sqlalchemy import create_engine
from sqlalchemy.orm import sessionmaker
DATABASE_URL = os.environ["DATABASE_URL"]
engine = create_engine(DATABASE_URL)
sessions = sessionmaker(engine)
"""
APP_MODELS = """
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column
class Base(DeclarativeBase): ...
class Credit(Base):
    __tablename__ = "credits"
    user_id: Mapped[int] = mapped_column(primary_key=True)
    cents: Mapped[int]
"""
TOTALS = """
select 1, customer, cents from totals_1
union all select 2, customer, sum(cents) from totals_2 group by customer
order by 1, 2
"""
SIGN_UP = """
from seapost.adapters.sqlalchemy import append
from seapost.testing import run_until_idle
from app import db, events, inbox, models, receiving
models.Base.metadata.create_all(db.engine)
with db.sessions() as session:
    append(session, events.SignedUp(user_id=17))
    session.commit()
    run_until_idle(session, inbox.credits)
    session.commit()
"""


@pytest.mark.scenario
def test_the_shop_is_built_tested_and_deployed(folder, monkeypatch):
    """Each page builds on the last. No login is a superuser, and the deployed one has only what the page grants."""
    *building, deploying = SHOP
    with EmbeddedServer(folder / ".server") as server:
        with psycopg.connect(server.dsn(), autocommit=True) as superuser:
            [(programs,)] = superuser.execute("select setting from pg_config where name = 'BINDIR'")
            superuser.execute("create role ada login createrole; create role shop_app login")
            superuser.execute("create database shop owner ada")
        monkeypatch.setenv("PATH", programs, prepend=os.pathsep)
        admin, own = (url_of(make_conninfo(server.dsn("shop"), user=login)) for login in ("ada", "shop_app"))
        with psycopg.connect(server.dsn("shop"), autocommit=True) as connection:
            for page in building:
                with PageRun(page, folder, None, {"DATABASE_URL": admin}) as run:
                    run.run()

            connection.execute("grant all on orders, orders_id_seq, invoices to shop_app")
            with PageRun(deploying, folder, None, {"DATABASE_URL": own, "ADMIN_URL": admin}) as run:
                run.run()
                run.command("python orders.py ada@example.com; python -c 'import reporting, taxes'")
                handled = "select count(*) from seapost.outbox_deliveries where status = 'acknowledged'"
                eventually(lambda: connection.execute(handled).fetchone() == (6,), what="three orders in two inboxes")
            assert connection.execute("select order_id from invoices order by 1").fetchall() == [(1,), (2,), (3,)]


@pytest.mark.scenario
def test_the_references_tests_pass_in_the_shop(folder):
    """With a session factory, and with a shared database."""
    for page in (*SHOP, DOCS / "reference/runtime.md"):
        PageRun(page, folder).save()
    PageRun(DOCS / "reference/runtime.md", folder).command("python -m pytest test_sessions.py test_shared.py")


def test_the_handler_writes_through_sqlalchemy(tmp_path, empty_database):
    """The reference's receiver for its inbox imports too."""
    run = PageRun(DOCS / "events/handle.md", tmp_path, None, {"DATABASE_URL": empty_database.url()}, tab="SQLAlchemy")
    run.save()
    PageRun(DOCS / "reference/runtime.md", tmp_path).save()
    for name, text in {"app/db.py": APP_DB, "app/models.py": APP_MODELS, "sign_up.py": SIGN_UP}.items():
        (tmp_path / name).write_text(text)
    run.command("seapost migrate --app app.events")
    run.command("python sign_up.py")
    assert empty_database.connect().execute("table credits").fetchall() == [(17, 500)]


@pytest.mark.scenario
def test_the_projection_is_cut_over(tmp_path, empty_database):
    """Both versions have the orders from before and after the cutover, and readers see the second."""
    connection = empty_database.connect(autocommit=True)
    variables = {"DATABASE_URL": url_of(empty_database.dsn)}
    with PageRun(DOCS / "advanced/projections.md", tmp_path, empty_database.dsn, variables) as run:
        run.run()
        expected = [(version, customer, 2000) for version in (1, 2) for customer in ("ada", "grace")]
        eventually(lambda: connection.execute(TOTALS).fetchall() == expected, what="four orders in each version")
    assert connection.execute("select seapost.projection_current('totals')").fetchone() == ("2",)
