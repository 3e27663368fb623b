"""What every broker must do. Each check gets a `Stream` of its own, so that they can run side by side."""

import asyncio
import itertools
import time
from collections import defaultdict
from contextlib import AsyncExitStack, suppress
from datetime import UTC, datetime
from uuid import uuid4

from seapost.transport.brokers.interface import BrokerUnavailable, Confirmed, Message
from tests.brokers.servers import BYTES_MAX
from tests.kit.cancelling import cancel_at_each_await
from tests.kit.eventually import eventually_async

SECONDS = 45
HEADERS = {"ce-specversion": "1.0", "ce-source": "/shop", "ce-type": "order.placed", "content-type": "application/json"}


def numbered(numbers):
    """Messages with five keys, whose IDs are the numbers."""
    return [Message(str(number), f"key-{number % 5}", b'{"number":%d}' % number, HEADERS) for number in numbers]


def numbers(messages):
    """The distinct numbers."""
    return {int(message.id) for message in messages}


async def retried(call):
    """The result of the first call that finds the broker available."""
    deadline = time.monotonic() + SECONDS
    while True:
        try:
            return await call()
        except BrokerUnavailable:
            if time.monotonic() > deadline:
                raise
            await asyncio.sleep(0.05)


class Stream(AsyncExitStack):
    """A new stream. `connect(name)` builds a broker for it, as another process would."""

    def __init__(self, connect):
        super().__init__()
        self.name, self._connect = f"s{uuid4().hex[:12]}.a", connect
        self.publisher = self.broker()

    def broker(self, **changes):
        """A broker that is closed at the end."""
        broker = self._connect(self.name, **changes)
        self.push_async_callback(broker.close)
        return broker

    async def subscribe(self, name="billing.eu", start="beginning", **changes):
        """A subscription with a connection of its own."""
        broker = self.broker(**changes)
        subscription = await retried(lambda: broker.subscribe(name, start))
        self.push_async_callback(subscription.close)
        return subscription

    async def publish(self, messages):
        """Repeat what is not confirmed."""

        async def attempt():
            results = await self.publisher.publish(waiting, timeout_seconds=10)
            waiting[:] = [one for one, result in zip(waiting, results, strict=True) if type(result) is not Confirmed]
            if waiting:
                raise BrokerUnavailable(str(set(results)))

        waiting = list(messages)
        await retried(attempt)


async def read(subscription, wanted, *, acknowledges=lambda _: True, limit=50):
    """Fetch at least once, and until the wanted IDs have arrived. Return everything that did."""
    messages, missing = [], set(map(str, wanted))

    async def step():
        with suppress(BrokerUnavailable):
            batch = await subscription.fetch(limit, 0.1)
            assert len(batch) <= limit
            await subscription.acknowledge([one for one in batch if acknowledges(one.message)])
            messages.extend(one.message for one in batch)
            missing.difference_update(one.message.id for one in batch)
        return not missing

    await eventually_async(step, what="the arrival of all messages", deadline_seconds=SECONDS)
    return messages


async def until_lag(subscription, expected):
    """Wait for this lag."""

    async def is_reached():
        return await retried(subscription.lag) == expected

    await eventually_async(is_reached, what=f"a lag of {expected}", deadline_seconds=SECONDS)


async def messages_arrive_unchanged(stream):
    """Any bytes and any text survive, and a repetition is not dropped."""
    subscription = await stream.subscribe()
    text = ' Zürich 東京 "100%41"\r\nce-type: forged '
    sent = [
        Message(text, text, bytes(range(256)), HEADERS | {"ce-subject": text}),
        Message("empty", "", b""),
        *numbered([1, 1, 6]),
    ]
    await stream.publish(sent)
    arrived = await read(subscription, [message.id for message in sent])
    assert all(message in sent for message in arrived), arrived
    assert arrived.count(sent[2]) >= 2
    assert await stream.publisher.publish([], timeout_seconds=10) == []
    assert await stream.publisher.check()
    assert await stream.publisher.check("billing.eu")


async def each_subscription_gets_everything_in_key_order(stream):
    """One that was down meanwhile does not hold back the other, and its lag shows what waits."""
    first, second = await stream.subscribe("first"), await stream.subscribe("second")
    await second.close()
    await stream.publish(numbered(range(300)))
    arrived = [await read(first, range(300))]
    await until_lag(first, 0)
    assert await first.fetch(10, 0.05) == []
    second = await stream.subscribe("second")
    assert await retried(second.lag) >= 300
    arrived.append(await read(second, range(300)))
    for messages in arrived:
        by_key = defaultdict(list)
        for message in messages:
            by_key[message.key].append(int(message.id))
        assert {key: list(dict.fromkeys(found)) for key, found in by_key.items()} == {
            f"key-{rest}": list(range(rest, 300, 5)) for rest in range(5)
        }


async def unacknowledged_messages_come_again(stream):
    """They do so in the next fetches and after a restart, although later ones were acknowledged."""
    subscription = await stream.subscribe()
    await stream.publish(numbered(range(10)))
    await read(subscription, range(10), acknowledges=lambda message: message.id not in ("2", "4"))
    await read(subscription, [2, 4], acknowledges=lambda _: False)
    await subscription.close()
    await read(await stream.subscribe(), [2, 4])


async def processes_share_a_subscription(stream):
    """Both get work, and in the end each new message goes to only one of them."""
    members, first = [await stream.subscribe(), await stream.subscribe()], 0
    while True:
        wanted, shares = set(range(first, first := first + 200)), [set(), set()]
        await stream.publish([Message(str(number), str(number), b"") for number in wanted])
        while shares[0] | shares[1] != wanted:
            batches = await asyncio.gather(*(read(member, []) for member in members))
            shares = [share | numbers(batch) & wanted for share, batch in zip(shares, batches, strict=True)]
        if all(shares) and not shares[0] & shares[1]:
            return


async def a_subscription_starts_where_it_says(stream):
    """The start holds across a restart before the first fetch. Without history, every start is now.

    The broker recalls a subscription only once it has been joined.
    """
    await stream.subscribe("early")
    assert await retried(lambda: stream.publisher.recall("now")) is False
    await stream.publish(numbered(range(10)))
    await asyncio.sleep(0.02)  # Kafka's timestamps are whole milliseconds
    middle = datetime.now(UTC)
    await (await stream.subscribe("now", "now")).close()
    recalled = await retried(lambda: stream.publisher.recall("now"))
    assert recalled is True or middle <= recalled <= datetime.now(UTC)
    await stream.publish(numbered(range(10, 20)))
    expected = {"now": range(10, 30), "beginning": range(30), middle: range(10, 30)}
    if not stream.publisher.keeps_history:
        expected |= {"beginning": range(20, 30), middle: range(20, 30)}
    subscriptions = [await stream.subscribe("time" if start is middle else start, start) for start in expected]
    await stream.publish(numbered(range(20, 30)))
    arrived = await asyncio.gather(*map(read, subscriptions, expected.values(), strict=False))
    assert list(map(numbers, arrived)) == list(map(set, expected.values()))


async def a_large_message_fails_alone(stream):
    """It is told from an outage, and the others of its key are confirmed."""
    subscription = await stream.subscribe()
    await stream.publish(numbered([0]))
    sizes = [10, BYTES_MAX + 1, BYTES_MAX - 2_000, 10]
    sent = [Message(str(number), "key", b"x" * size, HEADERS) for number, size in enumerate(sizes, 1)]
    results = await stream.publisher.publish([*sent, *numbered(range(5, 9))], timeout_seconds=SECONDS)
    assert [getattr(result, "kind", None) for result in results] == [None, "too_large", *[None] * 6], results
    assert 2 not in numbers(await read(subscription, set(range(9)) - {2}))


async def cancellation_leaks_nothing(stream):
    """Each call is cancelled at each of its awaits. Small fetches then still flow, and no message is lost."""
    subscription, counter = await stream.subscribe(), itertools.count()
    sent, arrived, held = set(), set(), []

    async def publish():
        await stream.publish(numbered(new := [next(counter), next(counter)]))
        sent.update(new)
        return new

    async def flows():
        arrived.update(numbers(await read(subscription, await publish(), limit=2)))

    async def hold():
        await publish()
        held[:] = await eventually_async(lambda: subscription.fetch(2, 0.1), what="messages")

    async def hold_as_done():
        await hold()
        arrived.update(numbers(one.message for one in held))

    async def join():
        stream.push_async_callback((await stream.publisher.subscribe("other", "beginning")).close)

    def publish_unwanted():
        return stream.publisher.publish(numbered([-1, -2]), timeout_seconds=SECONDS)

    await flows()
    await cancel_at_each_await(publish_unwanted, flows)
    await cancel_at_each_await(lambda: subscription.fetch(2, 0.1), flows, before=hold)
    await cancel_at_each_await(lambda: subscription.acknowledge(held), flows, before=hold_as_done)
    for connecting in (stream.publisher.check, join):  # a connection that stays open shows as a task left behind
        await cancel_at_each_await(connecting, lambda: asyncio.sleep(0))
    await flows()
    await read(subscription, sent - arrived, limit=2)


CHECKS = [
    messages_arrive_unchanged,
    each_subscription_gets_everything_in_key_order,
    unacknowledged_messages_come_again,
    processes_share_a_subscription,
    a_subscription_starts_where_it_says,
    a_large_message_fails_alone,
    cancellation_leaks_nothing,
]


async def survives_a_wipe(stream, wipe, start):
    """Nothing is confirmed during the outage, and the same objects work again afterwards. Returns the subscription."""
    subscription = await stream.subscribe()
    await stream.publish(numbered(range(20)))
    await read(subscription, range(20))
    await wipe()
    results = await stream.publisher.publish(numbered([20, 21]), timeout_seconds=0.3)
    assert [result.kind for result in results] == ["unavailable"] * 2
    results = await stream.broker().publish(numbered([20]), timeout_seconds=0.3)
    assert [(result.kind, result.is_sent) for result in results] == [("unavailable", False)]
    await start()
    # RabbitMQ confirms nothing until the subscriber has bound its queue again.
    arrived, _ = await asyncio.gather(read(subscription, range(22, 27)), stream.publish(numbered(range(22, 27))))
    assert numbers(arrived) <= set(range(20, 27))
    return subscription


async def conforms(new_stream, *more):
    """Run the checks, and a broker's own."""

    async def run(check):
        began = time.monotonic()
        async with asyncio.timeout(SECONDS + 10), new_stream() as stream:
            await check(stream)
        print(f"{check.__name__}: {time.monotonic() - began:.1f} s")  # noqa: T201 - shows which ones passed

    results = await asyncio.gather(*map(run, [*CHECKS, *more]), return_exceptions=True)
    if errors := [result for result in results if result is not None]:
        raise BaseExceptionGroup("checks failed", errors)
