"""In a lifespan, or with `wait_seconds=None`, a worker starts whenever its database allows."""

import asyncio
import os
import re
import signal
import sys
from contextlib import suppress
from pathlib import Path

import httpx
import psycopg
import pytest

import seapost
from seapost.errors import InvalidSetting, SchemaMissing
from seapost.runtime import Receiver, Worker, load_settings
from seapost.runtime.workers import waiting
from tests.kit.commands import Running
from tests.kit.consumer import Script, scripted_inbox
from tests.kit.eventually import eventually, eventually_async
from tests.kit.proxy import Proxy
from tests.kit.serving import free_port

JOBS = """
import os, seapost
from seapost.runtime import Worker
from seapost.runtime.workers import waiting

waiting.ROUND_SECONDS = 0.2
jobs = seapost.Queue()

@jobs.task
def send(): print("sent", flush=True)

worker = Worker(jobs, dsn=os.environ["DSN"], wait_seconds=None)
"""
SITE = """
from fastapi import FastAPI

worker = Worker(jobs, dsn=os.environ["DSN"], wait_seconds=0.2)
app = FastAPI(lifespan=worker.lifespan)

@app.get("/")
async def home(): return [os.getpid(), worker.problems()]
"""
WAITING = "dispatcher.waiting_to_start"


@pytest.fixture
def jobs(database, monkeypatch):
    """A routed queue with one waiting task, and a list to which that task adds."""
    monkeypatch.setattr(waiting, "ROUND_SECONDS", 0.05)
    queue, sent = seapost.Queue(), []

    @queue.task(name="send")
    def send():
        sent.append(1)

    database.route(queue)
    with database.connect() as connection:
        send.enqueue(connection)
    return queue, sent


@pytest.fixture
def network(database):
    """The way to the database, which is down at first."""
    with Proxy.before_database(database.dsn) as proxy:
        proxy.is_refusing = True
        yield proxy


def waits(caplog):
    """The records about the wait that have reached Python's `logging`."""
    return [one for one in caplog.records if getattr(one, "seapost", {}).get("event") == WAITING]


async def test_the_block_begins_at_once_and_tasks_run_when_the_database_is_back(database, jobs, network, caplog):
    """Until then the worker is not ready, and repeats an error."""
    queue, sent = jobs
    async with Worker(queue, dsn=network.dsn(database.dsn), wait_seconds=None) as worker:
        await eventually_async(lambda: len(waits(caplog)) >= 2)
        assert {(one.levelname, one.exc_info) for one in waits(caplog)} == {("ERROR", None)}
        assert "connection failed" in waits(caplog)[0].seapost["reason"]
        assert (worker.problems(), sent) == (["waiting to start"], [])
        network.is_refusing = False
        await eventually_async(lambda: sent and not worker.problems())
    assert worker.problems() == ["not running"]


async def test_a_lifespan_outlasts_an_outage(database, jobs, network):
    """With default settings the site starts at once, stays alive, and catches up."""
    queue, sent = jobs
    settings = load_settings({"database": {"dsn": network.dsn(database.dsn)}, "receiver": {"unauthenticated": True}})
    worker, receiver = Worker(queue, settings=settings), Receiver(scripted_inbox(Script()), settings=settings)
    client = httpx.AsyncClient(transport=httpx.ASGITransport(receiver), base_url="http://site")

    async def probes():
        return [(await client.get(path)).status_code for path in ("/livez", "/readyz")]

    async with client, worker.lifespan(), receiver.lifespan():
        assert (worker.problems(), await probes()) == (["waiting to start"], [200, 503])
        network.is_refusing = False
        await eventually_async(lambda: sent and not worker.problems())
        async with asyncio.timeout(60):
            while await probes() != [200, 200]:  # noqa: ASYNC110 - nothing announces it
                await asyncio.sleep(0.02)
    assert worker.problems() == ["not running"]


async def test_a_lifespan_raises_for_other_obstacles(empty_database, network):
    """A missing schema or key is no outage."""
    with pytest.raises(SchemaMissing):
        async with Worker(scripted_inbox(Script()), dsn=empty_database.dsn, wait_seconds=0.1).lifespan():
            pass
    with pytest.raises(InvalidSetting, match="public_key"):
        async with Receiver(scripted_inbox(Script()), dsn=network.dsn(empty_database.dsn)).lifespan():
            pass


async def test_leaving_ends_the_wait(database, jobs, network):
    """Nothing goes on in the background, and the worker can be entered again."""
    worker, before = Worker(jobs[0], dsn=network.dsn(database.dsn), wait_seconds=None), asyncio.all_tasks()
    async with worker:
        pass
    async with worker:
        await eventually_async(lambda: network.refused)
    assert (asyncio.all_tasks(), worker.problems()) == (before, ["not running"])


async def test_leaving_lets_a_running_task_finish(database):
    """The stop is as graceful as without the background."""
    queue, steps, leaving = seapost.Queue(), [], asyncio.Event()

    @queue.task(name="slow")
    async def slow():
        steps.append("started")
        await leaving.wait()
        await eventually_async(lambda: worker.problems() == ["not running"])
        steps.append("finished")

    database.route(queue)
    with database.connect() as connection:
        slow.enqueue(connection)
    async with Worker(queue, dsn=database.dsn, wait_seconds=None) as worker:
        await eventually_async(lambda: steps)
        leaving.set()
    assert steps == ["started", "finished"]
    assert database.connect().execute("select status from seapost.outbox_deliveries").fetchall() == [("acknowledged",)]


async def test_a_number_still_limits_the_wait(database, jobs, network):
    """Entering raises the last error."""
    with pytest.raises(psycopg.OperationalError):
        async with Worker(jobs[0], dsn=network.dsn(database.dsn), wait_seconds=0.1):
            pass


async def test_what_only_the_database_can_show_is_logged_again_and_again(database, jobs, caplog):
    """One line, and a worker that has silently ended, would be missed."""
    given = {"database": {"dsn": database.dsn}, "dispatcher": {"expected_delivery_set_version": "other"}}
    async with Worker(jobs[0], settings=load_settings(given), wait_seconds=None) as worker:
        await eventually_async(lambda: len(waits(caplog)) >= 2)
        assert "expected_delivery_set_version" in waits(caplog)[-1].seapost["reason"]
        assert worker.problems() == ["waiting to start"]


@pytest.mark.parametrize("field", ["database.dsn", "webhook_secret_files", "public_key"])
async def test_invalid_settings_raise_at_once(database, jobs, network, monkeypatch, field):
    """Also those that a worker would otherwise find after its wait."""
    monkeypatch.delenv("DATABASE_URL", raising=False)
    partner = {"url": network.url, "allow_networks": ["127.0.0.1/32"], "webhook_secret_files": ["missing"]}
    orders = {"url": f"nats://127.0.0.1:{network.port}", "subscriber": "mail", "public_key_files": ["missing"]}
    given = {
        "database.dsn": {"database": {}},
        "webhook_secret_files": {"destinations": {"partner": partner}},
        "public_key": {"subscriptions": {"orders": orders}},
    }
    settings = load_settings({"database": {"dsn": network.dsn(database.dsn)}} | given[field])
    with pytest.raises(InvalidSetting, match=field):
        async with Worker(jobs[0], settings=settings, wait_seconds=None):
            pass


@pytest.mark.scenario
@pytest.mark.parametrize("returns", [True, False])
def test_run_waits_until_the_database_or_a_signal_comes(tmp_path, database, jobs, network, returns):  # noqa: ARG001
    """Either way the process ends cleanly."""
    options = {"folder": tmp_path, "env": {"DSN": network.dsn(database.dsn)}, "program": Path(sys.executable)}
    with Running("-c", JOBS + "print(worker.run()['drained'])", **options) as worker:
        eventually(lambda: "".join(worker.stderr).count(WAITING) >= 2, deadline_seconds=60)
        if returns:
            network.is_refusing = False
            worker.printed(lambda line: line == "sent\n")
        worker.signal(signal.SIGTERM)
        done = worker.finish()
    assert (done.code, done.stdout.split()) == (0, ["sent", "True"] if returns else ["True"]), done.stderr


@pytest.mark.scenario
def test_gunicorn_replaces_a_process_during_an_outage(tmp_path, database, jobs, network):  # noqa: ARG001
    """A lifespan that raises would end the whole server."""
    pytest.importorskip("gunicorn")
    (tmp_path / "shop.py").write_text(JOBS + SITE)
    port = free_port()
    command = f"-m gunicorn --no-control-socket -k uvicorn.workers.UvicornWorker -b 127.0.0.1:{port} shop:app"
    options = {"folder": tmp_path, "env": {"DSN": network.dsn(database.dsn)}, "program": Path(sys.executable)}

    def page():
        with suppress(httpx.TransportError):
            return httpx.get(f"http://127.0.0.1:{port}/", trust_env=False).json()
        return None

    with Running(*command.split(), **options) as server:
        try:
            first, _ = eventually(page, deadline_seconds=60)
            os.kill(first, signal.SIGTERM)  # as `--max-requests` does
            eventually(lambda: (found := page()) and found[0] != first, deadline_seconds=60)
            logged = "".join(server.stderr).count(WAITING)
            eventually(lambda: "".join(server.stderr).count(WAITING) > logged + 1)
            assert page()[1] == ["waiting to start"]
            network.is_refusing = False
            server.printed(lambda line: line == "sent\n")
            eventually(lambda: page()[1] == [])
        finally:
            server.signal(signal.SIGTERM)
            done = server.finish()
    assert (done.code, len(re.findall("Booting worker", done.stderr))) == (0, 2), done.stderr
