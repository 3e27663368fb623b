"""Sixty customers share a queue under retention, while some are absent and the server is killed."""

import asyncio
import random

import pytest

from orbit.sdk import AsyncEventConsumer
from orbit.sdk.waiting import Backoff
from packages.orbit.tests.kit.customers import new_customer, result_for
from packages.orbit.tests.kit.retention import apply, keep, violations
from packages.orbit.tests.kit.server import serving_process
from tests.kit.eventually import eventually_async
from tests.kit.seeds import new_seed
from tests.kit.serving import free_port


@pytest.mark.scenario
@pytest.mark.req("orbit:AUT-15", "orbit:P6-08", "orbit:MAT-12")
async def test_each_customer_gets_exactly_its_own_results(orbit_database, orbit_scene):
    """Customers 0 to 44 stay connected, 45 to 54 come at the end, and the rest have no task and never come."""
    scene, port, chance = orbit_scene, free_port(), random.Random(new_seed())
    customers = [new_customer(scene, f"c{number}") for number in range(60)]
    expected, received = [set() for _ in customers], [set() for _ in customers]
    keep(scene, 0, ["journal", "tasks", "idempotency"])

    def consumer(number):
        async def handle(event):
            received[number].add(event.event_id)

        one = scene.subscribe(f"c{number}", credential=customers[number])
        made = AsyncEventConsumer(f"http://127.0.0.1:{port}", customers[number].token, one, handle)
        made._core.backoff = Backoff(most=1)
        return made

    def produce():
        for number in [*chance.choices(range(55), k=25), *[0] * 15, 50]:
            expected[number].add(result_for(scene, customers[number])["event_id"])

    async def work():
        await asyncio.gather(asyncio.to_thread(produce), asyncio.to_thread(apply, orbit_database))
        assert violations(scene) == []

    async def kept_once_acknowledged(count):
        busy = (
            "select from orbit.subscription_status where substr(name, 2)::int < %s and reason is distinct from 'IDLE'"
        )
        # The kill can strand a lease for its 30 seconds.
        await eventually_async(lambda: received[:count] == expected[:count], deadline_seconds=90)
        await eventually_async(lambda: not scene.rows(busy, count), deadline_seconds=90)
        assert violations(scene) == []
        for _ in range(2):  # a round leaves out a subscription that the server has locked
            await asyncio.to_thread(apply, orbit_database)
        return {event for (event,) in scene.rows("select event_id from orbit.result_events")}

    consumers, runs = [consumer(number) for number in range(60)], []
    try:
        with serving_process(orbit_database.dsn, port=port) as server:
            runs += [asyncio.create_task(one.run()) for one in consumers[:45]]
            await eventually_async(lambda: all(one.stats.connected for one in consumers[:45]))
            await work()
            await eventually_async(lambda: any(received))
            await work()
            server.kill()
        await work()
        with serving_process(orbit_database.dsn, port=port):
            await work()
            assert await kept_once_acknowledged(45) == set().union(*expected[45:])
            runs += [asyncio.create_task(one.run()) for one in consumers[45:55]]
            assert await kept_once_acknowledged(60) == set()
            await asyncio.gather(*(one.stop() for one in consumers[:55]))
    finally:
        await asyncio.gather(*(one.stop(grace=0) for one in consumers[: len(runs)]), *runs)
    assert received == expected
