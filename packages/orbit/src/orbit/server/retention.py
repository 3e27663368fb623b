"""Applies the retention policy in the background of a server (P6-08)."""

import asyncio
from pathlib import Path
from typing import Final

from orbit.journal.retention import apply_policy
from orbit.server.catalog import LogEvent
from orbit.server.services import Services
from seapost.internal import get_logger

_log: Final = get_logger("orbit.server", database_messages=False)


async def run_retention(services: Services, audit_directory: Path | None, every_seconds: float) -> None:
    """Run until cancelled. A failed round is logged and counted, and the next one tries again."""
    while True:
        await asyncio.sleep(every_seconds)
        if await services.readiness.reasons():
            continue  # never delete from a schema that this release does not know
        try:
            if deleted := await apply_policy(services.database, audit_directory):
                _log.info(LogEvent.RETENTION_APPLIED, deleted=dict(deleted))
        except Exception as error:  # noqa: BLE001 - the loop must outlive any failure
            services.metrics.retention_failures.inc()
            _log.warning(LogEvent.RETENTION_FAILED, exc_info=error)
