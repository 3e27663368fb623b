"""What `migrate` says about projections, which it never registers."""

import asyncio
from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from seapost.contracts.delivery_set import DeliverySetMember, projection_versions
from seapost.database.sessions import SessionOptions, connect
from seapost.model.delivery_set import ProjectionTarget
from seapost.outbox.application import Application
from seapost.runtime.databases import dsn_of
from seapost.runtime.operator.connections import UNREADABLE, Readers
from seapost.runtime.operator.projection_notices import read_change
from seapost.runtime.settings import Settings
from seapost.store import projection_routes
from seapost.store.projections import is_registered


def unregistered(settings: Settings, routes: Iterable[Application], named: Mapping[ProjectionTarget, str]) -> list[str]:
    """A line for each routed or named version that is not registered, or has changed. A name is `module:attribute`."""
    members = [route for one in routes for route in one]
    routed = projection_versions(members)
    targets = {ProjectionTarget(name, one): "APP" for name in routed for one in sorted(routed[name])} | dict(named)
    database, flag = settings.consumer, "" if settings.is_one_database else " --consumer"
    options = SessionOptions(database.timeouts, database.role, database.behind_pooler)
    lines: list[str] = []
    if targets:
        with suppress(*UNREADABLE), ThreadPoolExecutor(1) as thread:  # the caller's may be running an event loop
            lines += thread.submit(asyncio.run, _changed(settings, targets, members)).result()
        with suppress(*UNREADABLE), connect(dsn_of(database), options, autocommit=True) as connection:
            lines += [
                f"version {target.version} of the projection {target.name} is not registered in the database "
                f"{connection.info.dbname}; `seapost projection cutover {app}{flag}` sets it up"
                for target, app in targets.items()
                if not is_registered(connection, target=target)
            ]
    return lines


async def _changed(
    settings: Settings, apps: Mapping[ProjectionTarget, str], members: list[DeliverySetMember]
) -> list[str]:
    def declared(target: ProjectionTarget) -> set[tuple[str, str]]:
        return {one.event_key() for one in members if target.version in projection_versions([one]).get(target.name, ())}

    readers = Readers(settings)
    async with readers.connection() as outbox:
        routed = {ProjectionTarget(name, version): None for name, version, _ in await projection_routes.routed(outbox)}
        found = [
            await read_change(outbox, readers, settings, one, apps.get(one, "APP"), declared(one)) for one in routed
        ]
    return [line for line in found if line]
