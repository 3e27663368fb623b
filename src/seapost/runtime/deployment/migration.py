"""Migrates the configured database. Separate from `routes`, so that `seapost migrate` starts quickly."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from seapost.database import installer
from seapost.database.installer import GuardLevel, MigrationReport, OnDirty
from seapost.database.installer.install import LOCK_TIMEOUT_SECONDS
from seapost.database.installer.logins import check_logins, grant_worker
from seapost.database.urls import Dsn
from seapost.model.errors import InvalidSetting
from seapost.runtime.databases import direct_dsn_of, dsn_of
from seapost.runtime.settings import Settings, resolve_settings
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

_log = get_logger("seapost.runtime.migration")

if TYPE_CHECKING:
    from seapost.outbox.application import Application
    from seapost.tasks.queue import Queue


def migrate(
    dsn: Dsn | None = None,
    *,
    settings: Settings | None = None,
    consumer: bool = False,
    dry_run: bool = False,
    post: bool = False,
    guards: GuardLevel | str | None = None,
    roles: str | None = None,
    on_dirty: OnDirty | str = OnDirty.REFUSE,
    lock_timeout_seconds: float = LOCK_TIMEOUT_SECONDS,
    applications: Sequence[Application | Queue] = (),
    grant: Sequence[str] = (),
) -> MigrationReport:
    """Create or upgrade Seapost's schema. Idempotent, and safe to call from several processes at once.

    Args:
        dsn, settings: the database, as for `Worker`. `dsn` overrides a configured `direct_dsn`.
        consumer: migrate the `consumer` database instead of the outbox database.
        dry_run: report the SQL without running it.
        post: also drop objects that only earlier releases need. Those can then no longer start.
        guards: `lean` or `strict`. By default the database keeps its level.
        roles: `separate` or `single`. By default a new schema gets separate roles if the login can create them.
        on_dirty: how to treat a partially applied migration, as for `seapost migrate --on-dirty`.
        lock_timeout_seconds: how long to wait for each lock.
        applications: then activate their routes in this database, leaving other event types alone.
        grant: logins that get the roles of a producer, a dispatcher, a consumer and an auditor.
    """
    if isinstance(grant, str):
        raise InvalidSetting("grant: must be a list of logins, not a string.")
    section = "consumer" if consumer else "database"
    settings = resolve_settings(dsn, settings, section)
    database = settings.consumer if consumer else settings.database
    address = direct_dsn_of(database, section) if dsn is None else dsn_of(database, section)
    if grant:
        check_logins(address, grant)
    report = installer.migrate(
        address,
        dry_run=dry_run,
        post=post,
        guards=guards,
        roles=roles,
        on_dirty=on_dirty,
        lock_timeout_seconds=lock_timeout_seconds,
    )
    if report.changed:
        numbers = {"number_before": report.number_before, "number_after": report.number_after}
        _log.info(LogEvent.SCHEMA_MIGRATED, database=section, **numbers)
    if grant and not dry_run:
        grant_worker(address, grant, report.plan)
    if applications and not dry_run:
        from seapost.runtime.deployment.routes import apply_after_migration, log_activation  # noqa: PLC0415 - slow to import
        from seapost.tasks.queue import application_of  # noqa: PLC0415

        for application in map(application_of, applications):
            plan = apply_after_migration(application, address, lock_timeout_seconds)
            log_activation(plan)
            for note in plan.in_use.notes:
                _log.warning(LogEvent.ROUTES_DIFFER, reason=note)
    return report
