"""Opens the consumers of `run_until_idle` for committed events. A queue connects only once it has a job."""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack
from typing import Any

from seapost.inbox.inbox import Inbox
from seapost.runtime.settings import DatabaseSettings
from seapost.tasks.inbox import TaskQueue
from seapost.testing.consumer import FakeConsumer
from seapost.testing.databases import TestDatabase
from seapost.testing.isolation import require_test_database
from seapost.transport.protocol import Receiver


class IdleQueue:
    """The receiver of a queue. Its caller opens it, because an error inside a delivery would only fail that attempt."""

    def __init__(self, opening: Callable[[], Awaitable[Receiver]]) -> None:
        self._opening = opening
        self._receiver: Any = None

    async def open(self) -> None:
        """Connect, unless it has. Raises `InvalidSetting` if the queue's adapter does not use a test database."""
        self._receiver = self._receiver or await self._opening()

    def __call__(self, request: object) -> Any:  # noqa: ANN401 - the awaitable of a `Receiver`
        """Pass the request on."""
        return self._receiver(request)


async def receiver_of(
    stack: AsyncExitStack, consumer: Inbox | FakeConsumer, databases: Sequence[TestDatabase], role: str | None
) -> Receiver:
    """Its connections last as long as `stack`. The first of `databases` has the receipts."""
    if isinstance(consumer, FakeConsumer):
        return consumer.receive
    if not isinstance(consumer, TaskQueue):
        return await _opened(stack, consumer, databases[0], role)

    async def opening() -> Receiver:
        await require_test_database(consumer, databases)
        return await _opened(stack, consumer, databases[0], role)

    return IdleQueue(opening)


async def _opened(stack: AsyncExitStack, inbox: Inbox, database: TestDatabase, role: str | None) -> Receiver:
    from seapost.runtime.workers.assembly import opened_inboxes  # noqa: PLC0415 - it loads every transport

    # One transaction at a time. It does not wait long for a lock, which the test itself may hold.
    settings = DatabaseSettings(role=role, pool_size=1, lock_timeout_seconds=5.0)
    [receiving] = await stack.enter_async_context(opened_inboxes([inbox], settings, database.dsn))
    return receiving.receive
