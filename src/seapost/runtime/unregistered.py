"""What `migrate` says about projections, which it never registers."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress

import psycopg

from seapost.contracts.delivery_set import projection_versions
from seapost.database.advice import as_typed
from seapost.database.sessions import SessionOptions, connect
from seapost.model.delivery_set import ProjectionTarget
from seapost.model.errors import SeapostError
from seapost.outbox.application import Application
from seapost.runtime.databases import dsn_of
from seapost.runtime.settings import Settings
from seapost.store.projections import is_registered


def unregistered(settings: Settings, routes: Iterable[Application], named: Mapping[ProjectionTarget, str]) -> list[str]:
    """A line for each routed or named version that the consumers' database lacks. A name is `module:attribute`."""
    routed = projection_versions(route for one in routes for route in one)
    targets = {ProjectionTarget(name, one): "APP" for name in routed for one in sorted(routed[name])} | dict(named)
    database, flag = settings.consumer, "" if settings.is_one_database else " --consumer"
    options = SessionOptions(database.timeouts, database.role, database.behind_pooler)
    if targets:
        with suppress(psycopg.Error, SeapostError), connect(dsn_of(database), options, autocommit=True) as connection:
            return [
                as_typed(
                    f"version {target.version} of the projection {target.name} is not registered in the database "
                    f"{connection.info.dbname}; `seapost projection cutover {app}{flag}` sets it up"
                )
                for target, app in targets.items()
                if not is_registered(connection, target=target)
            ]
    return []
