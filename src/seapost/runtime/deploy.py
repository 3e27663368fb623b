"""Deployment steps: migrate the schema and apply routes."""

from __future__ import annotations

import asyncio
from concurrent.futures import ThreadPoolExecutor

from seapost.database import installer
from seapost.database.installer import GuardLevel, MigrationReport
from seapost.outbox import routes
from seapost.outbox.application import Application
from seapost.outbox.routes import RoutePlan
from seapost.runtime.databases import acting, direct_dsn_of
from seapost.runtime.identity import actor_name
from seapost.runtime.settings import Settings, resolve_settings
from seapost.telemetry.metrics import release


def migrate(
    dsn: str | None = None,
    *,
    settings: Settings | None = None,
    consumer: bool = False,
    dry_run: bool = False,
    post: bool = False,
    guards: GuardLevel | str | None = None,
) -> MigrationReport:
    """Create or upgrade Seapost's schema. Idempotent, and safe to call from several processes at once.

    Args:
        dsn, settings: the database, as for `Worker`.
        consumer: migrate the `consumer` database instead of the outbox database.
        dry_run: report the SQL without running it.
        post: also drop objects that only the previous release needs.
        guards: `lean` or `strict`. By default the database keeps its level.
    """
    section = "consumer" if consumer else "database"
    settings = resolve_settings(dsn, settings, section)
    address = direct_dsn_of(settings.consumer if consumer else settings.database, section)
    return installer.migrate(address, dry_run=dry_run, post=post, guards=guards)


async def apply_routes_async(
    application: Application, dsn: str | None = None, *, settings: Settings | None = None, actor: str | None = None
) -> RoutePlan:
    """Like `apply_routes`, for async code."""
    settings = resolve_settings(dsn, settings)
    entry = {"source_release": f"{application.name}, seapost {release()}", "actor": actor_name(actor)}
    async with acting(settings.database) as connection:
        plan = await routes.plan(connection, application)
        if not settings.is_one_database:
            async with acting(settings.consumer, "consumer") as consumer:
                await routes.register(consumer, plan.definition, **entry)
        if plan.changes:
            await routes.apply(connection, plan.definition, **entry, fair_lanes=application.fair_lanes)
    return plan


def apply_routes(
    application: Application, dsn: str | None = None, *, settings: Settings | None = None, actor: str | None = None
) -> RoutePlan:
    """Activate an application's routes, registering them first in the `consumer` database if there is one. Idempotent.

    Args:
        dsn, settings: the databases, as for `Worker`.
        actor: the name recorded in the audit log; by default the operating system user.

    Returns:
        What changed, including the routes that were `added` and `removed`.
    """
    with ThreadPoolExecutor(1) as thread:  # the caller's thread may be running an event loop
        return thread.submit(asyncio.run, apply_routes_async(application, dsn, settings=settings, actor=actor)).result()
