"""Times on the wire: RFC 3339, UTC, six digits after the second (GEN-08)."""

from datetime import UTC, datetime


def time_text(at: datetime) -> str:
    """Format a timezone-aware time, for example as `2026-01-05T08:30:00.000000Z`."""
    return at.astimezone(UTC).replace(tzinfo=None).isoformat(timespec="microseconds") + "Z"
