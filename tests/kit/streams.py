"""Producers and subscribers of one stream on an in-memory broker, each with its own database."""

import asyncio
import io
import json
import os
import shlex
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path
from typing import Any
from unittest.mock import patch
from uuid import UUID

import psycopg
import pytest

import seapost
from seapost.cli import main
from seapost.database.installer import GuardLevel
from seapost.runtime import Worker, apply_routes, load_settings
from seapost.runtime.keys import ensure_pair
from seapost.testing.databases import DatabaseServer, TestDatabase
from seapost.transport.brokers.interface import Message
from tests.kit.eventually import eventually_async
from tests.kit.memory_broker import MemoryBroker

FAST = {"backoff_min_seconds": 0.01, "backoff_base_seconds": 0.01, "backoff_max_seconds": 0.05, "lanes": 2}
APPLIED = "create table public.applied (position int generated always as identity, key text, step int)"


class Changed(seapost.Event, type="order.changed@1", producer="shop"):
    """Routed by every subscriber."""

    step: int


class ChangedAgain(seapost.Event, type="order.changed@2", producer="shop"):
    """A version that subscribers do not route at first."""

    step: int


class Noted(seapost.Event, type="order.noted@1", producer="shop"):
    """Routed by no subscriber."""

    step: int


def is_manifest(message: Message) -> bool:
    """Manifests and heartbeats."""
    return message.headers.get("ce-type") == "seapost.manifest"


def has_step(*steps: int):
    """A test for the messages of these steps."""
    return lambda message: not is_manifest(message) and json.loads(message.body)["payload"]["step"] in steps


class Service:
    """One database and its settings."""

    def __init__(self, server: DatabaseServer, database: TestDatabase, values: dict[str, Any]) -> None:
        self.server, self.database, self.values = server, database, values
        self.inboxes: list[seapost.Inbox] = []
        self._awaited: object = None
        self.connection = psycopg.connect(database.dsn, autocommit=True)

    def worker(self) -> Worker:
        """A process of this service."""
        values = {
            "database": {"dsn": self.database.dsn, "role": "seapost_dispatcher"},
            "dispatcher": {"poll_seconds": (0.005, 0.01, 0.05)},
        }
        return Worker(*self.inboxes, settings=load_settings(values | self.values, environment={}))

    def rows(self, query: str, *values: object) -> list[tuple]:
        """The result of a query."""
        return self.connection.execute(query, values or None).fetchall()

    def append(self, key: str, *steps: int, kind: type[seapost.Event] = Changed, **options) -> list[UUID]:
        """Append one event for each step, which is also its revision."""
        with self.connection.transaction():
            return [seapost.append(self.connection, kind(step=n), key=key, revision=n, **options) for n in steps]

    def applied(self, key: str | None = None) -> list[int]:
        """The steps that handlers have written, in order."""
        rows = self.rows("select key, step from public.applied order by position")
        return [step for its, step in rows if key in {None, its}]

    def status(self, stream: str = "orders") -> dict[str, Any]:
        """A subscription's row, with its exact state; empty before it has started."""
        rows = self.rows("select to_jsonb(s) from seapost.stream_subscriptions as s where s.stream = %s", stream)
        return rows[0][0] | {"state": rows[0][0].get("exact_state", rows[0][0]["state"])} if rows else {}

    async def reaches(self, stream: str = "orders", **expected: object) -> None:
        """Wait for these values in the subscription's row."""
        self._awaited = "stopped" if expected.get("is_stopped") else expected.get("state")
        try:
            await eventually_async(lambda: expected.items() <= self.status(stream).items(), deadline_seconds=15)
        except AssertionError:
            raise AssertionError(f"expected {expected}, but the status is {self.status(stream)}") from None

    async def applies(self, count: int) -> None:
        """Wait until the handlers have written this many rows."""
        try:
            await eventually_async(lambda: len(self.applied()) >= count, deadline_seconds=15)
        except AssertionError:
            raise AssertionError(f"expected {count}, but applied {self.applied()}; {self.status()}") from None

    async def catches_up(self, broker: MemoryBroker) -> None:
        """Wait until intake has acknowledged what the broker has now, and the handlers have finished."""
        name, positions = self.values["subscriptions"]["orders"]["subscriber"], set(broker.log)
        await eventually_async(lambda: name in broker.groups and positions <= broker.groups[name].done, what="intake")
        await self.publishes()

    async def publishes(self) -> None:
        """Wait until the broker has confirmed every event and manifest."""
        query = "select from seapost.delivery_queue union all select from seapost.stream_unsent"
        await eventually_async(lambda: not self.rows(query), what="publishing", deadline_seconds=15)

    async def run(self, line: str) -> tuple[int, dict[str, Any]]:
        """Run a command on this database, and return its exit code and JSON output."""

        def call() -> tuple[int, dict[str, Any]]:
            role = {"SEAPOST_DATABASE_ROLE": "seapost_operator"} if line.startswith("stream") else {}
            with redirect_stdout(io.StringIO()) as out, redirect_stderr(io.StringIO()), patch.dict(os.environ, role):
                code = main.run([*shlex.split(line), "--json", "--dsn", self.database.dsn])
            return int(code), json.loads(out.getvalue())

        return await asyncio.to_thread(call)

    async def advice(self, stream: str = "orders") -> list[str]:
        """The commands that `seapost status` prints for a stream, ready for `run`.

        A pause of the machine makes a subscription `stopped` or `silent` for a moment, which is waited out.
        """
        deadline = time.monotonic() + 10
        while True:
            [shown] = [one for one in (await self.run("status"))[1]["streams"] if one["stream"] == stream]
            if shown["state"] not in {"stopped", "silent", "unserved"} - {self._awaited} or time.monotonic() > deadline:
                break
        commands = [one.removeprefix("seapost ") for one in shown["advice"].split("`")[1::2]]
        ignored = ["stream status"] + [f"dismiss {stream} stopped"] * (self._awaited != "stopped")
        commands = [one for one in commands if not any(words in one for words in ignored)]
        return [f"{one} --yes" if "--case" in one else one for one in commands]

    def back_up(self) -> TestDatabase:
        """Copy the database, whose workers have stopped."""
        self.connection.close()
        backup = self.server.copy(self.database)
        self.connection = psycopg.connect(self.database.dsn, autocommit=True)
        return backup

    def restore(self, backup: TestDatabase) -> None:
        """Go on with a backup instead of the database."""
        self.close()
        self.database, self.connection = backup, psycopg.connect(backup.dsn, autocommit=True)

    def close(self) -> None:
        """Drop the database."""
        self.connection.close()
        self.server.drop(self.database)


class Stream:
    """The stream `orders`, and the services around it."""

    def __init__(self, server: DatabaseServer, folder: Path, url: str = "nats://unused") -> None:
        self.url = url
        self.server, self.folder, self.broker = server, folder, MemoryBroker()
        self.brokers = defaultdict(MemoryBroker, orders=self.broker)
        """By stream."""
        self.private, self.public = folder / "private.pem", folder / "public.pem"
        self.services: list[Service] = []
        ensure_pair(self.private, self.public)

    async def producer(self, *, ordered: bool = True) -> Service:
        """A database that publishes all three event classes."""
        destination = FAST | {"url": self.url, "stream": "orders", "stream_heartbeat_seconds": 0.05}
        values = {"workload": {"private_key_file": self.private}, "destinations": {"out": destination}}
        service, application = self._service(values, GuardLevel.LEAN), seapost.Application("shop")
        for event in (Changed, ChangedAgain, Noted):
            application.route(event, seapost.Destination("out", publish_only=True, ordered=ordered))
        await asyncio.to_thread(apply_routes, application, service.database.dsn)
        return service

    async def subscriber(self, *, ordered: bool = True, guard: GuardLevel = GuardLevel.LEAN, **settings) -> Service:
        """A database whose inbox writes each `Changed` to `public.applied`."""
        subscription = {"url": self.url, "subscriber": f"s{len(self.services)}", "gap_seconds": 0.3}
        subscription |= {"public_key_files": [self.public], "role": "seapost_producer"} | settings
        service = self._service({"subscriptions": {"orders": subscription}, "destinations": {"books": FAST}}, guard)
        service.connection.execute(APPLIED)
        await self.route(service, Changed, ordered=ordered)
        return service

    async def publish(self, service: Service, **streams: str) -> None:
        """Make a service publish `Changed` to these streams only, by destination."""
        application = seapost.Application("shop")
        for name, stream in streams.items():
            application.route(Changed, seapost.Destination(name, publish_only=True, ordered=True))
            settings = {"url": self.url, "stream": stream, "stream_heartbeat_seconds": 0.05}
            service.values["destinations"][name] = FAST | settings
        service.values["workload"] = {"private_key_file": self.private}
        await asyncio.to_thread(apply_routes, application, service.database.dsn)

    async def route(self, service: Service, *events: type[seapost.Event], ordered: bool = True) -> None:
        """Deploy a subscriber's routes and handlers."""
        application, inbox = seapost.Application("books"), seapost.Inbox("books")

        async def write(transaction, event, received):
            query = "insert into public.applied (key, step) values (%s, %s)"
            await transaction.execute(query, (received.aggregate.id, event.step))

        for event in events:
            application.route(event, seapost.Destination("books", ordered=ordered))
            inbox.consumer(event)(write)
        service.inboxes = [inbox]
        await asyncio.to_thread(apply_routes, application, service.database.dsn)

    def _service(self, values: dict[str, Any], guard: GuardLevel) -> Service:
        self.services.append(Service(self.server, self.server.create(guard), values))
        return self.services[-1]


@pytest.fixture
def stream(database_server: DatabaseServer, tmp_path: Path) -> Iterator[Stream]:
    """Every broker URL leads to its stream's in-memory broker."""
    made = Stream(database_server, tmp_path)
    with patch("seapost.runtime.workers.transports.open_broker", lambda name, *_, **__: made.brokers[name]):
        yield made
    for service in made.services:
        service.close()
