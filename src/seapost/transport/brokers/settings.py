"""The settings of the brokers. Every command loads this module, so it imports little."""

from pathlib import Path
from typing import Literal

from pydantic import Field, SecretStr

from seapost.transport.nats.settings import NatsSettings


class BrokerSettings(NatsSettings):
    """The settings that apply only to one broker's URLs, each under that broker's prefix."""

    amqp_user: str | None = Field(default=None, min_length=1, description="RabbitMQ user name, if not in the URL.")
    amqp_password: SecretStr | None = Field(default=None, description="Password of `amqp_user`.")
    amqp_certificate_file: Path | None = Field(default=None, description="Client certificate (PEM) for mutual TLS.")
    amqp_key_file: Path | None = Field(default=None, description="Unencrypted private key of the client certificate.")

    kafka_user: str | None = Field(default=None, min_length=1, description="SASL user name.")
    kafka_password: SecretStr | None = Field(default=None, description="Password of `kafka_user`.")
    kafka_sasl_mechanism: Literal["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] = Field(
        default="SCRAM-SHA-512", description="SASL mechanism of `kafka_user`."
    )
    kafka_certificate_file: Path | None = Field(default=None, description="Client certificate (PEM) for mutual TLS.")
    kafka_key_file: Path | None = Field(default=None, description="Unencrypted private key of the client certificate.")
    kafka_options: tuple[SecretStr, ...] = Field(
        default=(), description="Further librdkafka options, each as `NAME=VALUE`. They override the defaults."
    )
    kafka_provision: bool = Field(default=True, description="Create the topic when it is missing.")
    kafka_partitions: int = Field(default=12, ge=1, le=10_000, description="Partitions of a new topic.")
    kafka_replicas: int | None = Field(
        default=None, ge=1, le=32, description="Replicas of a new topic; if unset, 3, or one per broker if fewer."
    )
    kafka_message_bytes_max: int = Field(
        default=1_000_000, ge=1_000, le=10**9, description="Largest message to publish, and the limit of a new topic."
    )
