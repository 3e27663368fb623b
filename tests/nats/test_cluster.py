"""Two producer databases feed one group of two consumers through a three-node cluster that keeps failing."""

import asyncio
import shutil
from contextlib import AsyncExitStack, suppress

import pytest
from nats.errors import Error

import seapost
from seapost.database.installer import GuardLevel
from seapost.runtime import Consumer, Worker, apply_routes_async, load_settings
from tests.kit.broker import Deployment, servers
from tests.kit.database import assert_places
from tests.kit.eventually import eventually_async

KEYS, REVISIONS = 10, 3
RETRIES = {"timeout_seconds": 6, "backoff_base_seconds": 0.1, "backoff_max_seconds": 0.2, "breaker_open_seconds": 0.1}


class Counted(seapost.Event, type="cluster.counted@1"):
    """The `number`th event of a key."""

    name: str
    number: int


class Scene:
    """The databases, and a gate that holds handlers so that each fault meets deliveries in flight."""

    def __init__(self, producers, consumer):
        self.producers, self.consumer = producers, consumer
        self.entered, self.gate = asyncio.Event(), asyncio.Event()
        self.appended = 0
        consumer.execute("create table effect (position serial, name text, number int, worker int)")

    def inbox(self, worker):
        """An inbox whose effect is not idempotent."""
        inbox = seapost.Inbox("billing")

        @inbox.consumer(Counted)
        async def count(transaction, event: Counted):
            self.entered.set()
            await self.gate.wait()
            row = (event.name, event.number, worker)
            await transaction.execute("insert into public.effect (name, number, worker) values (%s, %s, %s)", row)

        return inbox

    async def deliver_through(self, *faults):
        """Append more revisions of every key, inject the faults, and check the effects once all is acknowledged."""
        self.entered.clear()
        self.gate.clear()
        numbers = range(self.appended, self.appended + REVISIONS)
        self.appended += REVISIONS
        for producer, connection in self.producers.items():
            with connection.transaction():
                for name, number in ((f"{producer}-{key}", number) for key in range(KEYS) for number in numbers):
                    seapost.append(connection, Counted(name=name, number=number), key=name, revision="next")
        await eventually_async(self.entered.is_set, deadline_seconds=60)
        for fault in faults:
            await asyncio.to_thread(fault)
            self.gate.set()
        self.gate.set()
        query = "select count(*) from seapost.delivery_attempt_finish where outcome = 1"
        await eventually_async(
            lambda: all(one.execute(query).fetchone() == (KEYS * self.appended,) for one in self.producers.values()),
            deadline_seconds=90,
        )
        effects = self.consumer.execute("select array_agg(number order by position) from effect group by name")
        assert effects.fetchall() == [(list(range(self.appended)),)] * 2 * KEYS


def delete_streams(cluster):
    """Delete the stream's storage on every node, but leave the cluster's record of it."""
    folders = [folder for node in range(3) for folder in cluster.storage(node).glob("jetstream/*/streams")]
    assert folders
    for folder in folders:
        shutil.rmtree(folder)


async def leader(deployment):
    """The node that leads the stream, once it has two current followers."""
    async with deployment.client() as client:

        async def ask():
            with suppress(Error):
                cluster = (await client.jetstream().stream_info("seapost_billing_requests")).cluster
                return [one.current for one in cluster.replicas or ()] == [True, True] and cluster.leader

        return int(await eventually_async(ask, deadline_seconds=60))


@pytest.mark.scenario
@pytest.mark.req("BRK-01", "BRK-03", "BRK-05", "BRK-07")
@pytest.mark.timeout(300)
async def test_nothing_is_lost_doubled_or_reordered(tmp_path, database, strict_database, database_server):
    """Every key's effects are complete and in order after killing the leader, killing all nodes and wiping them."""
    async with AsyncExitStack() as stack:
        cluster = stack.enter_context(servers(tmp_path, 3))
        deployment = Deployment(tmp_path, cluster.url, **RETRIES)
        sources = {"east": database, "west": strict_database}
        target = database_server.create(GuardLevel.LEAN)
        stack.callback(database_server.drop, target)
        producers = {name: stack.enter_context(one.connect(autocommit=True)) for name, one in sources.items()}
        scene = Scene(producers, stack.enter_context(target.connect(autocommit=True)))
        for name, source in sources.items():
            application = seapost.Application(name)
            # The second route makes the two delivery sets differ under one version number.
            application.route(
                Counted, seapost.Destination("billing", ordered=True), seapost.Destination(name, mandatory=False)
            )
            both = load_settings({"database": {"dsn": source.dsn}, "consumer": {"dsn": target.dsn}}, environment={})
            await apply_routes_async(application, settings=both)
            await stack.enter_async_context(Worker(settings=deployment.settings(name, source.dsn)))
        for worker in range(2):
            settings = deployment.settings("consumer", target.dsn)
            await stack.enter_async_context(Consumer(scene.inbox(worker), settings=settings, wait_seconds=60))
        await scene.deliver_through()
        node = await leader(deployment)
        await scene.deliver_through(lambda: cluster.kill(node))
        await scene.deliver_through(cluster.kill, cluster.start)
        await scene.deliver_through(cluster.kill, lambda: delete_streams(cluster), cluster.start)
        await scene.deliver_through(cluster.wipe, cluster.start)
        assert scene.consumer.execute("select count(distinct worker) from effect").fetchone() == (2,)
        for connection in producers.values():
            assert_places(connection)
