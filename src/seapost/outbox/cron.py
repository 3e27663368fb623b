"""The ticks of a cron expression in a time zone. All times here are in UTC, where none is ambiguous."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from cronsim import CronSim, CronSimError

from seapost.model.errors import ContractError

FIELDS: Final = 5
LENGTH_MAX: Final = 400


@dataclass(frozen=True, slots=True)
class Cron:
    """A valid expression that has a next tick."""

    expression: str
    timezone: str

    def __post_init__(self) -> None:
        """Raise ContractError for what is not."""
        try:
            _ = ZoneInfo(self.timezone)
        except (ZoneInfoNotFoundError, ValueError, TypeError, OSError):
            message = (
                f"timezone must be an IANA name such as 'Europe/Berlin', not {self.timezone!r:.100}; "
                "a system without time zone data needs the package tzdata"
            )
            raise ContractError(message, pointer="/timezone", rule="timezone") from None
        text = self.expression
        if not isinstance(text, str) or len(text) > LENGTH_MAX or len(text.split()) != FIELDS or not text.isascii():
            message = f"cron must have five fields (minute, hour, day, month, weekday), not {text!r:.100}"
            raise ContractError(message, pointer="/cron", rule="cron")
        try:
            _ = self.after(datetime.now(UTC))
        except CronSimError as error:
            raise ContractError(f"cron {text!r} is invalid: {error}", pointer="/cron", rule="cron") from None

    def after(self, moment: datetime) -> datetime:
        """The first tick after this time."""
        for local in CronSim(self.expression, moment.astimezone(ZoneInfo(self.timezone))):
            # From the second pass of a repeated hour, the library offers a tick of the first pass.
            if (tick := local.astimezone(UTC)) > moment:
                return tick
        raise ContractError(f"cron {self.expression!r} has no tick in 50 years", pointer="/cron", rule="cron")

    def latest(self, due_at: datetime, now: datetime) -> datetime:
        """The last tick from `due_at` up to now."""
        earlier = CronSim(self.expression, now.astimezone(ZoneInfo(self.timezone)), reverse=True)
        guess = next(earlier, due_at).astimezone(UTC)
        tick = guess if due_at <= guess <= now else due_at
        while (following := self.after(tick)) <= now:
            tick = following
        return tick
