"""The resumable tasks of the manual give the right result, although the test interrupts them."""

from types import SimpleNamespace

import pytest
from sqlalchemy import Integer, NullPool, Text
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import DeclarativeBase, mapped_column

import seapost
from seapost.testing import run_until_idle
from tests.kit.documents import ROOT, PageRun

pytestmark = pytest.mark.req("TSK-10")


class Base(DeclarativeBase):
    """Of the mapped class."""


class User(Base):
    """What the examples write."""

    __tablename__ = "users"
    id = mapped_column(Integer, primary_key=True)
    name = mapped_column(Text)
    email = mapped_column(Text)


@pytest.fixture
def names(database, sessions, tmp_path):
    """What the examples of the reference and of the page define."""
    Base.metadata.create_all(sessions.kw["bind"])
    found = {"sessions": sessions, "User": User, "seapost": seapost}
    with PageRun(ROOT / "docs/reference/tasks.md", tmp_path, names=found) as page:
        page.run("Resumable tasks")
    with PageRun(ROOT / "docs/tasks/long-tasks.md", tmp_path, names=found, tab="Queue") as page:
        page.run()
    database.route(found["jobs"])
    return found


@pytest.fixture
def run(database, sessions, names):
    """Runs a job of one of these tasks, with further names, and returns its result."""

    def call(task, *arguments, **more):
        names.update(more)
        with sessions() as session:
            job_id = names[task].enqueue(session, *arguments)
            session.commit()
            assert run_until_idle(database, names["jobs"]).acknowledged == 1
            return names[task].result(session, job_id)

    return call


def test_the_long_task_changes_each_row_once(database, names, column):
    """In four steps."""
    column("insert into users (id, email) select n, 'ADA@example.com' from generate_series(1, 1600) as n returning 1")
    with database.connect() as connection:
        job_id = names["lower_emails"].enqueue(connection)
        assert names["last_id_done"](connection, job_id) is None
    assert run_until_idle(database, names["jobs"]).acknowledged == 1
    assert names["last_id_done"](database.connect(), job_id) == 1600
    assert column("select count(*) from users where email = 'ada@example.com' group by xmin::text order by 1") == [
        100,
        500,
        500,
        500,
    ]


def test_the_synchronization_does_not_start_again_after_its_last_page(database, run, column):
    """The test stops it there."""
    asked = []

    async def page_at(cursor):
        asked.append(number := cursor or 0)
        return SimpleNamespace(items=[User(id=number)], next=number + 1 if number < 2 else None)

    sessions = async_sessionmaker(create_async_engine(database.url(), poolclass=NullPool))
    run("synchronize", api=SimpleNamespace(list=page_at), async_sessions=sessions)
    assert asked == column("select id from users order by 1") == [0, 1, 2]


def test_the_import_skips_whole_bad_files_and_lists_each_once(run, column):
    """Also the first and the last."""

    def import_file(session, path):
        session.add(User(name=path))
        session.flush()
        int(path)

    assert run("load", ["a", "1", "b", "2", "3", "c"], import_file=import_file).value == ["a", "b", "c"]
    assert column("select name from users order by 1") == ["1", "2", "3"]
