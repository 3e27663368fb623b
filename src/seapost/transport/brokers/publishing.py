"""Publishing for a client that confirms one message per call: keys run side by side, each in order."""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from seapost.transport.brokers.interface import Confirmed, Message, Unconfirmed
from seapost.transport.tasks import cancel

CONCURRENCY: Final = 256


async def publish_by_key(
    messages: Sequence[Message],
    send: Callable[[Message], Awaitable[Confirmed | Unconfirmed]],
    explain: Callable[[Exception | None], Unconfirmed],
    timeout_seconds: float,
) -> list[Confirmed | Unconfirmed]:
    """Send until the first error or the timeout. `explain` gives the result of the rest, from that error or None."""
    by_key: dict[str | int, deque[int]] = {}
    for index, message in enumerate(messages):
        by_key.setdefault(message.key or index, deque()).append(index)
    waiting = deque(by_key.values())
    results: dict[int, Confirmed | Unconfirmed] = {}
    errors: list[Exception] = []

    async def work() -> None:
        while waiting and not errors:
            indexes = waiting.popleft()
            while indexes and not errors:
                index = indexes.popleft()
                try:
                    results[index] = await send(messages[index])
                except Exception as error:  # noqa: BLE001 - becomes the result
                    errors.append(error)

    tasks = [asyncio.create_task(work()) for _ in range(min(CONCURRENCY, len(waiting)))]
    try:
        if tasks:
            await asyncio.wait(tasks, timeout=timeout_seconds)
    finally:
        for indexes in by_key.values():
            indexes.clear()
        await cancel(tasks)
    if missing := set(range(len(messages))) - results.keys():
        results |= dict.fromkeys(missing, explain(errors[0] if errors else None))
    return [results[index] for index in range(len(messages))]
