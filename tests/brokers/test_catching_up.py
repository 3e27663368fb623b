"""A message is overdue only once intake has read what the broker had when it was announced."""

import asyncio
import math
from contextlib import ExitStack

import pytest

from seapost.runtime.workers import transports
from seapost.streams.catching_up import STUCK_SECONDS, CatchingUp
from seapost.transport.brokers.interface import Confirmed, SubscriptionBacklog
from tests.brokers.test_end_to_end import kafka, nats
from tests.kit.eventually import eventually_async
from tests.kit.streams import Stream, has_step

pytestmark = pytest.mark.req("STR-04")

GAP_SECONDS = 1
LOST = 99


def read_at(*measurements, waited_seconds=0):
    """What is read after each of these spans, which are measured at the times 0, 1, 2 and so on."""
    catching_up, found = CatchingUp(), []
    for at, spans in enumerate(measurements):
        catching_up.observe(SubscriptionBacklog(at, dict(enumerate(spans))))
        catching_up.waited_seconds += waited_seconds
        found.append(catching_up.read_at)
    return found


def test_every_partition_must_pass_the_end_that_it_had():
    """New messages in one partition neither make up for another, nor move the goal."""
    backlog = [(0, 5), (0, 5)], [(50, 51), (4, 6)], [(60, 61), (5, 7)], [(70, 71), (7, 8)], [(71, 71), (8, 8)]
    assert read_at(*backlog) == [None, None, 0, 2, 4]


def test_a_wipe_does_not_leave_a_goal_out_of_reach():
    """Offsets begin again, and traffic never lets the lag fall to 0."""
    assert read_at([(900, 1000)], [(0, 2)], [(2, 4)], [(4, 6)]) == [None, None, 1, 2]


@pytest.mark.parametrize("span", [(7, 8), (0, math.inf)])
def test_a_partition_that_stands_still_is_given_up_only_while_intake_waits(span):
    """It ends in a transaction's marker, or does not answer."""
    assert read_at(*[[span]] * 4, waited_seconds=STUCK_SECONDS / 2) == [None, None, 2, 3]
    assert read_at(*[[span]] * 4) == [None] * 4


@pytest.fixture(params=["memory", *(pytest.param(one, marks=pytest.mark.scenario) for one in ("nats", "kafka"))])
def stream(request, database_server, tmp_path, monkeypatch):
    """Its broker loses the step `LOST`. Intake fetches nothing while `stalls()` is true."""

    def open_broker(*arguments, **options):
        broker = made.broker if request.param == "memory" else plain(*arguments, **options)
        publish, subscribe = type(broker).publish, type(broker).subscribe

        async def lossy(messages, **options):
            if any(map(has_step(LOST), messages)):
                return [Confirmed("lost")] * len(messages)
            return await publish(broker, messages, **options)

        async def slow(*arguments):
            subscription = await subscribe(broker, *arguments)
            fetch = subscription.fetch

            async def stalling(*arguments):
                if made.stalls():
                    return await asyncio.sleep(0.02, [])
                return await fetch(*arguments)

            subscription.fetch = stalling
            return subscription

        broker.publish, broker.subscribe = lossy, slow
        return broker

    plain = transports.open_broker
    monkeypatch.setattr(transports, "open_broker", open_broker)
    with ExitStack() as stack:
        server = {"nats": nats, "kafka": kafka}.get(request.param)
        made = Stream(database_server, tmp_path, stack.enter_context(server(tmp_path)) if server else "nats://unused")
        yield made
        for service in made.services:
            service.close()


@pytest.mark.scenario
async def test_a_backlog_is_no_gap_and_a_loss_is_one(stream):
    """The first message's manifest or event stays unread for three times `gap_seconds`. Heartbeats never stop."""
    shop, books = await stream.producer(), await stream.subscriber(gap_seconds=GAP_SECONDS, batch_size=1)
    shop.values["destinations"]["out"]["stream_heartbeat_seconds"] = 0.5
    has_waited = """select from seapost.stream_event as e join seapost.stream_subscriptions as s using (stream)
                    where s.checked_at > e.noticed_at + make_interval(secs => %s)"""
    stream.stalls = lambda: books.rows("select from seapost.stream_event")
    shop.append("a", 1, 2)
    async with shop.worker():
        await shop.publishes()
        async with books.worker():
            await eventually_async(lambda: books.rows(has_waited, 3 * GAP_SECONDS), deadline_seconds=60)
            status = books.status()
            assert status["lag"] > 0
            assert (status["missing_events"], status["missing_manifests"], status["unlisted"]) == (0, 0, 0)
            assert (await books.run("stream dismiss orders gaps --case OPS-1 --yes"))[0] == 0  # and gives up nothing
            stream.stalls = lambda: False
            await books.applies(2)
            shop.append("b", LOST)
            await eventually_async(lambda: books.status()["missing_events"] == 1, deadline_seconds=60)
    assert (books.status()["state"], books.applied()) == ("gap", [1, 2])
