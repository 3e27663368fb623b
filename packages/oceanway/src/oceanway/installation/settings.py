"""The settings of all OceanWay processes, as one immutable object that is validated once (REF-13).

A setting comes from an environment variable `OCEANWAY_<SECTION>_<NAME>`, else from a TOML file, else from its default.
The file is the one that OCEANWAY_CONFIG names, `oceanway.toml` otherwise. Errors name the setting, never its value.
"""

import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Any, ClassVar, Final, Self

from psycopg import conninfo
from pydantic import BaseModel, ConfigDict, Field, SecretStr, model_validator

from oceanway.contracts.alerts import WEBHOOK
from oceanway.installation.layout import DISPATCHED, LOGIN_PREFIX, SERVED, Database, Process
from oceanway.installation.secret import Secret, Source
from seapost.errors import InvalidSetting
from seapost.internal import check_dsn, find_file, load_model

DEFAULT_FILE: Final = Path("oceanway.toml")
FILE_VARIABLE: Final = "OCEANWAY_CONFIG"
PREFIX: Final = "OCEANWAY_"
NOT_SETTINGS: Final = frozenset({FILE_VARIABLE, "OCEANWAY_DEBUG", "OCEANWAY_API_URL", "OCEANWAY_API_KEY"})
LOGIN_PREFIX_LENGTH_MAX: Final = 44  # the longest role name then has PostgreSQL's 63 bytes
FIRST_PORT: Final = 8_701

Seconds = Annotated[float, Field(gt=0, le=3_600)]


class _Section(BaseModel):
    model_config: ClassVar[ConfigDict] = ConfigDict(
        frozen=True, extra="forbid", hide_input_in_errors=True, allow_inf_nan=False
    )


class DatabasesSettings(_Section):
    """Connection strings of the five databases; a process puts its own login role into the one it needs."""

    core: SecretStr | None = Field(default=None, description="Connection string of the core and operations database.")
    execution: SecretStr | None = Field(default=None, description="Connection string of the execution database.")
    gateway: SecretStr | None = Field(default=None, description="Connection string of the gateway database.")
    metering: SecretStr | None = Field(default=None, description="Connection string of the metering database.")
    billing: SecretStr | None = Field(default=None, description="Connection string of the billing database.")


class AddressesSettings(_Section):
    """Where each owner listens for deliveries and reads."""

    execution: str = f"http://127.0.0.1:{FIRST_PORT}"
    gateway: str = f"http://127.0.0.1:{FIRST_PORT + 1}"
    metering: str = f"http://127.0.0.1:{FIRST_PORT + 2}"
    billing: str = f"http://127.0.0.1:{FIRST_PORT + 3}"
    operations: str = f"http://127.0.0.1:{FIRST_PORT + 4}"


class TrustSettings(_Section):
    """Signing keys, passwords and login roles."""

    issuer: str = Field(default="oceanway", min_length=1, max_length=200, description="Issuer of every workload token.")
    folder: Path = Field(
        default=Path(".oceanway"), description="Directory for keys and passwords, relative to the settings file."
    )
    secret: SecretStr | None = Field(
        default=None,
        min_length=32,
        description="Random text that yields all keys and passwords; replaces `folder`.",
    )
    own_logins: bool = Field(default=True, description="Use a separate login role for each process.")
    login_prefix: str = Field(
        default=LOGIN_PREFIX,
        pattern=r"^[A-Za-z0-9_-]+$",
        max_length=LOGIN_PREFIX_LENGTH_MAX,
        description="Name prefix of the login roles; each installation on a server needs its own.",
    )

    @property
    def source(self) -> Source:
        """Where the keys and passwords come from."""
        return self.folder if self.secret is None else Secret(self.secret)


class DispatchSettings(_Section):
    """Settings of each database's dispatcher."""

    batch_size: int = Field(default=200, ge=1, le=1_000, description="Maximum deliveries per request.")
    lanes: int = Field(default=1, ge=1, le=16, description="Concurrent requests per destination.")
    linger_seconds: float = Field(
        default=0.05,
        ge=0,
        le=1,
        description="Delay after a partial batch, to let deliveries accumulate.",
    )
    lease_seconds: float = Field(default=30.0, gt=0, le=3_600, description="Lease duration without renewal.")
    timeout_seconds: float = Field(default=20.0, gt=0, le=3_600, description="Request timeout.")
    backoff_base_seconds: float = Field(
        default=0.5, gt=0, le=3_600, description="Initial retry delay; doubles with each attempt."
    )
    backoff_max_seconds: float = Field(default=60.0, gt=0, le=86_400, description="Maximum retry delay.")
    breaker_open_seconds: float = Field(
        default=5.0,
        gt=0,
        le=3_600,
        description="Pause after repeated request failures, before probing with one delivery.",
    )


class ServeSettings(_Section):
    """Settings of each service's HTTP server."""

    pool_size: int = Field(
        default=4, ge=2, le=64, description="Maximum database connections for consumers, and for reads."
    )
    read_threads: int = Field(default=2, ge=1, le=32, description="Maximum concurrent reads.")
    drain_seconds: float = Field(
        default=20.0, gt=0, le=3_600, description="Time allowed for running requests at shutdown."
    )


class WorkSettings(_Section):
    """Batch size, polling, leases and connections of the work loops."""

    batch: int = Field(default=50, ge=1, le=1_000, description="Maximum work items per batch.")
    linger_seconds: float = Field(
        default=0.1, ge=0, le=1, description="Delay after a partial batch, to let work items accumulate."
    )
    idle_seconds_min: Seconds = Field(default=0.02, description="Initial polling interval when idle.")
    idle_seconds_max: Seconds = Field(default=1.0, description="Maximum polling interval when idle.")
    failure_seconds_min: Seconds = Field(default=0.1, description="Initial retry delay after a failed batch.")
    failure_seconds_max: Seconds = Field(default=5.0, description="Maximum retry delay after a failed batch.")
    lease_seconds: Seconds = Field(default=30.0, description="Lease duration of a work item.")
    pool_size: int = Field(default=2, ge=1, le=64, description="Maximum database connections per process.")


class MonitorSettings(_Section):
    """Metrics and health checks."""

    host: str = Field(default="127.0.0.1", description="Listen address for `--metrics-port`.")
    region: str = Field(default="", max_length=64, description="Region label of `seapost_worker_info`.")
    interval_seconds: Seconds = Field(default=5.0, description="Interval for sampling backlogs and relaying metrics.")


class PolicySettings(_Section):
    """What is charged, and how long a run may keep its reservation."""

    charge_failed_attempts: bool = Field(default=False, description="Charge the reported usage of failed attempts.")
    collect_debt: bool = Field(default=True, description="Charge open cases as soon as the balance covers them.")
    abandon_after_seconds: float = Field(
        default=86_400.0, gt=0, le=1e9, description="Time after admission at which an unfinished run is closed."
    )
    window_seconds: float = Field(
        default=86_400.0, gt=0, le=1e9, description="Time after which a spending window is posted to the ledger."
    )
    stuck_after_seconds: float = Field(
        default=900.0, ge=0, le=1e9, description="Time after admission at which `status` lists an unbilled run."
    )


class RetentionSettings(_Section):
    """When `oceanway up` archives and purges events and settled runs. Off unless `keep_days` is set."""

    keep_days: int | None = Field(
        default=None, ge=1, le=18_300, description="Days to keep events, and to accept corrections. Forever, if unset."
    )
    archive_to: str | None = Field(
        default=None, min_length=1, description="`s3://` URL, or directory relative to the settings file, for archives."
    )
    id_days: int | None = Field(
        default=None, ge=1, le=18_300, description="Days to keep the IDs of purged calls. Forever, if unset."
    )
    partition_days: int = Field(default=7, ge=1, le=366, description="Days of events that are purged together.")
    drill_dsn: SecretStr | None = Field(
        default=None, description="A server on which archives are test-restored. If unset, an embedded one."
    )
    every_seconds: float = Field(default=3_600.0, ge=1, le=604_800, description="Interval between passes.")

    @model_validator(mode="after")
    def _is_complete(self) -> Self:
        if (self.keep_days is None) != (self.archive_to is None):
            raise ValueError("keep_days and archive_to must be set together")
        if self.id_days is not None and (self.keep_days is None or self.id_days < self.keep_days):
            raise ValueError("id_days requires keep_days, and must be at least that")
        return self


class WebhookSettings(_Section):
    """Where low-balance alerts are sent. Off unless `url` is set; only billing's dispatcher needs the secrets."""

    url: SecretStr | None = Field(default=None, description="The endpoint. It may have a private address.")
    secrets: tuple[SecretStr, ...] = Field(
        default=(), description="`whsec_` signing secrets. List two during a rotation."
    )
    secret_files: tuple[Path, ...] = Field(
        default=(), description="Files with one signing secret each, relative to the settings file."
    )

    @model_validator(mode="after")
    def _is_complete(self) -> Self:
        if self.url is None and (self.secrets or self.secret_files):
            raise ValueError("secrets and secret_files require url")
        return self


class StripeSettings(_Section):
    """Stripe's webhook endpoint. Off unless `secrets` is set; `oceanway init` and the API need the setting."""

    secrets: tuple[SecretStr, ...] = Field(
        default=(), description="The endpoint's `whsec_` signing secrets. List two during a rotation."
    )
    test_mode: bool = Field(default=False, description="Also book test-mode events, which move no real money.")
    client_reference_id: bool | None = Field(
        default=None,
        description="Book (true) or ignore (false) a checkout that names its account only there. Default: list it.",
    )

    @model_validator(mode="after")
    def _are_signing_secrets(self) -> Self:
        if not all(re.fullmatch(r"whsec_[!-~]+", one.get_secret_value()) for one in self.secrets):
            raise ValueError("secrets must be signing secrets, which start with whsec_ and have no spaces")
        return self


class Settings(_Section):
    """All settings of an installation."""

    databases: DatabasesSettings = DatabasesSettings()
    addresses: AddressesSettings = AddressesSettings()
    trust: TrustSettings = TrustSettings()
    dispatch: DispatchSettings = DispatchSettings()
    serve: ServeSettings = ServeSettings()
    work: WorkSettings = WorkSettings()
    monitor: MonitorSettings = MonitorSettings()
    policy: PolicySettings = PolicySettings()
    retention: RetentionSettings = RetentionSettings()
    webhook: WebhookSettings = WebhookSettings()
    stripe: StripeSettings = StripeSettings()

    def dispatched(self, database: Database) -> tuple[str, ...]:
        """The destinations that a database's dispatcher delivers to."""
        has_webhook = database is Database.BILLING and self.webhook.url is not None
        return (*DISPATCHED[database], *[WEBHOOK] * has_webhook)

    def dsn(self, database: Database) -> str:
        """The connection string of a database as the settings have it; raise InvalidSetting when there is none."""
        found: SecretStr | None = getattr(self.databases, database)
        if found is None:
            raise InvalidSetting(f"databases.{database}: must be set; add a connection string or run `oceanway init`.")
        return check_dsn(found.get_secret_value())

    def process_dsn(self, process: Process) -> str:
        """The connection string of a process: with its own login role and the file of its password."""
        dsn = self.dsn(process.database)
        if not self.trust.own_logins:
            return dsn
        parameters: dict[str, Any] = dict(conninfo.conninfo_to_dict(dsn))
        parameters.pop("password", None)
        login, source = process.login_under(self.trust.login_prefix), self.trust.source
        if isinstance(source, Secret):
            parameters |= {"user": login, "password": source.password(login)}
        else:
            parameters |= {"user": login, "passfile": str(password_file(source))}
        return conninfo.make_conninfo("", **parameters)

    def address(self, owner: str) -> str:
        """Where an owner listens."""
        return str(getattr(self.addresses, owner))

    @property
    def owners(self) -> dict[str, str]:
        """The address of every owner that can be read."""
        return {owner: self.address(owner) for owner in SERVED}


def password_file(folder: Path) -> Path:
    """The passwords of the login roles, in the form that libpq reads."""
    return folder / "pgpass"


def load_settings(file: Path | None = None, environment: Mapping[str, str] | None = None) -> Settings:
    """Read and validate the settings.

    Args:
        file: the TOML file; absent, the one that OCEANWAY_CONFIG names, else `oceanway.toml` where it exists.

    Raises:
        InvalidSetting: names the first invalid setting.
    """
    variables = os.environ if environment is None else environment
    path = find_file(file, variables.get(FILE_VARIABLE), DEFAULT_FILE)
    own = {name: value for name, value in variables.items() if name not in NOT_SETTINGS}
    settings = load_model(Settings, prefix=PREFIX, file=path, environment=own)
    base, retention = (path or DEFAULT_FILE).absolute().parent, settings.retention
    if retention.archive_to is not None and "://" not in retention.archive_to:
        retention = retention.model_copy(update={"archive_to": str(base / retention.archive_to)})
    trust = settings.trust.model_copy(update={"folder": base / settings.trust.folder})
    secret_files = tuple(base / one for one in settings.webhook.secret_files)
    webhook = settings.webhook.model_copy(update={"secret_files": secret_files})
    return settings.model_copy(update={"trust": trust, "retention": retention, "webhook": webhook})
