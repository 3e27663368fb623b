"""Opens and closes the pools, inboxes and transports of `dispatch` and `serve`.

Each inbox has its own connections, so a hung inbox cannot exhaust another's (F23). `budget` counts them.
"""

from __future__ import annotations

import asyncio
import codecs
import math
import random
import ssl
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final, TypedDict

import psycopg
from pydantic import SecretStr

from seapost.database.outages import outage_of
from seapost.database.pool import RoleTimeouts, open_pool, open_sync_pool
from seapost.dispatcher.destination import OpenDestination
from seapost.dispatcher.settings import DestinationSettings
from seapost.inbox.handlers.selecting import functions_of, timeout_of
from seapost.inbox.inbox import Inbox
from seapost.inbox.receiving.database_check import DatabaseCheck
from seapost.inbox.receiving.receive import Receiving, needs_sync_pool, share_pool
from seapost.inbox.receiving.versions import answer_read, by_consumer
from seapost.model.commands import in_django
from seapost.model.errors import AddressRefused, InvalidSetting, SchemaMissing
from seapost.model.task_names import DESTINATION_PREFIXES
from seapost.outbox.application import Application
from seapost.runtime.cli.output import write_stderr
from seapost.runtime.databases import connected, dsn_of
from seapost.runtime.settings import AddressSettings, DatabaseSettings, DestinationEntry, Settings
from seapost.runtime.settings.layers import variable_part
from seapost.runtime.workers.budget import Budget, has_async_handlers, inbox_pool_size
from seapost.runtime.workers.endpoints import check_lookup_settings, endpoints_of, lookups_of
from seapost.runtime.workers.streaming import publisher_opener
from seapost.runtime.workers.task_queues import with_declared
from seapost.tasks.calls import name_of
from seapost.tasks.inbox import TaskQueue
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.telemetry.relay import RELAY
from seapost.transport.lookup import local_lookup
from seapost.transport.protocol import Transport

if TYPE_CHECKING:
    from seapost.transport.http import HttpTransport
    from seapost.transport.token import TokenSigner
    from seapost.transport.webhook import WebhookTransport

CONNECTED_INBOXES_MAX: Final = 4
BACKOFF_BASE_SECONDS: Final = 0.1
BACKOFF_MAX_SECONDS: Final = 5.0


async def wait_for_database(
    database: DatabaseSettings, section: str, *, wait_seconds: float, roles: Sequence[str] = ()
) -> str:
    """Return the connection string once the database is reachable and has this release's schema.

    Retries use backoff with jitter, so that processes that start together do not reconnect together (F79).

    Raises:
        psycopg.OperationalError, SchemaMissing: the last error, after `wait_seconds`.
        SchemaNewer, MigrationChanged: the schema does not match this release.
        psycopg.errors.InsufficientPrivilege: the login lacks one of `roles`.
    """
    dsn = dsn_of(database, section)
    deadline = asyncio.get_running_loop().time() + wait_seconds
    delay, reported = BACKOFF_BASE_SECONDS, set[type]()
    while True:
        try:
            async with connected(
                dsn,
                part="start",
                timeouts=database.timeouts,
                role=database.role,
                behind_pooler=database.behind_pooler,
                roles=roles,
            ):
                return dsn
        except (psycopg.OperationalError, SchemaMissing, psycopg.errors.InsufficientPrivilege) as error:
            if isinstance(error, psycopg.OperationalError):
                outage_of(dsn).begin()
            left = deadline - asyncio.get_running_loop().time()
            is_denied = isinstance(error, psycopg.errors.InsufficientPrivilege)
            if left <= 0 or (is_denied and SchemaMissing not in reported):  # `migrate --grant` grants last
                raise
            if type(error) not in reported:
                reported.add(type(error))
                write_stderr(f"seapost: waiting for [{section}]: {' '.join(str(error).split())}")
            await asyncio.sleep(min(left, random.uniform(0, delay)))
            delay = min(BACKOFF_MAX_SECONDS, delay * 2)


@asynccontextmanager
async def opened_inboxes(
    inboxes: Sequence[Inbox], database: DatabaseSettings, dsn: str, budget: Budget | None = None
) -> AsyncGenerator[list[Receiving]]:
    """Open the inboxes, each with its own connection pools. Many inboxes keep no connection while they are idle."""
    size, share = inbox_pool_size(inboxes, database), budget and budget.share
    concurrency = size if database.pool_size else None  # only an explicit size limits an adapter
    if share:
        size, concurrency = min(size, share), min(concurrency or share, share)
    if budget is not None and budget.is_limited:
        _limit_permits(inboxes, budget)
    session = _Session(role_timeouts=database.timeouts, role=database.role, behind_pooler=database.behind_pooler)
    async with AsyncExitStack() as stack:
        stack.callback(RELAY.flush)
        kept = int(len(inboxes) <= CONNECTED_INBOXES_MAX)
        shared = await stack.enter_async_context(
            open_pool(
                dsn,
                part="inbox-checks",
                size_min=1 if share else 1 - kept,
                size_max=math.ceil((share or 1) / 2),
                **session,
            )
        )
        check = None if kept else DatabaseCheck(shared)
        receivings: list[Receiving] = []
        for inbox in inboxes:
            handling = session.copy()
            timeouts = [timeout_of(inbox, one) for one in functions_of(inbox) if one.effect is None]
            if inbox.transactions is None and timeouts:
                handling["role_timeouts"] = database.handler_timeouts(max(timeouts))
            pool = shared
            if not share or has_async_handlers(inbox):
                pool = await stack.enter_async_context(
                    open_pool(dsn, part="inbox", size_min=kept, size_max=size, **handling)
                )
            threads = None
            if needs_sync_pool(inbox):
                threads = stack.enter_context(
                    open_sync_pool(dsn, part="inbox-threads", size_min=kept, size_max=size, **handling)
                )
            most = None if inbox.transactions is None else concurrency
            receiving = Receiving(inbox, pool, threads, concurrency=most, check=check, owner_pool=shared)
            receivings.append(receiving)
            if not database.pool_size:
                share_pool(receiving)
        stack.push_async_callback(_close_together, receivings)
        if any(inbox.projection for inbox in inboxes):
            from seapost.projections.following import following  # noqa: PLC0415 - other workers load no projections

            follower_pool = partial(open_sync_pool, dsn, part="follow", size_max=1, **session)
            await stack.enter_async_context(following(inboxes, follower_pool))
        if budget is not None:
            await budget.warn(receivings[0].check.pool)
        yield receivings


def _limit_permits(inboxes: Sequence[Inbox], budget: Budget) -> None:
    for inbox in inboxes:
        permits = None if inbox.transactions is None else inbox.transactions.effect_permits
        if isinstance(inbox, TaskQueue):
            permits, inbox.spawning.keeps_connections = inbox.spawning.permits, False
        if permits and budget.share:
            permits.ceiling = budget.cut(permits.size)


async def _close_together(receivings: Sequence[Receiving]) -> None:
    """Each busy inbox takes a second to close, and little of the grace period is left."""
    for error in await asyncio.gather(*(one.aclose() for one in receivings), return_exceptions=True):
        if error is not None:
            raise error


def warn_of_remote_limits(inboxes: Sequence[Inbox]) -> None:
    """Attempts are counted by the dispatcher, which does not see the code of an inbox in another process."""
    for inbox in inboxes:
        if inbox.max_attempts is not None:
            advice = f"Set destinations.{inbox.destination}.max_attempts in the dispatcher's settings instead."
            get_logger("seapost.inbox").warning(LogEvent.LIMIT_IGNORED, consumer=inbox.name, advice=advice)


class _Session(TypedDict):
    role_timeouts: RoleTimeouts
    role: str | None
    behind_pooler: bool


def chosen_destinations(
    settings: Settings, names: Sequence[str], inboxes: Sequence[Inbox], applications: Sequence[Application] = ()
) -> dict[str, DestinationEntry]:
    """The named destinations, or by default all those of the settings, inboxes and endpoint lookups.

    Raises:
        InvalidSetting: there is no destination, or one has neither a URL nor an inbox.
    """
    local = {inbox.destination for inbox in inboxes}
    looked_up = lookups_of(applications)
    entries = _with_exact_names(settings.destinations, {*local, *looked_up})
    wanted = list(dict.fromkeys(names)) or sorted({*entries, *local, *looked_up})
    if not wanted:
        how = (
            "name SeapostBackend in TASKS, or declare an Inbox in an app's inbox.py"
            if in_django()
            else "pass their Inbox: Worker(application, inbox) in Python, or --app on the command line"
        )
        raise InvalidSetting(
            f"destinations: at least one is required. For handlers in this process, {how}. For "
            "another service, set SEAPOST_DESTINATIONS_<NAME>_URL, or a url under [destinations.NAME] in seapost.toml."
        )
    found: dict[str, DestinationEntry] = {}
    for name in wanted:
        entry = entries.get(name) or DestinationEntry(DestinationSettings(name=name), AddressSettings())
        if name in looked_up:
            check_lookup_settings(name, entry.address, has_inbox=name in local)
        elif name not in local and entry.address.url is None:
            _refuse_queue_name(name, applications)
            raise InvalidSetting(
                f"destinations.{name}.url: must be set, unless this worker has the inbox for {name}, or the "
                "application with its EndpointLookup."
            )
        if name in local and entry.address.is_webhook:
            raise InvalidSetting(f"destinations.{name}: must not have both an inbox and webhook settings.")
        if name in local and entry.address.stream is not None:
            raise InvalidSetting(f"destinations.{name}: must not have both an inbox and a stream to publish to.")
        found[name] = replace(entry, worker=with_declared(entry.worker, inboxes))
    return found


def _refuse_queue_name(name: str, applications: Sequence[Application]) -> None:
    """A queue's destination has a prefix, which its declaration does not show."""
    routed = {route.destination for one in applications for route in one}
    for meant in (prefix + name_of(name) for prefix in DESTINATION_PREFIXES):
        if meant in routed and name not in routed:
            raise InvalidSetting(f"destinations: {name} is the name of a queue. Did you mean {meant}?")


def _with_exact_names(entries: Mapping[str, DestinationEntry], own: set[str]) -> dict[str, DestinationEntry]:
    """Settings that were loaded before the application have `queue_default` for a variable of `queue-default`."""
    found = dict(entries)
    for name in sorted(own - found.keys()):
        guessed = variable_part(name).lower()
        if guessed in found and guessed not in own and found[guessed].address.url is None:
            entry = found.pop(guessed)
            found[name] = replace(entry, worker=replace(entry.worker, name=name))
    return found


@asynccontextmanager
async def opened_destinations(
    settings: Settings,
    entries: Mapping[str, DestinationEntry],
    receivings: Sequence[Receiving],
    applications: Sequence[Application] = (),
) -> AsyncGenerator[list[OpenDestination]]:
    """The destinations with their transports: in-process where an inbox serves one, else by URL scheme."""
    consumers, looked_up = by_consumer(receivings), lookups_of(applications)
    local = {destination: versions for (destination, _), versions in consumers.items()}
    # In one database, receipts are restored together with their acknowledgements.
    lookup = None if settings.is_one_database else local_lookup(partial(answer_read, consumers))
    async with AsyncExitStack() as stack:
        destinations: list[OpenDestination] = []
        for name, entry in entries.items():
            if name in local:
                destination = OpenDestination(entry.worker, local[name].transport(), lookup)
            elif name in looked_up:
                tls = _ssl_context(name, entry.address.ca_file)
                destination = OpenDestination(
                    entry.worker, await endpoints_of(stack, settings, entry, looked_up[name], tls)
                )
            else:
                destination = OpenDestination.replaceable(entry.worker, await _opener(stack, settings, name, entry))
            stack.push_async_callback(destination.transport.aclose)
            destinations.append(destination)
        yield destinations


async def _opener(
    stack: AsyncExitStack, settings: Settings, name: str, entry: DestinationEntry
) -> Callable[[], Transport]:
    """A function that builds the transport of a remote destination."""
    from seapost.runtime.workers.transports import Endpoint, factories_of  # noqa: PLC0415 - loads the brokers

    if entry.address.stream is not None:
        return await publisher_opener(stack, settings, name, entry.address)
    if factories := factories_of(endpoint := Endpoint(name, entry.address, settings)):
        return partial(factories.transport, endpoint)
    return partial(_http_transport, name, entry, None if entry.address.is_webhook else _signer(settings))


def _http_transport(name: str, entry: DestinationEntry, signer: TokenSigner | None) -> HttpTransport | WebhookTransport:
    from seapost.transport.address import AddressPolicy  # noqa: PLC0415 - as in `_signer`
    from seapost.transport.http import HttpTransport  # noqa: PLC0415
    from seapost.transport.webhook import WebhookTransport  # noqa: PLC0415
    from seapost.transport.webhook_message import parse_headers  # noqa: PLC0415

    assert entry.address.url is not None  # noqa: S101 - `chosen_destinations` refused that
    address = entry.address
    policy, ssl_context = AddressPolicy.allowing(*address.allow_networks), _ssl_context(name, address.ca_file)
    try:
        if address.is_webhook:
            files = (read_file("webhook_secret_files", path).decode("latin-1") for path in address.webhook_secret_files)
            return WebhookTransport(
                entry.address.url,
                secrets=[*(secret.get_secret_value() for secret in address.webhook_secrets), *files],
                body_format=address.webhook_format,
                concurrency=address.webhook_concurrency,
                on_gone=address.webhook_gone,
                authorization=_revealed(address.webhook_authorization),
                headers=parse_headers(line.get_secret_value() for line in address.webhook_headers),
                policy=policy,
                proxy=_revealed(address.proxy),
                ssl_context=ssl_context,
            )
        return HttpTransport(
            entry.address.url,
            signer=signer,
            policy=policy,
            proxy=_revealed(address.proxy),
            ssl_context=ssl_context,
        )
    except AddressRefused as error:
        raise InvalidSetting(f"destinations.{name}.url: {error.message}") from None
    except InvalidSetting as error:
        raise InvalidSetting(f"destinations.{name}.{error.message}") from None


def _revealed(secret: SecretStr | None) -> str | None:
    return None if secret is None else secret.get_secret_value()


def _ssl_context(name: str, ca_file: Path | None) -> ssl.SSLContext | None:
    if ca_file is None:
        return None
    try:
        return ssl.create_default_context(cafile=str(ca_file))
    except OSError, ssl.SSLError:
        raise InvalidSetting(f"destinations.{name}.ca_file: must be a readable file of PEM certificates.") from None


def _signer(settings: Settings) -> TokenSigner:
    from seapost.runtime.keys import signing_key  # noqa: PLC0415 - a worker of local inboxes needs no cryptography
    from seapost.transport.token import TokenSigner  # noqa: PLC0415

    workload = settings.workload
    return TokenSigner(signing_key(workload), issuer=workload.issuer, workload=workload.name)


def read_file(setting: str, path: Path) -> bytes:
    """Read the file that a setting names."""
    try:
        return path.read_bytes().removeprefix(codecs.BOM_UTF8)
    except OSError as error:
        raise InvalidSetting(f"{setting}: {path} cannot be read: {error.strerror}") from None
