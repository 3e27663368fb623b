"""Opens the publishers and subscriptions of the settings. Each has two outbox connections at most."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AsyncExitStack
from typing import TYPE_CHECKING

from seapost.database.pool import open_pool
from seapost.dispatcher.session import Pool
from seapost.model.errors import InvalidSetting
from seapost.runtime.databases import dsn_of
from seapost.runtime.settings import AddressSettings, Settings

if TYPE_CHECKING:
    from seapost.streams.publisher import Publisher


async def publisher_opener(
    stack: AsyncExitStack, settings: Settings, name: str, address: AddressSettings
) -> Callable[[], Publisher]:
    """A function that builds the transport of a stream destination. The caller closes that before `stack`."""
    from seapost.runtime.keys import signing_key  # noqa: PLC0415 - a worker without streams needs no cryptography
    from seapost.runtime.workers.transports import open_broker  # noqa: PLC0415
    from seapost.streams.publisher import Publisher, PublisherOptions  # noqa: PLC0415

    stream, section = address.stream or name, f"destinations.{name}"
    for field in sorted(address.model_fields_set):
        if field.startswith(("webhook_", "proxy", "nats_mode")):
            raise InvalidSetting(f"{section}.{field}: must not be set together with stream.")
    key = signing_key(settings.workload)
    pool = await _pool(stack, settings, settings.database.role, size=2)

    def open_publisher() -> Publisher:
        broker = open_broker(stream, address.url or "", address, ca_file=address.ca_file, section=section)
        options = PublisherOptions(name, stream, address.stream_producer, address.stream_heartbeat_seconds)
        return Publisher(pool, broker, key, options)

    return open_publisher


async def start_intake(stack: AsyncExitStack, settings: Settings, serves: tuple[str, ...] = ()) -> None:
    """Run every subscription until `stack` is closed, in a process that serves these destinations."""
    for stream, given in settings.subscriptions.items():
        from seapost.runtime.keys import trusted_keys  # noqa: PLC0415 - as in publisher_opener
        from seapost.runtime.workers.transports import open_broker  # noqa: PLC0415
        from seapost.streams.intake import Intake, IntakeOptions  # noqa: PLC0415

        section = f"subscriptions.{stream}"
        keys = trusted_keys(f"{section}.public_key", given.public_key_files, given.public_keys)
        options = IntakeOptions(
            stream=stream,
            subscriber=given.subscriber,
            start=given.start,
            event_types=given.event_types,
            destinations=given.destinations,
            producers=given.producers,
            batch_size=given.batch_size,
            backlog_max=given.backlog_max,
            gap_seconds=given.gap_seconds,
            serves=serves,
        )
        pool = await _pool(stack, settings, given.role or settings.database.role, size=1)
        broker = open_broker(stream, given.url, given, ca_file=given.ca_file, section=section)
        await stack.enter_async_context(Intake(pool, broker, keys, options).running())


async def _pool(stack: AsyncExitStack, settings: Settings, role: str | None, *, size: int) -> Pool:
    database = settings.database
    return await stack.enter_async_context(
        open_pool(
            dsn_of(database),
            part="stream",
            size_max=size,
            role_timeouts=database.timeouts,
            role=role,
            behind_pooler=database.behind_pooler,
            pin_search_path=True,
        )
    )
