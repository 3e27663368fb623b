"""The deployment step that applies routes."""

import asyncio
import os
from collections.abc import Awaitable, Callable, Collection, Container, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

import psycopg

from seapost.database.urls import Dsn
from seapost.model.delivery_set import ProjectionTarget
from seapost.model.errors import SeapostError
from seapost.outbox import routes
from seapost.outbox.application import Application
from seapost.outbox.route_check import log_difference
from seapost.outbox.routes import RoutePlan
from seapost.outbox.unseen import Readers
from seapost.runtime.databases import Session, acting, looking
from seapost.runtime.lifecycle.identity import actor_name
from seapost.runtime.settings import Settings, load_settings, resolve_settings
from seapost.store import projection_changes, projection_routes
from seapost.store.route_differences import missed
from seapost.tasks.queue import Queue, application_of
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.telemetry.version import release

_log = get_logger("seapost.runtime.deploy")


def migrator_settings(dsn: str, lock_timeout_seconds: float) -> Settings:
    """Only the database being migrated, as the user who migrates it: configured roles and databases do not apply."""
    values = {"database": {"dsn": dsn, "lock_timeout_seconds": lock_timeout_seconds}}
    return load_settings(values, file=Path(os.devnull), environment={})


def readers_of(settings: Settings | None) -> Readers:
    """Looks up what readers see in the `consumer` database. Without settings, they are loaded if they are needed."""
    return _Consumer(settings)


@dataclass(frozen=True, slots=True)
class _Consumer:
    settings: Settings | None

    async def __call__(self, names: Collection[str]) -> Mapping[str, str]:
        return await self._read(lambda connection: projection_routes.current(connection, names)) or {}

    async def passed(self, target: ProjectionTarget, pairs: projection_changes.Pairs) -> set[str]:
        return await self._read(lambda connection: projection_changes.passed(connection, target, pairs)) or set()

    async def _read[ResultT](self, query: Callable[[Session], Awaitable[ResultT]]) -> ResultT | None:
        try:
            found = load_settings() if self.settings is None else self.settings
            if found.is_one_database:
                return None
            async with looking(found.consumer, "consumer") as connection:
                return await query(connection)
        except psycopg.Error, SeapostError:
            return None  # the plan's warnings say if it lacks the readers' version


async def apply_routes_async(
    application: Application | Queue,
    dsn: Dsn | None = None,
    *,
    settings: Settings | None = None,
    actor: str | None = None,
) -> RoutePlan:
    """Like `apply_routes`, for async code."""
    resolved = resolve_settings(dsn, settings)
    plan = await _apply(application_of(application), resolved, actor, readers_of(resolved), keep_in_use=False)
    log_activation(plan)
    return plan


def log_activation(plan: RoutePlan) -> None:
    """Call once the plan is committed. Django's and Alembic's migrations report it in their own output instead."""
    if (version := plan.definition.delivery_set_version) != plan.active_version:
        _log.info(LogEvent.ROUTES_ACTIVATED, version=version, previous_version=plan.active_version)


def apply_after_migration(application: Application, dsn: str, lock_timeout_seconds: float) -> RoutePlan:
    """Like `deploy_routes`, in only the database that was migrated."""
    return deploy_routes(application, migrator_settings(dsn, lock_timeout_seconds), readers_of(None))


def deploy_routes(
    application: Application,
    settings: Settings,
    readers: Readers | None = None,
    *,
    keep_in_use: bool = True,
    local: Container[str] = (),
) -> RoutePlan:
    """Like `apply_routes`, but leaves old event types alone. `local` names the project's own inboxes."""
    applying = _apply(application, settings, None, readers or readers_of(settings), local, keep_in_use=keep_in_use)
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(asyncio.run, applying).result()


async def _apply(
    application: Application,
    settings: Settings,
    actor: str | None,
    readers: Readers,
    local: Container[str] = (),
    *,
    keep_in_use: bool,
) -> RoutePlan:
    source, actor = f"{application.name}, seapost {release()}", actor_name(actor)

    async def register(plan: RoutePlan) -> None:
        async with acting(settings.consumer, "consumer") as consumer:
            await routes.register_at_consumer(consumer, plan.definition, source_release=source, actor=actor)

    async with acting(settings.database) as connection:
        expected = None
        if not settings.is_one_database:
            expected = await routes.plan(
                connection, application, readers=readers, keep_versions=True, keep_in_use=keep_in_use
            )
            await register(expected)
        plan = await routes.deploy(
            connection,
            application,
            source_release=source,
            actor=actor,
            keep_in_use=keep_in_use,
            readers=readers,
            keep_versions=True,
        )
        for difference in await missed(connection):
            log_difference(difference)
    if expected is not None and plan.definition != expected.definition:  # another application was applied in between
        await register(plan)
    for route in plan.removed:
        _warn(LogEvent.ROUTE_REMOVED, event_type=route.event_type, destination=route.destination)
    for change in plan.breaking:
        _warn(LogEvent.BREAKING_CHANGE, event_type=change.event_type, pointer=change.pointer)
    for warning in replace(plan, kept=tuple(one for one in plan.kept if one.destination not in local)).warnings:
        _warn(LogEvent.ROUTES_MAY_STALL, reason=warning)
    return plan


def _warn(event: LogEvent, **fields: object) -> None:
    """Most deployments log nothing, and the first logger is slow to import."""
    _log.warning(event, **fields)


def apply_routes(
    application: Application | Queue,
    dsn: Dsn | None = None,
    *,
    settings: Settings | None = None,
    actor: str | None = None,
) -> RoutePlan:
    """Activate an application's routes, registering them first in the `consumer` database if there is one. Idempotent.

    Routes to a projection stay with the version that its readers see; a cutover moves them.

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
