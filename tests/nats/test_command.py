"""`seapost consume` and `Consumer`, with a real inbox."""

import asyncio
import signal
from contextlib import aclosing
from dataclasses import replace

import httpx
import pytest
from psycopg import sql

from seapost import Inbox
from seapost.model import Acknowledged, ErrorCode
from seapost.model.causes import cause_of, is_in_doubt
from seapost.runtime import Consumer, Endpoint, load_settings
from seapost.runtime.workers.transports import factories_of
from seapost.transport.nats import channel
from tests.kit.broker import servers
from tests.kit.commands import Running, seapost
from tests.kit.consumer import DEFINITION, Ordered, claim
from tests.kit.eventually import eventually, eventually_async
from tests.kit.parcels import codes
from tests.kit.telemetry import values

APP = """
import os
import seapost

class Ordered(seapost.Event, type="order.placed@1"):
    do: str

inbox = seapost.Inbox("billing")

@inbox.consumer(Ordered)
def ordered(transaction, event: Ordered):
    if event.do == "crash":
        os._exit(9)
"""


def health(address):
    """The status of both probes, and the consumer's health gauge."""
    with httpx.Client(base_url=address, trust_env=False, timeout=20) as http:
        live, ready, metrics = map(http.get, ("/livez", "/readyz", "/metrics"))
    return live.status_code, ready.status_code, values(metrics.content, "seapost_worker_healthy", part="consumer")


@pytest.mark.req("MET-05")
def test_consumer_without_its_broker_is_unhealthy(database, tmp_path):
    """Prometheus sees the outage, and the process still stops cleanly."""
    (tmp_path / "app.py").write_text(APP)
    assert seapost("init", "--dsn", database.dsn, folder=tmp_path).code == 0
    with servers(tmp_path / "nats") as server:
        command = ("consume", "app:inbox", "--dsn", database.dsn, "--url", server.url)
        with Running(*command, folder=tmp_path, env={"SEAPOST_MONITOR_PORT": "0"}) as process:
            address = process.logged("server.started")["address"]
            server.kill()
            eventually(lambda: health(address) == (200, 503, [0]))
            process.signal(signal.SIGTERM)
            assert process.finish().code == 0


@pytest.mark.req("BRK-01", "BRK-04", "F20")
async def test_consume(nats_server, prefix, database, tmp_path, monkeypatch):
    """It works with the keys of `init`, reports health, stops on SIGTERM, and a crash makes its batch a suspect."""
    monkeypatch.setattr(channel, "RECONNECT_SECONDS", 0)
    (tmp_path / "app.py").write_text(APP)
    assert seapost("init", "--dsn", database.dsn, folder=tmp_path).code == 0
    with database.connect(autocommit=True) as connection:
        connection.execute("select seapost.delivery_set_register_v1(%s, 'test', 'tester')", (DEFINITION,))
    command = ("consume", "app:inbox", "--json", "--dsn", database.dsn)
    assert "destinations.billing.url" in (failed := seapost(*command, folder=tmp_path)).stdout + failed.stderr
    env = {"SEAPOST_DESTINATIONS_BILLING_URL": nats_server.url, "SEAPOST_DESTINATIONS_BILLING_NATS_PREFIX": prefix}
    failed = seapost(
        *command, "--wait=0", "--url", nats_server.url.replace("nats://", "tls://hunter2@"), folder=tmp_path
    )
    assert failed.code != 0
    assert "broker is not available" in failed.stdout + failed.stderr
    assert "hunter2" not in failed.stdout + failed.stderr

    settings = load_settings(file=tmp_path / "seapost.toml", environment=env, destinations=("billing",))
    endpoint = Endpoint("billing", settings.destinations["billing"].address, settings)
    async with aclosing(factories_of(endpoint).transport(endpoint)) as transport:
        with Running(*command, folder=tmp_path, env=env | {"SEAPOST_MONITOR_PORT": "0"}) as process:
            address = process.logged("server.started")["address"]
            await eventually_async(lambda: health(address) == (200, 200, [1]))
            good, unknown = await transport.deliver([claim(), claim(consumer_name="other")], timeout_seconds=60)
            assert (type(good), unknown.reference) == (Acknowledged, "unknown_consumer")
            process.signal(signal.SIGTERM)
            finished = await asyncio.to_thread(process.finish)
            assert (finished.code, finished.document["consumers"]) == (0, ["billing"])
        with Running(*command, folder=tmp_path, env=env) as process:
            await asyncio.to_thread(process.logged, "server.started")
            (crashed,) = await transport.deliver([claim(do="crash")], timeout_seconds=60)
            assert (crashed.code, crashed.answered) == (ErrorCode.DEPENDENCY_UNAVAILABLE, False)


@pytest.mark.req("BRK-04")
async def test_database_outage_is_not_blamed_on_the_event(deployment, database, empty_database):
    """A batch that fails because the consumer's database went away uses up no attempt, and succeeds afterwards."""
    inbox, held = Inbox("billing"), claim()
    with database.connect(autocommit=True) as connection:
        connection.execute("select seapost.delivery_set_register_v1(%s, 'test', 'tester')", (DEFINITION,))
        name = connection.info.dbname
    allow, outages = sql.SQL("alter database {} allow_connections {}"), [name]

    @inbox.consumer(Ordered)
    async def ordered(_transaction, _event: Ordered):
        if outages:
            admin.execute(allow.format(sql.Identifier(name), sql.SQL("false")))
            admin.execute("select pg_terminate_backend(pid, 20000) from pg_stat_activity where datname = %s", outages)
            outages.clear()

    settings = deployment.settings("consumer", database.dsn)
    settings = replace(settings, receiver=settings.receiver.model_copy(update={"handle_seconds": 5}))
    with empty_database.connect(autocommit=True) as admin:
        async with Consumer(inbox, settings=settings), deployment.transport() as transport:
            (outcome,) = await transport.deliver([held], timeout_seconds=60)
            admin.execute(allow.format(sql.Identifier(name), sql.SQL("true")))
            assert (outcome.code, cause_of(None, outcome.reference)) == (ErrorCode.DEFERRED, "inbox_unavailable")
            assert not is_in_doubt(outcome)

            async def is_applied():
                return isinstance((await transport.deliver([held], timeout_seconds=60))[0], Acknowledged)

            await eventually_async(is_applied, deadline_seconds=60)


@pytest.mark.req("F16")
async def test_a_stopping_consumer_finishes_running_effects_only(deployment, database):
    """The dispatcher gets their receipts, and the rest of the batch is deferred."""
    inbox, started, go = Inbox("billing"), [], asyncio.Event()
    with database.connect(autocommit=True) as connection:
        connection.execute("select seapost.delivery_set_register_v1(%s, 'test', 'tester')", (DEFINITION,))

    @inbox.effect(Ordered, concurrency=2)
    async def send(event: Ordered):
        started.append(event)
        await go.wait()

    async with deployment.transport() as transport:
        async with Consumer(inbox, settings=deployment.settings("consumer", database.dsn)):
            call = asyncio.create_task(transport.deliver([claim() for _ in range(5)], timeout_seconds=60))  # noqa: RUF006
            await eventually_async(lambda: len(started) == 2)
            asyncio.get_running_loop().call_soon(go.set)
        assert (codes(await call), len(started)) == (["applied"] * 2 + ["deferred"] * 3, 2)
