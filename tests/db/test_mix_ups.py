"""A call with the wrong kind of connection, or a part that was started wrongly, names the cause."""

import json
import sys

import psycopg
import pytest
from sqlalchemy.ext.asyncio import AsyncSession, async_scoped_session, async_sessionmaker
from sqlalchemy.orm import Session, scoped_session, sessionmaker

import seapost
from seapost.adapters import asyncpg, sqlalchemy
from seapost.errors import InvalidSetting
from seapost.model.causes import advice_for
from seapost.runtime.lifecycle.event_loop import Loop, run_worker
from tests.kit import commands

MOUNTED = """
import seapost
from fastapi import FastAPI
from fastapi.testclient import TestClient
from seapost.runtime import Receiver

app = FastAPI()
app.mount("/events", Receiver(seapost.Inbox("mail")))
print([TestClient(app).post("/events/seapost/v1/deliveries").status_code for _ in range(2)])
"""


class Mixed(seapost.Event, type="order.mixed@1", producer="shop"):
    """Is never stored."""


CALLS = {
    "append": ([Mixed()], {}),
    "append_many": ([[Mixed()]], {}),
    "ingest": ([Mixed()], {"source": "shop", "message_id": "1"}),
    "replace": ([Mixed()], {"name": "one"}),
    "cancel": ([], {"name": "one"}),
}


@pytest.mark.parametrize("name", CALLS)
async def test_the_wrong_kind_of_connection_is_named(name, database):
    """With the call to use instead."""
    arguments, options = CALLS[name]
    async with await psycopg.AsyncConnection.connect(database.dsn) as waiting:
        for module, suffix, target, text in [
            (sqlalchemy, "", AsyncSession(), "not AsyncSession.*append_async"),
            (sqlalchemy, "", async_scoped_session(async_sessionmaker(), int), "append_async"),
            (sqlalchemy, "", database.connect(), "takes SQLAlchemy's"),
            (sqlalchemy, "_async", Session(), "not Session.*without _async"),
            (sqlalchemy, "_async", scoped_session(sessionmaker()), "without _async"),
            (seapost, "", waiting, "AsyncConnection.*append_async"),
            (seapost, "_async", database.connect(), "without _async"),
            (asyncpg, "_async", waiting, "asyncpg connection, not AsyncConnection"),
        ]:
            with pytest.raises(InvalidSetting, match=text):
                await getattr(module, name + suffix)(target, *arguments, **options)


def test_a_receiver_without_its_lifespan_says_so_once(tmp_path):
    """The sender's advice names that cause too."""
    done = commands.forked(["-c", MOUNTED], folder=tmp_path, env={})
    [record] = [json.loads(line) for line in done.stderr.splitlines() if line.startswith("{")]
    assert (done.stdout, record["level"], "lifespan" in record["advice"]) == ("[503, 503]\n", "warning", True)
    assert "lifespan" in advice_for("capacity_protected", "http-503")


def test_a_worker_that_gevent_breaks_names_it(monkeypatch):
    """As gevent would patch this process, uvloop's error stands in. Without that error, the worker runs."""

    async def work(error=None):
        if error:
            raise ValueError(error)
        return "done"

    uvloops = "add_signal_handler() can only be called from the main thread"
    monkeypatch.delitem(sys.modules, "gevent.monkey", raising=False)  # Sentry's SDK imports it in other tests
    with pytest.raises(ValueError, match="add_signal_handler"):
        run_worker(work(uvloops), Loop.ASYNCIO)
    monkeypatch.setitem(sys.modules, "gevent.monkey", object())
    with pytest.raises(InvalidSetting, match=r"gevent.*patch_all"):
        run_worker(work(uvloops), Loop.ASYNCIO)
    assert run_worker(work(), Loop.ASYNCIO) == "done"
