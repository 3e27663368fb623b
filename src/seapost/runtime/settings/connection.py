"""The `[database]` and `[consumer]` sections of the settings."""

from pathlib import Path
from typing import Annotated, ClassVar, Final

from pydantic import BaseModel, ConfigDict, Field, SecretStr

from seapost.database.pool import TIMEOUT_SECONDS_MAX, RoleTimeouts

Seconds = Annotated[float, Field(ge=0, le=86_400)]
_UNLESS_SET: Final = "0 disables it. It limits handlers only if you set it."


class DatabaseSettings(BaseModel):
    """Connection settings for one database."""

    model_config: ClassVar[ConfigDict] = ConfigDict(
        frozen=True, extra="forbid", hide_input_in_errors=True, allow_inf_nan=False
    )

    dsn: SecretStr | None = Field(
        default=None,
        description="Connection string: a `postgresql://` URL or `name=value` pairs. May contain a password.",
    )
    direct_dsn: SecretStr | None = Field(
        default=None,
        description="Connection string that bypasses the pooler, for `LISTEN`, migrations, imports and retention.",
    )
    embedded: Path | None = Field(
        default=None,
        description="Data directory of an embedded server, started on demand. Replaces `dsn`.",
    )
    name: str = Field(
        default="seapost", min_length=1, max_length=63, description="Database name on the embedded server."
    )
    role: str | None = Field(
        default=None,
        min_length=1,
        max_length=63,
        description="Role that every session assumes with `SET ROLE`, such as `seapost_operator`.",
    )
    pool_size: int | None = Field(
        default=None,
        ge=1,
        le=1_000,
        description="In `consumer`, the connections for handlers (16 if unset). A process divides them among its "
        "inboxes, and gives each at least two. In `database`, the size of the dispatcher's pool (at most 8 if unset).",
    )
    connections_max: int | None = Field(
        default=None,
        ge=1,
        le=100_000,
        description="The most connections that one worker opens in all, which it divides among its pools. Set it in "
        "either section.",
    )
    behind_pooler: bool = Field(
        default=False,
        description="Leave timeouts to the login role, which saves round trips through a pooler. Optional.",
    )
    statement_timeout_seconds: Seconds = Field(default=30.0, description=f"Statement timeout; {_UNLESS_SET}")
    lock_timeout_seconds: Seconds = Field(default=5.0, description=f"Lock timeout; {_UNLESS_SET}")
    idle_in_transaction_timeout_seconds: Seconds = Field(
        default=30.0, description=f"Idle-in-transaction timeout; {_UNLESS_SET}"
    )
    read_timeout_seconds: Seconds = Field(
        default=10.0, description="Statement timeout for read-only commands such as `status`."
    )

    @property
    def timeouts(self) -> RoleTimeouts:
        """The timeouts of sessions that write."""
        return RoleTimeouts(
            self.statement_timeout_seconds, self.lock_timeout_seconds, self.idle_in_transaction_timeout_seconds
        )

    def handler_timeouts(self, seconds: float) -> RoleTimeouts:
        """The timeouts of sessions for handlers that may run for `seconds`. Those that are not set outlast them."""
        longer, given = min(seconds + 5.0, TIMEOUT_SECONDS_MAX), self.model_fields_set
        names = ("statement_timeout_seconds", "lock_timeout_seconds", "idle_in_transaction_timeout_seconds")
        return RoleTimeouts(*(max(getattr(self, name), 0.0 if name in given else longer) for name in names))

    @property
    def read_timeouts(self) -> RoleTimeouts:
        """The timeouts of read-only sessions (F83)."""
        return RoleTimeouts(self.read_timeout_seconds, self.lock_timeout_seconds, self.read_timeout_seconds)
