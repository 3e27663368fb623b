"""The plug-in's settings, which are `callback_settings.oceanway` in the proxy's configuration."""

from pathlib import Path
from typing import Literal

from pydantic import BaseModel, ConfigDict, Field, ValidationError

from oceanway.litellm.requests import BILLED, ROUTES
from seapost.errors import InvalidSetting


class Settings(BaseModel):
    """Every setting has a default.

    Attributes:
        account_from: the first of these that a key has is its account.
        when_down: what happens to a call that OceanWay cannot be asked about.
        free_routes: routes that cannot be billed and are served for nothing, by the names in their refusals.
        spool: the directory for usage that is not reported yet. The workers of a proxy share it.
        timeout_seconds: how long a call waits for OceanWay.
        hold_seconds: when a reservation that a killed proxy has left expires.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    account_from: tuple[Literal["team_id", "team_alias", "user_id", "key_alias"], ...] = Field(
        default=("team_id", "user_id"), min_length=1
    )
    when_down: Literal["refuse", "serve"] = "refuse"
    free_routes: frozenset[str] = frozenset()
    spool: Path = Path(".oceanway/litellm")
    timeout_seconds: float = Field(default=3, gt=0, le=60)
    hold_seconds: int = Field(default=3_600, ge=1, le=7 * 86_400)


def read(section: object) -> Settings:
    """Check the section, or raise `InvalidSetting`."""
    try:
        found = Settings.model_validate({} if section is None else section)
    except ValidationError as error:
        first = error.errors()[0]
        name = ".".join(["callback_settings.oceanway", *map(str, first["loc"])])
        raise InvalidSetting(f"{name}: {first['msg']}") from None
    if billed := found.free_routes & {*BILLED, *ROUTES}:
        raise InvalidSetting(f"callback_settings.oceanway.free_routes: {min(billed)} is billed; set its prices to 0.")
    return found
