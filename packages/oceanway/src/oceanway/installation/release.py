"""The release: one delivery set definition that all five databases register and activate (AMB-03).

A definition has the same version and digest in every database. A producer does not start if its events would get an
incomplete definition (SET-37).
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any, Final

from psycopg import Connection

from oceanway.contracts.release import PROJECTION
from oceanway.installation import store
from oceanway.installation.errors import ReleaseIncomplete
from seapost import Application, Event, ProjectionTarget
from seapost.contracts import DeliverySetDefinition
from seapost.internal import (
    RequiredProjectionTarget,
    connect,
    connect_async,
    part_dsn,
    projection_cutover,
    projection_routes,
    projections,
)
from seapost.outbox import routes

if TYPE_CHECKING:
    from seapost.contracts import DeliverySetMember

VERSION: Final = "1"
ACTOR: Final = "oceanway.installation"
RETIRED: Final = "retired"


def version_of(view: str, *, has_webhook: bool = False, has_stripe: bool = False) -> str:
    """The release version that routes to this version of the operations view: `1`, then `1.2` and so on."""
    base = VERSION if view == PROJECTION[1] else f"{VERSION}.{view}"
    return base + ".webhook" * has_webhook + ".stripe" * has_stripe


def active_event_types(dsn: str) -> set[str]:
    """The event types of the database's active definition."""
    with connect(part_dsn(dsn, "release", program="oceanway")) as connection:
        candidate = store.active_candidate(connection) if store.is_installed(connection) else None
    events = () if candidate is None else DeliverySetDefinition.from_candidate(candidate).applicable_events
    return {event.key()[0] for event in events}


def current_view(dsn: str) -> str:
    """The version of the operations view that serves reads in the core database, or the first if none does yet."""
    with connect(part_dsn(dsn, "release", program="oceanway")) as connection:
        found = projection_cutover.current(connection, name=PROJECTION[0]) if store.is_installed(connection) else None
        return found or PROJECTION[1]


def activate_release(dsn: str, application: Application, *, version: str = VERSION, actor: str = ACTOR) -> bool:
    """Register the release in one database and activate it for new events; return whether anything changed.

    Args:
        dsn: a login that is a member of `seapost_operator`.

    Raises:
        DeliverySetConflict: the version is registered with another definition.
    """
    activating = _activate(dsn, application, version, actor)
    with ThreadPoolExecutor(1) as thread:  # not in the caller's event loop, if there is one
        return thread.submit(asyncio.run, activating).result()


async def _activate(dsn: str, application: Application, version: str, actor: str) -> bool:
    async with await connect_async(part_dsn(dsn, "release", program="oceanway")) as connection:
        wanted = await routes.plan(connection, application, version=version)
        for target in wanted.concurrent:
            await projection_routes.set_concurrent_async(connection, target, actor=actor)
        if not (wanted.added or wanted.removed or wanted.events_added or wanted.events_removed or wanted.fair_lanes):
            return False  # possibly under another version, after a cutover was reverted
        await routes.apply(
            connection,
            wanted.definition,
            source_release=application.name,
            actor=actor,
            fair_lanes=application.fair_lanes,
        )
        return True


def _line(member: DeliverySetMember) -> DeliverySetMember:
    """A member without its projection version, which a cutover determines and not the release (SET-30)."""
    target = member.projection_target
    if not isinstance(target, RequiredProjectionTarget):
        return member
    anyone = target.model_copy(update={"projection_version": "0"})
    return member.model_copy(update={"projection_target": anyone})


def register_release(dsn: str, application: Application, *, version: str, actor: str = ACTOR) -> bytes:
    """Register a release and return its digest. Every database must register it before any activates it (AMB-03).

    Args:
        dsn: a login that is a member of `seapost_operator`.

    Raises:
        DeliverySetConflict: the version is registered with another definition.
    """
    definition = application.definition(version)

    async def register() -> None:
        async with await connect_async(part_dsn(dsn, "release", program="oceanway")) as connection:
            await routes.register(connection, definition, source_release=application.name, actor=actor)

    with ThreadPoolExecutor(1) as thread:
        thread.submit(asyncio.run, register()).result()
    return bytes.fromhex(definition.delivery_set_definition_digest)


def register_projections(
    dsn: str, application: Application, targets: Iterable[ProjectionTarget], *, actor: str = ACTOR
) -> None:
    """Register the projections that a database applies. Idempotent (REF-05).

    A version applies the events that the release routes to it. Versions share their tables, so no table is registered.
    """
    with connect(part_dsn(dsn, "release", program="oceanway")) as connection:
        for target in targets:
            wanted = RequiredProjectionTarget(projection_name=target.name, projection_version=target.version)
            members = [member for member in application if member.projection_target == wanted]
            if not members:
                raise ReleaseIncomplete(f"The release has no route to {target.name} version {target.version}.")
            projections.register(
                connection,
                target=target,
                pairs=sorted({(member.event_type, member.event_schema_version) for member in members}),
                tables=(),
                receipt_key=f"{members[0].consumer_name}@{target.name}@{target.version}",
                actor=actor,
            )


def projected_versions(dsn: str, owner: str) -> list[str]:
    """The registered versions of a service's projection that may still receive events.

    Args:
        dsn: a login that is a member of `seapost_consumer`. The projection is named after its service.
    """
    with connect(part_dsn(dsn, "start", program="oceanway"), autocommit=True) as connection:
        return [
            version
            for name, version, state, *_ in projections.versions(connection)
            if name == owner and state != RETIRED
        ]


def check_release(connection: Connection[Any], application: Application, events: Iterable[type[Event]]) -> None:
    """Verify that the active definition has exactly the declared members for these events (SET-37).

    Args:
        connection: the producer's own database, as a role that may read the registry.
        events: the event types that the producer appends.

    Raises:
        ReleaseIncomplete: no definition is active, or it lacks an event or routes it differently.
    """
    candidate = store.active_candidate(connection)
    if candidate is None:
        raise ReleaseIncomplete("This database has no active definition of its routes; run `oceanway init`.")
    active = DeliverySetDefinition.from_candidate(candidate)
    pairs = {event.key() for event in active.applicable_events}
    for event in events:
        pair = (event.event_type, event.event_schema_version)
        if pair not in pairs:
            raise ReleaseIncomplete(f"The active definition {active.delivery_set_version} lacks {pair[0]} {pair[1]}.")
        declared = [_line(one) for one in application if (one.event_type, one.event_schema_version) == pair]
        frozen = [_line(one) for one in active.members if (one.event_type, one.event_schema_version) == pair]
        if declared != frozen:
            raise ReleaseIncomplete(f"The active definition does not match the declared routes of {pair[0]} {pair[1]}.")
