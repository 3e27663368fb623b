"""How a registered projection version differs from its code, its routes or its tables."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING, Any, Final

from seapost.store.arrays import TextArray
from seapost.store.calls import call, call_async

if TYPE_CHECKING:
    import psycopg

    from seapost.model.delivery_set import ProjectionTarget

Pairs = Collection[tuple[str, str]]
Changes = dict[str, str]
"""The kinds of change that `projection_changes_v1` names, each with its event types or tables."""

_CHANGES: Final = (
    "select change, string_agg(subject, ', ') from seapost.projection_changes_v1(%b, %b, %b, %b, %b) group by 1"
)
_EXTEND: Final = "select seapost.projection_extend_v1(%b, %b, %b, %b, %b)"
_ROUTES: Final = """
select m.event_type, m.schema_version,
    bool_or(bool_or(m.status = 'active')) over (partition by split_part(m.event_type, '@', 1))
from seapost.delivery_set_members as m
where m.projection_name = %b and m.projection_version = %b and m.status <> 'registered' group by 1, 2
having bool_or(m.status = 'active') or (
    select convert_from(v.candidate, 'UTF8')::jsonb -> 'applicableEvents' from seapost.delivery_set_versions as v
    where v.status = 'active') @> jsonb_build_array(jsonb_build_object('eventType', m.event_type))"""


def changes(
    connection: psycopg.Connection[Any], target: ProjectionTarget, pairs: Pairs, *, reads_rows: bool = False
) -> Changes:
    """Compare the registration with these event types and the tables; with `reads_rows`, only the tables' rows."""
    return dict(call(connection, _CHANGES, (*_arguments(target, pairs), reads_rows)))


async def changes_async(connection: psycopg.AsyncConnection[Any], target: ProjectionTarget, pairs: Pairs) -> Changes:
    """Like `changes`."""
    return dict(await call_async(connection, _CHANGES, (*_arguments(target, pairs), False)))


def extend(connection: psycopg.Connection[Any], target: ProjectionTarget, pairs: Pairs, *, actor: str) -> bool:
    """Add the event types that the version lacks. False if it has passed over one of their events."""
    return call(connection, _EXTEND, (*_arguments(target, pairs), actor))[0][0]


async def routes(connection: psycopg.AsyncConnection[Any], target: ProjectionTarget) -> dict[tuple[str, str], bool]:
    """The appendable event types that were ever routed to a version, and whether some version of each still is."""
    return {(row[0], row[1]): row[2] for row in await call_async(connection, _ROUTES, (target.name, target.version))}


def _arguments(target: ProjectionTarget, pairs: Pairs) -> tuple[object, ...]:
    return target.name, target.version, TextArray(one[0] for one in pairs), TextArray(one[1] for one in pairs)
