"""Compares the routes in a process's code with the database, after an append and in its transaction.

A process that only appends has no connection of its own, and may be the only one that runs new code. The report commits
with the event that missed its destination, so the comparison is repeated until some transaction has committed one.
It is also repeated after the removal of a route, to tell the new code's events from those that miss the route.
"""

from __future__ import annotations

import json
import time
from collections.abc import Awaitable, Callable, Hashable, Mapping
from contextlib import closing
from typing import TYPE_CHECKING, Any, Final, LiteralString, TypeAlias

import psycopg

from seapost.model.route_difference import RouteDifference
from seapost.store.calls import call, call_async
from seapost.store.route_differences import EXPECT

if TYPE_CHECKING:
    from seapost.contracts.delivery_set import DeliverySetMember

EVERY_SECONDS: Final = 20.0
"""`delivery_set_differences_v2` forgets a report after three times this."""
UNCONFIRMED_SECONDS: Final = 1.0
"""The interval under SERIALIZABLE, where a transaction cannot tell whether a report has committed."""
DATABASES_MAX: Final = 10_000

Members: TypeAlias = Mapping[tuple[str, str, str], "DeliverySetMember"]

_declared: Final[dict[str, Members]] = {}
_due_at: Final[dict[Hashable, float]] = {}
_logged: Final[set[RouteDifference]] = set()


def declare(application: str, members: Members) -> None:
    """Note an application's routes; they replace those of an earlier one with its name."""
    _declared[application] = members
    _due_at.clear()


def forget() -> None:
    """Drop the routes of all applications."""
    _declared.clear()
    _logged.clear()


def is_due(database: Hashable) -> bool:
    """Whether to compare now. `database` tells the process's databases apart, as far as their driver can."""
    return bool(_declared) and _due_at.get(database, 0.0) <= time.monotonic()


def compare(database: Hashable, value_of: Callable[[LiteralString, tuple[str, ...]], Any]) -> None:
    """Compare, with a function that returns a query's only value."""
    _settle(database, value_of(EXPECT, (_routes(),)))


async def compare_async(
    database: Hashable, value_of: Callable[[LiteralString, tuple[str, ...]], Awaitable[Any]]
) -> None:
    """The same as `compare`, on an async connection."""
    _settle(database, await value_of(EXPECT, (_routes(),)))


def compare_if_due(connection: psycopg.Connection[Any]) -> None:
    """Compare on a psycopg connection."""
    if is_due(database := connection.pgconn.db):
        compare(database, lambda query, arguments: call(connection, query, arguments)[0][0])


async def compare_if_due_async(connection: psycopg.AsyncConnection[Any]) -> None:
    """The same as `compare_if_due`, on an async connection."""

    async def value_of(query: LiteralString, arguments: tuple[str, ...]) -> object:
        return (await call_async(connection, query, arguments))[0][0]

    if is_due(database := connection.pgconn.db):
        await compare_async(database, value_of)


def compare_on_driver(database: Hashable, connection: Any, placeholder: str = "%s") -> None:  # noqa: ANN401 - DB-API
    """Compare on the DB-API connection under a framework, whose count of queries must not vary with the time."""

    def value_of(query: str, arguments: tuple[str, ...]) -> object:
        with closing(connection.cursor()) as cursor:
            cursor.execute(query.replace("%s", placeholder), arguments)
            return cursor.fetchone()[0]

    compare(database, value_of)


def log_difference(difference: RouteDifference) -> None:
    """Log a difference with its remedy."""
    from seapost.telemetry.log_events import LogEvent  # noqa: PLC0415 - a producer does not otherwise load the log
    from seapost.telemetry.logging import get_logger  # noqa: PLC0415

    get_logger(__name__).warning(
        LogEvent.ROUTES_DIFFER,
        kind=difference.kind,
        destination=difference.destination,
        event_type=difference.event_type,
        reason=difference.message,
        advice=difference.advice,
        replay=difference.replay,
    )


def _routes() -> str:
    return json.dumps(
        [
            (application, one.destination, one.event_type, one.event_schema_version)
            for application, members in list(_declared.items())
            for one in list(members.values())
            if one.mandatory
        ]
    )


def _settle(database: Hashable, answer: str) -> None:
    lacking: list[tuple[str, str, str, bool | None]] = json.loads(answer)
    for difference in {RouteDifference("unapplied", *row[:3]) for row in lacking if row[0]} - _logged:
        _logged.add(difference)
        log_difference(difference)
    if False not in (committed := {row[3] for row in lacking}):
        if len(_due_at) >= DATABASES_MAX:
            _due_at.clear()
        _due_at[database] = time.monotonic() + (UNCONFIRMED_SECONDS if None in committed else EVERY_SECONDS)
