"""Chooses a broker by the scheme of its URL. A broker's client library is imported only when it is used."""

from importlib import import_module
from pathlib import Path
from typing import Final, NamedTuple

from seapost.model.errors import InvalidSetting
from seapost.model.extras import require_extras
from seapost.transport.brokers.interface import Broker
from seapost.transport.brokers.settings import BrokerSettings


class _Kind(NamedTuple):
    extra: str
    module: str
    prefix: str


_KINDS: Final = {
    **dict.fromkeys(("nats", "tls"), _Kind("nats", "jetstream", "nats_")),
    **dict.fromkeys(("amqp", "amqps"), _Kind("rabbitmq", "rabbitmq", "amqp_")),
    **dict.fromkeys(("kafka", "kafkas"), _Kind("kafka", "kafka", "kafka_")),
}


def extra_of_broker(url: str) -> str | None:
    """The extra with the client library for this URL, if its scheme is a broker's."""
    kind = _KINDS.get(url.partition(":")[0].lower())
    return kind and kind.extra


def broker_of(stream: str, url: str, settings: BrokerSettings, ca_file: Path | None = None) -> Broker:
    """Validate the settings and build the broker. An `InvalidSetting` never quotes a value."""
    scheme = url.partition(":")[0].lower()
    if (kind := _KINDS.get(scheme)) is None:
        raise InvalidSetting(f"url: the scheme of a stream must be one of {', '.join(_KINDS)}.")
    for name in sorted(settings.model_fields_set & BrokerSettings.model_fields.keys()):
        if not name.startswith(kind.prefix) or name == "nats_mode":
            raise InvalidSetting(f"{name}: must not be set for a stream with the scheme {scheme}.")
    require_extras(f"url: {scheme}://", kind.extra)
    return import_module(f"{__package__}.{kind.module}").create(stream, url, settings, ca_file)
