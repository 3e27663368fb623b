"""The resumable tasks of "Slow work" give the right result, although the test interrupts them."""

from types import SimpleNamespace

import pytest
from sqlalchemy import Integer, NullPool, Text
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import DeclarativeBase, mapped_column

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
    slug = mapped_column(Text)


@pytest.fixture
def run(database, sessions, tmp_path):
    """Calls a task of the page, with further names, and returns its result."""
    Base.metadata.create_all(sessions.kw["bind"])
    with PageRun(ROOT / "docs/guides/slow-work.md", tmp_path, names={"sessions": sessions, "User": User}) as page:
        page.run("Resumable tasks")
    database.route(page.names["jobs"])

    def call(task, *arguments, **names):
        page.names.update(names)
        with sessions() as session:
            event_id = page.names[task].enqueue(session, *arguments)
            session.commit()
            assert run_until_idle(database, page.names["jobs"]).acknowledged == 1
            return page.names[task].result(session, event_id)

    return call


def test_the_backfill_changes_and_counts_each_row_once(run, column):
    """In four steps."""
    column("insert into users select n, 'User ' || n from generate_series(1, 1600) as n returning 1")
    changed = []
    found = run("backfill", slugify=lambda name: changed.append(name) or name.lower())
    assert (found.value, found.progress, len(changed)) == (1600, [1600, 1600], 1600)
    assert column("select count(*) from users where slug = lower(name)") == [1600]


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
