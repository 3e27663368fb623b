"""Times in the addresses of the console and of Django's admin."""

from datetime import UTC, datetime

from seapost.model.errors import InvalidSetting


def time_in(name: str, text: str | None) -> datetime | None:
    """The optional ISO 8601 timestamp of the parameter `name`; UTC unless it has an offset."""
    if not text:
        return None
    try:
        parsed = datetime.fromisoformat(text)
        return parsed.astimezone(UTC) if parsed.tzinfo else parsed.replace(tzinfo=UTC)
    except ValueError, OverflowError:
        raise InvalidSetting(f"{name}: must be a timestamp such as 2026-01-31T09:30.") from None


def minute_of(at: datetime | None) -> str | None:
    """The start of its minute, as `time_in` and a browser's field for a date and time read it."""
    return at and f"{at.astimezone(UTC):%Y-%m-%dT%H:%M}"
