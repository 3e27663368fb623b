"""Each change in the manual's table is deployed, rolled back and deployed again, with orders at every step."""

import asyncio
import re
import time
from collections import Counter
from contextlib import AsyncExitStack
from itertools import count

import pytest

import seapost
from seapost.runtime import Operator, Worker
from seapost.runtime.deployment.routes import apply_after_migration
from tests.db.operating.test_route_gaps import run
from tests.kit.eventually import eventually_async
from tests.kit.route_changes import CHANGES, event

pytestmark = pytest.mark.req("SET-40")

SAME_JOB = {
    ("order@1", "post"): ("order@1", "mail"),
    ("thanks@1", "mail"): ("order@1", "mail"),
    ("export@1", "slow"): ("export@1", "jobs"),
}


def job(route):
    """What a route's handler does."""
    return " ".join(SAME_JOB.get(route, route))


class Shop:
    """Sites and workers of both releases, and a user who takes only the table's steps."""

    def __init__(self, database, folder, change):
        self.database, self.folder, self.change = database, folder, change
        self.connection, self.operator = database.connect(autocommit=True), Operator(database.dsn)
        self.numbers, self.wanted = count(1), set()
        self.connection.execute("create table done (n bigint, job text)")

    def order(self, release):
        """One request to a site. Returns the order's number."""
        n = next(self.numbers)
        release.application()
        with self.connection.transaction():
            for kind in release.types:
                seapost.append(self.connection, event(kind)(n=n))
        self.wanted |= {(n, route[0], job(route)) for route in release.routes}
        return n

    def handlers(self, release):
        """The routes that a release's worker can handle."""
        return release.routes | (self.change.old.routes if "keep" in self.change.steps else set())

    async def start(self, release, stack):
        """Start a worker, and return the function that stops it."""
        inboxes = {name: seapost.Inbox(name) for _, name in self.handlers(release)}

        def handle(kind, name):
            @inboxes[name].consumer(event(kind))
            async def record(transaction, given):
                await transaction.execute("insert into done values (%s, %s)", (given.n, job((kind, name))))

        for route in self.handlers(release):
            handle(*route)
        own = await stack.enter_async_context(AsyncExitStack())
        await own.enter_async_context(Worker(release.application(), *inboxes.values(), dsn=self.database.dsn))
        return own.aclose

    async def migrate(self, release):
        """Then a tick of every stored schedule falls due. Returns that tick's job."""
        await asyncio.to_thread(apply_after_migration, release.application(), self.database.dsn, 30)
        schedules = (await self.operator.status()).schedules
        assert {one.name for one in schedules if not one.is_removed} == release.schedules
        tick = int(time.time()) - 100 + next(self.numbers)
        self.connection.execute("update seapost.schedule set next_at = to_timestamp(%s)", (tick,))
        self.wanted |= {(tick, "tick@1", "tick@1 jobs") for _ in release.schedules}
        return tick, "tick@1 jobs"

    def done(self):
        """How often each job has run."""
        return Counter(self.connection.execute("table done"))

    async def settle(self, release):
        """Follow `status` until every job that this release can run is done, and nothing waits for it."""
        handlers = self.handlers(release)
        known = {(route[0], job(route)) for route in handlers}
        due = {(n, name) for n, kind, name in self.wanted if (kind, name) in known}
        queued = "select event_type, destination from seapost.delivery_queue join seapost.event using (event_id)"

        async def is_settled():
            status = await self.operator.status()
            advice = " ".join(one.advice for one in (*status.route_differences, *status.route_notes))
            for line in re.findall(r"`(seapost destination (?:replay|[^`]*--move-to) [^`]*)`", advice)[:1]:
                assert ("replay" if "replay" in line else "move") in self.change.steps, advice
                result = await run(self.database, self.folder, f"{line} --yes")
                assert result.code == 0, result
                return False
            return due <= set(self.done()) and not handlers & set(self.connection.execute(queued))

        await eventually_async(is_settled, deadline_seconds=60)


@pytest.mark.scenario
@pytest.mark.parametrize("change", CHANGES, ids=str)
@pytest.mark.parametrize("manner", ["rolling", "stopped"])
async def test_every_order_is_handled_once(database, tmp_path, change, manner):
    """No append fails, and only the row that says so runs a job twice."""
    shop, outgoing, twice = Shop(database, tmp_path, change), change.old, set()
    async with AsyncExitStack() as stack:
        await shop.migrate(outgoing)
        stop = await shop.start(outgoing, stack)
        await shop.settle(outgoing)
        for incoming in (change.new, change.old, change.new):
            shop.order(outgoing)
            if manner == "stopped" or "stop the old workers" in change.steps:
                await stop()
                shop.order(outgoing)  # a backlog
            tick = await shop.migrate(incoming)
            stop_outgoing, stop = stop, await shop.start(incoming, stack)
            shop.order(incoming)
            for _ in range(2 if manner == "rolling" else 0):
                n = shop.order(outgoing)
                if "twice" in change.steps and incoming is change.old:
                    twice.add((n, "order@1 mail"))
                await stop_outgoing()
            await shop.settle(incoming)
            if manner == "stopped":
                assert shop.done()[tick] == len(incoming.schedules)
            outgoing = incoming
    assert {(n, name) for n, _, name in shop.wanted} <= set(shop.done())
    assert {one for one, times in shop.done().items() if times > 1} == twice
    assert (await shop.operator.status(audit=True)).defects == []
