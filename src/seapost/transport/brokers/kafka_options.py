"""The client options that follow from a Kafka URL and its settings, and the client's errors in safe words."""

import re
from pathlib import Path
from typing import Any, Final

from confluent_kafka import KafkaError

from seapost.model.errors import InvalidSetting
from seapost.transport.brokers.settings import BrokerSettings
from seapost.transport.tls import tls_context

PORT: Final = 9092

_SERVER: Final = re.compile(r"(?:(kafkas?)://)?([A-Za-z0-9_.-]{1,253}|\[[0-9A-Fa-f:.]+\])(?::(\d{1,5}))?/?")
_FIXED: Final = frozenset(
    {
        *("acks", "request.required.acks", "delivery.report.only.error", "transactional.id"),
        *("enable.auto.commit", "auto.commit.enable", "auto.offset.reset", "enable.partition.eof", "group.id"),
        *("bootstrap.servers", "metadata.broker.list"),
    }
)
_URL_RULE: Final = (
    "url: must be kafka://HOST[:PORT], or kafkas://HOST[:PORT] for TLS, or several of one kind separated by commas."
    " Credentials belong in kafka_user and kafka_password."
)


def client_options(url: str, settings: BrokerSettings, ca_file: Path | None) -> dict[str, Any]:
    """What every client of this cluster needs, including credentials. An `InvalidSetting` never quotes a value."""
    scheme, servers = url.partition(":")[0], list[str]()
    for part in url.split(","):
        found = _SERVER.fullmatch(part.strip())
        if not found or found[1] not in (None, scheme) or not 0 < (port := int(found[3] or PORT)) < 2**16:
            raise InvalidSetting(_URL_RULE)
        servers.append(f"{found[2]}:{port}")
    options: dict[str, Any] = {
        "bootstrap.servers": ",".join(servers),
        "client.id": "seapost",
        "allow.auto.create.topics": False,
        "reconnect.backoff.max.ms": 2_000,
        "socket.keepalive.enable": True,
        "socket.nagle.disable": True,
        "log_level": 0,
    }
    certificate, key = settings.kafka_certificate_file, settings.kafka_key_file
    is_tls = scheme == "kafkas" or any((ca_file, certificate, key))
    if is_tls:
        tls_context(ca_file, "kafka", certificate, key)  # for its errors; the client reads the files itself
        files = {"ca": ca_file, "certificate": certificate, "key": key or certificate}
        options |= {f"ssl.{name}.location": str(path) for name, path in files.items() if path}
    if (settings.kafka_user is None) != (settings.kafka_password is None):
        raise InvalidSetting("kafka_user: must be set together with kafka_password.")
    if settings.kafka_password is not None:
        options["sasl.mechanism"] = settings.kafka_sasl_mechanism
        options["sasl.username"] = settings.kafka_user
        options["sasl.password"] = settings.kafka_password.get_secret_value()
    options["security.protocol"] = ("sasl_" if settings.kafka_user else "") + ("ssl" if is_tls else "plaintext")
    return options | dict(_own_option(one.get_secret_value()) for one in settings.kafka_options)


def _own_option(text: str) -> tuple[str, str]:
    if not (found := re.fullmatch(r"([a-z][a-z0-9._]*)=(.*)", text, re.DOTALL)):
        raise InvalidSetting("kafka_options: each must be NAME=VALUE, with the name of a librdkafka option.")
    if found[1].removeprefix("topic.") in _FIXED:
        raise InvalidSetting(f"kafka_options: {found[1]} cannot be set, because delivery depends on it.")
    return found[1], found[2]


def describe(error: KafkaError) -> str:
    """The client's messages name brokers and causes, but neither passwords nor payloads."""
    return re.sub(r" \(after \d+ms in state .*", "", error.str())[:300]
