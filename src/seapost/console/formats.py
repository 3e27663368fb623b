"""Template filters. Each returns plain text, which the template escapes."""

import html
import json
import re
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Final

from seapost.model.causes import advice_for, cause_of, fitted, in_words
from seapost.model.commands import as_typed
from seapost.model.schedules import grouped_advice
from seapost.model.task_names import task_name
from seapost.runtime.jobs.display import job_text
from seapost.telemetry.error_details import class_and_location

MISSING: Final = "–"


def number(value: float | Decimal | None) -> str:
    """A number with thousands separators and two decimals, or more if it would round to zero."""
    if value is None:
        return MISSING
    decimals = 5 if abs(value) * 100 < 1 else 2
    return f"{value:,}" if isinstance(value, int) else f"{value:,.{decimals}f}".rstrip("0").rstrip(".")


def duration(value: float | Decimal | timedelta | None) -> str:
    """Seconds or a timedelta, in the largest unit that fits."""
    if value is None:
        return MISSING
    seconds = max(0.0, value.total_seconds() if isinstance(value, timedelta) else float(value))
    for unit, size in (("d", 86_400), ("h", 3_600), ("min", 60), ("s", 1)):
        if seconds >= size:
            return f"{number(round(seconds / size, 1 if seconds < 10 * size else 0))} {unit}"
    return f"{seconds * 1_000:.0f} ms"


def timestamp(value: datetime | None) -> str:
    """A time in UTC, to the second."""
    return MISSING if value is None else f"{value.astimezone(UTC):%Y-%m-%d %H:%M:%S}"


def ago(value: datetime | None) -> str:
    """A time relative to now."""
    if value is None:
        return MISSING
    seconds = round((datetime.now(UTC) - value).total_seconds())
    if seconds == 0:
        return "now"
    return f"{duration(seconds)} ago" if seconds > 0 else f"in {duration(-seconds)}"


def pretty(value: object) -> str:
    """Indented JSON."""
    return json.dumps(value, indent=2, ensure_ascii=False, default=str)


def visible(text: str | None, cause: str | None, payloads: bool) -> str | None:  # noqa: FBT001 - a template filter
    """An error's stored text. Without the payloads permission, only the class that `cause` names, and its location."""
    return text if payloads else class_and_location(text, cause)


def labelled(cells: str, headings: Sequence[str]) -> str:
    """Add their headings to a row's rendered cells. A phone shows them instead of the table's head."""
    labels = (f' data-label="{html.escape(one.lstrip(">"))}"' for one in headings)
    return re.sub(r"<td\b", lambda _: f"<td{next(labels, '')}", cells)


FILTERS: Final[Mapping[str, Callable[..., object]]] = {
    one.__name__: one
    for one in (
        *(number, duration, timestamp, ago, pretty, visible, labelled),
        *(cause_of, advice_for, fitted, in_words, task_name, job_text, as_typed, grouped_advice),
    )
}
