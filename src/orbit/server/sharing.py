"""Warns of subscriptions that receive other applications' results (AUT-15)."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final

from orbit.model.errors import OrbitError
from orbit.model.limits import RECOVER_EVERY_SECONDS
from orbit.server.catalog import LogEvent
from orbit.server.services import Services
from orbit.store.status import sharing_warnings
from seapost.internal import get_logger

_log: Final = get_logger("orbit.server")


async def warn_of_shared_results(services: Services) -> None:
    """Log each such subscription once, until cancelled. A second application can start submitting at any time."""
    known: dict[str, str] = {}
    while True:
        if not await services.readiness.reasons():
            with suppress(OrbitError):  # the database is busy or away
                before, known = known, await services.database.run(sharing_warnings)
                for one in known.keys() - before.keys():
                    _log.warning(LogEvent.RESULTS_SHARED, subscription_id=one, advice=known[one])
        await asyncio.sleep(RECOVER_EVERY_SECONDS)
