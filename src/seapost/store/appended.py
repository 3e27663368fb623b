"""Reads the stored events of one type, with the status of their deliveries, for application tests."""

from dataclasses import dataclass
from typing import Any, Final

import psycopg

from seapost.store.calls import call

EVENTS_MAX: Final = 10_000

_EVENTS: Final = """
    select e.event_envelope,
           coalesce((select jsonb_object_agg(d.destination, d.status)
                     from seapost.outbox_deliveries as d where d.event_id = e.event_id), '{}'),
           e.name, e.cancelled_at is not null
    from seapost.outbox_events as e
    where e.event_type = %s and e.schema_version = %s
    order by e.created_at, e.event_id
    limit %s"""


@dataclass(frozen=True, slots=True)
class AppendedRow:
    """The canonical bytes of an event, and the status of each delivery by destination."""

    envelope: bytes
    deliveries: dict[str, str]
    name: str | None
    is_cancelled: bool


def events(connection: psycopg.Connection[Any], *, event_type: str, schema_version: str) -> list[AppendedRow]:
    """Up to 10,000 events of this type and schema version that the current transaction can see, oldest first."""
    rows = call(connection, _EVENTS, (event_type, schema_version, EVENTS_MAX))
    return [AppendedRow(*row) for row in rows]
