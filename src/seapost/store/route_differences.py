"""Reads what a process compares its code with, and stores what it finds."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING, Final

from seapost.model.route_difference import RouteDifference, Stranded
from seapost.store.calls import call_async

if TYPE_CHECKING:
    from seapost.store.delivery_set import Connection

REPORTED_MAX: Final = 1_000
LATEST_MAX: Final = 16
EXPECT: Final = "select seapost.delivery_set_expect_v2(%s)"


async def current_candidates(connection: Connection, *, is_outbox: bool) -> list[bytes]:
    """An outbox's active definition. A consumer cannot know which are active, so it gets its latest ones."""
    if is_outbox:
        rows = await call_async(
            connection, "select candidate from seapost.delivery_set_versions where status = 'active'"
        )
    else:
        rows = await call_async(
            connection,
            "select candidate, registered_at from seapost.delivery_set_versions where status <> 'retired' union all"
            " select candidate, registered_at from seapost.delivery_set_copies order by 2 desc limit %s",
            (LATEST_MAX,),
        )
    return [row[0] for row in rows]


async def former_routes(connection: Connection, destinations: list[str]) -> set[tuple[str, str, str]]:
    """The event type, schema version and destination of the routes in retired delivery sets."""
    rows = await call_async(
        connection,
        "select distinct event_type, schema_version, destination from seapost.delivery_set_members"
        " where status = 'retired' and destination = any (%s)",
        (destinations,),
    )
    return {(row[0], row[1], row[2]) for row in rows}


async def report(
    connection: Connection, found: Sequence[RouteDifference], routes: Collection[tuple[str, str, str]]
) -> None:
    """Record the differences that this process sees now, and the routes in its code."""
    rows = [(one.kind, one.destination, one.event_type, one.schema_version) for one in found]
    rows += [("declared", name, event_type, version) for event_type, version, name in sorted(routes)]
    columns = tuple(map(list, zip(*rows[:REPORTED_MAX], strict=True)))
    await call_async(connection, "select seapost.delivery_set_report_v1(%s, %s, %s, %s)", columns)


async def declared(connection: Connection) -> set[tuple[str, str, str]]:
    """The event type, schema version and destination that running processes declare."""
    rows = await call_async(connection, "select * from seapost.delivery_set_declared_v1()")
    return {(row[0], row[1], row[2]) for row in rows}


async def differences(connection: Connection) -> list[RouteDifference]:
    """What all processes have reported, and the routes whose events were missed."""
    rows = await call_async(connection, "select * from seapost.delivery_set_differences_v2()")
    return [RouteDifference(*row) for row in rows]


async def stranded(connection: Connection, destination: str, types: list[str]) -> list[Stranded]:
    """The backlog that no process handles, except that of these event types."""
    rows = await call_async(connection, "select * from seapost.delivery_set_stranded_v1(%s, %s)", (destination, types))
    return [Stranded(destination, *row) for row in rows]


async def active_routes(connection: Connection) -> set[tuple[str, str, str]]:
    """The event type, schema version and destination of the routes that create deliveries."""
    query = "select event_type, schema_version, destination from seapost.delivery_set_members"
    return set(await call_async(connection, query + " where status = 'active' and mandatory"))


async def missed(connection: Connection) -> list[RouteDifference]:
    """The routes that were applied too late for some events."""
    return [one for one in await differences(connection) if one.kind == "missed"]
