"""Compares and applies the order that routes declare: a destination's `ordered`, and a projection's `concurrent`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING

from seapost.contracts.delivery_set import DeliverySetDefinition, projection_versions
from seapost.model.delivery_set import ProjectionTarget
from seapost.store import delivery_set, destination, projection_routes
from seapost.store.delivery_set import Connection

if TYPE_CHECKING:
    from seapost.outbox.application import Application


async def ordered_changes(connection: Connection, application: Application) -> dict[str, bool]:
    """The declared value of each destination whose stored one differs."""
    current = await destination.ordered_destinations(connection) if application.ordered else ()
    return {name: ordered for name, ordered in sorted(application.ordered.items()) if ordered != (name in current)}


async def concurrent_changes(
    connection: Connection, application: Application, definition: DeliverySetDefinition
) -> tuple[ProjectionTarget, ...]:
    """The declared versions in `definition` whose stored value differs. A cutover sets that of its own version."""
    routed = projection_versions(definition.members)
    declared = [one for one in application.projections if one.version in routed.get(one.name, ())]
    members = (await delivery_set.members(connection)).values() if declared else ()
    stored = {one.projection for one in members if one.projection and one.projection.concurrent}
    return tuple(one for one in declared if one.concurrent != (one in stored))


async def apply(
    connection: Connection, ordered: Mapping[str, bool], targets: Iterable[ProjectionTarget], *, actor: str
) -> None:
    """Store these changes."""
    for name, value in ordered.items():
        await destination.set_ordered(connection, destination=name, ordered=value, actor=actor)
    for target in targets:
        await projection_routes.set_concurrent_async(connection, target, actor=actor)
