"""The `[subscriptions.NAME]` sections of the settings. NAME is the stream's."""

from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated

from pydantic import Field, field_validator

from seapost.model.streams import NAME
from seapost.transport.brokers.settings import BrokerSettings


class SubscriptionSettings(BrokerSettings):
    """A stream that the dispatcher's process takes into its outbox database."""

    url: str = Field(min_length=1, repr=False, description="Broker URL. Required.")
    subscriber: str = Field(
        pattern=NAME, description="This service's name at the broker. No other database may use it. Required."
    )
    public_key_files: tuple[Path, ...] = Field(
        default=(), description="Ed25519 public keys (PEM) of the producers, including former ones."
    )
    public_keys: tuple[str, ...] = Field(default=(), description="More such keys, as text. One key is required.")
    event_types: tuple[Annotated[str, Field(min_length=1)], ...] = Field(
        default=(), description="Event types to take, without versions; if empty, every type with a route."
    )
    destinations: tuple[Annotated[str, Field(min_length=1)], ...] = Field(
        default=(), description="Take only the types routed to these destinations, and give them to no other."
    )
    producers: tuple[Annotated[str, Field(min_length=1)], ...] = Field(
        default=(), description="Names of the producers to expect; the state is `silent` while one is unheard."
    )
    start: str = Field(
        default="beginning", description="`beginning`, `now` or an ISO 8601 time. Only the first start applies it."
    )
    ca_file: Path | None = Field(default=None, description="CA certificates to trust instead of the system's.")
    role: str | None = Field(
        default=None, min_length=1, description="Role for intake, which needs `seapost_producer`; or `database.role`."
    )
    batch_size: int = Field(default=200, ge=1, le=1_000, description="Maximum messages per transaction.")
    backlog_max: int = Field(
        default=50_000, ge=1, le=1_000_000, description="Pending deliveries of a destination at which intake pauses."
    )
    gap_seconds: float = Field(
        default=30.0, ge=0.05, le=86_400, description="How long a listed message may take before it counts as missing."
    )

    @field_validator("event_types")
    @classmethod
    def _check_types(cls, given: tuple[str, ...]) -> tuple[str, ...]:
        if any("@" in one for one in given):
            raise ValueError("must have no versions, as in order.changed; the routes select those")
        return given

    @field_validator("start", mode="before")
    @classmethod
    def _check_start(cls, given: object) -> str:
        if given in ("beginning", "now"):
            return str(given)
        try:
            moment = datetime.fromisoformat(str(given))
        except ValueError:
            moment = None
        if moment is None or moment.year < 1970:  # noqa: PLR2004 - the epoch of event IDs
            raise ValueError("must be beginning, now, or an ISO 8601 time from 1970 on, such as 2026-03-01T12:00Z")
        return (moment if moment.tzinfo else moment.replace(tzinfo=UTC)).isoformat()
