"""A projection's handler that writes through SQLAlchemy is reported, because a retry would repeat the write."""

import io

import pytest
from sqlalchemy import NullPool, create_engine, text
from sqlalchemy.orm import Session

from seapost.inbox import stray_writes
from seapost.telemetry import logging
from tests.conformance.inbox_rig import rig_of

WRITE = text("update public.counter set total = total + 1")


def in_session(statement, **options):
    """Runs and commits a statement in a session of its own."""

    def run(engine, _transaction):
        with Session(engine.execution_options(**options)) as session, session.begin():
            session.execute(statement)

    return run


def in_core(engine, _transaction):
    """Writes without a session."""
    with engine.begin() as connection:
        connection.execute(WRITE)


WAYS = {
    "session": (in_session(WRITE), 1),
    "autocommit": (in_session(WRITE, isolation_level="AUTOCOMMIT"), 1),
    "core": (in_core, 1),
    "read": (in_session(text("select 'insert into' from public.counter for update")), 0),
    "its own transaction": (lambda _engine, transaction: transaction.execute(WRITE.text), 0),
}


@pytest.mark.parametrize(("work", "reports"), WAYS.values(), ids=WAYS)
async def test_only_a_write_apart_from_the_receipt_is_reported_and_only_once(database, monkeypatch, work, reports):
    """The events still succeed."""
    engine = create_engine(database.url(), poolclass=NullPool)
    monkeypatch.setattr(stray_writes, "_REPORTED", {})

    async def act(handle):
        work(engine, handle.handed)

    logging.configure("error", log := io.StringIO())
    try:
        async with rig_of("projection", database) as rig, rig.started():
            rig.acts["work"] = act
            in_core(engine, None)  # outside a handler
            for _ in range(2):
                assert await rig.deliver([rig.claim("work")]) == ["applied"]
    finally:
        logging.configure()
    assert log.getvalue().count("inbox.projection_writes_apart") == reports
