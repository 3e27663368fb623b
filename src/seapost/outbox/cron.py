"""The ticks of a cron expression in a time zone. All times here are in UTC, where none is ambiguous."""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from cronsim import CronSim, CronSimError

from seapost.model.errors import ContractError

FIELDS: Final = 5
LENGTH_MAX: Final = 400
NICKNAMES: Final = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
_TO_SUNDAY: Final = re.compile(r"\b(mon|tue|wed|thu|fri|sat|[1-6])-(?:sun|0)\b(?=\S*\s*$)", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Cron:
    """A valid expression that has a next tick."""

    expression: str
    timezone: str

    def __post_init__(self) -> None:
        """Raise ContractError for what is not."""
        try:
            _ = ZoneInfo(self.timezone)
        except ZoneInfoNotFoundError, ValueError, TypeError, OSError:
            message = (
                f"timezone must be an IANA name such as 'Europe/Berlin', not {self.timezone!r:.100}; "
                "a system without time zone data needs the package tzdata"
            )
            raise ContractError(message, pointer="/timezone", rule="timezone") from None
        text = self.expression
        if isinstance(text, str):  # stored in the form that workers of earlier releases can read
            text = NICKNAMES.get(text.strip().lower()) or _TO_SUNDAY.sub(r"\1-7", text)
            object.__setattr__(self, "expression", text)
        if not isinstance(text, str) or len(text) > LENGTH_MAX or len(text.split()) != FIELDS or not text.isascii():
            rule = f"five fields (minute, hour, day, month, weekday) of at most {LENGTH_MAX} characters in all"
            message = f"cron must have {rule}, or be one of {', '.join(NICKNAMES)}; not {text!r:.100}"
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
