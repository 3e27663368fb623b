"""An append that a SQLAlchemy Session discards by accident is reported with its line."""

import inspect
from contextlib import suppress

import pytest
from sqlalchemy.ext.asyncio import AsyncSession
from sqlalchemy.orm import Session, sessionmaker

from seapost.adapters.sqlalchemy import append, append_async, ingest
from tests.conformance.test_sqlalchemy import Counted, engine
from tests.kit.drivers.sqlalchemy_drivers import async_engine_of

__all__ = ["engine"]


def here():
    """The caller's file and line."""
    return f"{__file__}:{inspect.currentframe().f_back.f_lineno}"


@pytest.fixture
def warned(caplog):
    """The lines that the application's own logging has been warned of."""
    return lambda: [one.seapost["appended_at"] for one in caplog.records if "append_not_committed" in one.getMessage()]


def test_an_append_without_a_commit_is_reported(engine, shop, warned):
    """Also if its savepoint was released, or a later savepoint was rolled back."""
    with sessionmaker(engine)() as session:
        append(session, Counted(n=1))
        session.commit()
    with Session(engine) as session:
        _, first = append(session, Counted(n=2)), here()
        session.begin_nested().rollback()
    with Session(engine) as session, session.begin_nested():
        _, second = append(session, Counted(n=3), name="reminder"), here()
    assert (warned(), shop.numbers()) == ([first, second], [1])


async def test_an_async_session_names_the_line_that_awaited(shop, warned):
    """The append itself runs in a greenlet."""
    made = async_engine_of(shop.database.dsn, "asyncpg", prepared=True)
    async with AsyncSession(made) as session:
        _, line = await append_async(session, Counted(n=2)), here()
    await made.dispose()
    assert warned() == [line]


def test_what_is_committed_or_discarded_on_purpose_is_not_reported(engine, shop, warned):
    """A rollback, an exception, a repeat, and a transaction that the Session has only joined."""
    with Session(engine) as session:
        append(session, Counted(n=1))
        session.rollback()
        with suppress(KeyError), session.begin_nested():
            append(session, Counted(n=2))
            raise KeyError
    with suppress(KeyError), Session(engine) as session:
        append(session, Counted(n=3))
        raise KeyError
    for _ in range(2):
        with Session(engine) as session:
            if ingest(session, Counted(n=4), source="stripe", message_id=1):
                session.commit()
    with engine.begin() as connection, Session(connection) as session:
        append(session, Counted(n=5))
    assert (warned(), sorted(shop.numbers())) == ([], [4, 5])
