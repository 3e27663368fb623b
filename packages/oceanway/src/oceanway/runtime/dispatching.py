"""The process that delivers the events of one database's outbox to their consumers."""

from __future__ import annotations

import asyncio
import gc
import math
from codecs import BOM_UTF8
from collections.abc import AsyncGenerator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from oceanway.contracts.alerts import WEBHOOK
from oceanway.installation.keys import load_signer
from oceanway.installation.layout import DESTINATIONS, Database, Kind, Process, process_of
from oceanway.runtime.composition import events_of, receipts
from oceanway.runtime.monitoring import exported
from oceanway.runtime.starting import wait_for_release_async
from seapost.dispatcher import DestinationSettings, DispatcherSettings
from seapost.errors import AddressRefused, InvalidSetting
from seapost.internal import AddressPolicy, Dispatcher, OpenDestination, WebhookTransport, assemble_dispatcher, metrics
from seapost.runtime.signals import stop_signals
from seapost.transport import HttpTransport, TokenSigner

if TYPE_CHECKING:
    from oceanway.installation.settings import Settings, WebhookSettings


async def run(settings: Settings, database: Database, *, metrics_port: int | None = None) -> dict[str, object]:
    """Dispatch until SIGTERM or SIGINT, and return the report."""
    process = process_of(Kind.DISPATCH, database.value)
    names = settings.dispatched(database)
    report: dict[str, object] = {"workload": process.workload, "destinations": list(names), "drained": True}
    with stop_signals() as orders:
        try:
            report["drained"] = await _dispatch(settings, process, metrics_port, orders.passed_to)
        except asyncio.CancelledError:
            if not orders.count:
                raise
            report["drained"] = not orders.gave_up
    return report


async def _dispatch(
    settings: Settings, process: Process, port: int | None, passed_to: Callable[[Callable[[], None]], None]
) -> bool:
    load_signer(settings.trust.source, process.workload, issuer=settings.trust.issuer)  # fail before waiting
    await wait_for_release_async(settings.process_dsn(process), process, (), wait_seconds=math.inf)
    async with dispatcher(settings, process.database) as (running, obstacles):
        with exported(settings, process, port, running.progress, obstacles):
            gc.freeze()  # full collections would otherwise pause the process to scan the loaded code
            passed_to(running.stop)
            await running.run()
    return running.is_drained


@asynccontextmanager
async def dispatcher(
    settings: Settings, database: Database
) -> AsyncGenerator[tuple[Dispatcher, Callable[[], list[str]]]]:
    """Open a database's dispatcher and its readiness check. Installs no signal handler and opens no port."""
    process = process_of(Kind.DISPATCH, database.value)
    signer = load_signer(settings.trust.source, process.workload, issuer=settings.trust.issuer)
    metrics.worker(process.workload, region=settings.monitor.region)
    names = settings.dispatched(database)
    async with AsyncExitStack() as stack:
        destinations: list[OpenDestination] = []
        for name in names:
            opener = partial(_transport, settings, signer, name)
            destinations.append(OpenDestination.replaceable(_destination_settings(settings, name), opener))
            stack.push_async_callback(destinations[-1].transport.aclose)
        yield await stack.enter_async_context(
            assemble_dispatcher(
                settings.process_dsn(process),
                destinations,
                receipts=receipts(),
                settings=_dispatcher_settings(settings),
                sample_seconds=settings.monitor.interval_seconds,
                event_types={event.event_type for event in events_of(database, has_webhook=WEBHOOK in names)},
                program="oceanway",
                part=f"dispatch-{process.subject}",
            )
        )


def _dispatcher_settings(settings: Settings) -> DispatcherSettings:
    """New events notify the dispatcher, so it polls only as often as its retry delays and leases call for."""
    poll_seconds = min(max(8 * settings.dispatch.backoff_base_seconds, 0.5), 4.0)
    return DispatcherSettings(
        poll_seconds=(0.005, 0.05, *(poll_seconds / part for part in (8, 8, 8, 4, 2, 1))),
        recover_every_seconds=min(max(settings.dispatch.lease_seconds / 6, 1.0), 5.0),
    )


def _destination_settings(settings: Settings, name: str) -> DestinationSettings:
    dispatch = settings.dispatch
    return DestinationSettings(
        name=name,
        batch_size=dispatch.batch_size,
        lanes=dispatch.lanes,
        linger_seconds=dispatch.linger_seconds,
        lease_seconds=dispatch.lease_seconds,
        timeout_seconds=dispatch.timeout_seconds,
        backoff_base_seconds=dispatch.backoff_base_seconds,
        backoff_max_seconds=dispatch.backoff_max_seconds,
        breaker_open_seconds=dispatch.breaker_open_seconds,
    )


def _transport(settings: Settings, signer: TokenSigner, destination: str) -> HttpTransport | WebhookTransport:
    """The transport to a destination's service. Its configured address may be a private one."""
    if destination == WEBHOOK:
        return _webhook_transport(settings.webhook)
    url = settings.address(DESTINATIONS[destination])
    return HttpTransport(url, signer=signer, policy=AddressPolicy.allowing(urlsplit(url).hostname or ""))


def _webhook_transport(webhook: WebhookSettings) -> WebhookTransport:
    url = webhook.url.get_secret_value() if webhook.url else ""
    secrets = [one.get_secret_value() for one in webhook.secrets]
    try:
        secrets += [path.read_bytes().removeprefix(BOM_UTF8).decode("latin-1") for path in webhook.secret_files]
        return WebhookTransport(url, secrets=secrets, policy=AddressPolicy.allowing(urlsplit(url).hostname or ""))
    except OSError as error:
        raise InvalidSetting(f"webhook.secret_files: {error.filename} cannot be read: {error.strerror}") from None
    except (InvalidSetting, AddressRefused, ValueError) as error:
        if str(error).startswith("webhook_secrets"):
            raise InvalidSetting(str(error).replace("_", ".", 1)) from None
        raise InvalidSetting("webhook.url: must be an http or https URL with a host and no credentials.") from None
