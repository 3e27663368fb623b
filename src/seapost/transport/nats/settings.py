"""The settings of a NATS destination. Every command loads this module, so it imports little."""

from pathlib import Path
from typing import ClassVar, Literal

from pydantic import BaseModel, ConfigDict, Field, SecretStr


class NatsSettings(BaseModel):
    """The settings that apply only to a `nats://` or `tls://` URL."""

    model_config: ClassVar[ConfigDict] = ConfigDict(frozen=True, extra="forbid", hide_input_in_errors=True)

    nats_mode: Literal["receipts", "cloudevents"] = Field(
        default="receipts", description="`cloudevents` publishes for other subscribers and awaits no consumer receipt."
    )
    nats_prefix: str = Field(
        default="seapost", pattern=r"^[a-z][a-z0-9-]{0,39}$", description="First part of subject and stream names."
    )
    nats_user: str | None = Field(default=None, min_length=1, description="NATS user name.")
    nats_password: SecretStr | None = Field(default=None, description="Password of `nats_user`.")
    nats_token: SecretStr | None = Field(default=None, description="NATS authentication token.")
    nats_credentials_file: Path | None = Field(default=None, description="A `.creds` file, or a user's NKey seed.")
    nats_certificate_file: Path | None = Field(default=None, description="Client certificate (PEM) for mutual TLS.")
    nats_key_file: Path | None = Field(default=None, description="Unencrypted private key of the client certificate.")
    nats_tls_first: bool = Field(default=False, description="Start with the TLS handshake, before the server's INFO.")
    nats_domain: str | None = Field(
        default=None, pattern=r"^[A-Za-z0-9_-]{1,255}$", description="JetStream domain, if not that of the server."
    )
    nats_provision: bool = Field(default=True, description="Create the stream and durable consumer when missing.")
    nats_replicas: int | None = Field(
        default=None, ge=1, le=5, description="Replicas of a new stream; if unset, 3 on a cluster and 1 otherwise."
    )
    nats_stream_bytes_max: int | None = Field(
        default=None, ge=65_536, lt=2**63, description="Size of a new stream; if unset, 1 GiB (receipts: 64 MiB)."
    )
    nats_keep_seconds: int = Field(
        default=86_400, ge=1, le=10**9, description="How long a new stream of events keeps each one."
    )
