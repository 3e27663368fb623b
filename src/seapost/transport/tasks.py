"""Ends tasks that run a broker's client, which may swallow a cancellation."""

import asyncio
from collections.abc import Collection
from typing import Any


async def cancel(tasks: Collection[asyncio.Task[Any]]) -> None:
    """Cancel until the tasks end. A cancellation of the caller is raised only then, so that no task is left running."""
    interruption: asyncio.CancelledError | None = None
    while pending := [task for task in tasks if task.cancel()]:
        try:
            await asyncio.wait(pending, timeout=0.1)
        except asyncio.CancelledError as error:
            interruption = error
    if interruption is not None:
        raise interruption
