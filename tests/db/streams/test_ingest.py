"""`ingest` appends the event of a foreign message once, in the caller's transaction, with every driver."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from uuid import uuid4

import psycopg
import pytest

import seapost
from seapost.adapters import asyncpg, django, sqlalchemy
from seapost.runtime import apply_routes
from tests.kit.drivers import asyncpg_drivers, django_drivers, psycopg_drivers, sqlalchemy_drivers
from tests.kit.drivers.base import Producer
from tests.kit.drivers.catalogue import DRIVERS
from tests.kit.eventually import eventually_row
from tests.kit.streams import Changed

EVENTS = "select event_id, aggregate_revision from seapost.event order by created_at"


@pytest.fixture
def connection(database):
    """A connection in autocommit mode to a database that routes `Changed`."""
    application = seapost.Application("shop")
    application.route(Changed, "books")
    apply_routes(application, database.dsn)
    with psycopg.connect(database.dsn, autocommit=True) as opened:
        yield opened


@pytest.mark.req("STR-06")
def test_every_driver_ingests_a_message_once(database, connection, monkeypatch):
    """A rollback forgets the message, a repeat takes no revision, and other content is an error."""
    monkeypatch.setattr(psycopg_drivers, "append", seapost.ingest)
    monkeypatch.setattr(psycopg_drivers, "append_async", seapost.ingest_async)
    monkeypatch.setattr(sqlalchemy_drivers, "append", sqlalchemy.ingest)
    monkeypatch.setattr(sqlalchemy_drivers, "append_async", sqlalchemy.ingest_async)
    monkeypatch.setattr(asyncpg_drivers, "append_async", asyncpg.ingest_async)
    monkeypatch.setattr(django_drivers, "append", django.ingest)
    stored = []
    for name in sorted(DRIVERS.keys() - {"sql"}):
        options = {"source": name, "message_id": "evt_1", "key": "a", "revision": "next"}
        with closing(Producer(DRIVERS[name], database.dsn, role="seapost_producer")) as producer:
            with producer.transaction(then="rollback"):
                assert producer.append(Changed(step=0), **options)
            with producer.transaction():
                stored.append((producer.append(Changed(step=1), **options), len(stored) + 1))
            with producer.transaction():
                assert producer.append(Changed(step=1), **options) is None
            with pytest.raises(seapost.EventConflict), producer.transaction():
                producer.append(Changed(step=2), **options)
    assert connection.execute(EVENTS).fetchall() == stored


@pytest.mark.req("STR-06")
def test_any_message_id_works_and_a_concurrent_repeat_waits(database, connection):
    """IDs are compared exactly, however long or odd they are."""
    ids = ["a", "A", "a ", "\x00", "\ud800", "é", "e\u0301", "x" * 100_000, b"\xff", -17, uuid4()]
    with connection.transaction():
        assert all(seapost.ingest(connection, Changed(step=1), source="s", message_id=one) for one in ids)
        for one in (*ids, "-17"):
            assert seapost.ingest(connection, Changed(step=1), source="s", message_id=one) is None
        for source, one in (("s", ""), ("s", None), ("s", True), ("s", 1.5), ("", "a"), ("\x00", "a")):
            with pytest.raises(seapost.ContractError, match=r"message_id|source"):
                seapost.ingest(connection, Changed(step=1), source=source, message_id=one)
    with pytest.raises(seapost.AppendOutsideTransaction):
        seapost.ingest(connection, Changed(step=1), source="s", message_id="b")
    with psycopg.connect(database.dsn) as first, psycopg.connect(database.dsn) as second, ThreadPoolExecutor() as pool:
        assert seapost.ingest(first, Changed(step=1), source="s", message_id="b")
        repeat = pool.submit(seapost.ingest, second, Changed(step=1), source="s", message_id="b")
        eventually_row(
            connection, "select true from pg_locks where not granted and pid = %s", (second.info.backend_pid,)
        )
        first.commit()
        assert repeat.result() is None
    assert len(connection.execute(EVENTS).fetchall()) == len(ids) + 1
