"""Links the jobs of a Celery task that retries itself.

Such a retry finishes the running job and stores a new one, but an operator sees both as the same piece of work.
"""

from collections.abc import Sequence
from uuid import UUID

from seapost.model.deliveries import DeliveryFilter
from seapost.runtime.jobs.search import SECONDS, find
from seapost.runtime.operator.client import Operator
from seapost.runtime.operator.deliveries import SELECTION_MAX, cursor_before
from seapost.store.celery_retries import CeleryMessage, messages


async def retries_among(operator: Operator, event_ids: list[UUID]) -> set[UUID]:
    """The jobs that follow a failure, though they have no attempt of their own yet."""
    return {event_id for event_id, one in (await _read(operator, event_ids)).items() if one.is_retry}


async def successors(operator: Operator, destination: str, finished: Sequence[UUID]) -> dict[UUID, UUID]:
    """For each finished job, the unfinished one that continues it, if there is one."""
    earlier, latest = await _read(operator, [*finished]), dict[str, UUID]()
    for kind in {one.kind for one in earlier.values()}:
        where, cursor = (
            DeliveryFilter(destination=destination, key=f"{kind}/"),
            cursor_before(min(earlier), destination),
        )
        found = await find(operator, where, "", cursor, may_read=False, limit=SELECTION_MAX, seconds=SECONDS)
        later = await _read(operator, [one.event_id for one in found.items])
        latest |= {one.task_id: event_id for event_id, one in sorted(later.items())}
    return {event_id: latest[one.task_id] for event_id, one in earlier.items() if one.task_id in latest}


async def _read(operator: Operator, event_ids: list[UUID]) -> dict[UUID, CeleryMessage]:
    if not event_ids:
        return {}
    async with operator.readers.connection() as connection:
        return await messages(connection, event_ids)
