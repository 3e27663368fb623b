"""Parses the untrusted `Retry-After` header of a response (RFC 9110, section 10.2.3; F26)."""

import re
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from typing import Final

DIGITS_MAX: Final = 18

_SECONDS: Final = re.compile(r"[0-9]+", re.ASCII)
_ASCTIME: Final = re.compile(r"[A-Za-z]{3} [A-Za-z]{3} +[0-9]{1,2} [0-9:]{8} [0-9]{4}")
"""The only form of an HTTP date that does not end in GMT."""


def parse_retry_after(text: str | None, now: datetime) -> float | None:
    """Seconds to wait from `now`; None when the field is absent or invalid.

    A date in the past gives 0. A huge number is returned unchanged, because the retry policy clamps it.
    Anything other than digits or an HTTP date is invalid.
    """
    if text is None:
        return None
    text = text.strip()
    if _SECONDS.fullmatch(text):
        return float(text[:DIGITS_MAX]) if len(text) <= DIGITS_MAX else float(10**DIGITS_MAX)
    if not (text.endswith("GMT") or _ASCTIME.fullmatch(text)):
        return None
    try:
        date = parsedate_to_datetime(text)
    except ValueError, OverflowError, TypeError, IndexError:
        return None
    if date.tzinfo is None:
        date = date.replace(tzinfo=UTC)
    return max(0.0, (date - now).total_seconds())
