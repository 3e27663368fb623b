"""Searches events by scanning the primary key backwards in short statements, until the page is full or time is up."""

import time
from datetime import UTC, datetime, timedelta
from typing import Final
from uuid import UUID

from seapost.model.errors import InvalidSetting
from seapost.model.inspection import EventFilter, EventPage
from seapost.runtime.operator.arguments import BAD_CURSOR, check_limit, check_texts, check_times, check_uuid
from seapost.runtime.operator.connections import Readers
from seapost.store import inspection

SEARCH_SECONDS: Final = 0.15
SCAN_EVENTS: Final = 5_000

_EPOCH: Final = datetime.fromtimestamp(0, UTC)
_MILLISECOND: Final = timedelta(milliseconds=1)
_TIME_SHIFT: Final = 80  # a UUIDv7 starts with 48 bits of milliseconds
_LAST_ID: Final = 2**128 - 1
_LAST_MILLISECOND: Final = (datetime.max.replace(tzinfo=UTC) - _EPOCH) // _MILLISECOND


async def search_events(
    readers: Readers,
    where: EventFilter,
    *,
    limit: int,
    cursor: str | None,
    seconds: float,
    narrowing: str | None = None,
) -> EventPage:
    """One page of matches. Every call advances, however small `seconds` is."""
    key = str(where.key) if isinstance(where.key, int | UUID) else where.key
    check_texts(key=key, event_type=where.event_type, correlation_id=where.correlation_id)
    check_texts(acknowledged_by=where.acknowledged_by)
    check_times(since=where.since, until=where.until, acknowledged_since=where.acknowledged_since)
    check_limit(limit)
    if not seconds >= 0:
        raise InvalidSetting("search_seconds: must be at least 0.")
    low, before = _id_range(where, cursor)
    found: list[UUID] = []
    async with readers.connection() as connection:
        deadline = time.monotonic() + seconds
        while True:
            matches, before = await inspection.search(
                connection,
                low,
                before,
                key=key,
                event_type=where.event_type,
                correlation_id=where.correlation_id,
                acknowledged=(where.acknowledged_by, where.acknowledged_since),
                scan=SCAN_EVENTS,
                limit=limit + 1 - len(found),
                narrowing=narrowing,
            )
            found += matches
            if before is None or len(found) > limit or time.monotonic() >= deadline:
                break
        items = await inspection.summaries(connection, found[:limit])
    if len(found) > limit:
        return EventPage(items, str(found[limit - 1]))
    if before is None:
        return EventPage(items, None)
    return EventPage(items, str(before), time_of(before))


def time_of(event_id: UUID) -> datetime:
    """The time in an event's ID."""
    return _EPOCH + min(event_id.int >> _TIME_SHIFT, _LAST_MILLISECOND) * _MILLISECOND


def _id_range(where: EventFilter, cursor: str | None) -> tuple[UUID, UUID]:
    low = 0 if where.since is None else _first_id(where.since)
    before = _LAST_ID if where.until is None else _first_id(where.until)
    if where.since is not None and where.until is not None and where.since >= where.until:
        raise InvalidSetting("since: must be before until.")
    if where.event_id is not None:
        wanted = check_uuid(where.event_id).int
        low, before = max(low, wanted), min(before, wanted + 1)
    try:
        return UUID(int=low), UUID(int=before if cursor is None else min(before, UUID(cursor).int))
    except ValueError:
        raise InvalidSetting(BAD_CURSOR) from None


def _first_id(at: datetime) -> int:
    return max(0, (at - _EPOCH) // _MILLISECOND) << _TIME_SHIFT
