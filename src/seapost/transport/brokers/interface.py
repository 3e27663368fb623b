"""What a stream needs from a broker. `tests/brokers/conformance.py` holds every broker to it.

A broker delivers at least once while it keeps its data, and may lose any of it. Publishers and subscribers then
recreate what they need and go on; noticing the loss is the caller's task.
"""

from collections.abc import AsyncGenerator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Final, Literal, Protocol

ID: Final = "ce-id"
KEY: Final = "ce-partitionkey"
CONTENT_TYPE: Final = "content-type"

Start = Literal["beginning", "now"] | datetime
"""Where a new subscription begins. A time has a time zone, and is compared with the time of publication."""


class BrokerUnavailable(Exception):
    """The broker cannot be reached or refuses a call, which may be repeated. The message holds no secret."""


class BrokerDenied(BrokerUnavailable):
    """The login lacks a right, which has the broker's name for it."""

    def __init__(self, right: str, resource: str) -> None:
        super().__init__(f"the login is not authorized: it needs {right} on the {resource}")
        self.right = right


@dataclass(frozen=True, slots=True)
class Message:
    """One message of a stream.

    Attributes:
        id: sent as the CloudEvents `id`. A broker never drops a repetition, since it may have lost the original.
        key: sent as the CloudEvents `partitionkey`, unless it is empty. Messages with one key stay in order.
        headers: the other headers, with lower-case names: `ce-NAME` for a CloudEvents attribute, and `content-type`.
            Each broker spells and encodes them as its CloudEvents binding says.
    """

    id: str
    key: str
    body: bytes = field(repr=False)
    headers: Mapping[str, str] = field(default_factory=dict[str, str])

    def all_headers(self) -> dict[str, str]:
        """The headers, including the ID and the key."""
        return {**self.headers, ID: self.id} | ({KEY: self.key} if self.key else {})

    @classmethod
    def of(cls, body: bytes, all_headers: Mapping[str, str]) -> Message:
        """The reverse of `all_headers`. A foreign message may have an empty ID."""
        headers = dict(all_headers)
        return cls(headers.pop(ID, ""), headers.pop(KEY, ""), body, headers)


@dataclass(frozen=True, slots=True)
class Confirmed:
    """The broker has stored the message. `position` says where, for people; it proves nothing and may repeat."""

    position: str


@dataclass(frozen=True, slots=True)
class Unconfirmed:
    """The broker may or may not have stored the message. `reason` holds no secret.

    Only `too_large` is the message's own fault. `is_sent` means that it has left, and the broker has not refused it.
    `right` is what the login lacks, if that is the cause.
    """

    kind: Literal["unavailable", "full", "too_large"]
    reason: str
    is_sent: bool = False
    right: str = ""


@dataclass(frozen=True, slots=True, eq=False)
class FetchedMessage:
    """A fetched message, all of which is untrusted. `position` is as in `Confirmed`.

    `offset` is the partition and the position in it, if the broker keeps history.
    """

    message: Message
    position: str
    offset: tuple[str, int] | None = None


@dataclass(frozen=True, slots=True)
class SubscriptionBacklog:
    """What a subscription had left to read.

    Attributes:
        at: when the measurement began, on the monotonic clock.
        spans: for each partition, the first offset that is not acknowledged, and its end. That is infinite if unknown.
    """

    at: float
    spans: Mapping[int, tuple[int, float]]


class Subscription(Protocol):
    """One process's share of a durable subscription, for one task at a time.

    Processes that share it may each hold messages of one key, and a redelivery may come after later messages.
    Every coroutine but `close` raises `BrokerUnavailable`, and can be called again afterwards.
    """

    async def fetch(self, limit: int, wait_seconds: float) -> Sequence[FetchedMessage]:
        """Up to `limit` messages as soon as there are any, or none after about `wait_seconds`.

        What the previous call returned and was not acknowledged is released, and will be delivered again.
        """
        ...

    async def acknowledge(self, received: Sequence[FetchedMessage]) -> None:
        """Mark messages of the latest `fetch` as done. After a failure they may still be delivered again."""
        ...

    async def lag(self) -> int:
        """About how many messages wait for the whole subscription. Zero is no proof that nothing is missing."""
        ...

    def partitions(self) -> SubscriptionBacklog | None:
        """The latest measurement of `lag` by partition. None if the broker delivers all messages in one order."""
        ...

    async def acknowledged(self) -> dict[str, int]:
        """For each partition, the offset up to which the whole subscription has acknowledged its messages."""
        ...

    def reread(self, offsets: Mapping[str, int], limit: int) -> AsyncGenerator[Sequence[Message]]:
        """What the broker still has of the delivered messages, in batches. It does not move the subscription.

        Each partition is read from its offset, or else from the subscription's start.
        """
        ...

    async def close(self) -> None:
        """Release what was not acknowledged. The broker keeps the subscription."""
        ...


class Broker(Protocol):
    """One stream on one broker. It connects on first use and reconnects by itself; tasks may share it."""

    @property
    def keeps_history(self) -> bool:
        """Whether a new subscription can read what was published before it. If not, every start means now."""
        ...

    async def publish(self, messages: Sequence[Message], *, timeout_seconds: float) -> list[Confirmed | Unconfirmed]:
        """One result for each message, in order, within about `timeout_seconds`. Only cancellation is raised.

        The confirmed messages of one key are stored in the order given. One that fails does not hold back the next.
        """
        ...

    async def subscribe(self, name: str, start: Start) -> Subscription:
        """Join the subscription `name`. `start` applies whenever it has to be created, also after a loss.

        Raises:
            BrokerUnavailable: it was not joined.
        """
        ...

    async def recall(self, name: str) -> datetime | bool:
        """Whether the subscription `name` was joined with a time, or has been read. That time, if the broker keeps it.

        One that was only made in advance does not count. Nothing is created.

        Raises:
            BrokerUnavailable: it cannot tell.
        """
        ...

    async def check(self, subscriber: str | None = None) -> str:
        """Try what this subscriber, or else a publisher, will do, without changing anything. Describe it in one line.

        Raises:
            BrokerUnavailable: it would fail.
        """
        ...

    async def close(self) -> None:
        """Disconnect. Close the subscriptions first."""
        ...


def start_time(start: Start) -> datetime | None:
    """The time from which a subscription reads; None for the beginning."""
    if isinstance(start, datetime):
        return start.astimezone(UTC)
    return datetime.now(UTC) if start == "now" else None
