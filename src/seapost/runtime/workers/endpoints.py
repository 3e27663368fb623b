"""Assembles the transport of a webhook destination that has an `EndpointLookup`.

Its functions get up to `consumer.pool_size` connections (16 by default) to the outbox database, opened on demand.
"""

from __future__ import annotations

import ssl
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack
from functools import partial
from typing import TYPE_CHECKING, Any

from seapost.contracts.events import Event
from seapost.database.pool import open_pool, open_sync_pool
from seapost.inbox.drivers import CONCURRENCY, Transactions
from seapost.inbox.endpoints.lookup import EndpointLookup
from seapost.inbox.handlers.handler import is_async
from seapost.inbox.link import open_transaction, open_transaction_async
from seapost.inbox.transactions.transaction import Open
from seapost.model.errors import InvalidSetting
from seapost.outbox.application import Application
from seapost.runtime.databases import dsn_of
from seapost.runtime.settings import AddressSettings, DestinationEntry, Settings
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

if TYPE_CHECKING:
    from seapost.dispatcher.webhooks.endpoints import EndpointsTransport

Lookups = Mapping[type[Event], EndpointLookup]


def lookups_of(applications: Sequence[Application]) -> dict[str, Lookups]:
    """The applications' lookups, by destination."""
    found: dict[str, Lookups] = {}
    for application in applications:
        for (name, event), lookup in application.endpoint_lookups.items():
            found[name] = {**found.get(name, {}), event: lookup}
    return found


def check_lookup_settings(name: str, address: AddressSettings, *, has_inbox: bool) -> None:
    """Raise InvalidSetting if something else claims to say where this destination's events go."""
    if has_inbox:
        raise InvalidSetting(f"destinations.{name}: must not have both an inbox and an EndpointLookup.")
    webhook = (f"webhook_{name}" for name in ("secrets", "secret_files", "authorization", "headers"))
    for field in ("url", "stream", *webhook):
        if getattr(address, field):
            raise InvalidSetting(f"destinations.{name}.{field}: must not be set, because {name} has an EndpointLookup.")


async def endpoints_of(
    stack: AsyncExitStack, settings: Settings, entry: DestinationEntry, lookups: Lookups, tls: ssl.SSLContext | None
) -> EndpointsTransport:
    """The destination's transport. `stack` closes its pools and threads."""
    from seapost.dispatcher.webhooks import endpoints  # noqa: PLC0415 - other workers load no webhooks
    from seapost.inbox.endpoints.finder import Finder  # noqa: PLC0415
    from seapost.transport.address import AddressPolicy  # noqa: PLC0415
    from seapost.transport.connection import CheckedClient  # noqa: PLC0415

    name, address = entry.worker.name, entry.address
    if entry.worker.retire_after_seconds is None:
        advice = f"set destinations.{name}.retire_after_seconds, or the events of a dead endpoint are retried for ever"
        get_logger("seapost.dispatcher").warning(LogEvent.RETRIES_UNLIMITED, destination=name, advice=advice)
    size = settings.consumer.pool_size or CONCURRENCY
    pools: dict[bool, Open] = {}
    finders: dict[EndpointLookup, Finder] = {}
    for lookup in dict.fromkeys(lookups.values()):
        adapter, awaits = lookup.transactions, is_async(lookup.find)
        if adapter is None and awaits not in pools:
            pools[awaits] = await _pooled(stack, settings, awaits=awaits)
        if isinstance(adapter, Transactions):
            size = min(size, adapter.threads)
            stack.callback(adapter.close)
        finders[lookup] = Finder(name, lookup, pools[awaits] if adapter is None else adapter.open)
        stack.push_async_callback(finders[lookup].aclose)
    policy = AddressPolicy.allowing(*address.allow_networks)
    proxy = None if address.proxy is None else address.proxy.get_secret_value()
    try:
        client = CheckedClient(None, policy, idle_max=endpoints.IDLE_CONNECTIONS_MAX, ssl_context=tls, proxy=proxy)
    except InvalidSetting as error:
        raise InvalidSetting(f"destinations.{name}.{error.message}") from None
    by_type = {(one.event_type, one.event_schema_version): (one, finders[lookup]) for one, lookup in lookups.items()}
    options = endpoints.EndpointOptions(address.webhook_format, address.webhook_concurrency, address.webhook_gone, size)
    return endpoints.EndpointsTransport(entry.worker.resolved(), by_type, client, options)


async def _pooled(stack: AsyncExitStack, settings: Settings, *, awaits: bool) -> Open:
    """Transactions beside the outbox, where the application's tables are; as handlers, if those run there."""
    database = settings.consumer if settings.is_one_database else settings.database
    options: dict[str, Any] = {
        "part": "endpoints",
        "size_max": settings.consumer.pool_size or CONCURRENCY,
        "role_timeouts": database.timeouts,
        "role": database.role,
        "behind_pooler": database.behind_pooler,
    }
    if awaits:
        return partial(open_transaction_async, await stack.enter_async_context(open_pool(dsn_of(database), **options)))
    pool = stack.enter_context(open_sync_pool(dsn_of(database), **options))
    return partial(open_transaction, pool, inherit_isolation=True)
