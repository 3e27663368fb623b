"""A worker starts the tasks that it holds by priority, so that its prefetch does not defeat the order."""

import asyncio
import math
from hashlib import sha256

import pytest

from seapost import Inbox
from seapost.database.pool import open_pool
from seapost.inbox.receiving import receive
from seapost.model.task_names import TYPE_PREFIXES
from seapost.tasks.calls import routed_event
from tests.kit import builders
from tests.kit.consumer import NAME, DefinitionQuad, claim, request_of
from tests.kit.eventually import eventually_async


@pytest.mark.req("CLM-02")
@pytest.mark.parametrize("kind", ["effect", "consumer"])
@pytest.mark.parametrize(
    ("prefix", "expected"), [*((one, [9, 9, 5, 0, 0, -1]) for one in TYPE_PREFIXES), ("plain.", [0, -1, 0, 5, 9, 9])]
)
async def test_a_later_call_with_a_higher_priority_goes_first(database, monkeypatch, kind, prefix, expected):
    """Five calls arrive while the only place is taken. A plain event's payload decides nothing."""
    monkeypatch.setattr(receive, "RELEASE_AFTER_SECONDS", math.inf)
    event, inbox, started, is_free = routed_event(prefix, "jobs"), Inbox(NAME), [], asyncio.Event()
    members = [builders.member(event.event_type, NAME, consumerName=NAME)]
    definition = builders.canonical(builders.definition_document("7", members))
    quad = DefinitionQuad("7", "1", "jcs-sha256-v1", sha256(definition).hexdigest())
    database.connect(autocommit=True).execute("select seapost.delivery_set_register_v1(%s, 'a', 'b')", (definition,))

    async def effect(call, _received):
        started.append(call.priority)
        await is_free.wait()

    async def handler(_transaction, call, received):
        await effect(call, received)

    def request(*priorities):
        payloads = ({"$priority": one, "task": "jobs:note", "args": [], "kwargs": {}} for one in priorities)
        return request_of([claim(event.event_type, definition=quad, payload=one) for one in payloads])

    def waiting():
        queued = [one.waiting for one in receiving._effects.queues.values()]
        return sum(map(len, [*queued, *receiving._scheduler._backlog._queues.values()]))

    inbox.effect(event, concurrency=1)(effect) if kind == "effect" else inbox.consumer(event)(handler)
    async with (
        open_pool(database.dsn, part="inbox") as pool,
        receive.Receiving(inbox, pool, None, concurrency=1) as receiving,
    ):
        calls = [asyncio.create_task(receiving.receive(request(0)))]
        await eventually_async(lambda: started)
        for number, priorities in (1, [0]), (2, [-1]), (3, [0]), (4, [5]), (6, [9, 9]):
            calls.append(asyncio.create_task(receiving.receive(request(*priorities))))
            await eventually_async(lambda number=number: waiting() == number)
        is_free.set()
        await asyncio.gather(*calls)
    assert started[1:] == expected
