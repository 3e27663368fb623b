"""What keeps a server usable beside many consumers: open files, cheap polls and a truthful readiness check."""

import asyncio
import json
import time
from contextlib import AsyncExitStack
from datetime import UTC, datetime
from subprocess import PIPE

import httpx
import pytest
from websockets.exceptions import InvalidStatus

from orbit.sdk import AsyncTaskClient
from orbit.server import check_thread
from orbit.server.readiness import UNREACHABLE
from orbit.server.services import open_services
from orbit.server.ws import endpoint
from orbit.store.database import Database
from orbit.store.deliveries import EARLIEST
from orbit.subscriptions.deliveries import Deliveries, WaitingPull
from orbit.wire.frames import PATH
from packages.orbit.tests.conformance.client import event_client
from packages.orbit.tests.kit.events import event_server
from packages.orbit.tests.kit.scene import QUEUE
from tests.kit.commands import environment
from tests.kit.eventually import eventually_async
from tests.kit.forked import Child, command
from tests.kit.proxy import Proxy, Way

LOW_LIMIT = "import resource; resource.setrlimit(resource.RLIMIT_NOFILE, (64, 200))"


@pytest.mark.req("orbit:WSS-03")
async def test_consumers_leave_open_files_to_http_clients(orbit_database, orbit_scene, tmp_path):
    """Of the hard limit of 200, a quarter stays for HTTP and 16 for the database. Consumers come 40 at a time."""
    flag, program, *arguments = command("orbit", "serve", "--port", "0", "--no-access-log")
    variables = environment({"ORBIT_DATABASE_URL": orbit_database.dsn})
    server = Child([flag, LOW_LIMIT + program, *arguments], cwd=tmp_path, env=variables, stderr=PIPE)
    try:
        logged = {}
        while "orbit.server_started" not in logged:
            line = json.loads(await asyncio.to_thread(server.stderr.readline))
            logged[line["event"]] = line
        limited, url = logged["orbit.connections_limited"], logged["orbit.server_started"]["address"]
        assert (limited["open_files"], limited["connections_max"]) == (200, 134)
        subscription = orbit_scene.subscribe()
        async with AsyncExitStack() as stack:

            async def connect():
                try:
                    client = event_client(url.replace("http", "ws") + PATH, orbit_scene.owner.token)
                    await (await stack.enter_async_context(client)).greet(subscription, 1)
                except InvalidStatus as error:
                    return json.loads(error.response.body)["code"]
                return "connected"

            outcomes = [one for _ in range(4) for one in await asyncio.gather(*(connect() for _ in range(40)))]
            assert (outcomes.count("connected"), outcomes.count("SERVICE_BUSY")) == (134, 26)
            async with AsyncTaskClient(url, orbit_scene.owner.token, max_retries=0) as client:
                assert (await client.submit(QUEUE, 1)).state == "queued"
            assert (await asyncio.to_thread(httpx.get, url + "/readyz")).status_code == 200
    finally:
        server.kill()
        server.wait(30)
        server.stderr.close()


@pytest.mark.req("orbit:WSS-03")
async def test_a_burst_of_handshakes_leaves_the_pool_to_requests(orbit_database, orbit_scene, monkeypatch):
    """One handshake may use the database, and its answer is held back. The next is refused without asking."""
    monkeypatch.setattr(endpoint, "HANDSHAKES_MAX", 1)
    monkeypatch.setattr(endpoint, "HANDSHAKE_SECONDS", 0.05)
    subscription = orbit_scene.subscribe()
    async with event_server(orbit_database.dsn) as events:

        async def connect():
            async with events.greeted(orbit_scene, subscription):
                return "connected"

        await connect()
        with orbit_scene.connection.transaction():
            orbit_scene.run("lock table orbit.credentials")
            burst = [asyncio.create_task(connect()) for _ in range(2)]
            (refused,), (admitted,) = await asyncio.wait(burst, return_when=asyncio.FIRST_COMPLETED)
        assert b"too many consumers are connecting" in refused.exception().response.body
        assert (await admitted, await connect()) == ("connected", "connected")


@pytest.mark.req("orbit:WSS-08")
def test_a_poll_reads_the_journal_once_for_a_namespace(orbit_scene):
    """However many consumers wait in it."""
    orbit_scene.result()
    pulls = [orbit_scene.subscribe(f"s{number}", from_sequence=None) for number in range(20)]
    scans = "select idx_scan + seq_scan from pg_stat_xact_user_tables where relid = 'orbit.result_events'::regclass"
    with orbit_scene.connection.transaction():
        before = orbit_scene.value(scans)
        assert orbit_scene.rows("select orbit.delivery_probe_v1(%s, '{}', '{}', '{}', null)", pulls) == []
        assert orbit_scene.value(scans) - before == 1


@pytest.mark.req("orbit:WSS-08")
async def test_shared_polls_answer_each_consumer_by_its_own_values(orbit_database, orbit_scene):
    """The store reorders pulls and tokens. The subscription has one expired lease."""
    one, idle = orbit_scene.subscribe(), orbit_scene.subscribe("idle", types=["task.failed"])
    orbit_scene.result()
    (lease,) = orbit_scene.lease(one).leases
    orbit_scene.age_lease(lease.delivery_id)
    orbit_scene.lease(idle)
    expected = {
        WaitingPull(idle, EARLIEST, 0, None): False,
        WaitingPull(one, EARLIEST, 0, None): True,
        WaitingPull(one, datetime.now(UTC), 0, None): False,
        WaitingPull(idle, EARLIEST, 0, 3): True,
        WaitingPull(one, EARLIEST, 1, 1): True,
        WaitingPull(idle, EARLIEST, 0, 0): False,
    }
    owner, other = orbit_scene.owner.sha256, orbit_scene.issue().sha256
    pairs = [(token, name) for name in (one, "sub_none", idle) for token in (owner, b"\xff" * 32, other)]
    async with Database(orbit_database.dsn) as database:
        deliveries = Deliveries(database)
        for pulls in (list(expected), *([pull] for pull in expected)):
            assert set(await deliveries.due(pulls)) == {pull for pull in pulls if expected[pull]}
        assert set(pairs) - set(await deliveries.denied(pairs)) == {(owner, one), (owner, idle)}


@pytest.mark.req("orbit:OPS-05")
async def test_a_busy_server_stays_ready(orbit_database):
    """Each turn of its event loop takes 0.8 s, so the check's round trips on that loop would exceed the timeout."""
    async with open_services(orbit_database.dsn) as services:
        asked = asyncio.create_task(services.readiness.reasons())
        await asyncio.sleep(0)
        for _ in range(5):
            time.sleep(0 if asked.done() else 0.8)  # noqa: ASYNC251 - the load
            await asyncio.sleep(0)
        assert await asked == ()


@pytest.mark.req("orbit:OPS-05")
async def test_a_silent_database_is_unreachable_until_it_answers(orbit_database, monkeypatch):
    """The verdict does not wait for psycopg, which takes five seconds to give up cancelling the query."""
    monkeypatch.setattr("orbit.server.readiness.READINESS_KEPT_SECONDS", 0)
    with Proxy.before_database(orbit_database.dsn) as proxy:
        async with open_services(proxy.dsn(orbit_database.dsn)) as services:

            async def is_ready():
                return not await services.readiness.reasons()

            await eventually_async(is_ready)
            proxy.hold(*Way)
            with monkeypatch.context() as impatient:
                impatient.setattr(check_thread, "CHECK_SECONDS_MAX", 0.05)
                assert await asyncio.wait_for(services.readiness.reasons(), 4) == (UNREACHABLE,)
            proxy.release()
            await eventually_async(is_ready)
