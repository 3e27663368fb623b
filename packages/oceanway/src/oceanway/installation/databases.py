"""Installs one database: Seapost's schema with strict guards, and the schemas of its services."""

import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from psycopg import conninfo

from oceanway.installation import store
from oceanway.installation.layout import DESTINATIONS
from oceanway.installation.release import VERSION, activate_release, active_event_types, register_projections
from seapost import Application, ProjectionTarget
from seapost.database import GuardLevel, migrate
from seapost.internal import SqlTree, check_dsn, connect

CLOSING_SECONDS: Final = 2


@dataclass(frozen=True, slots=True)
class Installed:
    """The result of `install` for one database."""

    database: str
    schemas: tuple[str, ...]
    migrated: bool
    activated: bool
    has_obsolete: bool = False
    allows_rollback: bool = False
    is_newer: bool = False
    hold: str | None = None

    @property
    def changed(self) -> bool:
        """Whether `install` changed anything."""
        return self.migrated or self.activated


def install(
    dsn: str,
    trees: Sequence[SqlTree],
    application: Application | None,
    *,
    projections: Sequence[ProjectionTarget] = (),
    version: str = VERSION,
) -> Installed:
    """Migrate one database to this release. Idempotent.

    Args:
        dsn: a direct connection as a superuser or as a member of every owner role.
        trees: the schemas of the services in this database, in order.
        application: the release to activate.
        projections: the projections that this database's consumers apply.

    Raises:
        SeapostError: as `seapost.database.installer.migrate` and `activate_release`.
    """
    reports = [migrate(dsn, guards=GuardLevel.STRICT, roles="separate"), *(migrate(dsn, tree=tree) for tree in trees)]
    with connect(dsn) as connection:
        store.require_archives(connection)
        store.name_program(connection)
    for consumer in {tree.schema for tree in trees}.intersection(DESTINATIONS.values()):
        with connect(dsn) as connection:  # every time, because upgrading Seapost recreates its views
            store.grant_receipt_reads(connection, f"oceanway_{consumer}_reader")
    activated, is_newer = False, any(report.plan.is_newer for report in reports)
    if application is not None:
        register_projections(dsn, application, projections)
        # A retired version cannot be activated again, so a rollback keeps the newer routes if they cover its events.
        if not (is_newer and {one.event_type for one in application.events} <= active_event_types(dsn)):
            activated = activate_release(dsn, application, version=version)
    return Installed(
        database=str(conninfo.conninfo_to_dict(dsn).get("dbname", "")),
        schemas=("seapost", *(tree.schema for tree in trees)),
        migrated=any(report.changed for report in reports),
        activated=activated,
        has_obsolete=any(report.plan.post_pending for report in reports),
        allows_rollback=all(report.plan.allows_rollback for report in reports),
        is_newer=is_newer,
        hold=reports[0].hold,
    )


def drop_obsolete(dsn: str, trees: Sequence[SqlTree]) -> None:
    """Remove from an installed database what only earlier releases use, Seapost's objects last."""
    for tree in (*reversed(trees), None):
        migrate(dsn, tree=tree, post=True)


def is_unused(dsn: str) -> bool:
    """Whether no client is connected to the database. Waits briefly for the sessions that have just been closed."""
    with connect(dsn, autocommit=True) as connection:
        deadline = time.monotonic() + CLOSING_SECONDS
        while store.has_other_sessions(connection):
            if time.monotonic() > deadline:
                return False
            time.sleep(0.05)
    return True


def ensure_databases(server_dsn: str, names: Sequence[str]) -> list[str]:
    """Create the missing databases on the server of `server_dsn`, a superuser's, and return the DSN of each.

    The first new database gets Seapost's schema and is the template of the others, which is much faster.
    """
    with connect(check_dsn(server_dsn), autocommit=True) as connection:
        new = [name for name in names if not store.database_exists(connection, name)]
        if new:
            store.create_database(connection, new[0])
            migrate(named_dsn(server_dsn, new[0]), guards=GuardLevel.STRICT, roles="separate")
        for name in new[1:]:
            store.create_database(connection, name, like=new[0])
    return [named_dsn(server_dsn, name) for name in names]


def named_dsn(dsn: str, name: str) -> str:
    """The connection string of another database on the same server."""
    parameters = conninfo.conninfo_to_dict(check_dsn(dsn))
    parameters["dbname"] = name
    return conninfo.make_conninfo("", **parameters)
