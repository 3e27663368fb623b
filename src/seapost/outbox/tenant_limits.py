"""Compares and applies the `tenant_concurrency` that an application declares for its destinations (F23)."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

import psycopg

from seapost.model.route_difference import RouteDifference
from seapost.store import destination as store

if TYPE_CHECKING:
    from seapost.contracts.delivery_set import DeliverySetMember
    from seapost.outbox.application import Application


async def changes(connection: psycopg.AsyncConnection[Any], application: Application) -> dict[str, tuple[int, int]]:
    """The stored and the declared limit of each destination where they differ; 0 is no limit."""
    declared = application.tenant_concurrency
    stored = await store.tenant_concurrency(connection) if declared else {}
    return {name: (stored.get(name, 0), new) for name, new in sorted(declared.items()) if stored.get(name, 0) != new}


async def differences(
    connection: psycopg.AsyncConnection[Any], application: Application, active: Iterable[DeliverySetMember]
) -> list[RouteDifference]:
    """The routed destinations whose declared limit is not applied, for the log and `status`."""
    names = (await changes(connection, application)).keys() & {member.destination for member in active}
    return [RouteDifference("changed", name, "", "") for name in names]


async def apply(connection: psycopg.AsyncConnection[Any], application: Application, actor: str) -> None:
    """Store the declared limits. A declared `fair_lanes` overrides the shards that come with a limit."""
    for name, (_, limit) in (await changes(connection, application)).items():
        await store.set_tenant_concurrency(connection, destination=name, limit=limit, actor=actor)
        if lanes := application.fair_lanes.get(name):
            await store.set_fair_lanes(connection, destination=name, fair_lanes=lanes, actor=actor)
