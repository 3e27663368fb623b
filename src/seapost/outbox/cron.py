"""The scheduled times of a cron expression in a time zone. All times here are in UTC, where none is ambiguous."""

import re
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final, Self
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from cronsim import CronSim, CronSimError

from seapost.model.errors import ContractError

FIELDS: Final = {"minute": 60, "hour": 24, "day": 31, "month": 12, "weekday": 7}
"""How many values each has."""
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
    """A valid expression that has a next scheduled time."""

    expression: str
    timezone: str

    def __post_init__(self) -> None:
        """Raise ContractError for what is not."""
        try:
            ZoneInfo(self.timezone)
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
        is_text = isinstance(text, str) and text.isascii()
        if not is_text or len(text) > LENGTH_MAX or len(text.split()) != len(FIELDS):
            rule = f"five fields (minute, hour, day, month, weekday) of at most {LENGTH_MAX} characters in all"
            message = f"cron must have {rule}, or be one of {', '.join(NICKNAMES)}; not {text!r:.100}"
            raise ContractError(message, pointer="/cron", rule="cron")
        try:
            self.after(datetime.now(UTC))
        except CronSimError as error:
            raise ContractError(f"cron {text!r} is invalid: {error}", pointer="/cron", rule="cron") from None

    @classmethod
    def declared(cls, expression: str, timezone: str) -> Self:
        """As code may declare it. Only a stored expression may have a step that is larger than its field."""
        cron = cls(expression, timezone)
        for (name, size), field in zip(FIELDS.items(), cron.expression.split(), strict=True):
            if any(int(step) > size for step in re.findall(r"/(\d+)", field)):
                message = (
                    f"cron {expression!r} is invalid: a step of the {name} field can be at most {size}, because it "
                    "does not carry over to the next field. List the values instead, in several schedules if needed"
                )
                raise ContractError(message, pointer="/cron", rule="cron")
        return cron

    def after(self, moment: datetime) -> datetime:
        """The first scheduled time after this time."""
        for local in CronSim(self.expression, moment.astimezone(ZoneInfo(self.timezone))):
            # From the second pass of a repeated hour, the library offers a scheduled time of the first pass.
            if (run_at := local.astimezone(UTC)) > moment:
                return run_at
        raise ContractError(f"cron {self.expression!r} has no run in 50 years", pointer="/cron", rule="cron")

    def latest(self, due_at: datetime, now: datetime) -> datetime:
        """The last scheduled time from `due_at` up to now."""
        earlier = CronSim(self.expression, now.astimezone(ZoneInfo(self.timezone)), reverse=True)
        guess = next(earlier, due_at).astimezone(UTC)
        run_at = guess if due_at <= guess <= now else due_at
        while (following := self.after(run_at)) <= now:
            run_at = following
        return run_at
