"""Deployment steps: migrate the schema and apply routes."""

from __future__ import annotations

import asyncio
from concurrent.futures import ThreadPoolExecutor

from seapost.outbox import routes
from seapost.outbox.application import Application
from seapost.outbox.routes import RoutePlan
from seapost.runtime.databases import acting
from seapost.runtime.identity import actor_name
from seapost.runtime.migration import migrate
from seapost.runtime.settings import Settings, resolve_settings
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.telemetry.metrics import release

__all__ = ["apply_routes", "apply_routes_async", "migrate"]

_log = get_logger(__name__)


async def apply_routes_async(
    application: Application, dsn: str | None = None, *, settings: Settings | None = None, actor: str | None = None
) -> RoutePlan:
    """Like `apply_routes`, for async code."""
    settings = resolve_settings(dsn, settings)
    source, actor = f"{application.name}, seapost {release()}", actor_name(actor)

    async def register(plan: RoutePlan) -> None:
        async with acting(settings.consumer, "consumer") as consumer:
            await routes.register_at_consumer(consumer, plan.definition, source_release=source, actor=actor)

    async with acting(settings.database) as connection:
        expected = None if settings.is_one_database else await routes.plan(connection, application)
        if expected is not None:
            await register(expected)
        plan = await routes.deploy(connection, application, source_release=source, actor=actor)
    if expected is not None and plan.definition != expected.definition:  # another application was applied in between
        await register(plan)
    for route in plan.removed:
        _log.warning(LogEvent.ROUTE_REMOVED, event_type=route.event_type, destination=route.destination)
    for change in plan.breaking:
        _log.warning(LogEvent.BREAKING_CHANGE, event_type=change.event_type, pointer=change.pointer)
    for warning in plan.warnings:
        _log.warning(LogEvent.ROUTES_MAY_STALL, reason=warning)
    return plan


def apply_routes(
    application: Application, dsn: str | None = None, *, settings: Settings | None = None, actor: str | None = None
) -> RoutePlan:
    """Activate an application's routes, registering them first in the `consumer` database if there is one. Idempotent.

    Args:
        dsn, settings: the databases, as for `Worker`.
        actor: the name recorded in the audit log; by default the operating system user.

    Returns:
        What changed, including the routes that were `added` and `removed`. Its `warnings` are also logged.

    Raises:
        ContractError: a rename would restart revisions, or overtake or strand a backlog. The routes stay as they were.
    """
    with ThreadPoolExecutor(1) as thread:  # the caller's thread may be running an event loop
        return thread.submit(asyncio.run, apply_routes_async(application, dsn, settings=settings, actor=actor)).result()
