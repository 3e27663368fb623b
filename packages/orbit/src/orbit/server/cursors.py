"""Moves cursors past the results that their subscriptions do not receive, with or without a consumer (MAT-13)."""

import asyncio
from typing import Final

from orbit.model.limits import IDLE_CURSOR_SECONDS
from orbit.server.catalog import LogEvent
from orbit.server.services import Services
from orbit.store.retention import follow_head
from seapost.internal import get_logger

_log: Final = get_logger("orbit.server", database_messages=False)


async def move_idle_cursors(services: Services) -> None:
    """Run until cancelled. This keeps the scans of polls, status and metrics short."""
    while True:
        await asyncio.sleep(IDLE_CURSOR_SECONDS)
        namespace_id = None if await services.readiness.reasons() else ""
        try:
            while namespace_id is not None:
                namespace_id = await follow_head(services.database, namespace_id)
        except Exception as error:  # noqa: BLE001 - the next round tries again
            _log.warning(LogEvent.CURSORS_FAILED, exc_info=error)
