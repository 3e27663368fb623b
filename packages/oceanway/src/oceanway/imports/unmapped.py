"""Recognizes a column that has no meaning yet, but seems to decide what a row costs or when."""

import re
from collections.abc import Collection, Sequence
from decimal import Decimal
from typing import Final

from oceanway.imports import values
from oceanway.usage.providers import service_tier

_TIME: Final = re.compile(r"\b(\w*time|\w*stamp|date|ts|day|month|period|when|at$|datum|\w*zeit\w*|fecha)\b")
_DURATION: Final = re.compile(r"latency|elapsed|response time|\b(ttft|queue|processing|first|total|took|zone|ms)\b")
_VERSION: Final = re.compile(r"^version$|tariff|(price|pricing|rate) ?(book|list|card|plan|ver|rev)")
_TIER: Final = re.compile(r"^((service|pricing|price|processing) )?tier$|^(is )?batch$")
_LABEL: Final = re.compile(r"\b(service tier|speed|inference geo|data residency|traffic type)$")
_TIERS: Final = frozenset({"batch", "flex", "priority", "scale", "true", "yes"})
TIER_VALUES: Final = frozenset({True, *(case(one) for one in _TIERS for case in (str.lower, str.title, str.upper))})
_QUANTITY: Final = re.compile(
    r"\b(count|quantity|qty|usage|used|volume|num|n|input|output|prompt|completion|cached?|reasoning|audio"
    r"|\w{2,}[^\Wsu]s)\b"  # a plural
)
_NO_QUANTITY: Final = re.compile(
    r"\b(ids?|code|status|index|line|row|port|latency|elapsed|ms|millis\w*|micros\w*|nanos\w*|time|retr\w+|attempts?"
    r"|errors?|max|limit|remaining|cost|price|spend|charges?|fees?|usd|eur|cents|dollars|notes|tags|per)\b"
)
_NUMBER: Final = re.compile(r"[+-]?[\d.,'’\s]*\d[.,]?(e[+-]?\d+)?", re.IGNORECASE)
_UNIX_TIME: Final = re.compile(r"(1[5-9]|2[01])\d{8}(\d{3}){0,3}(\.\d+)?")


def meaning(heading: str, samples: Sequence[object], units: Collection[str]) -> str | None:
    """`time`, `price_book_version`, a field of the tier or `UNIT`, judged by the heading and some non-empty values."""
    words = " ".join(re.findall(r"[^\W_]+", re.sub(r"(?<=[a-z])(?=[A-Z])", " ", heading))).casefold()
    if not samples:
        return None
    if any(isinstance(value, dict) for value in samples):
        return "usage" if "usage" in words else None
    texts = [str(value).strip() for value in samples]
    numbers = [text for text in texts if _NUMBER.fullmatch(text)]
    if _VERSION.search(words):
        return "price_book_version"
    if tier := _tier_field(words, texts):
        return tier
    if _is_time(words, texts):
        return "time"
    names = {word.removesuffix("s") for unit in units for word in unit.split("_")} - {"token"}
    is_named = _QUANTITY.search(words) or not names.isdisjoint(words.split())
    is_counted = 2 * len(numbers) >= len(texts) and any(re.search("[1-9]", text) for text in numbers)
    return "UNIT" if is_named and is_counted and not _NO_QUANTITY.search(words) else None


def _tier_field(words: str, texts: Sequence[str]) -> str | None:
    if (match := _LABEL.search(words)) and any(map(service_tier.is_special, texts)):
        return match[1].replace(" ", "_")
    if words in {"usage type", "variant"} and "batch" in map(str.casefold, texts):  # Anthropic's and OpenRouter's
        return "service_tier"
    return "service_tier" if _TIER.search(words) and any(text.casefold() in _TIERS for text in texts) else None


def _is_time(words: str, texts: Sequence[str]) -> bool:
    if not re.search(r"\bids?\b", words) and 2 * sum(map(_is_instant, texts)) >= len(texts):
        return True
    if not _TIME.search(words) or _DURATION.search(words):
        return False
    # A time of day, a month, a day number or a date in another language; a smaller number is a duration.
    return any(
        Decimal(text) >= 10_000 or "month" in words or "day" in words  # noqa: PLR2004
        if re.fullmatch(r"\d+(\.\d+)?", text)
        else re.search(r"\d[:/-]\d|\d{4}", text) and not re.fullmatch(r"\d{1,4},\d+", text)
        for text in texts
    )


def _is_instant(text: str) -> bool:
    if re.fullmatch(r"\d+([.,]\d+)?", text):
        return bool(_UNIX_TIME.fullmatch(text))
    return bool(re.search(r"\d{4}|\d:\d\d|\d/\d+/\d", text)) and values.is_instant(text)
