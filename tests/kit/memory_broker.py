"""A broker in memory that can be stopped, wiped, or made to lose chosen messages."""

import asyncio
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime

from seapost.transport.brokers.interface import (
    BrokerUnavailable,
    Confirmed,
    FetchedMessage,
    Message,
    Start,
    Unconfirmed,
)


@dataclass
class _Group:
    since: datetime
    done: set[int] = field(default_factory=set)
    held: set[int] = field(default_factory=set)


class MemoryBroker:
    """One stream. Publishers and subscribers share the object, which stays usable after `close`.

    Attributes:
        is_down: set it to make every call fail.
        drops: a message for which it is true is confirmed and not stored.
        now: its clock.
    """

    keeps_history = keeps_starts = True

    def __init__(self, bytes_max: int = 2**20) -> None:
        self.bytes_max = bytes_max
        self.is_down = False
        self.drops: Callable[[Message], bool] = lambda _: False
        self.now: Callable[[], datetime] = lambda: datetime.now(UTC)
        self.log: dict[int, tuple[datetime, Message]] = {}
        self.groups: dict[str, _Group] = {}
        self._last = 0

    @property
    def messages(self) -> list[Message]:
        """What is stored, in order."""
        return [message for _, message in self.log.values()]

    def wipe(self) -> None:
        """Lose every message and subscription. Positions start again."""
        self.log, self.groups, self._last = {}, {}, 0

    def lose(self, chosen: Callable[[Message], bool]) -> int:
        """Lose the chosen stored messages, and return their number."""
        before = len(self.log)
        self.log = {position: entry for position, entry in self.log.items() if not chosen(entry[1])}
        return before - len(self.log)

    async def publish(self, messages: Sequence[Message], *, timeout_seconds: float) -> list[Confirmed | Unconfirmed]:
        """Store the messages."""
        assert timeout_seconds > 0
        return [self._store(message) for message in messages]

    async def subscribe(self, name: str, start: Start) -> MemorySubscription:
        """Join a subscription."""
        since = {"beginning": datetime.min.replace(tzinfo=UTC), "now": self.now()}.get(start, start)
        subscription = MemorySubscription(self, name, since)
        await subscription.lag()
        return subscription

    async def recall(self, name: str) -> datetime | bool:
        """The start of a subscription, unless `keeps_starts` is off."""
        await self.check()
        group = self.groups.get(name)
        return group is not None and (group.since if self.keeps_starts and group.since.year > 1 else True)

    async def check(self, subscriber: str | None = None) -> str:  # noqa: ARG002 - the interface
        """Fail while the broker is down."""
        if self.is_down:
            raise BrokerUnavailable("the broker is down")
        return f"memory, {len(self.log)} messages"

    async def close(self) -> None:
        """There is nothing to release."""

    def _store(self, message: Message) -> Confirmed | Unconfirmed:
        if self.is_down:
            return Unconfirmed("unavailable", "the broker is down")
        if len(message.body) > self.bytes_max:
            return Unconfirmed("too_large", f"the broker allows {self.bytes_max} bytes")
        self._last += 1
        if not self.drops(message):
            self.log[self._last] = (self.now(), message)
        return Confirmed(str(self._last))


class MemorySubscription:
    """One member of a subscription."""

    def __init__(self, broker: MemoryBroker, name: str, since: datetime) -> None:
        self._broker, self._name, self._since = broker, name, since
        self._group = _Group(since)
        self._held: set[int] = set()

    async def fetch(self, limit: int, wait_seconds: float) -> list[FetchedMessage]:
        """The first messages that no member holds."""
        await self.close()
        deadline = time.monotonic() + wait_seconds
        while not (free := [position for position in await self._waiting() if position not in self._group.held]):
            if time.monotonic() >= deadline:
                return []
            await asyncio.sleep(0.005)
        self._held = set(free[:limit])
        self._group.held |= self._held
        return [
            FetchedMessage(self._broker.log[position][1], str(position), ("", position)) for position in free[:limit]
        ]

    async def acknowledge(self, received: Sequence[FetchedMessage]) -> None:
        """After a wipe, this changes only the lost subscription."""
        await self._broker.check()
        self._group.done |= {int(one.position) for one in received}

    async def lag(self) -> int:
        """The messages that are not acknowledged."""
        return len(await self._waiting(is_joining=False))

    def partitions(self) -> None:
        """There is one order."""

    async def acknowledged(self) -> dict[str, int]:
        """The last acknowledged position, unless `keeps_history` is off."""
        await self._waiting()
        return {"": max(self._group.done)} if self._group.done and self._broker.keeps_history else {}

    async def reread(self, offsets, limit: int):
        """The stored messages up to the last acknowledged one."""
        span = range(offsets.get("", 0), (await self.acknowledged()).get("", 0) + 1)
        found = [one for position, (at, one) in self._broker.log.items() if position in span and at >= self._since]
        for at in range(0, len(found), limit):
            yield found[at : at + limit]

    async def close(self) -> None:
        """Give back what is held."""
        self._group.held -= self._held
        self._held = set()

    async def _waiting(self, *, is_joining: bool = True) -> list[int]:
        await self._broker.check()
        group = self._broker.groups.setdefault(self._name, _Group(self._since))
        if is_joining:
            self._group = group
        log = self._broker.log
        return [position for position, (at, _) in log.items() if at >= group.since and position not in group.done]
