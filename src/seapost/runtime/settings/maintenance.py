"""The `[maintenance]` section of the settings."""

from typing import Final

from pydantic import BaseModel, ConfigDict, Field, SecretStr

DELETE_DAYS_MAX: Final = 3_660


class MaintenanceSettings(BaseModel):
    """The retention policy: `delete_after_days`, or `archive_to` with `seapost maintain` or `dispatch --maintain`."""

    model_config = ConfigDict(extra="forbid", frozen=True)

    delete_after_days: int | None = Field(
        default=None,
        ge=1,
        le=DELETE_DAYS_MAX,
        description="Delete delivered events this many days after their append, without archives. Workers do it.",
    )
    archive_to: str | None = Field(
        default=None, min_length=1, description="Directory or `s3://` URL for archives. Required unless deleting."
    )
    keep_days: int | None = Field(
        default=None, ge=1, le=36_600, description="Days to keep events. If unset, the stored value, at first 90."
    )
    partition_days: int | None = Field(
        default=None, ge=1, le=366, description="Days per partition. If unset, the stored value, at first 30."
    )
    horizon_days: int | None = Field(
        default=None,
        ge=2,
        le=36_600,
        description="Days after delivery at which receipts expire and replay ends. If unset, never; with "
        "`delete_after_days`, twice that and at least 30.",
    )
    producer_dsns: tuple[SecretStr, ...] = Field(
        default=(), description="Other outbox databases that deliver to these consumers. Horizons wait for them too."
    )
    drill_dsn: SecretStr | None = Field(
        default=None, description="A server on which drills create temporary databases. If unset, an embedded one."
    )
    role: str | None = Field(default=None, description="Role to set, if the login does not inherit `seapost_keeper`.")
    every_seconds: float = Field(default=3_600.0, ge=1, le=604_800, description="Interval between a worker's passes.")
