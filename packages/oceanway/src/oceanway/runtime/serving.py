"""The process of one service: its event receiver and its reads, on one port."""

from __future__ import annotations

import asyncio
import gc
import socket
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from starlette.responses import Response

from oceanway.installation.keys import load_signer, load_verifier
from oceanway.installation.layout import Kind, Process, process_of
from oceanway.installation.release import projected_versions
from oceanway.pipeline.reads.endpoint import ReadsEndpoint
from oceanway.pipeline.reads.http import HttpReader
from oceanway.pipeline.reads.server import Serving
from oceanway.runtime import relay
from oceanway.runtime.composition import CONSUMERS, events_of, inboxes_of, register_reads
from oceanway.runtime.health import Health
from oceanway.runtime.starting import wait_for_release_async
from seapost.errors import InvalidSetting
from seapost.internal import (
    AsyncPool,
    Drain,
    Gauges,
    HttpServer,
    Receiving,
    Sampler,
    SyncPool,
    listen,
    metrics,
    needs_sync_pool,
    open_pool,
    open_sync_pool,
)
from seapost.runtime.signals import StopSignals, stop_signals

if TYPE_CHECKING:
    from starlette.types import ASGIApp, Receive, Scope, Send

    from oceanway.installation.settings import Settings
    from seapost import Inbox


class OwnerApplication:
    """Routes each request to the reads endpoint or to the event receiver, which also answers health checks."""

    def __init__(
        self,
        reads: ReadsEndpoint,
        receiver: ASGIApp,
        scrape: Callable[[], Awaitable[bytes]] | None = None,
        receivings: Sequence[Receiving] = (),
    ) -> None:
        self.receivings = receivings
        self._scrape = scrape
        self._reads = reads
        self._receiver = receiver

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """One request, as ASGI has it."""
        if self._scrape is not None and scope["type"] == "http" and scope["path"] == "/metrics":
            await Response(await self._scrape(), headers={"content-type": metrics.CONTENT_TYPE})(scope, receive, send)
            return
        is_read = scope["type"] == "http" and self._reads.serves(scope["path"])
        await (self._reads if is_read else self._receiver)(scope, receive, send)


async def run(settings: Settings, owner: str, *, wait_seconds: float) -> dict[str, object]:
    """Serve until SIGTERM or SIGINT, and return the report."""
    process = process_of(Kind.SERVE, owner)
    report: dict[str, object] = {"workload": process.workload, "address": settings.address(owner), "stopped": True}
    with stop_signals() as orders:
        try:
            report["drained"] = await _serve(settings, process, wait_seconds, orders)
        except asyncio.CancelledError:
            if not orders.count:
                raise
            report["drained"] = not orders.gave_up
    return report


async def _serve(settings: Settings, process: Process, wait_seconds: float, orders: StopSignals) -> bool:
    dsn = settings.process_dsn(process)
    load_signer(settings.trust.source, process.workload, issuer=settings.trust.issuer)  # fail before waiting
    await wait_for_release_async(dsn, process, events_of(process.database), wait_seconds=wait_seconds)
    async with application(settings, process.subject) as served:
        drain = Drain(served.receivings)
        with _listening(settings.address(process.subject)) as listening:
            server = HttpServer(served, drain_seconds=settings.serve.drain_seconds)

            def stop() -> None:
                server.stop()
                drain.start()

            orders.passed_to(stop)
            gc.freeze()  # full collections would otherwise pause the process to scan the loaded code
            await server.serve(sockets=[listening])
    return drain.is_complete


@asynccontextmanager
async def application(
    settings: Settings, owner: str, *, size_min: int = 1, before_scrape: Callable[[], Awaitable[None]] | None = None
) -> AsyncGenerator[OwnerApplication]:
    """The owner's ASGI application, with its pools, its reader and its consumers open.

    Args:
        size_min: the connections that each pool keeps while it is unused.
    """
    trust, size, process = settings.trust, settings.serve.pool_size, process_of(Kind.SERVE, owner)
    dsn, signer = settings.process_dsn(process), load_signer(trust.source, process.workload, issuer=trust.issuer)
    metrics.worker(process.workload, region=settings.monitor.region)
    async with AsyncExitStack() as stack:
        reader = stack.enter_context(HttpReader(settings.owners, signer=signer))
        pool: SyncPool = stack.enter_context(
            open_sync_pool(
                dsn,
                part=f"reads-{process.subject}",
                size_min=size_min,
                size_max=size,
                role=f"oceanway_{process.subject}_reader",
                pin_search_path=True,
            )
        )
        serving = Serving(process.subject, verifier=load_verifier(trust.source, issuer=trust.issuer))
        register_reads(serving, pool)
        relayed, health = relay.Relay(), Health(pool)
        serving.register(relay.operation(process.database), relayed.keep)
        endpoint = ReadsEndpoint(serving, threads=settings.serve.read_threads)
        stack.push_async_callback(asyncio.to_thread, endpoint.close)
        versions = (
            await asyncio.to_thread(projected_versions, dsn, process.subject) if process.subject in CONSUMERS else []
        )
        receivings = await _receivings(stack, dsn, inboxes_of(process.subject, reader, versions), size_min, size)

        async def check(_: Gauges) -> None:
            if not await health.is_ready():
                raise ConnectionError("The database does not answer.")

        async def scrape() -> bytes:
            if before_scrape is not None:
                await before_scrape()
            return await asyncio.to_thread(relayed.exposition)

        sampler = Sampler({"reads": check}, every_seconds=settings.monitor.interval_seconds, part=process.workload)
        await stack.enter_async_context(sampler)
        await asyncio.gather(*(receiving.sampler.start() for receiving in receivings))
        yield OwnerApplication(endpoint, _receiver(settings, receivings) if receivings else health, scrape, receivings)


async def _receivings(
    stack: AsyncExitStack, dsn: str, inboxes: list[Inbox], size_min: int, size: int
) -> list[Receiving]:
    """The inboxes with the pools of their destination, which the versions of a projection share."""
    pools: dict[str, tuple[AsyncPool, SyncPool | None]] = {}
    receivings: list[Receiving] = []
    for inbox in inboxes:
        if inbox.destination not in pools:
            part = f"inbox-{inbox.destination}"[:40]
            pool = await stack.enter_async_context(
                open_pool(dsn, part=part, size_min=size_min, size_max=size, program="oceanway")
            )
            threads = None
            if needs_sync_pool(inbox):
                threads = stack.enter_context(
                    open_sync_pool(dsn, part="inbox-threads", size_min=size_min, size_max=size)
                )
            pools[inbox.destination] = pool, threads
        # A version of the read model has one lock, so concurrent transactions would only conflict and be repeated.
        receiving = Receiving(inbox, *pools[inbox.destination], concurrency=1 if inbox.projection else None)
        receivings.append(await stack.enter_async_context(receiving))
    return receivings


def _receiver(settings: Settings, receivings: list[Receiving]) -> ASGIApp:
    from seapost.internal import create_app  # noqa: PLC0415 - this import takes half of the startup time

    dispatchers = load_verifier(settings.trust.source, issuer=settings.trust.issuer, kinds=frozenset({Kind.DISPATCH}))
    return create_app(receivings, verifier=dispatchers)


def _listening(address: str) -> socket.socket:
    parts = urlsplit(address)
    host, port = parts.hostname, parts.port
    if parts.scheme != "http" or host is None or port is None:
        raise InvalidSetting(f"addresses: {address} must have the form http://host:port.")
    return listen(host, port, setting="addresses")
