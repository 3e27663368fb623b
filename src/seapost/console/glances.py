"""What only the console reads: the features in use, projections' backlogs and schedules' last runs."""

from collections.abc import Mapping
from typing import Any, LiteralString
from uuid import UUID

from seapost.console.visit import Visit
from seapost.model.delivery_set import ProjectionTarget
from seapost.model.inspection import ProjectionRecord
from seapost.model.schedules import ScheduledRun
from seapost.runtime import Operator
from seapost.runtime.jobs.display import JobDisplay, shortened
from seapost.runtime.jobs.task_table import routed_queues
from seapost.runtime.operator.projection_notices import read_change
from seapost.store import schedules
from seapost.store.calls import call_async
from seapost.store.inspection import PROJECTION_BACKLOG, UNUSED_FEATURES
from seapost.store.status import COUNT_CEILING
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

_log = get_logger("seapost.console")


async def read(operator: Operator, query: LiteralString, *arguments: object) -> list[tuple[Any, ...]]:
    """Run a query of `store.inspection` on the page's connection."""
    async with operator.readers.connection() as connection:
        return await call_async(connection, query, arguments)


async def unused_features(operator: Operator) -> set[str]:
    """The paths of the sections that have nothing to show. A consumer's own database may have projections."""
    found = {name for (name,) in await read(operator, UNUSED_FEATURES)}
    async with operator.readers.connection() as connection:
        found |= set() if await routed_queues(connection) else {""}
    return found if operator.settings.is_one_database else found - {"projections"}


async def backlog(operator: Operator, one: ProjectionRecord) -> dict[str, object]:
    """A version's deliveries in this outbox and, if readers see it, its change that needs a remedy."""
    [(waiting, failing, quarantined)] = await read(operator, PROJECTION_BACKLOG, one.name, one.version, COUNT_CEILING)
    async with operator.readers.connection() as connection:
        target = ProjectionTarget(one.name, one.version)
        change = one.is_current and await read_change(connection, operator.readers, operator.settings, target)
    return {"waiting": waiting - failing, "failing": failing + quarantined, "change": change}


def previews(visit: Visit, jobs: Mapping[UUID, JobDisplay]) -> dict[UUID, str | None]:
    """The start of each job's arguments. The read is logged, as that of a whole payload is."""
    if not (visit.user.payloads and jobs):
        return {}
    _log.info(LogEvent.PAYLOAD_VIEWED, actor=visit.user.name, event_ids=sorted(jobs))
    return {event_id: shortened(job.arguments) for event_id, job in jobs.items()}


async def last_runs(operator: Operator) -> dict[str, list[ScheduledRun]]:
    """The latest runs of each schedule."""
    async with operator.readers.connection() as connection:
        return await schedules.last_runs(connection)
