"""A producer and a consumer that can each be backed up and restored in place."""

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager

import psycopg
import pytest
from psycopg import sql

import seapost
from seapost.database.installer.plan import GuardLevel
from seapost.runtime import Consumer, Receiver, Worker, apply_routes, load_settings
from seapost.runtime.keys import ensure_pair
from tests.kit import commands
from tests.kit.eventually import eventually_async
from tests.kit.serving import serving

SHOP = """\
import seapost


class Changed(seapost.Event, type="order.changed@1", producer="shop", aggregate="order"):
    step: str


application = seapost.Application("shop")
application.route(Changed, seapost.Destination("billing", ordered=True))
inbox = seapost.Inbox("billing")


@inbox.consumer(Changed)
def record(transaction, event, received):
    revision = received.aggregate.revision
    transaction.execute("insert into public.applied (step, revision) values (%s, %s)", (event.step, revision))
"""


class Site:
    """The ordered destination `billing`. A step such as `a2` is an event of the key `a`."""

    def __init__(self, folder, server, producer, consumer):
        self.folder, self.server, self.producer, self.consumer = folder, server, producer, consumer
        self.backups = []
        self.shop = {"__name__": "shop"}
        exec(SHOP, self.shop)  # noqa: S102 - the text above
        (folder / "shop.py").write_text(SHOP)
        ensure_pair(folder / "key", folder / "pub")
        self.env = {"SEAPOST_DATABASE_DSN": producer.dsn, "SEAPOST_CONSUMER_DSN": consumer.dsn}
        apply_routes(self.shop["application"], settings=self.settings())
        self.sql(consumer, "create table public.applied (n serial, step text, revision bigint)")

    def settings(self, **address):
        """The settings of every process."""
        values = {
            "database": {"dsn": self.producer.dsn},
            "consumer": {"dsn": self.consumer.dsn},
            "workload": {"private_key_file": self.folder / "key"},
            "receiver": {"public_key_files": [self.folder / "pub"]},
            "destinations": {"billing": {"backoff_max_seconds": 1, **address}},
        }
        return load_settings(values, environment={})

    def sql(self, database, query, *values):
        """Run a statement on a connection of its own."""
        with psycopg.connect(database.dsn, autocommit=True) as connection:
            cursor = connection.execute(query, values or None)
            return cursor.fetchall() if cursor.description else None

    def backup(self, database):
        """Copy a database that no process is using."""
        self.backups.append(self.server.copy(database))
        return self.backups[-1]

    def restore(self, database, backup):
        """Replace a database with its backup, ending its sessions."""
        name, other = sql.Identifier(database.name), self.producer if database is self.consumer else self.consumer
        self.sql(other, sql.SQL("drop database {} with (force)").format(name))
        self.sql(other, sql.SQL("create database {} template {}").format(name, sql.Identifier(backup.name)))

    def append(self, *steps):
        """Append events, and return their IDs."""
        with psycopg.connect(self.producer.dsn) as connection:
            event = self.shop["Changed"]
            return [seapost.append(connection, event(step=step), key=step[0], revision="next") for step in steps]

    def applied(self, key=""):
        """The steps in the consumer's table, in the order of their application."""
        rows = self.sql(self.consumer, "select step from public.applied order by n")
        return [step for (step,) in rows if step.startswith(key)]

    async def run(self, line):
        """Run a command with `--json`."""
        return await asyncio.to_thread(commands.seapost, *line.split(), "--json", folder=self.folder, env=self.env)

    async def reconcile(self, options=""):
        """Run `destination reconcile`."""
        return await self.run(f"destination reconcile billing --case INC-1 --yes {options}")

    @asynccontextmanager
    async def running(self, transport="local", **address):
        """A dispatcher and its consumer: `local`, over `http`, or over the broker at `url`."""
        inbox = self.shop["inbox"]
        async with AsyncExitStack() as stack:
            if transport == "http":
                url = await stack.enter_async_context(serving(Receiver(inbox, settings=self.settings())))
                address = {"url": url, "allow_networks": ["127.0.0.1"]}
            elif address:
                await stack.enter_async_context(Consumer(inbox, settings=self.settings(**address)))
            await stack.enter_async_context(Worker(*([] if address else [inbox]), settings=self.settings(**address)))
            yield

    async def until(self, query):
        """Wait until a query on the outbox returns a row."""
        await eventually_async(lambda: self.sql(self.producer, query), what=query)

    async def drained(self):
        """Wait until nothing is queued."""
        await self.until("select 1 where not exists (select from seapost.delivery_queue)")

    async def noticed(self):
        """Wait until a dispatcher has reported lost receipts and has no lease."""
        await self.until("select 1 from seapost.destination_status where receipts_lost_at is not null and leased = 0")

    async def deliver(self, *steps):
        """Append events and deliver all that is queued; return their IDs."""
        event_ids = self.append(*steps)
        async with self.running():
            await self.drained()
        return event_ids

    async def deliver_under_new_routes(self, transport="local", **address):
        """Deliver events of two delivery sets that only the producer knows, and check that none needed a retry."""
        for number in (1, 2):
            self.shop["application"].route(self.shop["Changed"], seapost.Destination(f"x{number}", mandatory=False))
            apply_routes(self.shop["application"], self.producer.dsn)
            self.append(f"a{number}", f"{number}b")
        async with self.running(transport, **address):
            await self.drained()
        assert (self.applied("a"), len(self.applied())) == (["a1", "a2"], 4)
        assert self.sql(self.producer, "select max(attempt_number) from seapost.delivery_attempt_start") == [(1,)]

    async def lose(self, database, *steps):
        """Deliver events, then restore a database to the moment before; return their IDs."""
        backup = self.backup(database)
        event_ids = await self.deliver(*steps)
        self.restore(database, backup)
        return event_ids


@pytest.fixture
def site(tmp_path, database_server):
    """Give a site with its routes applied."""
    producer, consumer = database_server.create(GuardLevel.LEAN), database_server.create(GuardLevel.LEAN)
    made = Site(tmp_path, database_server, producer, consumer)
    yield made
    for database in (producer, consumer, *made.backups):
        database_server.drop(database)
