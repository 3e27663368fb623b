"""Lists unfinished deliveries in short statements, until the page is full or time is up."""

import re
import time
from dataclasses import replace
from functools import partial
from typing import Final
from uuid import UUID

from seapost.model.deliveries import ALL_STATES, DeliveryFilter, DeliveryGroup, DeliverySummary
from seapost.model.errors import InvalidSetting
from seapost.runtime.databases import Session
from seapost.runtime.operator.arguments import BAD_CURSOR, check_limit, check_texts, check_times
from seapost.runtime.operator.present import unknown_destination
from seapost.runtime.operator.results import Page, page_of
from seapost.store import delivery_list, health

SELECTION_MAX: Final = 10_000
PAGE_SCAN: Final = 2_000
GROUPS_SCAN: Final = 12_000
"""Shared between the destinations and states of one call, but each gets 1,000 to 10,000."""
GROUP_SCAN_MIN: Final = 1_000
GROUPS_SEARCH_SECONDS: Final = 1.0

_FIRST: Final = UUID(int=0)


async def list_deliveries(
    connection: Session,
    where: DeliveryFilter,
    *,
    limit: int,
    cursor: str | None,
    seconds: float,
    messages: bool,
    narrowing: str | None = None,
) -> Page[DeliverySummary]:
    """One page, by destination and event ID. Every call advances, however small `seconds` is."""
    check_limit(limit, maximum=SELECTION_MAX)
    if not seconds >= 0:
        raise InvalidSetting("search_seconds: must be at least 0.")
    where, (start, first) = _checked(where), _parse_cursor(cursor)
    names = [name for name in await _destinations(connection, where) if name >= first]
    deadline = time.monotonic() + seconds
    found: list[DeliverySummary] = []
    for name in names:
        after = start if name == first else _FIRST
        while after is not None:
            matches, after = await delivery_list.page(
                connection,
                name,
                where,
                after=after,
                scan=PAGE_SCAN,
                limit=limit + 1 - len(found),
                messages=messages,
                narrowing=narrowing,
            )
            found += matches
            if len(found) > limit:
                return page_of(found, limit, lambda last: f"{last.event_id}/{last.destination}")
            if after is not None and time.monotonic() >= deadline:
                return Page(found, f"{after}/{name}")
    return Page(found, None)


async def group_deliveries(connection: Session, where: DeliveryFilter, *, messages: bool) -> list[DeliveryGroup]:
    """The groups, trouble first. The narrower the filter, the more deliveries of each group are examined."""
    where = _checked(where)
    names = await _destinations(connection, where)
    share = GROUPS_SCAN // (len(names) * len(where.states) or 1)
    scan = min(max(share, GROUP_SCAN_MIN), SELECTION_MAX)
    count = partial(delivery_list.groups, connection, scan=scan, messages=messages)
    found, deadline = list[DeliveryGroup](), time.monotonic() + GROUPS_SEARCH_SECONDS
    for group in await count(names, where, after=_FIRST):
        if group.count or (seconds := deadline - time.monotonic()) <= 0:
            found.append(group)
            continue
        # Older deliveries of other states have filled the scan, so count from the first match.
        own = replace(where, destination=group.destination, states=[group.state])
        first = await list_deliveries(connection, own, limit=1, cursor=None, seconds=seconds, messages=False)
        if first.items:
            found += await count([group.destination], own, after=_before(first.items[0].event_id))
        elif first.next:
            found.append(group)
    return sorted(found, key=lambda one: (not one.count, ALL_STATES.index(one.state), -one.count))


def _checked(where: DeliveryFilter) -> DeliveryFilter:
    check_texts(
        destination=where.destination, event_type=where.event_type, error_code=where.error_code, cause=where.cause
    )
    key = str(where.key) if isinstance(where.key, int | UUID) else where.key
    check_texts(key=key, message_id=where.message_id)
    check_times(since=where.since)
    if where.message_id is not None and not re.fullmatch(r"[0-9a-f]{16}", where.message_id):
        raise InvalidSetting("message_id: must be the 16 hexadecimal digits that identify a group's message.")
    if isinstance(where.states, str) or not all(state in ALL_STATES for state in where.states):
        raise InvalidSetting(f"states: must be a list of {', '.join(ALL_STATES)}.")
    never_failed = () if {where.error_code, where.cause, where.message_id} == {None} else ("pending", "scheduled")
    states = [state for state in ALL_STATES if state in where.states and state not in never_failed]
    return replace(where, states=states, key=key)


async def _destinations(connection: Session, where: DeliveryFilter) -> list[str]:
    names = sorted(await health.routed(connection))
    if where.destination is not None and where.destination not in names:
        raise InvalidSetting(await unknown_destination(connection, where.destination))
    return names if where.destination is None else [where.destination]


def cursor_before(event_id: UUID, destination: str) -> str:
    """The cursor of a page that starts with this delivery."""
    return f"{_before(event_id)}/{destination}"


def _before(event_id: UUID) -> UUID:
    return UUID(int=max(event_id.int - 1, 0))


def _parse_cursor(cursor: str | None) -> tuple[UUID, str]:
    if cursor is None:
        return _FIRST, ""
    check_texts(cursor=cursor)
    try:
        event_id, destination = cursor.split("/", 1)
        return UUID(event_id), destination
    except ValueError:
        raise InvalidSetting(BAD_CURSOR) from None
