"""Chooses a broker transport by the scheme of a destination's URL (BRK-08)."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable, Generator
from contextlib import aclosing, contextmanager
from dataclasses import dataclass, field
from importlib.metadata import entry_points
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

from seapost.model.errors import InvalidSetting
from seapost.model.extras import require_extras
from seapost.runtime.settings import AddressSettings, Settings
from seapost.transport.brokers.interface import Broker, BrokerUnavailable
from seapost.transport.brokers.schemes import broker_of, extra_of_broker
from seapost.transport.brokers.settings import BrokerSettings
from seapost.transport.lookup import ReceiptReader
from seapost.transport.nats.address import SCHEMES, Address
from seapost.transport.protocol import Listener, Receiver, Transport

if TYPE_CHECKING:
    from seapost.transport.token import TokenSigner, TokenVerifier

ENTRY_POINTS: Final = "seapost.transports"
CONSUMER_ISSUER: Final = "seapost-consumer"

_HTTP: Final = ("http", "https")


@dataclass(frozen=True, slots=True)
class Endpoint:
    """The input of a transport or listener factory: a destination, its address and the process's settings.

    Attributes:
        read_receipt: for a listener, answers a dispatcher's request to read a receipt.
    """

    destination: str
    address: AddressSettings
    settings: Settings = field(repr=False)
    read_receipt: ReceiptReader | None = field(default=None, repr=False)

    @property
    def url(self) -> str:
        """The destination's URL, which may contain credentials."""
        return self.address.url or ""

    def dispatcher_keys(self) -> tuple[TokenSigner, TokenVerifier]:
        """The dispatcher's signer, and its verifier for the messages of this destination's consumers."""
        require_extras(f"destinations.{self.destination}: signing", "remote")
        from seapost.runtime.keys import signing_key, trusted_keys  # noqa: PLC0415 - cryptography takes 8 MiB
        from seapost.transport.token import TokenSigner, TokenVerifier  # noqa: PLC0415

        workload, address = self.settings.workload, self.address
        key, setting = signing_key(workload), f"destinations.{self.destination}.consumer_key"
        trusted = trusted_keys(setting, address.consumer_key_files, address.consumer_keys)
        verifier = TokenVerifier(trusted or [key.public_key()], issuer=CONSUMER_ISSUER)
        return TokenSigner(key, issuer=workload.issuer, workload=workload.name), verifier

    def consumer_keys(self) -> tuple[TokenSigner, TokenVerifier]:
        """A consumer's signer, and its verifier for the messages of dispatchers."""
        require_extras(f"destinations.{self.destination}: signing", "remote")
        from seapost.runtime.keys import signing_key, trusted_keys  # noqa: PLC0415 - as above
        from seapost.transport.token import TokenSigner, TokenVerifier  # noqa: PLC0415

        receiver = self.settings.receiver
        if not (trusted := trusted_keys("receiver.public_key", receiver.public_key_files, receiver.public_keys)):
            raise InvalidSetting("receiver.public_key_files: must list each dispatcher's key, unless public_keys does.")
        verifier = TokenVerifier(trusted, issuer=receiver.issuer, workloads=receiver.workloads or None)
        key = signing_key(self.settings.workload)
        return TokenSigner(key, issuer=CONSUMER_ISSUER, workload=self.destination), verifier


TransportFactory = Callable[[Endpoint], Transport]
ListenerFactory = Callable[[Endpoint, Receiver, Callable[[], Awaitable[bool]]], Listener]


class Factories(NamedTuple):
    """The transport and listener factories of one URL scheme."""

    transport: TransportFactory
    listener: ListenerFactory | None


def register_transport(scheme: str, transport: TransportFactory, listener: ListenerFactory | None = None) -> None:
    """Use a transport for the destinations whose URL has this scheme. Idempotent.

    Args:
        transport: builds the dispatcher's side from an `Endpoint`.
        listener: builds the consumer's side from an `Endpoint`, the inbox's `receive` and its readiness check.

    Raises:
        InvalidSetting: the scheme is malformed, or already has another transport.
    """
    if not re.fullmatch(r"[a-z][a-z0-9+.-]{0,31}", scheme):
        raise InvalidSetting("scheme: must be a lower-case URL scheme without ://, such as amqp.")
    factories = Factories(transport, listener)
    if scheme in _HTTP or _registered.setdefault(scheme, factories) != factories:
        raise InvalidSetting(f"scheme: {scheme} already has a transport.")


def factories_of(endpoint: Endpoint) -> Factories | None:
    """The factories for the endpoint's URL; None for HTTP."""
    scheme, section = endpoint.url.partition(":")[0].lower(), f"destinations.{endpoint.destination}"
    if scheme not in (*_HTTP, *_registered):
        for entry in entry_points(group=ENTRY_POINTS, name=scheme):
            entry.load()
    if scheme not in (known := (*_HTTP, *_registered)):
        raise InvalidSetting(f"{section}.url: the scheme must be one of {', '.join(known)}.")
    foreign = ("amqp_", "kafka_", *(("webhook_", "proxy") if scheme in SCHEMES else ("nats_",)))
    for name in sorted(endpoint.address.model_fields_set):
        if name.startswith(foreign):
            raise InvalidSetting(f"{section}.{name}: must not be set for a URL with the scheme {scheme}.")
    return _registered.get(scheme)


def require_libraries(section: str, url: str) -> None:
    """Raise `InvalidSetting` if the URL of this section of the settings needs an extra that is not installed."""
    scheme = url.partition(":")[0].lower()
    if extra := "remote" if scheme in _HTTP else extra_of_broker(url):
        require_extras(f"{section}.url: {scheme}://", extra)


def open_broker(stream: str, url: str, settings: BrokerSettings, *, ca_file: Path | None, section: str) -> Broker:
    """The broker that carries a stream. It connects on first use.

    Raises:
        InvalidSetting: the URL or a setting is wrong, or an extra is missing. The message starts with `section`.
    """
    with _in_section(section):
        return broker_of(stream, url, settings, ca_file)


@contextmanager
def _in_section(section: str) -> Generator[None]:
    """Complete the name of an invalid setting."""
    try:
        yield
    except InvalidSetting as error:
        raise InvalidSetting(f"{section}.{error.message}") from None


class BrokerCheck(NamedTuple):
    """The state of the broker of one section of the settings."""

    section: str
    is_usable: bool
    detail: str


async def check_brokers(settings: Settings) -> list[BrokerCheck]:
    """Connect to the broker of every NATS destination, stream destination and subscription. Creates nothing."""

    async def check(section: str, call: Awaitable[str]) -> BrokerCheck:
        try:
            return BrokerCheck(section, is_usable=True, detail=await call)
        except (BrokerUnavailable, InvalidSetting) as error:
            return BrokerCheck(section, is_usable=False, detail=str(error))

    calls: dict[str, Awaitable[str]] = {}
    for name, entry in settings.destinations.items():
        address, section = entry.address, f"destinations.{name}"
        if address.stream is not None:
            calls[section] = _check_stream(address.stream, address.url or "", address, address.ca_file)
        elif (address.url or "").partition(":")[0].lower() in SCHEMES:
            calls[section] = _check_nats(Endpoint(name, address, settings))
    for name, subscription in settings.subscriptions.items():
        calls[f"subscriptions.{name}"] = _check_stream(
            name, subscription.url, subscription, subscription.ca_file, subscription.subscriber
        )
    return await asyncio.gather(*(check(section, call) for section, call in calls.items()))


async def _check_stream(
    stream: str, url: str, settings: BrokerSettings, ca_file: Path | None, subscriber: str | None = None
) -> str:
    broker = broker_of(stream, url, settings, ca_file)
    try:
        return await broker.check(subscriber)
    finally:
        await broker.close()


async def _check_nats(endpoint: Endpoint) -> str:
    address = _nats_address(endpoint)
    from seapost.transport.nats import connection, streams  # noqa: PLC0415 - needs the extra

    async with aclosing(connection.Connection(address)) as link:
        return await streams.Stream(link).check()


def _nats_address(endpoint: Endpoint) -> Address:
    require_extras("url: NATS", "nats")
    return Address.of(endpoint.destination, endpoint.url, endpoint.address, endpoint.address.ca_file)


def _nats_transport(endpoint: Endpoint) -> Transport:
    with _in_section(f"destinations.{endpoint.destination}"):
        address = _nats_address(endpoint)
    from seapost.transport.nats import cloudevents, messages, transport  # noqa: PLC0415 - needs the extra

    if address.settings.nats_mode == "cloudevents":
        return cloudevents.CloudEventsTransport(address)
    return transport.NatsTransport(address, messages.Keys(endpoint.destination, *endpoint.dispatcher_keys()))


def _nats_listener(endpoint: Endpoint, receive: Receiver, is_ready: Callable[[], Awaitable[bool]]) -> Listener:
    with _in_section(f"destinations.{endpoint.destination}"):
        address = _nats_address(endpoint)
        if address.settings.nats_mode != "receipts":
            raise InvalidSetting("nats_mode: must be receipts for an inbox.")
    from seapost.transport.nats import listener, messages  # noqa: PLC0415 - needs the extra

    keys = messages.Keys(endpoint.destination, *endpoint.consumer_keys())
    concurrency = endpoint.settings.receiver.concurrency_max
    return listener.NatsListener(address, keys, receive, is_ready, concurrency, read=endpoint.read_receipt)


_registered: Final[dict[str, Factories]] = dict.fromkeys(SCHEMES, Factories(_nats_transport, _nats_listener))
