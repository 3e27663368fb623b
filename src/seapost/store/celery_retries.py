"""Which stored jobs are Celery's retries, and of which task ID."""

from typing import Any, Final, NamedTuple
from uuid import UUID

from psycopg import AsyncConnection

from seapost.model.task_names import CELERY_PREFIX, TYPE_PREFIX
from seapost.store.calls import call_async

# An envelope is canonical JSON, and the quotation marks in its strings are escaped.
_MESSAGES: Final = """
select i.id, e.aggregate_kind, substring(e.text from '"delivery_tag":"([^"]+)"'), e.text ~ '"retries":[1-9]'
from unnest(%s::uuid[]) as i (id)
cross join lateral (
    select aggregate_kind, convert_from(event_envelope, 'UTF8') as text from seapost.outbox_events
    where event_id = i.id and starts_with(event_type, %s) limit 1) as e
where strpos(e.text, %s) > 0"""


class CeleryMessage(NamedTuple):
    """A retry has the `kind` and `task_id` of the job that stored it."""

    kind: str
    task_id: str
    is_retry: bool


async def messages(connection: AsyncConnection[Any], event_ids: list[UUID]) -> dict[UUID, CeleryMessage]:
    """Those of these events that are Celery's jobs."""
    rows = await call_async(connection, _MESSAGES, (event_ids, TYPE_PREFIX, f'"task":"{CELERY_PREFIX}'))
    return {row[0]: CeleryMessage(*row[1:]) for row in rows}
